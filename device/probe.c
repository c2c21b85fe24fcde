/* SPDX-License-Identifier: BSD-3-Clause */
/* What a shutdown must know about a device. */
#include "device/probe.h"

#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/clock.h"

constexpr uint64_t PROBE_MS = 10000;

/* Sets *child to 0 once it has exited.  A failed fork counts as a hang. */
static bool
ends_in_time(pid_t *child)
{
    uint64_t until_ms = clock_ms() + PROBE_MS;

    while (*child < 0 || waitpid(*child, nullptr, WNOHANG) == 0) {
        if (clock_ms() > until_ms)
            return false;
        poll(nullptr, 0, 20);
    }
    *child = 0;
    return true;
}

/* From the LUN itself, behind all that waits for it. */
static bool
read_a_block(const struct driver *d, int n)
{
    alignas(4096) static char block[4096];
    char path[32];
    int fd;

    snprintf(path, sizeof path, "/dev/%s%d", d->disk, n);
    fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_DIRECT);
    return fd >= 0 && pread(fd, block, sizeof block, 0) >= 0;
}

bool
probe_reads(const struct driver *d, int n)
{
    static pid_t child;

    if (child <= 0 && (child = fork()) == 0)
        _exit(!read_a_block(d, n));
    return ends_in_time(&child);
}

bool
probe_syncs(void)
{
    static pid_t child;

    if (child <= 0 && (child = fork()) == 0) {
        sync();
        _exit(0);
    }
    return ends_in_time(&child);
}

/* The fields are counted from 1, as in Linux's Documentation/block/stat.rst. */
static unsigned long long
read_field(const struct driver *d, int n, const char *file, int field)
{
    unsigned long long value = 0;
    char line[256] = "";
    char *rest = line;

    driver_read(d, n, file, line, sizeof line);
    while (field-- > 0)
        value = strtoull(rest, &rest, 10);
    return value;
}

unsigned long long
probe_completed_writes(const struct driver *d, int n)
{
    return read_field(d, n, "stat", 5);
}

unsigned long long
probe_writes_in_flight(const struct driver *d, int n)
{
    return read_field(d, n, "inflight", 2);
}
