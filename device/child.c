/* SPDX-License-Identifier: BSD-3-Clause */
/* Runs a call in a child, with a time limit. */
#include "device/child.h"

#include <errno.h>
#include <poll.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/clock.h"

constexpr int LOOK_MS = 5;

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
        if (clock_ms() > until_ms)
            return -ETIMEDOUT;
        poll(nullptr, 0, LOOK_MS);
    }
    return ended == child && WIFEXITED(status) ? -WEXITSTATUS(status) : -EINTR;
}
