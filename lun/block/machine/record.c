/* SPDX-License-Identifier: BSD-3-Clause */
/* Reads and writes the record of a host's own fences. */
#include "lun/block/machine/record.h"

#include <errno.h>
#include <unistd.h>

#define VERSION  2
#define COMPLETE UINT64_MAX

/* In the host's byte order.  Version 1 ends before its version, or earlier.
 * Processes that know only version 1 rewrite their fields in place.  Only earlier
 * releases use done, registered and late_ms. */
struct stored {
    uint64_t begun, done;
    uint64_t key;
    uint64_t progress; /* only with COMPLETE are paths the carriers of key */
    struct block_slaves paths;
    uint64_t version;
    struct key_carriers registered;
    uint64_t late_ms;
};

_Static_assert(LUN_PATH_MAX == 32 && SYSFS_NAME_MAX == 64, "the file's layout");

static struct block_slaves
checked(struct block_slaves paths)
{
    if (paths.n > LUN_PATH_MAX)
        paths.n = 0;
    for (size_t i = 0; i < paths.n; i++)
        paths.names[i][SYSFS_NAME_MAX - 1] = '\0';
    return paths;
}

struct key_record
key_record_load(int fd)
{
    struct stored s = {0};
    struct key_record r = {0};

    if (pread(fd, &s, sizeof s, 0) < 0)
        return r;
    if (s.version > VERSION)
        return (struct key_record){.begun = UINT64_MAX};
    r.begun = s.begun;
    r.carriers.key = s.key;
    if (s.progress == COMPLETE)
        r.carriers.paths = checked(s.paths);
    return r;
}

int
key_record_save(int fd, const struct key_record *r)
{
    struct stored s = {0};

    if (pread(fd, &s, sizeof s, 0) < 0)
        return -errno;
    s.key = r->carriers.key;
    s.progress = r->carriers.paths.n > 0 ? COMPLETE : 0;
    s.paths = r->carriers.paths;
    s.version = VERSION;
    errno = ENOSPC; /* of a short write */
    return pwrite(fd, &s, sizeof s, 0) == sizeof s ? 0 : -errno;
}
