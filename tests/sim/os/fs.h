/* SPDX-License-Identifier: BSD-3-Clause */
/* A host's local files, in memory.  A power loss keeps only what was synced. */
#ifndef DETOUR_TESTS_SIM_OS_FS_H
#define DETOUR_TESTS_SIM_OS_FS_H

#include <time.h>

#include "tests/sim/os/file.h"

/* No real machine has these, in case a call is not simulated. */
#define CONFIG_FILE "/simulated/detour.conf"
#define RUNDIR      "/simulated/run"
#define STATEDIR    "/simulated/state"

#define WALL_CLOCK_START (1800000000 * SECOND)

static inline struct timespec
timespec_of(uint64_t time)
{
    return (struct timespec){(time_t)(time / SECOND),
                             (long)(time % SECOND * 1000)};
}

/* Never freed. */
struct inode {
    struct stat st;
    char *data, *synced;
    size_t synced_size;
    LIST_HEAD(, open_file) opened;
};

struct open_file {
    struct file file;
    struct inode *inode;
    LIST_ENTRY(open_file) entry;
    int flock;        /* LOCK_SH, LOCK_EX or 0 */
    short range_lock; /* F_RDLCK, F_WRLCK or F_UNLCK */
    off_t range_start, range_end;
};

/* The entries of a directory. */
struct listing {
    size_t n;
    char names[128][100];
};

void listing_add(struct listing *l, const char *format, ...) PRINTF(2);

/* fs_put - create a file or directory that survives a power loss. */
void fs_put(struct host *h, const char *path, mode_t mode, const char *text);

/* fs_sync_names - make the host's directories durable. */
void fs_sync_names(struct host *h);
void fs_power_off(struct host *h);

/* The inodes below the names. */
struct inode *inode_create(mode_t mode);
int inode_open(struct inode *i);
void inode_write(struct inode *i, const void *from, size_t size, off_t at);
void inode_sync(struct inode *i);
void inode_power_off(struct inode *i);

#endif
