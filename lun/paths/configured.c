/* SPDX-License-Identifier: BSD-3-Clause */
/* From the configuration to options, alike in plugin and proxy. */
#include "lun/paths/configured.h"

#include <stdio.h>

#include "common/iscsi_url.h"
#include "common/link/export.h"

_Static_assert(EXPORT_FENCE_MAX <= LUN_MEMBERS_MAX,
               "the configuration limits a LUN to EXPORT_FENCE_MAX hosts");

static const enum lun_reserve reserve_modes[] = {
    [CONFIG_RESERVE_AUTO] = LUN_RESERVE_AUTO,
    [CONFIG_RESERVE_MANUAL] = LUN_RESERVE_MANUAL,
    [CONFIG_RESERVE_NEVER] = LUN_RESERVE_NEVER,
};

struct lun_options
configured_lun(const struct config *cfg, const struct config_lun *l,
               const char *process)
{
    struct lun_options opt = {
        .name = l->name,
        .device = l->device,
        .process = process,
        .rundir = cfg->rundir,
        .statedir = cfg->statedir,
        .cluster_number = cfg->cluster_number,
        .host_number = cfg->self->number,
        .fence = l->fence == CONFIG_FENCE_PR ? LUN_FENCE_PR : LUN_FENCE_DRAIN,
        .reserve = reserve_modes[l->reserve],
        .nmembers = l->nhosts,
        .path_fence = l->path_fence,
        .quiesce_time_ms = l->timers.quiesce_time,
        .reconnect = l->reconnect,
        .readonly = l->readonly,
        .expected_id = l->wwid,
        .initiator = l->initiator,
        .chap_user = l->chap_user,
        .chap_secret_file = l->chap_secret_file,
        .probe_interval_ms = l->timers.probe_interval,
        .probe_timeout_ms = l->timers.probe_timeout,
    };

    for (size_t i = 0; i < l->nhosts; i++) {
        opt.members[i].number = l->hosts[i]->number;
        snprintf(opt.members[i].name, sizeof opt.members[i].name, "%s",
                 l->hosts[i]->name);
    }
    return opt;
}

bool
configured_final_errors(const struct config_lun *l)
{
    return l->device && iscsi_url_is(l->device);
}

struct monitor_options
configured_monitor(const struct config_lun *l)
{
    return (struct monitor_options){
        .name = l->name,
        .probe_interval_ms = l->timers.probe_interval,
        .probe_timeout_ms = l->timers.probe_timeout,
        .io_timeout_ms = l->timers.io_timeout,
        .check_registration = l->fence == CONFIG_FENCE_PR,
        .slow = {.factor = l->slow_factor,
                 .least_ms = l->timers.slow_least,
                 .window_ms = l->timers.slow_window},
    };
}
