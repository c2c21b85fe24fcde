/* SPDX-License-Identifier: BSD-3-Clause */
/* The state machine that owns a host's key on a kernel device.
 *
 * All processes of a host share its paths, and so one key: that of the last
 * epoch in statedir.  Each process has one machine, and holds the host's lock
 * shared while it may write.  Two rules keep a fence from being undone:
 *
 * - Only KEY_REGISTERING gives a key to a path that has none.  It needs the
 *   lock exclusively, so no process has a write in the kernel, and the key is
 *   always a new one (NO_RULE_LATE_PATH in tests/model/).
 * - Every other command names the key that its path must have.  However late it
 *   arrives, it cannot register a fenced path.
 *
 * Pure functions.  docs/fencing.md has the state diagram; own_key.pml and
 * one_path.pml in tests/model/ are the models. */
#ifndef DETOUR_LUN_BLOCK_KEY_MACHINE_H
#define DETOUR_LUN_BLOCK_KEY_MACHINE_H

#include "lun/block/key/record.h"

enum key_state {
    KEY_IDLE,

    /* a registration: machine_register.c */
    KEY_READING,     /* is the host's key on the LUN, and still usable? */
    KEY_REVIEWING,   /* after a crash: is each registration on a live path? */
    KEY_DRAINING,    /* the host's other processes complete their writes */
    KEY_REGISTERING, /* each path that is up takes a new key */
    KEY_RESERVING,
    KEY_VERIFYING, /* after a conflict: has each path in use the key? */
    KEY_FENCING,   /* the old keys, which only dead paths have now */

    /* while writes continue: machine_paths.c */
    KEY_CHECKING,      /* has a path returned without the key? */
    KEY_TO_TWIN,       /* each working path replaces the key by its twin */
    KEY_ABORTING_KEY,  /* which only failed paths have now */
    KEY_FROM_TWIN,     /* each working path takes the key again */
    KEY_ABORTING_TWIN, /* in case a path has failed meanwhile */

    KEY_RECORDING, /* a peer's fence, for the host's other processes */
    KEY_STOPPING,  /* the host's last process marks a clean stop */
};

/* Why the array may hold a write of this host. */
enum key_cause {
    KEY_OWES_WRITE = 1, /* Linux has failed it */
    KEY_OWES_CRASH = 2, /* a predecessor has not stopped cleanly */
    KEY_OWES_BOOT = 4,  /* nor has an earlier boot */
    /* No write is admitted until these are fenced. */
    KEY_OWES_OLD_KEY = KEY_OWES_WRITE | KEY_OWES_CRASH | KEY_OWES_BOOT,

    KEY_OWES_PATH = 8, /* dm-multipath may have repeated it on another path */
};

/* The fence that is owed. */
struct key_debt {
    unsigned causes;    /* of enum key_cause */
    uint64_t fenced_no; /* this registration and earlier ones owe nothing */

    /* KEY_OWES_OLD_KEY */
    uint64_t key;
    bool exact;   /* the writes had that key, and no earlier one */
    size_t disks; /* how many may have had that key */
    struct key_carriers carriers; /* or exactly which */
    uint64_t begun;               /* the new key of an unfinished fence; or 0 */

    /* KEY_OWES_PATH */
    struct key_retry {
        unsigned failures;
        int error; /* of the last one */
        uint64_t again_ms;
        bool overdue; /* a write has stopped waiting */
    } path;
};

/* The search for a path that has caused a conflict. */
struct key_search {
    unsigned round;            /* 0: there was no conflict */
    char path[SYSFS_NAME_MAX]; /* that the array refuses to register; or "" */
    uint64_t again_ms;         /* no new key is tried for it before */
    uint64_t fail_again_ms;    /* no path is failed in its map before */
};

enum key_do {
    KEY_DO_NOTHING,
    KEY_DO_WAIT, /* for an event, until deadline_ms */

    /* One command on path.  It takes as long as Linux waits for it. */
    KEY_DO_CHANGE,   /* replace whichever of from it has by key */
    KEY_DO_REGISTER, /* the same, giving 1; else register key, giving 0 */
    KEY_DO_ABORT,    /* PREEMPT AND ABORT of from[0], as key */

    /* These end by deadline_ms. */
    KEY_DO_READ,      /* take the host's lock shared, and give a listing */
    KEY_DO_DRAIN,     /* take it exclusively, and give a new listing.key; 1 if
                         the epoch is no longer that of key */
    KEY_DO_INHERIT,   /* lun_key_replaced, of from[0] by key */
    KEY_DO_RESERVE,   /* if that is due; -EKEYREJECTED: no path has key */
    KEY_DO_TAKE_TURN, /* and give the record */
    KEY_DO_FENCE,     /* all keys of this host but key, and give a listing */
    KEY_DO_FAIL_PATH, /* in the multipath device */
    KEY_DO_RETIRE,    /* if no other process runs, and a fence would take a LUN
                         RESET: end the epoch, and give its listing.key */
};

enum key_option {
    KEY_ANNOUNCE = 1, /* DRAIN: raise the epoch, so that the others stop */
    KEY_GIVE_WAY = 2, /* DRAIN: a peer's fence may still be reading the keys */
    KEY_UNBLOCK = 4,  /* REGISTER: writes have conflicted despite a key */
    KEY_RESUME = 8,   /* FENCE: go on with the last one */
    KEY_ACCOUNTED = 16, /* FENCE: no path without a key can hold a write */
};

struct key_action {
    enum key_do what;
    unsigned options; /* of enum key_option */
    char path[SYSFS_NAME_MAX];
    uint64_t key;
    uint64_t from[LUN_PATH_MAX + 2];
    size_t nfrom;
    uint64_t deadline_ms;
};

/* The result of the last action, and the situation after it. */
struct key_result {
    int error;
    struct key_listing listing;
    struct key_record record;

    struct key_table paths;
    bool path_fence; /* as in lun_status */
    bool unreserved; /* lun_lacks_reservation */
    uint64_t now_ms;
    uint64_t real_ms; /* clock_real_ms, which all processes share */
};

/* Starts zeroed. */
struct key_machine {
    enum key_state state;
    struct key_action action; /* the last one */

    enum lun_registration registration;
    uint64_t no, key; /* of the present or last registration */
    const char *lost; /* why it is LUN_FENCED */
    uint64_t spent;   /* a key that is never used again */
    struct {
        uint64_t no, key; /* nor is this one, unless the request is withdrawn */
    } requested;

    struct key_table table;
    struct key_listing listing; /* the last one */
    struct key_debt debt;
    struct key_search search;

    /* what other threads have asked for */
    enum {
        KEY_WANTS_NOTHING,
        KEY_WANTS_REGISTRATION,
        KEY_WANTS_TO_WRITE, /* that call has ended with result */
        KEY_WANTS_TO_STOP,
    } wish;
    int result;
    uint64_t deadline_ms, patience_ms;
    bool check_due;
    uint64_t confirmed; /* a peer has fenced this key; 0: it is recorded */

    /* Between two visits of KEY_IDLE. */
    struct key_run {
        /* The caller stores each change of record before the next action, and
         * ends the turn when has_turn is false. */
        bool has_turn;
        unsigned readings;
        uint64_t made;             /* the key that this run has registered */
        char heir[SYSFS_NAME_MAX]; /* a path that had old until then */
        uint64_t old;
        bool failed_a_path;
        size_t victim; /* the next to abort */
        bool in_doubt; /* an abort may have taken a key, and still wait */
        int error;
    } run;
    struct key_record record;
};

enum key_event_kind {
    KEY_EV_START,    /* causes, key and exact, as in key_debt */
    KEY_EV_REGISTER, /* now_ms, deadline_ms */
    KEY_EV_RELEASE,
    KEY_EV_STOP, /* deadline_ms */

    /* about registration no */
    KEY_EV_WRITE_FAILED,
    KEY_EV_WRITE_CONFLICTED,
    KEY_EV_WRITE_SLOW,
    KEY_EV_WRITE_UNFENCED, /* a slow write has stopped waiting */
    KEY_EV_REJECTED,       /* a reservation command has conflicted */
    KEY_EV_EPOCH,          /* key is the last epoch's */
    KEY_EV_READING,        /* listing, paths */

    KEY_EV_PEER_FENCE,  /* news */
    KEY_EV_BOOT_FENCED, /* by another process */
};

struct key_event {
    enum key_event_kind kind;
    uint64_t no, key;
    unsigned causes;
    bool exact;
    uint64_t now_ms, deadline_ms;
    enum lun_fence_news news;
    const struct key_listing *listing;
    const struct key_table *paths;
};

/* key_machine_event - take note of an event, in any state.  The state changes
 * only with the next step. */
void key_machine_event(struct key_machine *m, const struct key_event *ev);

/* key_machine_has_work - is a step due, now or after a wait? */
bool key_machine_has_work(const struct key_machine *m);

/* key_machine_step - decide on m->action, after the last one has ended. */
void key_machine_step(struct key_machine *m, const struct key_result *r);

/* key_machine_needs_lock - must the host's lock be left as it is? */
bool key_machine_needs_lock(const struct key_machine *m);

/* key_machine_has_lost_path - may a path that Linux has given up hold a write of
 * the last registration?  paths: as they are now; removed: missing disks count. */
bool key_machine_has_lost_path(const struct key_machine *m,
                               const struct key_table *paths, bool removed);

/* key_machine_status - fill the fields of st that are about the key, and count
 * an abandoned REGISTER among its orphans. */
void key_machine_status(const struct key_machine *m, struct lun_status *st);

/* key_state_name - for logs. */
const char *key_state_name(enum key_state state);

#endif
