/* SPDX-License-Identifier: BSD-3-Clause */
/* What makes a LUN the same LUN on every host. */
#ifndef DETOUR_LUN_IDENTITY_H
#define DETOUR_LUN_IDENTITY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lun/lun.h"

/* identity_from_vpd83 - the best name in a Device Identification page.
 *
 * Of those that belong to the LUN: NAA of type 6, 5, 3 and 2 ("naa.<hex>"),
 * EUI-64 ("eui.<hex>"), SCSI name string ("naa.", "eui." or "iqn." as it
 * is), T10 vendor id ("t10.<text>").  In a t10 name runs of blanks become one
 * '_' and what is not printable becomes '_': udev's scsi_id does so, and
 * multipathd takes its names from there.
 *
 * shapes:  page is len bytes from the target, not to be trusted
 * errors:  -EINVAL not such a page; -ENOENT no name in it
 * source:  SPC-4 7.8.6
 */
int identity_from_vpd83(const uint8_t *page, size_t len, char id[LUN_ID_MAX]);

/* identity_from_dm_uuid - from a dm-multipath map's uuid, "mpath-3600...".
 *
 * errors:  -ENOENT not multipath's, or a name that cannot be compared
 */
int identity_from_dm_uuid(const char *uuid, char id[LUN_ID_MAX]);

/* identity_may_have_map - may Linux have a multipath device of this LUN, by any name?
 * false for nullptr.  Reads only sysfs. */
bool identity_may_have_map(const char *id);

/* identity_from_wwid - from the kernel's sysfs wwid: the same but for t10.
 *
 * errors:  -ENOENT it is empty
 */
int identity_from_wwid(const char *wwid, char id[LUN_ID_MAX]);

/* identity_from_typed - what an administrator calls it, as we do.
 *
 * Understands names of multipath and udev ("3600...", "wwn-0x600...",
 * "scsi-3600...", "dm-uuid-mpath-3600...", "nvme-eui....", with their folder or
 * without), plain and grouped digits ("60:01:40:..."), and letters in any case.
 * What is none of these stays as it is.
 */
void identity_from_typed(const char *text, char id[LUN_ID_MAX]);

/* identity_is - does text, as an administrator types it, mean id? */
bool identity_is(const char *text, const char *id);

/* identity_of_disk - the best name that the SCSI disk tells when asked now;
 * what sysfs has is of when the kernel found it.  Blocks as the device does.
 *
 * errors:  -errno of sg_read; -EINVAL, -ENOENT: it tells none
 */
int identity_of_disk(int fd, char id[LUN_ID_MAX]);

/* identity_of_fd - the identity of an open block device or regular file.
 *
 * A partition has its disk's, and where it begins.  A disk that names itself
 * nowhere gets "host2.vdb", host being our number: vdb may be any other disk
 * on another host.  May block as the device does.
 *
 * errors:  -errno
 */
int identity_of_fd(int fd, unsigned host, char id[LUN_ID_MAX]);

#endif
