/* SPDX-License-Identifier: BSD-3-Clause */
/* May a running process go on with another configuration? */
#include "common/config/config_change.h"

#include <stdio.h>

#include "common/config/config_show.h"

#define EVERYWHERE                                                             \
    "stop detour on all hosts, release the LUNs (detourctl release, with the " \
    "old file), and start it again"
#define THIS_HOST                                                              \
    "stop all of detour's processes on this host, and start them again"

static bool
cluster_stands(const struct config *now, const struct config *next, char *why,
               size_t len)
{
    if (now->cluster_number != next->cluster_number)
        snprintf(why, len, "the cluster's number was %u: " EVERYWHERE,
                 now->cluster_number);
    else if (!config_same(now->self->name, next->self->name))
        snprintf(why, len, "this host was %s: " THIS_HOST, now->self->name);
    else if (!config_same(now->rundir, next->rundir) ||
             !config_same(now->statedir, next->statedir))
        snprintf(why, len, "rundir and statedir were %s and %s: " THIS_HOST,
                 now->rundir, now->statedir);
    else
        return true;
    return false;
}

static bool
host_stands(const struct config_host *now, const struct config *next, char *why,
            size_t len)
{
    const struct config_host *h = config_host(next, now->name);

    if (!h)
        snprintf(why, len,
                 "[host %s] is missing, and may hold writes: stop detour "
                 "there, wait for detourctl gone %s, and restart this process",
                 now->name, now->name);
    else if (h->number != now->number)
        snprintf(why, len, "the number of %s was %u: " EVERYWHERE, now->name,
                 now->number);
    else
        return true;
    return false;
}

static bool
lun_stands(const struct config_lun *now, const struct config *next, char *why,
           size_t len)
{
    const struct config_lun *l = config_lun(next, now->name);

    if (!l && now->fence == CONFIG_FENCE_DRAIN)
        snprintf(why, len,
                 "[lun %s] is missing, and other hosts may need this host to "
                 "confirm that their writes have completed: stop its plugins "
                 "on all hosts, and restart this process",
                 now->name);
    else if (l && l->fence != now->fence && now->fence == CONFIG_FENCE_PR)
        snprintf(why, len,
                 "lun %s: fence was pr, and must be the same everywhere: stop "
                 "detour on all hosts, release the reservation (detourctl "
                 "release %s, with the old file), and start it again",
                 now->name, now->name);
    else if (l && !config_same(l->device, now->device))
        snprintf(why, len,
                 "lun %s: device was %s: stop its plugins here, and restart "
                 "this process",
                 now->name, now->device);
    else
        return true;
    return false;
}

enum config_change
config_change(const struct config *now, const struct config *next, char *why,
              size_t len)
{
    *why = '\0';
    if (!cluster_stands(now, next, why, len))
        return CONFIG_REFUSED;
    for (size_t i = 0; i < now->nhosts; i++)
        if (!host_stands(&now->hosts[i], next, why, len))
            return CONFIG_REFUSED;
    for (size_t i = 0; i < now->nluns; i++)
        if (config_lun_has(&now->luns[i], now->self) &&
            !lun_stands(&now->luns[i], next, why, len))
            return CONFIG_REFUSED;
    return config_digest(now, NULL) == config_digest(next, NULL) &&
                   config_same(now->health.group, next->health.group)
               ? CONFIG_SAME
               : CONFIG_APPLIES;
}
