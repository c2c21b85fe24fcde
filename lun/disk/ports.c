/* SPDX-License-Identifier: BSD-3-Clause */
/* Reads the names of a disk's ports from its transport class. */
#include "lun/disk/ports.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/scoped.h"
#include "lun/disk/sysfs.h"

/* A disk's device is HOST/SESSION/TARGET/LUN, or HOST/RPORT/TARGET/LUN. */
#define ISCSI_SESSION "device/../../iscsi_session"
#define FC_TARGET     "device/../../fc_remote_ports"
#define FC_INITIATOR  "device/../../../fc_host"

#define FNV_BASIS UINT64_C(0xcbf29ce484222325)
#define FNV_PRIME UINT64_C(0x100000001b3)

constexpr size_t VALUE_MAX = 256;

struct naming {
    const char *disk;
    uint64_t hash;
    char entry[SYSFS_NAME_MAX]; /* of the last class directory */
};

static void
add(struct naming *n, const char *text)
{
    do
        n->hash = (n->hash ^ (uint8_t)*text) * FNV_PRIME;
    while (*text++);
}

static void
keep_entry(const char *entry, void *to)
{
    snprintf(to, SYSFS_NAME_MAX, "%s", entry);
}

static bool
read_attribute(struct naming *n, const char *class, const char *attribute,
               char value[static VALUE_MAX])
{
    char path[160];

    n->entry[0] = '\0';
    sysfs_each(n->disk, class, keep_entry, n->entry);
    snprintf(path, sizeof path, "%s/%s/%s", class, n->entry, attribute);
    return n->entry[0] && sysfs_read(n->disk, path, value, VALUE_MAX) == 0;
}

static bool
add_attribute(struct naming *n, const char *class, const char *attribute)
{
    char value[VALUE_MAX];

    if (!read_attribute(n, class, attribute, value))
        return false;
    add(n, value);
    return true;
}

static void
add_this_disk(struct naming *n)
{
    SCOPED_FD fd =
        open("/proc/sys/kernel/random/boot_id", O_RDONLY | O_CLOEXEC);
    char text[64] = "";

    if (fd >= 0 && read(fd, text, sizeof text - 1) > 0)
        add(n, text);
    add(n, n->disk);
    if (sysfs_read(n->disk, "diskseq", text, sizeof text) == 0)
        add(n, text);
}

/* An iSCSI initiator port includes the ISID, which open-iscsi derives from the
 * session's number.  A login with another ISID does not end the old session. */
uint64_t
ports_of_disk(const char *disk)
{
    struct naming n = {.disk = disk, .hash = FNV_BASIS};

    if (add_attribute(&n, ISCSI_SESSION, "targetname") &&
        add_attribute(&n, ISCSI_SESSION, "tpgt"))
        add(&n, n.entry);
    else if (!add_attribute(&n, FC_INITIATOR, "port_name") ||
             !add_attribute(&n, FC_TARGET, "port_name"))
        add_this_disk(&n);
    return n.hash;
}

bool
ports_keep_login(const char *disk)
{
    char entry[SYSFS_NAME_MAX] = "";

    sysfs_each(disk, FC_TARGET, keep_entry, entry);
    return entry[0] != '\0';
}

bool
ports_fail_at_once(const char *disk)
{
    struct naming n = {.disk = disk};
    char seconds[VALUE_MAX];

    return (read_attribute(&n, ISCSI_SESSION, "recovery_tmo", seconds) ||
            read_attribute(&n, FC_TARGET, "fast_io_fail_tmo", seconds)) &&
           strcmp(seconds, "0") == 0;
}
