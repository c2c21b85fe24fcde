/* SPDX-License-Identifier: BSD-3-Clause */
/* The judges see what the array, the network and the VMs see, and the exit
 * status of detourctl.  They read neither detour's state nor its log. */
#ifndef DETOUR_TESTS_SIM_JUDGE_JUDGE_H
#define DETOUR_TESTS_SIM_JUDGE_JUDGE_H

#include "tests/sim/host.h"
#include "tests/sim/judge/allowances.h"

enum finding {
    PASSED,
    WRONG_DATA,
    FALSE_ERROR,
    CRASH,
    STUCK,
    STALLED,
    NEEDLESS,
    FALSE_STATUS,
    FINDINGS
};

/* In memory that outlives the process of a run.  Counts begin with the story. */
extern struct result {
    enum finding finding; /* the first */
    char text[300];
    uint64_t hash, duration;
    uint64_t longest[LUNS][HOSTS_MAX];
    unsigned failovers, fences, own_fences, new_keys, resets, linux_resets;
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

/* ---- stale.c ---- */

/* stale_allowance - may t replace a newer write that came through this host? */
enum allowance stale_allowance(const struct task *t, const struct host *newer);

/* judge_returned - the kernel returns a request with 0 or an errno. */
void judge_returned(struct host *h, const struct command *c, int error);

/* ---- answers.c ---- */

void judge_answer(struct vm_request *r, int error);
const char *judge_op_name(const struct vm_request *r);

/* judge_flush_failed - the current process learns of a failed flush. */
void judge_flush_failed(void);

/* ---- needs.c: was it needed? ---- */

enum event_kind {
    PATH_FAILED,
    REQUEST_FAILED,
    HAD_NO_PATH,
    COMMAND_HUNG,
    KEY_REFUSED,
    CHOSE_A_PEER,
    RAN_WITHOUT_PROXY, /* while gone --any asked about it */
    FAILED_OVER,
    CARRIED,
    WAS_FENCED,
    CHANGED_KEY,
    SENT_BULK,
    ABORT_WAS_LATE,
    EVENT_KINDS
};

/* judge_note, judge_last - an event of the host, and its last time or 0. */
void judge_note(const struct host *h, enum event_kind e);
uint64_t judge_last(const struct host *h, enum event_kind e);

/* judge_paths - one of the host's paths has changed its state. */
void judge_paths(struct host *h);

/* judge_may_need_key - has anything happened that can cost the host its key? */
bool judge_may_need_key(const struct host *h);

void judge_command(const struct command *c);
void judge_key(struct host *h, uint64_t key);
void judge_fence(struct host *by, struct host *victim);
void judge_reset(struct host *by);

/* The current plugin's connections that carry requests. */
void judge_session_opened(struct host *peer, const char *export_name);
void judge_session_closed(void);

/* judge_session_asked - the current plugin requests a session.
 * judge_asked - the set of peers that the host has asked. */
void judge_session_asked(const struct host *peer);
uint64_t judge_asked(const struct host *h);

/* judge_is_redirected - has the plugin such a connection?
 * judge_carriers - the set of peers that have carried the host's requests. */
bool judge_is_redirected(const struct service *plugin);
uint64_t judge_carriers(const struct host *h);

/* ---- waits.c ---- */

/* waits_start - run the control, and compare the VMs' waits with it. */
void waits_start(void);

#endif
