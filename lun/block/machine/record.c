/* SPDX-License-Identifier: BSD-3-Clause */
/* Reads and writes the record of a host's own fences. */
#include "lun/block/machine/record.h"

#include <errno.h>
#include <unistd.h>

#define VERSION  2
#define COMPLETE UINT64_MAX

/* In the host's byte order.  Processes of 0.6.0 share the file, so the unused
 * fields keep their space. */
struct stored {
    uint64_t unused_head[2];
    uint64_t key;
    uint64_t progress; /* only with COMPLETE are paths the carriers of key */
    struct block_slaves paths;
    uint64_t version;
    uint8_t unused_tail[sizeof(struct key_carriers) + sizeof(uint64_t)];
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

    if (pread(fd, &s, sizeof s, 0) <= 0)
        return r;
    if (s.version != VERSION)
        return (struct key_record){.unreadable = true};
    r.carriers.key = s.key;
    if (s.progress == COMPLETE)
        r.carriers.paths = checked(s.paths);
    return r;
}

int
key_record_save(int fd, const struct key_record *r)
{
    struct stored s = {0};

    s.key = r->carriers.key;
    s.progress = r->carriers.paths.n > 0 ? COMPLETE : 0;
    s.paths = r->carriers.paths;
    s.version = VERSION;
    errno = ENOSPC; /* of a short write */
    return pwrite(fd, &s, sizeof s, 0) == sizeof s ? 0 : -errno;
}
