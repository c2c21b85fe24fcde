/* SPDX-License-Identifier: BSD-3-Clause */
/* Is a host that says nothing off? */
#ifndef DETOUR_HEALTH_CTL_OFF_H
#define DETOUR_HEALTH_CTL_OFF_H

#include <stdbool.h>
#include <stddef.h>

#include "common/config/config.h"

/* A command that has not said by then whether a host is off has not said it. */
#define CTL_OFF_MS 10000

/* ctl_off_listens - whether anybody listens where the host's proxy does. */
bool ctl_off_listens(const struct config_host *h);

/* ctl_off_ask - have a command say whether hosts are off: the shell runs it
 * for each, all at once, with the host's name behind it; exit status 0: yes.
 *
 * Whatever it prints goes to standard error.  off[i] becomes true for hosts[i]
 * that is; the others stay as they are, for want of proof.
 */
void ctl_off_ask(const char *command, const struct config_host *const *hosts,
                 size_t n, bool *off);

#endif
