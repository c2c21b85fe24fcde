/* SPDX-License-Identifier: BSD-3-Clause */
/* Decides whether an iSCSI disk holds a command that the array has dropped.  Pure.
 *
 * Linux shows only how many commands a disk has, and closing its connection pauses
 * every LUN of the session.  So all of these must hold:
 *
 * 1. The array has aborted this host's commands, by a fence or a reset.
 * 2. The disk has not been idle since, and has kept its connection.
 * 3. It has answered a newer command, so neither the path nor the array hangs.
 * 4. Well after that answer, a command is still left:
 *    - a request of this process that is older than the abort, unless it may
 *      hang on another disk or has just been resent from there, or
 *    - a request of any process, on a disk that completes too little to explain it, or
 *    - a passthrough command, such as multipathd's test or a REGISTER.
 *
 * That suffices on an array that is known to drop commands.  One that is known to
 * answer them keeps its connections.  Any other gets DROPPED_UNTESTED_MS first.
 *
 * Dropped commands can also jam a disk, so that Linux sends it nothing more: see
 * sysfs_load.  Another disk is then asked, and a lasting jam stands for 3 and 4.  If
 * every disk is jammed, only a new login can reveal a fence.  A refusal then has to
 * stand for 1, and one connection is closed.
 */
#ifndef DETOUR_LUN_DROPPED_EVIDENCE_H
#define DETOUR_LUN_DROPPED_EVIDENCE_H

#include <stdbool.h>
#include <stdint.h>

#include "lun/disk/quirk.h"
#include "lun/disk/sysfs.h"

/* t = 0      the abort is noticed; the disk is sampled from now on
 * t = 0.1 s  it has not been idle, and is asked; a slow answer delays the rest
 * t = 0.85   a request counts as dropped
 * t = 4.1    a passthrough command does; reservation commands can be slow
 * t = 20.1   either does after DROPPED_UNLIKELY, which is still before Linux's timeout
 * t = 90     Linux has timed it out */
#define DROPPED_SAMPLE_MS      50ULL
#define DROPPED_REQUEST_MS     750
#define DROPPED_PASSTHROUGH_MS 4000
#define DROPPED_UNLIKELY_MS    20000
#define DROPPED_LIMIT_MS       90000

/* The logins must fit between this and the end of the routes' optional waits, at
 * 20 s.  A failover could cost another reset, and so start a chain. */
#define DROPPED_UNTESTED_MS 10000

/* A silent cable fills a queue too, until open-iscsi's pings fail.  So does an array
 * that pauses; without a known abort, Linux's timeout is only just forestalled. */
#define DROPPED_FULL_MS        12000
#define DROPPED_LAST_RESORT_MS 40000

/* Why a disk is watched, in rising order. */
enum dropped_cause {
    DROPPED_NO_CAUSE,
    DROPPED_UNKNOWN, /* the disk's answer may reveal a fence or a reset */
    DROPPED_UNLIKELY, /* the array may drop nothing, or has only greeted a login */
    DROPPED_ABORT,
};

/* What to do about a disk, in rising order of urgency. */
enum dropped_action {
    DROPPED_WAIT,
    DROPPED_ASK, /* send a command, in place of any earlier one */
    DROPPED_CLOSE_FOR_PASSTHROUGH,
    DROPPED_CLOSE_BUSY, /* it also completes other requests */
    DROPPED_CLOSE_STUCK,
};

struct dropped_sample {
    unsigned port; /* connection_port */
    struct sysfs_load load;
    bool paused;   /* by this host, so its silence proves nothing */
    bool given_up; /* by multipath */
    bool last;     /* no other path is logged in and in use */
    bool blind; /* no disk can be asked, nor has lately shown load or a login */
    bool old_requests;    /* of this process, on any disk */
    bool hangs_elsewhere; /* another disk is blocked, or dropped_may_hang */
};

/* All zero at first. */
struct dropped_disk {
    unsigned port;
    uint64_t login_ms; /* when that port was first seen */
    uint64_t jam_ms;   /* since when it is jammed; 0: it is not */
    uint64_t answers;  /* load.answers at the last sample */

    enum dropped_cause cause; /* the rest is valid only with a cause */
    uint64_t cause_ms;
    uint64_t first_ms; /* of the first cause above DROPPED_UNKNOWN */
    uint64_t asked_ms, answered_ms; /* 0: not yet */
    struct sysfs_load asked_at;     /* the load before that question */
    enum quirk_aborts aborts;       /* as of that answer */
    uint64_t passthrough_ms;      /* when it last had one; 0: all have ended */
    uint64_t elsewhere_ms;        /* of the last sample with hangs_elsewhere */
    bool has_request;             /* at each sample */
    bool stuck, works;            /* during the last whole window */
    uint64_t window_ms, spent_ms; /* its start, and load.spent_ms then */
};

/* dropped_follow - the disk's connection has this port now; 0: it has none. */
void dropped_follow(struct dropped_disk *d, unsigned port, uint64_t now_ms);

/* dropped_cause_of_reset - what the unit attention "reset" means on this disk.
 * Many arrays report it after each login, which a path that multipath has given up
 * shows only at its next test. */
enum dropped_cause dropped_cause_of_reset(const struct dropped_disk *d,
                                          bool given_up, uint64_t now_ms);

/* dropped_suspect - watch the disk from now on, unless it has no connection or is
 * watched for a stronger cause.  Earlier questions no longer count then. */
void dropped_suspect(struct dropped_disk *d, enum dropped_cause cause,
                     uint64_t now_ms);

/* dropped_answered - the array has answered the last DROPPED_ASK, or no disk
 * could be asked. */
void dropped_answered(struct dropped_disk *d, enum quirk_aborts aborts,
                      uint64_t now_ms);

/* dropped_step - call it every DROPPED_SAMPLE_MS while d has a cause. */
enum dropped_action dropped_step(struct dropped_disk *d,
                                 const struct dropped_sample *s,
                                 uint64_t now_ms);

/* dropped_was_load - has a lasting jam just ended by itself?  Call it before
 * dropped_step. */
bool dropped_was_load(const struct dropped_disk *d,
                      const struct sysfs_load *load, uint64_t now_ms);

/* dropped_may_hang - does it have a request, and has not shown that it works? */
bool dropped_may_hang(const struct dropped_disk *d);

/* dropped_is_likely - will a request that hangs on this disk be ended soon? */
bool dropped_is_likely(const struct dropped_disk *d, uint64_t now_ms);

#endif
