/* SPDX-License-Identifier: BSD-3-Clause */
/* One LUN as this host shares it with peers: the LUN itself, its monitor, the
 * sessions on it, and the thread that keeps its registration.
 *
 *   serve.h    decides whether the LUN may be served
 *   session.h  records who has it open
 *   share_fence.h, share_size.h, share_drill.h  answer other hosts' requests
 *
 * threads: that one, one for each requested fence, and those of the connections
 * and of the control socket.
 */
#ifndef DETOUR_PROXY_SHARE_H
#define DETOUR_PROXY_SHARE_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#include "common/config/config.h"
#include "common/link/export.h"
#include "lun/paths/monitor.h"
#include "lun/keys/pending.h"
#include "lun/lun.h"
#include "proxy/share/serve.h"
#include "proxy/share/session.h"

struct share;

/* Why a peer's INFO or GO is refused. */
struct refusal {
    uint32_t code; /* NBD_REP_ERR_* */
    enum export_cause cause;
    uint64_t newest; /* as in export_refusal */
    bool early;      /* likewise */
    char text[320];
};

/* share_create - begin to reach and to watch a LUN of c.
 *
 * Returns at once, whatever state the LUN is in.  One that cannot be opened
 * (its saved keys are damaged) is not served, says so, and is tried again.
 *
 * errors:  NULL and errno, said with log_error; EINVAL: its configuration
 * owns:    c must outlive it; ended with share_stop and share_destroy
 */
struct share *share_create(const struct config *c, const struct config_lun *l);

/* share_stop - let go of the LUN, in the background.
 *
 * No member and no call may be left, but for share_destroy.  Orphans are waited
 * for until deadline_ms. */
void share_stop(struct share *s, uint64_t deadline_ms);

/* share_destroy - wait until it has let go; NULL is fine.  That takes as long
 * as lun_register does, if it is under way. */
void share_destroy(struct share *s);

/* share_config, share_lun - its parts, lent until share_destroy; the LUN only
 * once it is open.  threads: any */
const struct config_lun *share_config(const struct share *s);
struct lun *share_lun(struct share *s);

/* share_hangs - does the kernel keep requests of it?  The process can neither
 * end nor begin anew before they are back. */
bool share_hangs(struct share *s);

/* share_info - would a session of peer's be let in now?  All that share_open
 * checks but for generation and fencing.
 *
 * id: the identity the peer expects, or ""
 * errors:  -EACCES and *why
 */
int share_info(struct share *s, const struct config_host *peer, const char *id,
               struct lun_status *st, struct export_info *info,
               struct refusal *why);

/* share_evidence - add the lag to info, and what else name->need asks for.  The
 * probe that this starts shows in a later answer.  Never blocks. */
void share_evidence(struct share *s, const struct export_name *name,
                    struct export_info *info);

/* What a peer asks for, and what it got. */
struct share_request {
    const struct config_host *peer; /* by its certificate */
    const struct export_name *name;
    uint64_t deadline_ms;
    struct session_member *member;
    /* filled in by share_open */
    struct lun_status status;
    uint64_t registration_no; /* its writes are admitted under this one */
    struct lun_tally *tally;  /* of its session; valid until share_leave */
};

/* share_open - let a session in: design.md section 5, steps 1 to 4.
 *
 * Blocks, up to the deadline.  On success the member belongs to the session
 * and gets orders until share_leave.
 *
 * errors:  -EACCES and *why
 * threads: any
 */
int share_open(struct share *s, struct share_request *r, struct refusal *why);

/* share_leave - the member submits nothing any more, and has abandoned what
 * was still under way. */
void share_leave(struct share *s, struct session_member *m);

/* share_is_flushing - is a flush in flight on paths that work? */
bool share_is_flushing(struct share *s);

/* share_drain - stop, or begin again, to serve peers. */
void share_drain(struct share *s, bool on);

/* share_note_start - the peer that a start on this host waits for, or "". */
void share_note_start(struct share *s, const char *blocked);

/* share_path_error - a request came back with -errno of class PATH or FENCED:
 * judge at once. */
void share_path_error(void *share, int error);

/* What is to be shown of a share; reasons are copies. */
struct share_status {
    bool open; /* else there are no share_lun and no monitor */
    struct serve serve;
    bool drain;
    bool
        inherited; /* a predecessor had sessions, whose writes may still land */
    unsigned long fences, fences_failed; /* of hosts, for others */
    bool rebooted;    /* keys of an unclean boot are not fenced */
    uint64_t keyless; /* bit i: member i lacks key_may_write, as last seen */
    uint64_t idle_ms; /* since it last had a connection, or began */
    char blocked[CONFIG_NAME_MAX + 1]; /* of a recent share_note_start */
    char stopped_plugin[PENDING_NAME_MAX]; /* it has left a write; or "" */
    struct monitor_status monitor;
};

/* share_get_status - never blocks on the device.  threads: any */
void share_get_status(struct share *s, struct share_status *st);

/* share_left_note_question - a peer has learnt of a write of this host.  If a stopped
 * plugin has left it, this host will be fenced.  threads: any */
void share_left_note_question(struct share *s);

/* share_carried_report - carried writes that no session shows:
 *
 *   {"carriers": peers have carried this host's writes before its boot:
 *             {"unfenced": {HOST: no plugin has ended them yet}, "age_s"};
 *             or missing}
 *
 * errors:  NULL without memory
 * threads: any
 */
json_t *share_carried_report(struct share *s);

/* share_each_session - call f for every session, under the share's lock. */
void share_each_session(struct share *s,
                        void (*f)(void *opaque, const struct session *x),
                        void *opaque);

/* share_each_work - session_each_work, likewise. */
void share_each_work(struct share *s,
                     void (*f)(void *opaque, const struct session_client *c,
                               const struct session_work *w),
                     void *opaque);

#endif
