/* SPDX-License-Identifier: BSD-3-Clause */
/* Starts threads. */
#include "common/thread.h"

#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>

#define NAME_MAX_BYTES 16 /* prctl(2), PR_SET_NAME */

/* A new thread inherits its name and its signal mask from the caller. */
int
thread_start_in(const char *file, pthread_t *thread, void *(*main)(void *),
                void *arg)
{
    const char *slash = strrchr(file, '/'), *base = slash ? slash + 1 : file;
    char name[NAME_MAX_BYTES], own[NAME_MAX_BYTES] = "";
    pthread_t unjoined;
    sigset_t all, before;
    int err;

    snprintf(name, sizeof name, "%.*s", (int)strcspn(base, "."), base);
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    prctl(PR_GET_NAME, own);
    prctl(PR_SET_NAME, name);
    err = pthread_create(thread ? thread : &unjoined, NULL, main, arg);
    prctl(PR_SET_NAME, own);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (!err && !thread)
        pthread_detach(unjoined);
    return -err;
}
