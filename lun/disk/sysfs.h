/* SPDX-License-Identifier: BSD-3-Clause */
/* Attributes and folders of block devices in /sys. */
#ifndef DETOUR_LUN_SYSFS_H
#define DETOUR_LUN_SYSFS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/types.h>

#define SYSFS_NAME_MAX 64 /* of a kernel device, with the NUL */

/* Where it is mounted: "/sys".  Tests set another folder, before there is a
 * second thread. */
extern const char *sysfs_root;

/* sysfs_failures - how many of this thread's look-ups have failed, as for lack
 * of memory or descriptors.  Something that does not exist is no failure.
 *
 * The functions below leave out what they cannot read.  If this number changes
 * while they run, their answer means "unknown".
 */
unsigned sysfs_failures(void);

/* sysfs_name - the kernel's name ("dm-3") of a block device number.
 *
 * errors:  -errno; -ENOENT: no such device
 */
int sysfs_name(dev_t dev, char name[SYSFS_NAME_MAX]);

/* sysfs_read - one attribute of a device, without blanks at its end.
 *
 * shapes:  attribute as "dm/uuid", below /sys/class/block/NAME/
 * errors:  -errno; buf is "" then
 */
int sysfs_read(const char *name, const char *attribute, char *buf, size_t len);

/* sysfs_open - an attribute, to read it again and again from offset 0.
 *
 * returns: a descriptor, or -errno
 */
int sysfs_open(const char *name, const char *attribute);

/* sysfs_read_bytes - one that is no text ("device/vpd_pg83").
 *
 * errors:  bytes that were read, len at most, or -errno
 */
int sysfs_read_bytes(const char *name, const char *attribute, void *buf,
                     size_t len);

/* sysfs_read_number - the same, as a decimal number; 0 when there is none. */
uint64_t sysfs_read_number(const char *name, const char *attribute);

/* sysfs_is_multipath - is it a dm-multipath map? */
static inline bool
sysfs_is_multipath(const char *name)
{
    char uuid[sizeof "mpath-"];

    return sysfs_read(name, "dm/uuid", uuid, sizeof uuid) == 0 &&
           strcmp(uuid, "mpath-") == 0;
}

/* sysfs_dev - the number of a block device; 0: there is no such device. */
dev_t sysfs_dev(const char *name);

/* sysfs_has_address - is the SCSI disk at this address ("3:0:0:1"), or at this
 * target ("3:0:0:")?  Any disk has the address "". */
bool sysfs_has_address(const char *disk, const char *address);

struct sysfs_load {
    uint64_t commands; /* in flight, passthrough commands included */
    uint64_t requests; /* in flight or queued, without those */
    uint64_t spent_ms; /* the sum of the times of all completed requests */
    uint64_t answers;  /* counts completions, also local errors */
    /* Linux sends nothing more until a command completes: */
    bool full;    /* the queue has no room */
    bool refused; /* the array has sent one back, as with a unit attention */
};

/* sysfs_load - the counters of a SCSI disk, for all processes; 0 if unknown.
 *
 * source:  Documentation/block/stat.rst; scsi_dev_queue_ready()
 */
struct sysfs_load sysfs_load(const char *disk);

/* sysfs_multipath_of - the number of the map that has disk as a path, or 0. */
dev_t sysfs_multipath_of(const char *disk);

/* sysfs_slaves - the devices below one ("sda" and "sdb" below "dm-3").
 *
 * returns: how many there are; names of max of them are stored
 */
size_t sysfs_slaves(const char *name, char slaves[][SYSFS_NAME_MAX],
                    size_t max);

/* sysfs_whole_disk - "sda" of "sda1"; false: name is no partition. */
bool sysfs_whole_disk(const char *name, char disk[SYSFS_NAME_MAX]);

/* sysfs_disks - the disks at the bottom of a map, or of maps on maps ("sda" and
 * "sdb" below a logical volume on "dm-3"); whole ones, where it has a
 * partition.
 *
 * returns: how many there are, each once; names of max of them are stored, and
 *          no more are told apart.  0: it is made of no other device
 */
size_t sysfs_disks(const char *name, char disks[][SYSFS_NAME_MAX], size_t max);

/* sysfs_rests_on - is name the device below, a partition of it, or a map that
 * leads to it? */
bool sysfs_rests_on(const char *name, const char *below);

/* sysfs_lun_of - the kernel's WWID of the LUN that name is, or is a part of.
 *
 * returns: false: no disk at the bottom has one
 */
bool sysfs_lun_of(const char *name, char *wwid, size_t len);

/* sysfs_each_volume - call visit with the device-mapper name of each LVM volume
 * that is directly on a device, or on one of its partitions. */
void sysfs_each_volume(const char *name,
                       void (*visit)(const char *volume, void *opaque),
                       void *opaque);

/* sysfs_each - call visit with the name of each thing in a folder of a device
 * ("device" of "nvme0n1"); shorter than SYSFS_NAME_MAX, sorted. */
void sysfs_each(const char *name, const char *folder,
                void (*visit)(const char *entry, void *opaque), void *opaque);

#endif
