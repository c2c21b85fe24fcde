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

/* ctl_blocked_force - make the lines clear that are not, also for the other
 * commands on this host during the next ten minutes.
 *
 * returns: 0, or the exit status after a message */
int ctl_blocked_force(const struct ctl *c, json_t *lines);

/* ctl_blocked_lift - make those lines clear, with a warning.  The override of a
 * peer that is clear by itself ends. */
void ctl_blocked_lift(const struct config *c, json_t *lines);

#endif
