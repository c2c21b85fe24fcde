/* SPDX-License-Identifier: BSD-3-Clause */
/* Where the detour-health of each host listens. */
#include "common/control/origin.h"

#include <stdbool.h>
#include <stdio.h>
#include <string.h>

/* Who listens on all addresses is asked at one that a certificate names. */
static const char *
reachable(const struct config *c, const char *address)
{
    bool v6 = strcmp(address, "::") == 0;

    if (!v6 && strcmp(address, "0.0.0.0") != 0)
        return address;
    for (size_t i = 0; i < c->self->naddresses; i++)
        if (!strchr(c->self->addresses[i], ':') == !v6)
            return c->self->addresses[i];
    return v6 ? "::1" : "127.0.0.1";
}

void
ctl_origin(const struct config *c, const char *address, char *to, size_t room)
{
    const char *at = reachable(c, address);
    bool v6 = strchr(at, ':');

    snprintf(to, room, "%s://%s%s%s:%u", c->health.cert ? "https" : "http",
             v6 ? "[" : "", at, v6 ? "]" : "", c->health.at.port);
}
