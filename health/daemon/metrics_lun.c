/* SPDX-License-Identifier: BSD-3-Clause */
/* What plugin and proxy tell of a LUN's own paths. */
#include "health/daemon/metrics_impl.h"

static const char *const verdicts[] = {"good", "degraded", "slow",
                                       "lost", "unknown",  NULL};

static void
paths_known(const struct sample *o, const json_t *lun)
{
    if (json_is_array(get(lun, "paths")))
        sample_write(o,
                     (double)json_array_size(get(lun, "paths")) +
                         field_number(get(lun, "verdict"), "paths_removed", 0),
                     NULL);
}

static void
paths_good(const struct sample *o, const json_t *lun)
{
    if (json_is_array(get(lun, "paths")))
        sample_write(o, (double)field_count(get(lun, "paths"), "state", "good"),
                     NULL);
}

static void
path_failures(const struct sample *o, const json_t *lun)
{
    JSON_EACH(path, get(lun, "paths"))
        sample_write(o, field_number(get(path, "failures"), "total", 0), "path",
                     field_text(path, "name"), NULL);
}

static const char *const reservations[] = {"reserved", "pending", "disabled",
                                           NULL};
static const char *const registrations[] = {"registered", "fenced",
                                            "unregistered", NULL};

static void
orphans(const struct sample *o, const json_t *lun)
{
    if (field_has(lun, "orphans"))
        sample_write(o, field_number(lun, "orphans", 0), "operation", "write",
                     NULL);
    if (field_has(lun, "orphan_reads"))
        sample_write(o, field_number(lun, "orphan_reads", 0), "operation",
                     "read", NULL);
}

const struct metric metrics_lun[] = {
    {"detour_lun_verdict", "gauge", "1 for the state of the local paths.",
     METRICS_OF_LUN, .part = "verdict", .field = "state", .states = verdicts},
    {"detour_paths_known", "gauge", "Local paths, working or not.",
     METRICS_OF_LUN, .write = paths_known},
    {"detour_paths_good", "gauge", "Local paths that work.", METRICS_OF_LUN,
     .write = paths_good},
    {"detour_path_up", "gauge", "1 if the local path works.", METRICS_OF_LUN,
     .each = "paths", .field = "state", .word = "good",
     .by = {{"path", "name"}}},
    {"detour_path_failures_total", "counter",
     "Failures of the local path that the process has seen.", METRICS_OF_LUN,
     .write = path_failures},
    {"detour_map_queues", "gauge",
     "1 if the multipath device queues I/O when all paths are down.",
     METRICS_OF_LUN, .part = "map", .field = "queueing"},
    {"detour_probe_age_seconds", "gauge", "Time since a probe last completed.",
     METRICS_OF_LUN, .part = "probe", .field = "age_s"},
    {"detour_probe_duration_seconds", "gauge", "How long the last probe took.",
     METRICS_OF_LUN, .part = "probe", .field = "us", .scale = 1e-6},
    {"detour_probe_recent_seconds", "gauge",
     "Median probe duration of the last seconds.", METRICS_OF_LUN,
     .part = "probe", .field = "recent_us", .scale = 1e-6},
    {"detour_probe_usual_seconds", "gauge",
     "Median probe duration of the previous hour.", METRICS_OF_LUN,
     .part = "probe", .field = "usual_us", .scale = 1e-6},
    {"detour_probes_stuck", "gauge", "Probes that have timed out.",
     METRICS_OF_LUN, .part = "probe", .field = "stuck"},
    {"detour_registration_state", "gauge",
     "1 for the state of this host's registration.", METRICS_OF_LUN,
     .part = "registration", .field = "state", .states = registrations},
    {"detour_reservation_state", "gauge",
     "1 for the state of the LUN's reservation; all 0 with fence = drain.",
     METRICS_OF_LUN, .part = "reservation", .field = "state",
     .states = reservations},
    {"detour_orphan_requests", "gauge",
     "Abandoned requests that may still be in flight.", METRICS_OF_LUN,
     .write = orphans},
    {"detour_held_writes", "gauge",
     "Writes that wait because a lost path may still execute them.",
     METRICS_OF_LUN, .field = "held_writes"},
    {"detour_held_writes_total", "counter",
     "Writes that were in flight on a path when it was lost.", METRICS_OF_LUN,
     .field = "held_writes_total"},
    {"detour_device_inflight_requests", "gauge",
     "Requests in flight on the local paths.", METRICS_OF_LUN,
     .field = "inflight"},
    {"detour_lun_size_bytes", "gauge", "Size of the LUN.", METRICS_OF_LUN,
     .field = "size"},
    {0},
};
