/* SPDX-License-Identifier: BSD-3-Clause */
/* Runs a call in a child, with a time limit. */
#include "device/child.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/clock.h"

constexpr int LOOK_MS = 5;

static struct late_child {
    pid_t pid;
    struct late_child *next;
} *late;

/* Without memory, it stays a zombie. */
static void
leave_behind(pid_t child)
{
    struct late_child *c = malloc(sizeof *c);

    if (!c)
        return;
    *c = (struct late_child){child, late};
    late = c;
}

bool
child_reap(void)
{
    for (struct late_child **at = &late; *at;) {
        struct late_child *c = *at;

        if (waitpid(c->pid, nullptr, WNOHANG) == 0) {
            at = &c->next;
        } else {
            *at = c->next;
            free(c);
        }
    }
    return !late;
}

int
child_try(unsigned ms, int (*act)(const void *opaque), const void *opaque)
{
    uint64_t until_ms = clock_ms() + ms;
    pid_t child = fork();
    pid_t ended;
    int status = 0;

    if (child < 0)
        return -errno;
    if (child == 0)
        _exit(-act(opaque));
    while ((ended = waitpid(child, &status, WNOHANG)) == 0) {
        if (clock_ms() > until_ms) {
            leave_behind(child);
            return -ETIMEDOUT;
        }
        poll(nullptr, 0, LOOK_MS);
    }
    return ended == child && WIFEXITED(status) ? -WEXITSTATUS(status) : -EINTR;
}
