/* SPDX-License-Identifier: BSD-3-Clause */
/* An open block device or regular file, and what it can do. */
#ifndef DETOUR_LUN_DEVICE_H
#define DETOUR_LUN_DEVICE_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "lun/disk/sysfs.h"
#include "lun/lun.h"

/* What a LUN reports besides its identity, size and write protection. */
struct device_facts {
    uint32_t preferred; /* bytes; as in struct lun_status */
    struct topology topology;
    struct lun_array array;
    struct lun_view view;
    bool can_trim;
    bool no_disks; /* a map that has none; the rest is from earlier disks */
};

/* Shared by whoever has requests or ioctls under way on it, so that its
 * descriptor never comes to mean something else. */
struct device {
    /* fixed after device_open */
    int fd;               /* O_DIRECT */
    uint64_t helper_name; /* of its path */
    bool file, readonly;
    bool write_protected; /* the kernel said so */
    bool multipath;       /* a dm-multipath map */
    bool nvme;            /* an NVMe namespace with paths below it */
    bool local_locks;     /* record locks on it involve no other host */
    bool own_log; /* a file whose allocations only this host can flush */
    dev_t dev;    /* of a block device itself, of a file its file system */
    ino_t inode;
    char name[SYSFS_NAME_MAX]; /* kernel device; "" for a file */
    char id[LUN_ID_MAX];
    uint32_t block_size;
    int uevents_fd; /* the kernel's count of its uevents; or -1 */

    struct device_facts facts; /* for the thread that calls device_read_facts */
    uint64_t table_uevents; /* likewise: their count when the table was read */
    atomic_bool fua;        /* a write with RWF_DSYNC ends without a flush */

    _Atomic uint64_t flush_ticket; /* of the last reading of sysfs */
    atomic_bool no_commands;       /* its disks lack stack_limits.commands */
    _Atomic uint64_t max_transfer; /* stack_limits.transfer */

    _Atomic uint64_t size;
    /* Learned from -EOPNOTSUPP, then not tried again.  On a disk,
     * device_read_facts resets the last three. */
    atomic_bool no_nowait; /* RWF_NOWAIT: requests go to threads at once */
    atomic_bool no_punch, no_discard, no_zero_range;

    /* For lun/block/base/locks.h. */
    int write_fd; /* a second description, only for writes; or -1 */
    atomic_bool has_locks;
    struct device *next;

    atomic_uint refs;
};

/* device_open - open path and find out all there is to know; may block.
 *
 * host is our number, for identity_of_fd.
 *
 * errors:  NULL and errno; ENOTBLK: neither a block device nor a file
 * owns:    the caller holds the first reference
 */
struct device *device_open(const char *path, bool readonly, unsigned host);

/* device_open_writer - set d->write_fd, before d is shared.  It stays -1 if d is
 * read-only, lacks local_locks, or path cannot be opened again.  May block. */
void device_open_writer(struct device *d, const char *path);

/* device_get, device_put - references; putting NULL is fine. */
struct device *device_get(struct device *d);
void device_put(struct device *d);

/* device_refresh - is path still this device, and how large is it?
 *
 * May block.  *grown tells whether the size is another one now.
 *
 * errors:  -ENODEV it is gone, path leads to another one, or its block size
 *                  has changed
 */
int device_refresh(struct device *d, const char *path, bool *grown);

/* device_read_names - of the array behind a kernel device, such as "sda" or "dm-0".
 * Reads sysfs only. */
struct lun_array device_read_names(const char *name);

/* device_read_facts - bring d->facts up to date.  The kernel changes them
 * at a rescan, and when disks join a map.  Reads sysfs only.
 *
 * returns: whether they have changed
 */
bool device_read_facts(struct device *d);

/* Linux discards flushes and FUA while a device says "write through", and reports
 * success.  Linux 6.1 says so of a multipath device without disks.  A ticket shows
 * that no such time lay between a request's start and its end: each new table
 * sends a uevent.
 *
 * device_check_flushes - read sysfs, and renew d->flush_ticket.  May block.
 *
 * returns: that ticket; 0 if Linux discards flushes
 *
 * device_ticket_holds - is a ticket still valid?  Never blocks.
 */
uint64_t device_check_flushes(struct device *d);
bool device_ticket_holds(const struct device *d, uint64_t ticket);

/* device_has_no_disks - facts.no_disks at this moment.  Reads sysfs only. */
bool device_has_no_disks(const struct device *d);

/* device_protection_changed - has the kernel set or lifted write protection
 * since device_open?  It learns that from the LUN at each rescan. */
bool device_protection_changed(const struct device *d);

/* device_pad - a file may end within its last block: the rest of that reads as
 * zeroes.  done bytes of a read of count into data have come.
 *
 * returns: how many have now */
uint64_t device_pad(const struct device *d, char *data, uint64_t offset,
                    uint64_t count, uint64_t done);

/* device_count_paths - how many paths the kernel has below it; 0: none of its
 * own.  On NVMe, each controller of the subsystem counts.  Reads sysfs only. */
size_t device_count_paths(const struct device *d);

#endif
