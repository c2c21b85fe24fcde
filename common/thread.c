/* SPDX-License-Identifier: BSD-3-Clause */
/* Starts threads. */
#include "common/thread.h"

#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>

#include "common/linux/submitters.h"

#define NAME_MAX_BYTES 16 /* prctl(2), PR_SET_NAME */

#define FIRST_HEAP_BYTES (1 << 20)

/* Without memory glibc still starts a thread, on the stack of one that has ended.
 * If that thread gets no arena, each of its mallocs fails.  libnbd then aborts at
 * its first error (1.14, lib/errors.c), and glibc at the first use of a plugin's
 * thread-local variable.  A malloc here would only test the caller's arena. */
static bool
has_room_for_a_heap(void)
{
    void *heap = mmap(NULL, FIRST_HEAP_BYTES, PROT_READ | PROT_WRITE,
                      MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);

    return heap != MAP_FAILED && munmap(heap, FIRST_HEAP_BYTES) == 0;
}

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

    if (!has_room_for_a_heap())
        return -EAGAIN;
    snprintf(name, sizeof name, "%.*s", (int)strcspn(base, "."), base);
    sigfillset(&all);
    submitters_unmask(&all);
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
