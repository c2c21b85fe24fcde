/* SPDX-License-Identifier: BSD-3-Clause */
/* The inside of a share, for share.c and share_*.c only. */
#ifndef DETOUR_PROXY_SHARE_IMPL_H
#define DETOUR_PROXY_SHARE_IMPL_H

#include <pthread.h>

#include "common/scoped.h"
#include "common/thread.h"
#include "lun/paths/recorded.h"
#include "proxy/share/share.h"
#include "proxy/share/share_fence.h"

/* How old a reading of the keys may be for a description.  A calm LUN's keys are
 * read every 5 s.  A plugin takes a missing key for another LUN only if it is
 * still reported after this time (plugin/route/peers/proof.h, PROOF_MISSES). */
#define SHARE_CALM_KEY_MS (2 * EXPORT_KEY_MS)

struct share {
    /* fixed after share_create */
    const struct config *hosts;
    const struct config_lun *config;
    pthread_t keeper;
    bool keeping; /* keeper runs */

    /* the keeper's until open is set, then fixed */
    struct lun *lun;

    /* by itself: share_fence_note_heartbeat, by member */
    _Atomic uint64_t alive_real_ms[LUN_MEMBERS_MAX];
    _Atomic uint64_t older_real_ms[LUN_MEMBERS_MAX]; /* likewise */

    /* the keeper only */
    unsigned late; /* times in a row that registering had too little time */
    uint64_t open_again_ms;
    struct recorded recorded;

    /* Taken in this order; neither is held while the device is touched. */
    pthread_mutex_t monitor_lock;
    struct monitor *monitor; /* guarded by monitor_lock for the LUN's threads;
                                others: fixed while the share lives */
    pthread_mutex_t lock;
    pthread_cond_t changed;
    /* guarded by lock */
    bool open;       /* the LUN and its monitor are there */
    char closed[96]; /* why not */
    struct serve serve;
    struct session_table sessions;
    bool drain, stop, kicked;
    uint64_t close_by_ms; /* after stop */
    bool slow;            /* our own paths, when the keeper last looked */
    bool stalled;         /* likewise: sessions stay, and none is accepted */
    bool pathless;        /* likewise: no path works */
    unsigned latency_ms;  /* likewise: of a reservation command */
    uint64_t key, key_ms; /* of this host, on the LUN since then; 0: none */
    bool marked;          /* the file of share_mark_locked exists */
    bool register_done;
    int register_error;
    char told[256]; /* the last state that was logged */
    unsigned long fences, fences_failed;
    uint64_t left_ms; /* when a connection last ended, or the share began */
    struct share_fence requested[SHARE_FENCES];
    struct share_fence *fencing; /* the one of them that runs, or NULL */
    struct share_fence replaced; /* by that one; it returns on a withdrawal */
    uint64_t unfinished_ms[LUN_MEMBERS_MAX]; /* share_fence_host, by member */
    uint64_t keyless;                        /* as in share_status */
    struct {
        uint32_t epoch;
        uint64_t seen_ms;
    } last_keys[LUN_MEMBERS_MAX];            /* on NVMe, likewise */
    uint64_t writer_ms[LUN_MEMBERS_MAX];     /* key_may_write held then; or 0 */
    char blocked[CONFIG_NAME_MAX + 1];       /* share_note_start */
    uint64_t blocked_ms;                     /* when that was reported */
    struct {
        uint64_t since_ms; /* it has held a departed client's writes; or 0 */
        uint64_t ask_ms;   /* when peers are asked next */
        bool asking;       /* that thread runs */
        char plugin[PENDING_NAME_MAX]; /* it has stopped with a write; or "" */
        uint64_t wanted_ms; /* a question wants that write ended until then */
    } behind;
    struct {
        uint64_t began_ms;
        /* Sets of members.  They carried this host's writes before its boot. */
        uint64_t carriers;
        uint64_t unfenced; /* a state file still names them */
    } carried;
};

/* share_left_tend_locked - for the keeper: share_left.c.  Never blocks.
 * share_left_follow_locked - likewise, but it unlocks to look for stopped plugins. */
void share_left_follow_locked(struct share *s);
void share_left_tend_locked(struct share *s, const struct lun_status *st);

/* share_carried_add_locked - a plugin's writes have ended on this host, but not in the
 * peers that its state file names.  Unlocks to read the state files. */
void share_carried_add_locked(struct share *s);

/* share_carried_init - read what earlier processes and boots have left.  Returns
 * true if the run directory shows no earlier proxy.
 * share_carried_follow_locked - for the keeper.  Unlocks to read the state files. */
bool share_carried_init(struct share *s);
void share_carried_follow_locked(struct share *s);

/* share_fence_follow_locked - for the keeper: note the members' keys; k is NULL
 * without a recent reading. */
void share_fence_follow_locked(struct share *s, const struct lun_keys *k);

/* share_mark_locked - keep a file in rundir for as long as writes of sessions
 * may land.  A successor that finds it fences the host's key. */
void share_mark_locked(struct share *s);

/* share_find_key_locked - renew s->key from the LUN's keys, as last read; *k
 * becomes these.
 *
 * returns: false: there are none, or they are older than most_ms */
bool share_find_key_locked(struct share *s, struct lun_keys *k,
                           unsigned most_ms);

#endif
