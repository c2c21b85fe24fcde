/* SPDX-License-Identifier: BSD-3-Clause */
/* Identifies a SCSI path by its initiator port and target port. */
#ifndef DETOUR_LUN_DISK_PORTS_H
#define DETOUR_LUN_DISK_PORTS_H

#include <stdint.h>

/* ports_of_disk - a hash of the two ports of a whole disk, such as "sda".
 *
 * With iSCSI and Fibre Channel, it stays the same when the disk gets another name
 * or the host reboots.  With other transports it lasts only as long as the disk.
 * It is stored in files, so it must not change between releases.  Reads sysfs only.
 */
uint64_t ports_of_disk(const char *disk);

/* ports_keep_login - can the disk return after a fault without a new login?  That
 * holds for Fibre Channel.  Reads sysfs only. */
bool ports_keep_login(const char *disk);

/* ports_fail_at_once - does Linux fail its commands as soon as its connection ends? */
bool ports_fail_at_once(const char *disk);

#endif
