/* SPDX-License-Identifier: BSD-3-Clause */
/* What a plugin tells: its route, its requests, its peers. */
#include "health/daemon/metrics_impl.h"
#include "health/judge/judge.h"

static const char *const phases[] = {"local",     "opening",  "redirected",
                                     "returning", "queueing", NULL};

static void
histogram(struct sample o, const json_t *h)
{
    const char *route = field_text(h, "route");
    const char *operation = field_text(h, "operation");

    o.suffix = "_bucket";
    JSON_EACH(b, get(h, "buckets")) {
        char le[32];

        snprintf(le, sizeof le, "%.9g",
                 json_number_value(json_array_get(b, 0)) * 1e-6);
        sample_write(&o, json_number_value(json_array_get(b, 1)), "route",
                     route, "operation", operation, "le", le, NULL);
    }
    sample_write(&o, field_number(h, "count", 0), "route", route, "operation",
                 operation, "le", "+Inf", NULL);
    o.suffix = "_sum";
    sample_write(&o, field_number(h, "sum_us", 0) * 1e-6, "route", route,
                 "operation", operation, NULL);
    o.suffix = "_count";
    sample_write(&o, field_number(h, "count", 0), "route", route, "operation",
                 operation, NULL);
}

static void
latency(const struct sample *o, const json_t *a)
{
    JSON_EACH(h, get(a, "latency"))
        histogram(*o, h);
}

static void
link_failures(const struct sample *o, const json_t *a)
{
    const char *reason;
    json_t *n;

    JSON_EACH(p, get(a, "peers")) {
        json_object_foreach((json_t *)get(p, "failed"), reason, n)
            sample_write(o, json_number_value(n), "peer", field_text(p, "host"),
                         "reason", reason, NULL);
    }
}

/* Links to one address are told together: the slowest of them. */
static void
link_rtt(const struct sample *o, const json_t *a)
{
    JSON_EACH(p, get(a, "peers")) {
        JSON_EACH(k, get(p, "links")) {
            const char *address = field_text(k, "address");
            double most = 0, rtt;
            size_t first = k_i;

            JSON_EACH(other, get(p, "links")) {
                if (!field_is(other, "address", address))
                    continue;
                first = other_i < first ? other_i : first;
                rtt = field_number(other, "rtt_us", 0);
                most = rtt > most ? rtt : most;
            }
            if (first == k_i && most > 0)
                sample_write(o, most * 1e-6, "peer", field_text(p, "host"),
                             "address", address, NULL);
        }
    }
}

static void
stall(const struct sample *o, const json_t *a)
{
    sample_write(o, judge_stall_ms(a) / 1000, NULL);
}

static void
stalled_time(const struct sample *o, const json_t *a)
{
    sample_field(o, get(get(a, "stalls"), "time_ms"), "total", 1e-3);
}

const struct metric metrics_plugin[] = {
    {"detour_stall_seconds", "gauge",
     "The longest that a VM's request has now made no progress; 5 is warn, 30 "
     "is fail.",
     METRICS_OF_PLUGIN, .write = stall},
    {"detour_stalls_total", "counter", "Stalls of at least 5 s.",
     METRICS_OF_PLUGIN, .part = "stalls", .field = "count"},
    {"detour_long_stalls_total", "counter", "Stalls that have reached 30 s.",
     METRICS_OF_PLUGIN, .part = "stalls", .field = "long"},
    {"detour_stalled_seconds_total", "counter",
     "Time that VMs have spent in stalls.", METRICS_OF_PLUGIN,
     .write = stalled_time},
    {"detour_route_state", "gauge", "1 for the state of the route.",
     METRICS_OF_PLUGIN, .part = "route", .field = "phase", .states = phases},
    {"detour_route_state_age_seconds", "gauge",
     "Time in the current route state.", METRICS_OF_PLUGIN, .part = "route",
     .field = "since_s"},
    {"detour_route_manual", "gauge", "1 if redirected manually.",
     METRICS_OF_PLUGIN, .part = "route", .field = "manual"},
    {"detour_route_latched", "gauge", "1 if flap damping prevents failback.",
     METRICS_OF_PLUGIN, .part = "route", .field = "latched"},
    {"detour_route_hour_switches", "gauge",
     "Automatic failovers and failbacks within the last hour.",
     METRICS_OF_PLUGIN, .part = "route", .field = "hour_switches"},
    {"detour_route_changes_total", "counter",
     "Changes of the route's state, by what caused them.", METRICS_OF_PLUGIN,
     .part = "route", .each = "entered", .field = "count",
     .by = {{"state", "phase"}, {"cause", "cause"}}},
    {"detour_redirected_seconds_total", "counter",
     "Time that I/O was redirected.", METRICS_OF_PLUGIN, .part = "route",
     .field = "redirected_s"},
    {"detour_request_duration_seconds", "histogram",
     "How long requests of virtual machines took, waiting included.",
     METRICS_OF_PLUGIN, .write = latency},
    {"detour_request_bytes_total", "counter", "Bytes of successful requests.",
     METRICS_OF_PLUGIN, .each = "latency", .field = "bytes",
     .by = {{"route", "route"}, {"operation", "operation"}}},
    {"detour_queue_requests", "gauge", "Requests queued for a route.",
     METRICS_OF_PLUGIN, .part = "queue", .field = "held"},
    {"detour_queue_oldest_wait_seconds", "gauge",
     "Age of the oldest queued request.", METRICS_OF_PLUGIN, .part = "queue",
     .field = "oldest_held_ms", .scale = 1e-3},
    {"detour_inflight_requests", "gauge", "Requests in flight on the route.",
     METRICS_OF_PLUGIN, .part = "queue", .field = "inflight"},
    {"detour_inflight_oldest_seconds", "gauge",
     "Age of the oldest request in flight.", METRICS_OF_PLUGIN, .part = "queue",
     .field = "oldest_inflight_ms", .scale = 1e-3},
    {"detour_longest_stall_seconds", "gauge",
     "The longest wait of a request since the process started.",
     METRICS_OF_PLUGIN, .part = "queue", .field = "longest_stall_ms",
     .scale = 1e-3},
    {"detour_requests_total", "counter", "Completed requests.",
     METRICS_OF_PLUGIN, .part = "queue", .field = "answered"},
    {"detour_request_errors_total", "counter", "Errors returned to VMs.",
     METRICS_OF_PLUGIN, .part = "errors", .field = "count"},
    {"detour_peer_ready", "gauge", "1 if the peer is ready for a failover.",
     METRICS_OF_PLUGIN, .each = "peers", .field = "state", .word = "ready",
     .by = {{"peer", "host"}}},
    {"detour_peer_load_requests", "gauge",
     "Requests that the peer has in flight for other hosts.", METRICS_OF_PLUGIN,
     .each = "peers", .field = "load", .by = {{"peer", "host"}}},
    {"detour_link_failures_total", "counter",
     "Failed connection attempts to a peer, by reason.", METRICS_OF_PLUGIN,
     .write = link_failures},
    {"detour_link_round_trip_seconds", "gauge",
     "Round trip of a standby connection.", METRICS_OF_PLUGIN,
     .write = link_rtt},
    {0},
};
