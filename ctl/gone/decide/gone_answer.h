/* SPDX-License-Identifier: BSD-3-Clause */
/* Parses the proxies' answers for detourctl gone.
 *
 * Only this file knows their JSON.  A field that a proxy always sends is
 * required, so that no decision rests on a default.  Without memory the program exits,
 * because an answer must not pass for silence. */
#ifndef DETOUR_CTL_GONE_ANSWER_H
#define DETOUR_CTL_GONE_ANSWER_H

#include <jansson.h>
#include <stddef.h>

#include "common/config/config.h"
#include "lun/lun.h"

/* ---- which writes a proxy holds: proxy/status.h -------------------------- */

struct gone_session {
    const char *host;
    double connections, writes;
    double silent_s; /* since the client's last packet */
};

/* One LUN of a proxy. */
struct gone_share {
    const char *lun;
    /* Why the other fields must not be used; "" if they may. */
    char defect[100];
    const char *state, *reason;
    bool settled, inherited, unfenced, register_failed;
    double idle_s;
    bool opened;    /* it has opened the LUN */
    double orphans; /* 0 unless opened */
    /* A proxy leaves its sessions out if they do not fit into the answer. */
    bool lists_sessions;
    struct gone_session *sessions;
    size_t nsessions;
    /* Peers that carried its host's writes before a boot. */
    const json_t *carriers;
    double booted_s; /* with carriers: since its proxy began after that boot */
    double quiesce_s; /* NVMe: a lost host's writes end by then; or 0 */
    /* The oldest write of its own host's VMs that has not ended; 0: none. */
    double pending_s;
    const char *pending_client;
    /* Only in /status; otherwise empty. */
    const char *id;
    struct lun_array array;
    const json_t *absent; /* gone_share_lacks */
};

struct gone_answer {
    json_t *json;    /* owns the texts */
    bool names_carriers; /* for any LUN */
    size_t nshares;
    struct gone_share shares[]; /* sorted by name */
};

/* gone_answer_parse - a proxy's /status, or an answer of ctl_proxies.h.
 *
 * errors:  nullptr if json has no list of named LUNs.  An incomplete LUN has a
 *          defect.
 * owns:    free the result with gone_answer_destroy, which accepts nullptr
 */
[[nodiscard]] struct gone_answer *gone_answer_parse(json_t *json);
void gone_answer_destroy(struct gone_answer *a);

/* gone_answer_relayed - the same for the proxy's answer in the /status of a
 * detour-health.  nullptr also unless that is host h of c, and its proxy responds.
 * The answer may be of any age. */
[[nodiscard]] struct gone_answer *
gone_answer_relayed(const json_t *status, const struct config *c,
                    const struct config_host *h);

/* gone_answer_share - nullptr if a is, or if the proxy does not know the LUN. */
const struct gone_share *gone_answer_share(const struct gone_answer *a,
                                           const char *lun);

/* gone_share_lacks - has host left the LUN, as far as the proxy knows?  That is a
 * hint, and no evidence.  s may be nullptr. */
bool gone_share_lacks(const struct gone_share *s, const char *host);

/* gone_share_names_unfenced - has peer carried writes of the share's host before that
 * host's boot, which no plugin has ended yet?  s may be nullptr. */
bool gone_share_names_unfenced(const struct gone_share *s, const char *peer);

/* ---- what it knows about hosts to fence: proxy/share/share_fence.h ------- */

enum gone_fence_state {
    GONE_FENCE_NONE,
    GONE_FENCE_RUNNING,
    GONE_FENCE_DONE,
    GONE_FENCE_FAILED,
};

/* An age is INFINITY if the event has not happened. */
struct gone_report {
    char id[128];     /* the LUN's identity; "": not known */
    char unable[200]; /* why it will not fence; "": it will */
    bool ready;
    bool unreserved;    /* it can only abort; ready and fence are about that */
    bool no_fences;     /* the LUN is never reserved */
    bool knows_targets; /* otherwise it is unable, and reports nothing else */
    struct gone_report_host {
        bool key, fenced, off;
        double aborted, last, stopped; /* epochs; 0: none */
        double heard_s, alive_s, older_s, unfinished_s;
    } hosts[LUN_MEMBERS_MAX];
    enum gone_fence_state fence; /* the last one of these hosts */
    double fence_age_s, repeats;
    char fence_error[200];
};

/* gone_report_parse - the answer to a query that named ntargets hosts.
 *
 * errors:  nullptr if json is nullptr or incomplete
 * owns:    the caller frees the result
 */
[[nodiscard]] struct gone_report *gone_report_parse(json_t *json,
                                                    size_t ntargets);

#endif
