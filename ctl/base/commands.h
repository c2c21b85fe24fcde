/* SPDX-License-Identifier: BSD-3-Clause */
/* detourctl's commands.  Each does what detourctl(8) says under its name, and
 * returns the exit status. */
#ifndef DETOUR_CTL_COMMANDS_H
#define DETOUR_CTL_COMMANDS_H

#include "ctl/base/ctl.h"

/* These only look. */
int ctl_show_status(struct ctl *c);
int ctl_show_paths(struct ctl *c);
int ctl_show_peers(struct ctl *c);
int ctl_show_queues(struct ctl *c);
int ctl_show_watch(struct ctl *c);
int ctl_show_cluster(struct ctl *c);
int ctl_show_events(struct ctl *c);
int ctl_check(struct ctl *c);
int ctl_report(struct ctl *c);

/* These make processes act, and wait for the result. */
int ctl_order_redirect(struct ctl *c);
int ctl_order_return(struct ctl *c);
int ctl_order_reload(struct ctl *c);
int ctl_order_drain(struct ctl *c);
int ctl_order_undrain(struct ctl *c);
int ctl_order_confirm_dead(struct ctl *c);
int ctl_order_confirm_loss(struct ctl *c);
int ctl_drill(struct ctl *c);
int ctl_accept_paths(struct ctl *c);

/* ctl_gone - asks every second for c->wait_s seconds, until all is clear or a
 * signal comes; without a wait, until every answer is younger than the question,
 * or a host's detour-health must have noticed that its proxy does not answer. */
int ctl_gone(struct ctl *c);
int ctl_settled(struct ctl *c);
int ctl_accept(struct ctl *c);
int ctl_init(struct ctl *c);

/* ctl_grow - returns CTL_AS_WANTED if all hosts have the same size of c->lun
 * after a rescan. */
int ctl_grow(struct ctl *c);

/* ctl_can_host - CTL_NOT_AS_WANTED if all routes of a host to a LUN lead
 * through peers that are shutting down. */
int ctl_can_host(struct ctl *c);

/* ctl_release - args: the LUN, then hosts that are off.
 *
 * returns: CTL_AS_WANTED: no key and no reservation is left on the LUN
 */
int ctl_release(struct ctl *c);

/* ctl_prove - args: a device, as the configuration names it.
 *
 * returns: CTL_AS_WANTED: no rule failed
 */
int ctl_prove(struct ctl *c);

#endif
