/* SPDX-License-Identifier: BSD-3-Clause */
/* When detourctl gone has hosts fenced, and by which proxy.  Pure functions;
 * tests/model/gone.pml is the model.
 *
 * A start needs evidence about each host that cannot answer for its writes:
 *
 *   - A fence of that host has begun after the question, and has completed.
 *   - The LUN shows it without a key or with the mark of a clean stop, and nothing
 *     suggests an unfinished abort.  That is a fence too, which only reads the keys.
 *   - An earlier fence has ended all writes in question, and it has taken none since.
 *   - It holds only its own writes, and its heartbeats prove that it has not died.
 *     They count only if it has no write that is older than the question.
 *   - On NVMe, it was reported as powered off longer ago than the quiesce time.
 *
 * A plugin that runs sends its write again after a fence.  While a silent host is
 * heard and may have such a write, no fence is requested, and none counts.
 *
 * Without evidence a start waits.  Timers decide only when to fence.
 *
 * A silent host may be alive, and register again.  Unless aborts are known to be
 * cheap, a fence can stop its VMs for a minute, so its fences are spaced out.  A host
 * that reaches nobody suspects its own network before it fences the cluster.
 *
 * Without a reservation, an abort does not keep a live host from writing.  Only hosts
 * that are off or have booted since are fenced there.
 *
 * An NVMe target that cannot fence leaves only the quiesce time, for each start.
 *
 * On NVMe a host cannot fence its old keys itself, so a fence that is running is
 * waited for even after that host has booted. */
#ifndef DETOUR_CTL_HA_GONE_FENCE_H
#define DETOUR_CTL_HA_GONE_FENCE_H

#include <stdbool.h>
#include <stddef.h>

#include "common/config/config.h"
#include "ctl/gone/decide/gone_answer.h"
#include "lun/lun.h"

/* A proxy that restarts, or registers again, is back within this time. */
#define GONE_PATIENCE_S 2.5
/* If no other host answers, this host's own network may still be starting. */
#define GONE_ALONE_S 15.0
/* If several hosts have stopped responding at once, a switch may be rebooting. */
#define GONE_SWITCH_S 120.0
/* When answers have been missing for so long, the others must do. */
#define GONE_ANSWERS_S 20.0
/* Between two fences of a host that seems alive.  It doubles each time. */
#define GONE_SPACING_MS      60000
#define GONE_SPACING_MOST_MS 480000

enum gone_cause {
    GONE_OFF,     /* the caller says that it is powered off */
    GONE_SILENT,  /* its proxy times out */
    GONE_REFUSES, /* its proxy is stopped, or cannot be connected to */
    GONE_STUCK,   /* its proxy answers, but cannot end its writes */
    /* Its proxy listens, but TLS works with no host.  The certificates may have
     * expired, so it is never fenced. */
    GONE_UNVERIFIED,
    GONE_NOT_ASKED, /* this host is at fault, so it has nobody fenced */
};

/* A host that may have writes in the array. */
struct gone_target {
    const struct config_host *host;
    enum gone_cause cause;
    bool blocks;  /* it may hold another host's writes, not only its own */
    bool carrier; /* it sends no more of them, but the array may hold one */
    bool off;     /* by --off-if */
    bool sole;    /* every other member answers */
    bool rejects; /* QUERY_REJECTED: it runs, so it is not fenced */
    bool resends; /* it may run, and the start may be that of its killed VM */
    bool pending; /* gone_has_pending, by its last answer */
    /* The command names so many members and not this one, so only what it carries
     * for those matters.  0: its own writes matter too. */
    size_t carries_for;
    double seen_s; /* how long the command has seen it so */
    double off_s;  /* since the first report that it is off; or 0 */
    double
        idle_s; /* GONE_STUCK: it has taken none of these writes for so long */
};

/* What is known about one LUN. */
struct gone_view {
    struct gone_target targets[LUN_MEMBERS_MAX];
    size_t ntargets;
    /* Of each member, about the targets.  NULL: none, or an incomplete one. */
    struct gone_report *answers[LUN_MEMBERS_MAX];
    const char *id;   /* the LUN's identity on this host, or "" */
    double after_s;   /* they were asked for this long after the question */
    double quiet_s;   /* a plugin that runs is heard more often than this */
    double quiesce_s; /* NVMe: a dead host's writes end by then; or 0 */
    bool alone;       /* no other host answers */
    bool returned;    /* all targets answer again: no new fence is wanted */
    bool cheap;       /* quirk_cheap_abort */
    bool scsi;        /* this host's proxy knows that the LUN is not NVMe */
    /* A proxy that answered a moment ago has not now.  It may be the fencer, or
     * the only one that hears a target or knows of a fence. */
    bool incomplete;
    double incomplete_s; /* how long each look has been so */
};

enum gone_step {
    GONE_NOTHING, /* no fence is wanted */
    /* There is evidence about one target.  Decide again without it. */
    GONE_LIVES,
    GONE_QUIESCED,
    GONE_OUTDATED, /* its writes are older than an earlier fence */
    /* On the way to a fence. */
    GONE_WATCH, /* ask the targets again first */
    GONE_ORDER, /* request it */
    GONE_RUNNING,
    GONE_FENCED,
    /* A fence is needed, and there is none for now. */
    GONE_STALLED, /* a target reports an older write, which it would resend */
    GONE_REJECTED,   /* see gone_target.rejects */
    GONE_SPACED,     /* the last one is too recent */
    GONE_ALONE,      /* all targets may be well */
    GONE_UNRESERVED, /* it would not stop a host that lives */
    GONE_NO_TLS,     /* see GONE_UNVERIFIED */
    GONE_OWN_FAULT,  /* see GONE_NOT_ASKED */
    GONE_QUIESCING,  /* the target cannot fence, but its quiesce time will do */
    GONE_FAILED,
};

struct gone_decision {
    enum gone_step step;
    size_t fencer;   /* the member that orders go to, or that has failed */
    size_t cleared;  /* the target that there is evidence about */
    uint64_t saw_no_key; /* GONE_ORDER: as in export_name */
    bool keyless;    /* GONE_ORDER: as in export_name */
    bool unreserved; /* GONE_ORDER: with EXPORT_ASK_ABORT */
    bool refused;    /* GONE_FAILED: no proxy accepts the request */
    const char
        *why; /* GONE_FAILED; lent from the answers; NULL: none is usable */
};

/* gone_unheard_s - gone_word.unheard_s of a target. */
double gone_unheard_s(const struct gone_view *v, size_t target);

/* gone_fence_decide - the next step for one LUN. */
struct gone_decision gone_fence_decide(const struct gone_view *v);

#endif
