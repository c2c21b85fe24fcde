/* SPDX-License-Identifier: BSD-3-Clause */
/* May what ran on a dead host be started elsewhere?  Judged from what the other
 * hosts say; no I/O, no clock. */
#ifndef DETOUR_HEALTH_GONE_H
#define DETOUR_HEALTH_GONE_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>

#include "common/config/config.h"
#include "common/link/query.h"
#include "ctl/gone/decide/gone_fence.h"

/* What is asked. */
struct gone {
    const struct config *config;
    const struct config_host *const *hosts; /* that are off */
    size_t nhosts;
    const char *lun; /* only these, separated by commas; or NULL */
    /* Ask about every client that has gone or restarted, on this host's LUNs.
     * hosts are then the unreachable ones, which may include this one. */
    bool any;
};

/* What one of the others said. */
struct gone_word {
    const struct config_host *peer;
    /* Its proxy's own answer, authenticated and made since the beginning
     * (ctl_proxies.h); NULL: none. */
    const struct gone_answer *proxy;
    const char *proxy_error; /* why there is none */
    double proxy_after_s;    /* how long after the beginning it was asked for */
    /* Without one: the proxy's status from its detour-health, over TLS; or NULL.
     * It never makes a peer clear. */
    const struct gone_answer *relayed;
    bool off;             /* so it was since the beginning, and kept nothing */
    double off_s;         /* since the first report of that */
    bool alive;           /* said to be off, and was heard */
    bool was_pending;     /* gone_has_pending, by its last earlier answer */
    bool unreachable;     /* ctl_unreachable.h */
    bool timed_out;       /* its proxy, at every address */
    enum query_failure failure; /* without an answer */
    /* Without an answer, set by ctl_fence: */
    double unheard_s; /* since any proxy has heard its plugins; or INFINITY */
    bool heard;       /* their heartbeats continue */
    uint64_t failed_ms;   /* when there was no answer; or 0 */
};

/* gone_is - is this host one of those that are off? */
bool gone_is(const struct gone *g, const struct config_host *h);

/* gone_concerns - is this LUN asked about, and one of those hosts a member? */
bool gone_concerns(const struct gone *g, const struct config_lun *l);

/* gone_asks - is this host to be asked about any LUN?  alive: if it is one of
 * those that are off, it was heard all the same. */
bool gone_asks(const struct gone *g, const struct config_host *h, bool alive);

/* gone_lines - one for each LUN and each other member of it, also those that
 * are alive, since they may hold what the other dead ones wrote:
 *
 *   {"peer", "lun", "clear", "off", "stale", "reason", "advice"}
 *
 * A peer is clear for a LUN when its proxy, asked since the beginning, has no
 * session of those hosts, no write that was given up and may still come, and
 * has waited for what a killed predecessor left; or when it is off, and what it
 * held with it.  stale: it is too early to tell whether a client is alive, so ask
 * again.  reason and advice are null when it is clear.
 *
 * With g->any, a session counts unless its client has shown since the beginning
 * that it is alive, even if it is idle.  It also counts if that host does not
 * answer, and has had a write pending or sends no more keepalives; or if it has booted
 * since its last packet.
 * Peers that do not answer, and
 * abandoned writes of unknown origin, count only while another member of the LUN
 * is unreachable.  A silent peer also counts if a host that has booted says that
 * it has carried its writes.
 *
 * An incomplete answer is never clear, and does not get its host fenced.  Nor is a
 * host that was not asked.
 *
 * shapes:  words holds one for each host of the configuration, in its order
 * errors:  NULL when there is no memory
 * owns:    a new reference
 */
json_t *gone_lines(const struct gone *g, const struct gone_word *words);

/* gone_has_pending - with g->any: does this host report a write of its own VMs that
 * began before the question?  That VM may have been killed since.
 *
 * gone_note_pending - make the lines of such hosts not clear, and of those that were
 * not asked.  Call it after the fences, because a plugin sends its write again after
 * one.  false: no memory. */
bool gone_has_pending(const struct gone *g, const struct gone_word *w);
[[nodiscard]] bool gone_note_pending(const struct gone *g,
                                     const struct gone_word *words,
                                     json_t *lines);

/* gone_clear_line - a new line that is clear; NULL without memory. */
json_t *gone_clear_line(const char *peer, const char *lun);

/* gone_target_of - may this host have writes in the array that only a fence by
 * another host ends?  If so, *t describes it, but for seen_s.
 *
 * shapes:  words as in gone_lines; host is an index of it
 *          line is that host's line for the LUN, or NULL if it has none
 */
bool gone_target_of(const struct gone *g, const struct gone_word *words,
                    size_t host, const struct config_lun *l, const json_t *line,
                    struct gone_target *t);

/* The numbers are stored: ctl/gone/ctl_blocked.c. */
enum gone_contact {
    GONE_CONTACT_NONE,
    GONE_CONTACT_ANSWER,
    GONE_CONTACT_HEARTBEATS,
    GONE_CONTACT_UNVERIFIED, /* TLS fails, or it was not asked */
};

/* gone_contact_of - what shows that this host runs?
 * gone_fault_s - the age of the youngest reason to wait for words[host] on this LUN,
 * or INFINITY if none has one.  --force excuses no fault that began after it. */
enum gone_contact gone_contact_of(const struct gone *g,
                                  const struct gone_word *w);
double gone_fault_s(const struct gone *g, const struct gone_word *words,
                    size_t host, const char *lun);

/* gone_clear - is every line clear?  Also when there is none. */
bool gone_clear(const json_t *lines);

/* gone_has_evidence - is every line clear, and none only by --force? */
bool gone_has_evidence(const json_t *lines);

/* gone_stale - is any line stale? */
bool gone_stale(const json_t *lines);

#endif
