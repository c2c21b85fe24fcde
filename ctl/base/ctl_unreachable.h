/* SPDX-License-Identifier: BSD-3-Clause */
/* detourctl unreachable: lists the hosts that may have died. */
#ifndef DETOUR_HEALTH_CTL_UNREACHABLE_H
#define DETOUR_HEALTH_CTL_UNREACHABLE_H

#include "ctl/base/ctl.h"
#include "ctl/base/ctl_proxies.h"

/* ctl_unreachable_accepts - does h's proxy or health port accept a connection? */
bool ctl_unreachable_accepts(const struct config *c,
                             const struct config_host *h);

/* ctl_unreachable_ask - ctl_proxies_ask for other hosts, which also sets
 * timed_out and only_accepts. */
void ctl_unreachable_ask(const struct config *c, const char *const *luns,
                         size_t nluns, struct ctl_proxy *proxies, size_t n);

/* ctl_unreachable_hosts - which of the n proxies that were asked count as
 * unreachable.  Warns about the others that gave no answer.
 *
 * shapes:  hosts has room for n
 * returns: their number */
size_t ctl_unreachable_hosts(const struct ctl_proxy *proxies, size_t n,
                             const struct config_host **hosts);

/* ctl_unreachable - the command; returns its exit status. */
int ctl_unreachable(struct ctl *c);

#endif
