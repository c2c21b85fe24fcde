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

/* ctl_unreachable_warn - about a proxy with only_accepts, on standard error. */
void ctl_unreachable_warn(const struct ctl_proxy *p);

/* ctl_unreachable - the command; returns its exit status. */
int ctl_unreachable(struct ctl *c);

#endif
