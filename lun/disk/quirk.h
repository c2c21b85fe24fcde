/* SPDX-License-Identifier: BSD-3-Clause */
/* What targets are known to do otherwise than the standard says. */
#ifndef DETOUR_LUN_QUIRK_H
#define DETOUR_LUN_QUIRK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lun/lun.h"

/* quirk_partial_abort - may PREEMPT AND ABORT leave commands under way?
 *
 * Yes for the two below, whatever was proven, and for an array of which a proof
 * in statedir has shown it (lun/disk/kept.h).
 *
 * Linux's target, LIO, ends only commands that came while the preempted key
 * held the reservation: target_check_cdb_and_preempt() in target_core_tmr.c
 * compares that key with the holder's, which
 * target_scsi3_pr_reservation_check() in target_core_pr.c has noted for each
 * command.  So it is in Linux 6.18, although it looks for commands of all
 * preempted nexuses since 6.1 ("Abort all preempted regs if requested");
 * before, it did for the holder's alone.  None is trusted.
 *
 * Vendor, product and revision are settings of a LIO, and its users have their
 * own; its identities have LIO's company id, 001405h, unless that was set as
 * well (spc_gen_naa_6h_vendor_specific() in target_core_spc.c).
 *
 * illumos' COMSTAR queues the aborts and answers at once (sbd_pgr_out_preempt()
 * in sbd_pgr.c, stmf_task_lu_killall() in stmf.c); its LUN RESET is answered
 * when no other command is left (stmf_lun_reset_poll()).
 *
 * shapes:  standard INQUIRY data, len bytes, not to be trusted; id as
 *          identity_from_vpd83 makes it, "" when there is none; statedir NULL:
 *          without proofs
 * source:  SPC-4 6.6.2 (vendor: bytes 8 to 15); SPC-4 5.13.11.2.6 (the
 *          commands of every preempted nexus are to be aborted)
 */
bool quirk_partial_abort(const uint8_t *inquiry, size_t len, const char *id,
                         const char *statedir);

/* quirk_cheap_abort - is a fence known to pause a live host only briefly?  The
 * array has answered aborted commands in a proof, and needs no LUN RESET. */
bool quirk_cheap_abort(const struct lun_array *names, const char *id,
                       const char *statedir);

/* quirk_fence_stalls_all - is a fence known to drop the commands of every host?  It
 * needs a LUN RESET, because PREEMPT AND ABORT is partial or missing, and the array
 * has not answered aborted commands in a proof. */
bool quirk_fence_stalls_all(const struct lun_array *names, const char *id,
                            const char *statedir);

/* quirk_is_lio - is it Linux's target, by the signs above?
 *
 * That is unfit for LUN_FENCE_PR over iscsi://.  It has a key for each session,
 * but the right to write for each initiator name: any REGISTER gives it to all
 * sessions of that name, and any key that goes takes it from all.  Of the name
 * that holds the reservation, only the session that does may write.
 *
 * shapes:  vendor as kept_names has it
 * source:  DEF_PR_REG_ACTIVE and isid_mismatch in target_core_pr.c, Linux 6.12
 */
bool quirk_is_lio(const char *vendor, const char *id);

/* What is told of that, and what to do. */
#define QUIRK_LIO_UNFIT                                                        \
    "over iscsi://, fence = pr does not work on LIO, which cannot fence a "    \
    "single session of a host"
#define QUIRK_LIO_ADVICE "log in with open-iscsi, and name the multipath device"

/* quirk_flush_is_partial - may a flush miss the writes of another controller?  NVMe
 * allows that.  Linux's target and SPDK flush the whole device below the namespace.
 *
 * source:  NVMe Base Specification, "Flush command"
 */
bool quirk_flush_is_partial(const struct lun_array *names);

/* quirk_nvme_no_abort - is it Linux's NVMe target before 7.3, by its default
 * model name?
 *
 * That target cannot fence.  Its PREEMPT AND ABORT is meant to wait for the
 * commands of the preempted host, and finds them by host ID.  But
 * nvmet_alloc_ctrl() sets a controller's host ID only after
 * nvmet_ctrl_init_pr() has copied it, so it waits for no controller that
 * connected after the namespace was enabled.  NVMe has no LUN RESET to make up
 * for that.
 *
 * shapes:  names as nvme_names has them
 * source:  drivers/nvme/target/core.c and pr.c; seen with Linux 6.17, and no
 *          longer with 7.3
 */
bool quirk_nvme_no_abort(const struct lun_array *names);

#define QUIRK_LINUX_NVME                                                       \
    "before Linux 7.3 its NVMe target does not abort a fenced host's writes"

/* quirk_is_linux_nvme, quirk_is_spdk - by their default model names.
 *
 * SPDK's NVMe target:
 *
 * - keeps the key that made an all-registrants reservation in its ptpl_file, and
 *   refuses to load the namespace once that key is gone;
 * - under a registrants-only reservation, completes the preempt of a key that
 *   nobody has, even if it was queued behind an abort of that key that failed;
 * - fails an abort after QUIRK_SPDK_ABORT_MS, with the key removed;
 * - does not count a replaced key in its generation.
 *
 * shapes:  names as nvme_names has them
 * source:  nvmf_ns_reservation_restore(), _acquire() and _register() in
 *          lib/nvmf/subsystem.c, SPDK 26.05
 */
bool quirk_is_linux_nvme(const struct lun_array *names);
bool quirk_is_spdk(const struct lun_array *names);

#define QUIRK_SPDK_ABORT_MS 10000

enum quirk_aborts {
    QUIRK_ABORTS_UNKNOWN,
    QUIRK_ABORTS_DROPPED,
    QUIRK_ABORTS_ANSWERED,
};

/* quirk_aborts - what an iSCSI array does with the commands that another host
 * aborts.  SCST needs no proof: it drops them whatever TAS says.  Nor does tgt,
 * which completes or answers each (abort_cmd() in its usr/target.c). */
struct kept_proof;
enum quirk_aborts quirk_aborts(const struct lun_array *names,
                               const struct kept_proof *proof);

/* quirk_is_scst - by its default vendor names.
 *
 * Its product name is that of the LUN, unless one was set.  It runs no other
 * command of a LUN during PERSISTENT RESERVE OUT.
 *
 * source:  vdev_create_node() in scst_vdisk.c; SCST_SERIALIZED in scst_lib.c
 */
bool quirk_is_scst(const char *vendor);

/* quirk_keeps_sessions - can the commands of a lost session outlive a new login?
 *
 * tgt accepts the login while its disk still has such a write.  A key belongs to
 * one session there, so only a path that still has its key has kept its session.
 *
 * source:  tests/fault/stale/ghost-tgt-login.sh shows it on tgt 1.0.85
 */
bool quirk_keeps_sessions(const struct lun_array *names);

/* quirk_plain_only - do reservations guard plain WRITEs only?
 *
 * With LUN_FENCE_PR such a target gets no UNMAP and no WRITE SAME, since those
 * of a fenced host would still land.  tgt 1.0.85, usr/sbc.c: only the READ and
 * WRITE entries of its command table carry PR_ flags that spc_access_check()
 * honours.
 *
 * shapes:  as above
 */
bool quirk_plain_only(const uint8_t *inquiry, size_t len);

/* quirk_is_tgt - the same, by names as kept_names has them. */
bool quirk_is_tgt(const struct lun_array *names);

#endif
