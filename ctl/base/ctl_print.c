/* SPDX-License-Identifier: BSD-3-Clause */
/* Status answers as text for people. */
#include "ctl/base/ctl_print.h"

#include "common/printable.h"
#include "ctl/base/ctl_colour.h"
#include "ctl/system/text.h"
#include "health/judge/fields.h"
#include "health/judge/paths.h"
#include "health/judge/names.h"

void
ctl_scrub(json_t *j)
{
    const char *key;
    json_t *v;

    json_object_foreach(j, key, v)
        ctl_scrub(v);
    JSON_EACH(one, j)
        ctl_scrub(one);
    if (json_is_string(j)) {
        TEXT *copy = text_format("%s", json_string_value(j));

        printable_make(copy);
        if (json_string_set(j, copy) < 0)
            json_string_set(j, "");
    }
}

/* ---- fields -------------------------------------------------------------- */

/* "*state" is a word in the colour of what it means; "-": there is none. */
static void
print_field(FILE *f, const json_t *o, const char *key)
{
    const json_t *v = json_object_get(o, key);

    if (*key == '*')
        fputs(
            ctl_colour(*field_text(o, key + 1) ? field_text(o, key + 1) : "-"),
            f);
    else if (field_is_time(o, key))
        field_span(f, json_number_value(v), FIELD_COMPACT);
    else if (json_is_integer(v))
        fprintf(f, "%" JSON_INTEGER_FORMAT, json_integer_value(v));
    else if (json_is_real(v))
        fprintf(f, "%.1f", json_real_value(v));
    else if (json_is_boolean(v))
        fprintf(f, "%s", json_is_true(v) ? "yes" : "no");
    else
        fprintf(f, "%s", *field_text(o, key) ? field_text(o, key) : "-");
}

static void
print(FILE *f, const json_t *o, const char *text)
{
    field_fill(f, o, text, print_field);
}

/* ---- the parts of an answer ---------------------------------------------- */

static void
print_label(FILE *f, const char *label, const char *name)
{
    int n = fprintf(f, "    %s%s%s", label, *name ? " " : "", name);

    fprintf(f, "%*s", n < 18 ? 18 - n : 1, "");
}

/* ": text", unless there is none. */
static void
print_reason(FILE *f, const json_t *o, const char *key)
{
    const char *text = field_text(o, key);

    fprintf(f, "%s%s\n", *text ? ": " : "", text);
}

/* The names with commas between them, after heading, and the line's end. */
static void
print_names(FILE *f, const char *heading, const json_t *names)
{
    JSON_EACH(name, names)
        fprintf(f, "%s%s", name_i ? ", " : heading,
                json_is_string(name) ? json_string_value(name) : "?");
    fputc('\n', f);
}

static void
print_state(FILE *f, const json_t *o)
{
    print(f, o,
          field_has(o, "since_s") ? "{*state} for {since_s}" : "{*state}");
}

static void
print_path(FILE *f, const json_t *p)
{
    print_label(f, "path", field_text(p, "name"));
    print_state(f, p);
    if (json_is_string(json_object_get(p, "detail")))
        print(f, p, " ({detail})");
    if (field_has(p, "failures"))
        print(f, json_object_get(p, "failures"),
              ", failures: {total} ({hour} within an hour)");
    print_reason(f, p, "error");
}

/* A multipath map, if that is what the paths are of. */
static void
print_map(FILE *f, const json_t *map)
{
    const json_t *queueing = json_object_get(map, "queueing");

    if (!json_is_object(map))
        return;
    print_label(f, "map", field_text(map, "name"));
    if (!json_is_boolean(queueing))
        print(f, map, "not read");
    else if (json_is_true(queueing))
        print(f, map, "queues I/O without a path, read {age_s} ago");
    else
        print(f, map, "fails I/O without a path, read {age_s} ago");
    print(f, map, "; multipathd {multipathd}\n");
}

static void
print_reservation(FILE *f, const json_t *reservation)
{
    if (!field_is(reservation, "state", "pending") &&
        !field_is(reservation, "state", "disabled"))
        return;
    print_label(f, "reservation", "");
    print(f, reservation, "{*state}, failover cannot fence");
    if (field_true(reservation, "held"))
        fputs("; the array still holds a reservation", f);
    print_names(f, "; hosts that have not registered: ",
                json_object_get(reservation, "missing"));
}

static void
print_lun(FILE *f, const json_t *reported)
{
    json_auto_t *lun = paths_as_shown(reported);
    const json_t *verdict = json_object_get(lun, "verdict");
    const json_t *probe = json_object_get(lun, "probe");

    print_label(f, "verdict", "");
    print_state(f, verdict);
    print_reason(f, verdict, "reason");
    print_map(f, json_object_get(lun, "map"));
    JSON_EACH(path, json_object_get(lun, "paths"))
        print_path(f, path);
    print_label(f, "probe", "");
    print(f, probe, "completed {age_s} ago, took {us} us, {stuck} stuck");
    if (json_is_integer(json_object_get(probe, "usual_us")))
        print(f, probe, ", recently {recent_us} us, usually {usual_us} us");
    fprintf(f, "\n");
    print_label(f, "registration", "");
    print(f, json_object_get(lun, "registration"),
          "{*state}, number {number}, key {key}");
    if (field_is(verdict, "state", "lost") &&
        !field_is(json_object_get(lun, "registration"), "state", "registered"))
        fputs(" (expected while all paths are down)", f);
    fputc('\n', f);
    print_reservation(f, json_object_get(lun, "reservation"));
    print_label(f, "device", "");
    print(f, lun,
          "id {id}, {size} bytes, in flight {inflight}, orphans {orphans}, "
          "orphan reads {orphan_reads}\n");
}

static void
print_process(FILE *f, const json_t *s)
{
    print_label(f, "process", "");
    print(f, s, "pid {pid} on {host}, version {version}, up {uptime_s}\n");
}

/* ---- a plugin ------------------------------------------------------------ */

static void
print_route(FILE *f, const json_t *route)
{
    const json_t *suspects = json_object_get(route, "suspects");

    print(f, route, "{*phase}");
    if (!field_is(route, "phase", "local"))
        print(f, route, ", peer {peer}, generation {generation}");
    if (field_true(route, "manual"))
        print(f, route, ", manual");
    if (json_is_number(json_object_get(route, "manual_left_s")))
        print(f, route, " for another {manual_left_s}");
    if (field_true(route, "latched"))
        print(f, route,
              ", flap damping ({hour_switches} route changes within an hour)");
    print(f, route, ", for {since_s}");
    /* The first route keeps the reason it had while the plugin started. */
    if (field_is(route, "phase", "local") &&
        field_is(route, "reason", "starting"))
        fputc('\n', f);
    else
        print_reason(f, route, "reason");
    if (json_array_size(suspects) == 0)
        return;
    print_label(f, "suspects", "");
    print_names(f, "", suspects);
}

static void
print_link(FILE *f, const json_t *k)
{
    print_label(f, "  link", field_text(k, "address"));
    print(f, k, "{state}");
    /* A link without a connection keeps the round trip of its last one. */
    if (!field_is(k, "state", "connecting") && !field_is(k, "state", "dead"))
        print(f, k, ", round trip {rtt_us} us");
    print_reason(f, k, "error");
}

/* Nothing when nothing has failed. */
static void
print_failed(FILE *f, const json_t *failed)
{
    const char *reason, *mark = "";
    json_t *n;

    json_object_foreach((json_t *)failed, reason, n) {
        if (json_integer_value(n) <= 0)
            continue;
        if (!*mark)
            print_label(f, "  failed", "");
        fprintf(f, "%s%s %" JSON_INTEGER_FORMAT, mark, reason,
                json_integer_value(n));
        mark = ", ";
    }
    if (*mark)
        fprintf(f, " (attempts since the plugin started)\n");
}

static void
print_peer(FILE *f, const json_t *p, enum ctl_part part)
{
    print_label(f, "peer", field_text(p, "host"));
    print(f, p, "{*state}, load {load}");
    print_reason(f, p, "reason");
    JSON_EACH(link, json_object_get(p, "links"))
        print_link(f, link);
    /* Counted since the start: beside a ready peer they are only history. */
    if (part == CTL_PEERS || !field_is(p, "state", "ready"))
        print_failed(f, json_object_get(p, "failed"));
}

static void
print_clients(FILE *f, const json_t *socket, const json_t *vhost)
{
    if (json_integer_value(json_object_get(socket, "refused")) > 0) {
        print_label(f, "socket", "");
        print(f, socket, "connections {connections}, refused {refused}\n");
    }
    if (vhost) {
        print_label(f, "vhost", "");
        print(f, vhost,
              "{path}: VM process {vm_pid}, queues {queues}, broken "
              "{broken_queues}\n");
    }
}

static void
print_plugin(FILE *f, const json_t *s)
{
    print(f, s, "plugin lun {lun} client {client}: ");
    print_route(f, json_object_get(s, "route"));
    print_label(f, "queue", "");
    print(f, json_object_get(s, "queue"),
          "queued {held} (oldest {oldest_held_ms} ms), in flight {inflight} "
          "(oldest {oldest_inflight_ms} ms), longest stall "
          "{longest_stall_ms} ms\n");
    print_clients(f, json_object_get(s, "socket"), json_object_get(s, "vhost"));
    print_lun(f, json_object_get(s, "lun_status"));
    JSON_EACH(peer, json_object_get(s, "peers"))
        print_peer(f, peer, CTL_ALL);
    print_process(f, s);
}

/* ---- a proxy ------------------------------------------------------------- */

static void
print_connection(FILE *f, const json_t *k)
{
    print_label(f, "  from", field_text(k, "address"));
    print(f, k, "{requests} requests, in flight {inflight}, for {age_s}\n");
}

static void
print_session(FILE *f, const json_t *s)
{
    print_label(f, "session", field_text(s, "host"));
    print(f, s,
          "client {client}, generation {generation}, for {age_s}, "
          "unfinished writes {unfinished_writes}\n");
    JSON_EACH(connection, json_object_get(s, "connections"))
        print_connection(f, connection);
}

static bool
is_asked_for(const json_t *o, const char *lun)
{
    return !lun || field_is(o, "lun", lun);
}

static void
print_proxy(FILE *f, const json_t *s, const char *lun)
{
    fprintf(
        f, "proxy: %s\n",
        ctl_colour(field_true(s, "draining") ? "draining" : "open to peers"));
    print_process(f, s);
    JSON_EACH(one, json_object_get(s, "luns")) {
        if (!is_asked_for(one, lun))
            continue;
        print(f, one, "proxy lun {lun}: {*state}");
        print_reason(f, one, "reason");
        print_lun(f, json_object_get(one, "lun_status"));
        JSON_EACH(session, json_object_get(one, "sessions"))
            print_session(f, session);
    }
}

/* A heading of its own for each LUN, since names of paths say little. */
static void
print_part(FILE *f, const json_t *s, const json_t *lun, enum ctl_part part)
{
    json_auto_t *own = paths_as_shown(json_object_get(lun, "lun_status"));

    print(f, s, "{process} lun ");
    print(f, lun, "{lun}");
    if (field_is(s, "process", "plugin"))
        print(f, s, " client {client}");
    fprintf(f, ":\n");
    if (part == CTL_PATHS) {
        print_map(f, json_object_get(own, "map"));
        JSON_EACH(path, json_object_get(own, "paths"))
            print_path(f, path);
    } else {
        JSON_EACH(peer, json_object_get(s, "peers"))
            print_peer(f, peer, part);
    }
}

void
ctl_print_causes(FILE *f, const json_t *causes)
{
    char names[NAMES_TEXT_MAX];

    JSON_EACH(cause, causes) {
        const json_t *about = json_object_get(cause, "about");

        print(f, cause, "{*status}: {text}\n");
        if (json_array_size(about) > 1)
            fprintf(f, "    Affected: %s\n", names_print(about, names));
        if (*field_text(cause, "advice"))
            print(f, cause, "    {advice}\n");
    }
}

void
ctl_print_status(FILE *f, json_t *status, const char *lun, enum ctl_part part)
{
    bool proxy = field_is(status, "process", "proxy");

    ctl_scrub(status);
    if (proxy && part == CTL_ALL)
        print_proxy(f, status, lun);
    else if (part == CTL_ALL)
        print_plugin(f, status);
    else if (!proxy)
        print_part(f, status, status, part);
    else
        JSON_EACH(one, json_object_get(status, "luns"))
            if (is_asked_for(one, lun))
                print_part(f, status, one, part);
}

bool
ctl_serves(const json_t *status, const char *lun, const char *client)
{
    if (!field_is(status, "process", "proxy"))
        return is_asked_for(status, lun) &&
               (!client || field_is(status, "client", client));
    return !client &&
           (!lun || field_find(json_object_get(status, "luns"), "lun", lun));
}
