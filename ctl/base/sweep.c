/* SPDX-License-Identifier: BSD-3-Clause */
/* Reads of a block device, by a child that nobody has to wait for. */
#include "ctl/base/sweep.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/clock.h"
#include "ctl/system/text.h"

/* The one in use stands in brackets, where there is a choice. */
bool
sweep_is_in_order(const char *disk)
{
    TEXT *line = text_line("%s/queue/scheduler", disk);

    return !strchr(line, '[') || strstr(line, "[none]") ||
           strstr(line, "[mq-deadline]");
}

/* The LUN's own error is an answer, too. */
static int
read_a_block(int fd)
{
    static _Alignas(4096) char block[4096];

    return pread(fd, block, sizeof block, 0) >= 0 || errno == EIO ? 0 : -errno;
}

static int
read_behind_all(const char *path)
{
    char disk[64];
    struct stat st;
    int fd, e;

    closefrom(0); /* who reads detourctl's output waits for its last writer */
    fd = open(path, O_RDONLY | O_DIRECT | O_CLOEXEC);
    if (fd < 0 || fstat(fd, &st) < 0)
        return errno == ENOENT ? 0 : -errno; /* gone, with its requests */
    snprintf(disk, sizeof disk, "/sys/dev/block/%u:%u", major(st.st_rdev),
             minor(st.st_rdev));
    e = sweep_is_in_order(disk) ? read_a_block(fd) : -EOPNOTSUPP;
    if (e < 0)
        return e;
    sleep(SWEEP_PAUSE_S);
    for (unsigned i = 0; e == 0 && i < SWEEP_READS; i++)
        e = read_a_block(fd);
    return e;
}

void
sweep_step(struct sweep *s)
{
    int status;

    if (s->reader && waitpid(s->reader, &status, WNOHANG) == s->reader) {
        s->reader = 0;
        s->error = WIFEXITED(status) ? -WEXITSTATUS(status) : -EINTR;
        s->ended_ms = s->error ? 0 : clock_ms();
    }
    if (s->reader || s->ended_ms)
        return;
    s->began_ms = clock_ms();
    s->reader = fork();
    if (s->reader == 0)
        _exit(-read_behind_all(s->path));
    if (s->reader < 0) {
        s->reader = 0;
        s->error = -errno;
    }
}

void
sweep_cancel(struct sweep *s)
{
    if (s->reader)
        kill(s->reader, SIGKILL);
    s->reader = 0;
    s->ended_ms = 0;
}
