/* SPDX-License-Identifier: BSD-3-Clause */
/* A start that stays blocked: its alert, and the administrator's override.
 * lines are those of gone_lines. */
#ifndef DETOUR_CTL_HA_CTL_BLOCKED_H
#define DETOUR_CTL_HA_CTL_BLOCKED_H

#include "ctl/base/ctl.h"
#include "ctl/gone/decide/gone.h"

/* ctl_blocked_report - tell this host's proxy, for its status, which peer each
 * LUN waits for. */
void ctl_blocked_report(const struct gone *g, const json_t *lines);

/* ctl_blocked_force - make the lines clear that are not, and record that for the
 * other commands on this host.
 *
 * shapes:  contacts has an entry for each host of the configuration
 * returns: 0, or the exit status after a message */
int ctl_blocked_force(const struct ctl *c, const enum gone_contact *contacts,
                      json_t *lines);

/* ctl_blocked_lift - make the lines clear, with a warning, whose fault is still the
 * one that was overridden.  An override ends after ten minutes, or when its peer is
 * clear by itself.  Unless that peer is silent, it also ends with the next start.
 *
 * start_ms: when this command began, if it guards a start; or 0 */
void ctl_blocked_lift(const struct gone *g, const struct gone_word *words,
                      uint64_t start_ms, json_t *lines);

#endif
