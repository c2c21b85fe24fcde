/* SPDX-License-Identifier: BSD-3-Clause */
/* Where the route may go next; for route.c and wait.c only. */
#ifndef DETOUR_PLUGIN_ROUTE_CHOICE_H
#define DETOUR_PLUGIN_ROUTE_CHOICE_H

#include "plugin/route/decide/route.h"

/* route_choose_peer - the peer to ask next, or ROUTE_SELF: the one that was
 * ordered; one that may hold orphans of ours, since opening there fences
 * nobody; else one of those that are not slow, by opt->spread.  That number is
 * the same in every plugin of a LUN and differs between LUNs.  Load is not
 * looked at: it changes too fast for the plugins of one host to agree, and a
 * second peer would repeat the fence that the first one has done. */
int route_choose_peer(const struct route *r, const struct scene *s);

/* route_awaits_evidence - has route_choose_peer found no peer only because the
 * one that it prefers is about to answer? */
bool route_awaits_evidence(const struct route *r, const struct scene *s);

/* route_note_fault - bring r->fault and r->outages up to date. */
void route_note_fault(struct route *r, const struct scene *s);

/* route_peer_wait_ms - for how long the peer that serves has kept us waiting;
 * 0: it is not late. */
uint64_t route_peer_wait_ms(const struct route *r, const struct scene *s);

/* route_home_possible - may local paths be tried in this round? */
bool route_home_possible(const struct route *r, const struct scene *s);

/* route_others_are_ready - is any peer ready but the one that served last? */
bool route_others_are_ready(const struct route *r, const struct scene *s);

/* ---- wait.c -------------------------------------------------------------- */

/* route_bar_ms - for how long the route that is to be left has kept us waiting;
 * 0: it is gone, or has been left, so that any route is better. */
uint64_t route_bar_ms(const struct route *r, const struct scene *s);

/* route_victims - the peers that a move to peer (or ROUTE_SELF) would fence. */
uint64_t route_victims(const struct route *r, const struct scene *s, int peer);

/* route_may_be_one_path - could a single silent path explain the late route? */
bool route_may_be_one_path(const struct route *r, const struct scene *s);

/* route_evidence - the evidence_ms of the host that carried the I/O last. */
const uint64_t *route_evidence(const struct route *r, const struct scene *s);

/* route_loses_commands - has the route lately lost commands on paths that work? */
bool route_loses_commands(const struct route *r, const struct scene *s);

/* route_only_writes_hang - is the route late, although all its reads complete? */
bool route_only_writes_hang(const struct route *r, const struct scene *s);

/* route_needs_test - must the next peer show that it loses no commands? */
bool route_needs_test(const struct route *r, const struct scene *s);

/* route_has_waited_enough - have the route's waits for Linux used up the budget? */
bool route_has_waited_enough(const struct route *r, const struct scene *s);

/* route_wait_for - what rules out a move to this peer or ROUTE_SELF for now. */
enum wait_reason route_wait_for(const struct route *r, const struct scene *s,
                                int to);

/* route_sits_out - is the late request probably only slow, and not worth a move? */
bool route_sits_out(const struct route *r, const struct scene *s);

/* route_is_busy - is the route late, but probably only because of its load? */
bool route_is_busy(const struct route *r, const struct scene *s);

/* route_is_starting - does WAIT_START rule out every move? */
bool route_is_starting(const struct route *r, const struct scene *s);

/* route_wait_for_peer - why a request that hangs at the peer puts the failback off;
 * WAIT_NONE if it may be abandoned, which takes a fence. */
enum wait_reason route_wait_for_peer(const struct route *r,
                                     const struct scene *s);

#endif
