/* SPDX-License-Identifier: BSD-3-Clause */
/* Where the detour-health of each host listens. */
#ifndef DETOUR_HEALTH_ORIGIN_H
#define DETOUR_HEALTH_ORIGIN_H

#include <stddef.h>

#include "common/config/config.h"

/* Room for "https://[address]:port". */
#define CTL_ORIGIN_MAX 96

/* ctl_health_of - the addresses of a host's detour-health: this one's may have
 * some of its own. */
static inline const struct config_host *
ctl_health_of(const struct config *c, const struct config_host *h)
{
    return h == c->self && c->health.at.naddresses ? &c->health.at : h;
}

/* ctl_origin - where a host's detour-health answers, at one of its
 * addresses. */
void ctl_origin(const struct config *c, const char *address, char *to,
                size_t room);

#endif
