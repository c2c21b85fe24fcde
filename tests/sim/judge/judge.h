/* SPDX-License-Identifier: BSD-3-Clause */
/* The judges see what the array, the network and the VMs see, and what
 * detourctl reports.  They read neither detour's state nor its log. */
#ifndef DETOUR_TESTS_SIM_JUDGE_JUDGE_H
#define DETOUR_TESTS_SIM_JUDGE_JUDGE_H

#include "tests/sim/host.h"
#include "tests/sim/judge/allowances.h"

struct vm;

enum finding {
    PASSED,
    WRONG_DATA,
    FALSE_ERROR,
    CRASH,
    STUCK,
    FALSE_STATUS,
    FINDINGS
};

/* In memory that outlives the process of a run.  Counts begin with the story. */
extern struct result {
    enum finding finding; /* the first of the worst kind */
    char text[400];
    uint64_t hash, duration;
    uint64_t longest[LUNS][HOSTS_MAX]; /* by side, as frozen and stale */
    uint64_t frozen[LUNS][HOSTS_MAX];  /* time with a request over 2 s old */
    uint64_t spared_wait;              /* on the LUNs that no fault names */
    unsigned spared_failovers;
    uint64_t longest_start; /* of one detourctl gone */
    unsigned refused_starts;
    unsigned most_aborted; /* how often fences have aborted one write */
    unsigned failovers, fences, own_fences, new_keys, resets;
    uint64_t fenced;       /* the set of hosts that another one has fenced */
    unsigned linux_resets; /* those of them that its error handler sent */
    unsigned control_resets;
    unsigned reconnects;   /* connections that detour has closed */
    bool stale[LUNS];      /* an old write could land, whether allowed or not */
    unsigned alarms; /* how often status has not passed before any fault */
    unsigned pr_out, pr_in, commands, requests;
    uint64_t allowances; /* a set */
} * result;

/* judge_run - the world's main thread.  It exits the process. */
void *judge_run(void *unused);

/* judge_fail - end the run.
 * judge_object - note a finding, unless judge_ignores has it, and go on. */
_Noreturn void judge_fail(enum finding f, const char *format, ...) PRINTF(2);
void judge_object(enum finding f, const char *format, ...) PRINTF(2);
extern uint64_t judge_ignores;

/* allow - note that an allowance was used; false for NOT_ALLOWED. */
bool allow(enum allowance a);

/* judge_has_waited - is any request of the host's VMs older than time? */
bool judge_has_waited(const struct host *h, uint64_t time);

/* ---- status.c ---- */

/* judge_watch_status - a thread that compares the host's status with its VMs. */
void *judge_watch_status(void *host);

/* judge_status_passes - run this command.  While VMs wipe, it may also report a
 * request that has really waited behind a zero. */
bool judge_status_passes(struct host *h, const char *command);

/* judge_advice - detourctl prints a line, also as a quiet process.
 * judge_piece - a kernel has completed a write, which may be of a trim or zero. */
void judge_advice(const char *line, size_t len);
void judge_piece(const struct stamp *s);

/* ---- stale.c ---- */

/* judge_stale - t can still replace this cell's newer, acknowledged write.
 * Unless the guarantees allow that, the run fails, and ends without keep_going. */
void judge_stale(const struct task *t, unsigned cell);
extern uint64_t judge_keeps_going;

/* judge_returned - the kernel returns a request with 0 or an errno. */
void judge_returned(struct host *h, const struct command *c, int error);

/* ---- restarts.c ---- */

/* judge_restart - this VM is about to start again. */
void judge_restart(const struct vm *old, enum fault_kind cause);

/* ---- answers.c ---- */

void judge_answer(struct vm_request *r, int error);
const char *judge_op_name(const struct vm_request *r);

/* judge_flush_failed - the current process learns of a failed flush. */
void judge_flush_failed(void);

/* ---- progress.c ---- */

/* judge_progress - the host is fenced, which ends its writes to that LUN. */
void judge_progress(const struct host *victim, unsigned lun);

/* ---- events.c ---- */

enum event_kind {
    KEY_REFUSED,
    FAILED_OVER,
    WAS_FENCED,
    CHANGED_KEY,
    FLUSH_FAILED,   /* in its kernel */
    KEYS_WERE_SLOW, /* the array has kept its reservation command waiting */
    EVENT_KINDS
};

/* judge_note, judge_last - an event of the host on that LUN, and its last time
 * or 0. */
void judge_note(const struct host *h, unsigned lun, enum event_kind e);
uint64_t judge_last(const struct host *h, unsigned lun, enum event_kind e);

/* judge_count - how often this set of hosts has had the event. */
unsigned judge_count(uint64_t among, unsigned lun, enum event_kind e);

void judge_command(const struct command *c);
void judge_key(struct host *h, unsigned lun, uint64_t key);
void judge_fence(struct host *by, struct host *victim, unsigned lun);
void judge_reset(const struct task *t);

/* The current plugin's connections that carry requests. */
void judge_session_opened(struct host *peer, const char *export_name);
void judge_session_closed(void);

/* judge_last_failover - when a peer last accepted this plugin process, or 0. */
uint64_t judge_last_failover(const struct service *plugin);

/* judge_is_redirected - has the plugin such a connection?
 * judge_carriers - the set of peers that have carried the host's requests. */
bool judge_is_redirected(const struct service *plugin);
uint64_t judge_carriers(const struct host *h);

/* ---- waits.c ---- */

/* waits_start - measure the waits of the VMs and of their twins.
 * waits_note - a request to that LUN has waited since then. */
void waits_start(void);
void waits_note(const struct host *h, unsigned lun, uint64_t began);
extern uint64_t waits_since_ms; /* earlier waiting does not count */

#endif
