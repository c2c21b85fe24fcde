/* SPDX-License-Identifier: BSD-3-Clause */
/* What the proxy tells: of itself, of each LUN, of the peers it serves. */
#include "health/daemon/metrics_impl.h"

static void
fences(const struct sample *o, const json_t *share)
{
    if (field_has(share, "fences"))
        sample_write(o, field_number(share, "fences", 0), "result", "done",
                     NULL);
    if (field_has(share, "fences_failed"))
        sample_write(o, field_number(share, "fences_failed", 0), "result",
                     "failed", NULL);
}

static void
sessions(const struct sample *o, const json_t *share)
{
    sample_write(o, (double)json_array_size(get(share, "sessions")), NULL);
}

static bool
same_session(const json_t *a, const json_t *b)
{
    return field_is(a, "host", field_text(b, "host")) &&
           field_is(a, "client", field_text(b, "client"));
}

/* There may be an old session of a peer's client beside a new one, and any
 * number of plain NBD clients. */
static void
session_inflight(const struct sample *o, const json_t *share)
{
    const json_t *list = get(share, "sessions");

    JSON_EACH(s, list) {
        double sum = 0;
        bool first = true;

        JSON_EACH(other, list) {
            if (!same_session(s, other))
                continue;
            first = first && other_i >= s_i;
            sum += field_sum(get(other, "connections"), "inflight");
        }
        if (first)
            sample_write(o, sum, "peer", field_text(s, "host"), "peer_client",
                         field_text(s, "client"), NULL);
    }
}

const struct metric metrics_proxy[] = {
    {"detour_proxy_connections", "gauge", "TLS connections of peers.",
     METRICS_OF_PROCESS, .field = "connections"},
    {"detour_proxy_draining", "gauge",
     "1 if the proxy was drained by a command.", METRICS_OF_PROCESS,
     .field = "draining"},
    {"detour_proxy_refused_total", "counter",
     "Connections, or requests for a LUN, that were refused.",
     METRICS_OF_PROCESS, .field = "refused"},
    {"detour_proxy_tls_errors_total", "counter",
     "Refused for TLS or a certificate.", METRICS_OF_PROCESS,
     .field = "tls_errors"},
    {"detour_proxy_fences_total", "counter", "Fencing operations, by result.",
     METRICS_OF_SHARE, .write = fences},
    {"detour_proxy_serving", "gauge", "1 if the LUN is offered to peers.",
     METRICS_OF_SHARE, .field = "state", .word = "serving"},
    {"detour_proxy_sessions", "gauge", "Sessions of peers.", METRICS_OF_SHARE,
     .write = sessions},
    {"detour_proxy_inflight_requests", "gauge",
     "Requests of a peer's client in flight.", METRICS_OF_SHARE,
     .write = session_inflight},
    {"detour_proxy_requests_total", "counter",
     "Requests of a peer's client; client is empty for plain NBD clients.",
     METRICS_OF_SHARE, .each = "clients", .field = "requests",
     .by = {{"peer", "host"}, {"peer_client", "client"}}},
    {"detour_proxy_read_bytes_total", "counter",
     "Bytes that a peer's client has read.", METRICS_OF_SHARE,
     .each = "clients", .field = "bytes_read",
     .by = {{"peer", "host"}, {"peer_client", "client"}}},
    {"detour_proxy_written_bytes_total", "counter",
     "Bytes that a peer's client has written.", METRICS_OF_SHARE,
     .each = "clients", .field = "bytes_written",
     .by = {{"peer", "host"}, {"peer_client", "client"}}},
    {0},
};
