/* SPDX-License-Identifier: BSD-3-Clause */
/* When detourctl gone has hosts fenced, and by which proxy.  Pure functions;
 * tests/model/gone.pml is the model.
 *
 * A fence that began after the question ends every older write of its hosts.
 * But a silent host may be alive, and must not be paused at every start.  So an
 * earlier fence counts too, unless a host may have died since: one more is
 * silent, one is said to be off, or one was heard again and has gone quiet.
 *
 * That is a guess, and good enough only for a host's own writes.  A silent peer
 * that has registered again may have carried writes for a second silent host,
 * whose death nobody would see.  A start then needs a new fence, and waits for
 * it if the last one is recent.
 *
 * Unless aborts are known to be cheap, a fence can stop a live host's VMs for a
 * minute.  Silence alone then fences no host for its own writes, which leaves the
 * gap of plain multipath.  Nor does a host that reaches nobody fence the rest of
 * the cluster: its starts wait.
 *
 * A host that is not fenced may have just rebooted.  If it is up and its proxy is
 * not, a start waits a while for that proxy, which fences the old keys itself.  On
 * NVMe it cannot, so a fence that is running is waited for even after that boot.
 *
 * While no proxy can fence, a start waits without a limit for a host that holds a
 * dead host's writes or might still send them.  For a carrier, whose array may hold
 * such writes, it waits GONE_CARRIER_S, and for a host's own writes GONE_OWN_S. */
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
/* When answers have been missing for so long, the others must do. */
#define GONE_ANSWERS_S 20.0
/* From a booting host's network to its proxy. */
#define GONE_START_S 30.0
/* A host that has been quiet for longer is not rebooting after a crash. */
#define GONE_REBOOT_S 900.0
/* How long starts wait for a fence that cannot be had.  A refusal can pass within
 * the shorter time. */
#define GONE_OWN_S     30.0
#define GONE_CARRIER_S 300.0
/* Between two such fences.  It doubles each time. */
#define GONE_SPACING_MS      60000
#define GONE_SPACING_MOST_MS 480000

enum gone_cause {
    GONE_OFF,     /* the caller says that it is powered off */
    GONE_SILENT,  /* its proxy times out */
    GONE_REFUSES, /* its proxy is stopped, or cannot be connected to */
    GONE_STUCK,   /* its proxy answers, but cannot end its writes */
    /* Only its detour-health listens, and TLS works with no host.  The
     * certificates may have expired, so it is never fenced. */
    GONE_UNVERIFIED,
};

/* A host that may have writes in the array. */
struct gone_target {
    const struct config_host *host;
    enum gone_cause cause;
    bool blocks;      /* it may hold another host's writes, not only its own */
    bool carrier;     /* it sends no more of them, but the array may hold one */
    bool dated;       /* idle_s is known */
    bool off;         /* by --off-if */
    bool port_closed; /* it is up, but no proxy listens */
    double seen_s;    /* how long the command has seen it so */
    double runs_s;    /* since a decision first had plugins_run; or 0 */
    double idle_s; /* it has taken none of the writes in question for so long */
    double epoch;  /* an abort of this key or a later one ends them; or 0 */
    /* Since a look first had gone_fence_has_heard; or 0. */
    double first_heard_s;
};

/* What is known about one LUN. */
struct gone_view {
    struct gone_target targets[LUN_MEMBERS_MAX];
    size_t ntargets;
    /* Of each member, about the targets.  NULL: none, or an incomplete one. */
    struct gone_report *answers[LUN_MEMBERS_MAX];
    size_t self;     /* this host among them; or LUN_MEMBERS_MAX */
    const char *id;  /* the LUN's identity on this host, or "" */
    double after_s;  /* they were asked for this long after the question */
    double quiet_s;  /* a plugin that runs is heard more often than this */
    double start_s;  /* the longest wait for a host that may be booting */
    double uptime_s; /* of this host's proxy */
    bool alone;      /* no other host answers */
    bool returned;   /* all targets answer again: no new fence is wanted */
    bool cheap;      /* quirk_cheap_abort */
    /* A proxy that answered a moment ago has not now.  It may be the fencer, or
     * the only one that hears a target or knows of a fence. */
    bool incomplete;
    double incomplete_s; /* how long each look has been so */
};

enum gone_step {
    GONE_NOTHING,  /* no fence is wanted */
    GONE_WATCH,    /* ask the targets again first */
    GONE_STARTING, /* the same, because one may be booting */
    GONE_SPACED,   /* a fence is needed, but the last one is too recent */
    GONE_SPARED,   /* one target may be well: go on without it */
    GONE_COVERED, /* an earlier abort has ended one target's writes: likewise */
    GONE_ALONE,   /* all may be well, and none is clear */
    GONE_ORDER,   /* request the fence */
    GONE_RUNNING,
    GONE_FENCED,
    GONE_FAILED,
};

struct gone_decision {
    enum gone_step step;
    size_t fencer; /* the member that orders go to, or that has failed */
    size_t spared; /* GONE_SPARED, GONE_COVERED, GONE_STARTING: that target */
    bool plugins_run; /* GONE_STARTING: they have been heard */
    bool keyless;     /* GONE_ORDER: as in export_name */
    bool refused;     /* GONE_FAILED: no proxy accepts the request */
    const char
        *why; /* GONE_FAILED; lent from the answers; NULL: none is usable */
};

/* gone_fence_has_heard - has a heartbeat of that target arrived since the question? */
bool gone_fence_has_heard(const struct gone_view *v, size_t target);

/* gone_fence_gives_up - after GONE_FAILED, may VMs start without evidence about
 * this target? */
bool gone_fence_gives_up(const struct gone_view *v,
                         const struct gone_decision *d, size_t target);

/* gone_fence_decide - the next step for one LUN. */
struct gone_decision gone_fence_decide(const struct gone_view *v);

#endif
