/* SPDX-License-Identifier: BSD-3-Clause */
/* Reads the label of an LVM physical volume from a device. */
#include "ctl/system/lvm_label.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

#include "common/clock.h"
#include "ctl/system/text.h"
#include "ctl/system/tool.h"

#define HEAD_SIZE     4096
#define SECTOR_SIZE   512
#define LABEL_SECTORS 4 /* the label is in one of the first four */
#define TYPE_AT       24
#define UUID_AT       32

static void
find_uuid(const char *head, char uuid[LVM_UUID_SIZE])
{
    for (size_t i = 0; i < LABEL_SECTORS; i++) {
        const char *label = head + i * SECTOR_SIZE, *id = label + UUID_AT;

        if (!text_starts(label, "LABELONE") ||
            !text_starts(label + TYPE_AT, "LVM2 001"))
            continue;
        snprintf(uuid, LVM_UUID_SIZE, "%.6s-%.4s-%.4s-%.4s-%.4s-%.4s-%.6s", id,
                 id + 6, id + 10, id + 14, id + 18, id + 22, id + 26);
        /* A guest may have written it, and it becomes part of a udev rule. */
        if (text_matches("^[A-Za-z0-9!#-]{38}$", uuid))
            return;
        *uuid = '\0';
    }
}

/* Runs in a child, which the kernel may hold forever.  Returns 0 or errno. */
static int
read_head(const char *path, char *head)
{
    int fd;

    closefrom(0); /* whoever reads our output must not wait for the child */
    fd = open(path, O_RDONLY | O_CLOEXEC | O_DIRECT);
    if (fd < 0 && errno == EINVAL) /* a file below --sysroot */
        fd = open(path, O_RDONLY | O_CLOEXEC);
    return fd < 0 || read(fd, head, HEAD_SIZE) < 0 ? errno : 0;
}

int
lvm_label_read(const char *path, char uuid[LVM_UUID_SIZE])
{
    char *head = mmap(NULL, HEAD_SIZE, PROT_READ | PROT_WRITE,
                      MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    pid_t pid;
    int err;

    *uuid = '\0';
    if (head == MAP_FAILED)
        return -errno;
    pid = fork();
    if (pid == 0)
        _exit(read_head(path, head));
    err = pid < 0 ? -errno
                  : -abs(tool_wait(pid, pid, clock_ms() + TOOL_TIMEOUT_MS));
    if (err == 0)
        find_uuid(head, uuid);
    munmap(head, HEAD_SIZE);
    return err;
}
