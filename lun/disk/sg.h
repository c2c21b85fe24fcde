/* SPDX-License-Identifier: BSD-3-Clause */
/* SCSI commands to a kernel device through SG_IO. */
#ifndef DETOUR_LUN_SG_H
#define DETOUR_LUN_SG_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* sg_read - send a command that brings data; blocks.
 *
 * Repeats it a few times on UNIT ATTENTION.
 *
 * errors:  bytes that came; -ENOTTY   not a SCSI device
 *          -EPERM   this command needs CAP_SYS_RAWIO
 *          -EBADE   reservation conflict
 *          -EOPNOTSUPP  ILLEGAL REQUEST: the device does not know it
 *          -ENOLINK  the transport failed;  -EIO  anything else
 * source:  Linux SCSI Generic HOWTO, struct sg_io_hdr
 */
int sg_read(int fd, const uint8_t *cdb, uint8_t cdb_len, void *buf,
            unsigned len);

/* sg_write - send a command that takes data, and judge it by lun/disk/sense.h.
 *
 * errors:  -EINVAL  an invalid field;  -EUSERS  no room for a registration
 *          -EOPNOTSUPP  any other final answer;  -EAGAIN  not now
 *          -ECANCELED  a fence or reset has aborted it
 *          -ENOTTY, -EPERM, -EBADE, -ENOLINK  as sg_read
 */
int sg_write(int fd, const uint8_t *cdb, uint8_t cdb_len, void *buf,
             unsigned len);

/* sg_empty_write - a WRITE of no blocks, which changes nothing.
 *
 * errors:  -EROFS the array refuses this host's writes; others as sg_read */
int sg_empty_write(int fd);

/* sg_flush - SYNCHRONIZE CACHE for the whole LUN.
 *
 * errors:  -EBADE reservation conflict
 *          -EOPNOTSUPP the LUN refuses the command
 *          -EREMOTEIO, -ENODATA, -ENOSPC and the like: the LUN has failed it
 *          -EIO     the LUN or this path has failed it
 *          -ENOLINK there was no final answer on this path
 */
int sg_flush(int fd);

/* sg_read_cache - is the LUN's volatile write cache turned on?
 *
 * returns: 1 or 0; -EOPNOTSUPP it has no caching mode page; others as sg_read */
int sg_read_cache(int fd);

/* sg_mode_has_cache - the same from n bytes of an answer to MODE SENSE (6); pure.
 *
 * source:  SPC-4 7.5.5 and 7.5.7; SBC-3 6.5.5 */
int sg_mode_has_cache(const uint8_t *data, int n);

/* sg_take_lost_write - has a command of this thread met a deferred error since
 * the last call?  It says that an acknowledged write was lost, and the array
 * reports it once. */
bool sg_take_lost_write(void);

/* sg_note_lost_write - the helper has met one for this thread. */
void sg_note_lost_write(void);

/* sg_inquire - standard INQUIRY data (SPC-4 6.6.2); errors as sg_read. */
#define SG_INQUIRY_LEN 36
int sg_inquire(int fd, uint8_t data[SG_INQUIRY_LEN]);

/* sg_reset_lun - LOGICAL UNIT RESET and nothing larger; blocks.
 *
 * dry: send nothing, only ask whether the driver knows resets.
 *
 * errors:  -EOPNOTSUPP it cannot be done here; -errno of SG_SCSI_RESET
 */
int sg_reset_lun(int fd, bool dry);

/* sg_is_scsi - does the device take SCSI commands, though perhaps none of ours?
 */
bool sg_is_scsi(int fd);

#endif
