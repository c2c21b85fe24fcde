/* SPDX-License-Identifier: BSD-3-Clause */
/* What is known of a LUN's own paths, as JSON. */
#include "lun/paths/report.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/clock.h"
#include "common/config/config_last.h"
#include "common/config/config_show.h"

static const char *const path_states[] = {
    [LUN_PATH_UNKNOWN] = "unknown",
    [LUN_PATH_GOOD] = "good",
    [LUN_PATH_FAILED] = "failed",
};

static const char *const registrations[] = {
    [LUN_UNREGISTERED] = "unregistered",
    [LUN_REGISTERED] = "registered",
    [LUN_FENCED] = "fenced",
};

json_t *
report_age(uint64_t then_ms, uint64_t now_ms)
{
    if (then_ms == 0)
        return json_null();
    return json_real(then_ms < now_ms ? (double)(now_ms - then_ms) / 1000 : 0);
}

json_t *
report_text(const char *s)
{
    json_t *j = json_string(s);
    char ascii[256];
    size_t i;

    if (j)
        return j;
    for (i = 0; s[i] && i < sizeof ascii - 1; i++)
        ascii[i] = s[i] & 0x80 ? '?' : s[i];
    ascii[i] = '\0';
    return json_string(ascii);
}

static json_t *
text_or_null(const char *s)
{
    return s[0] ? report_text(s) : json_null();
}

static json_t *
report_map(struct lun *l, uint64_t now_ms)
{
    struct lun_map m;

    if (!lun_get_map(l, &m))
        return json_null();
    return json_pack(
        "{s:o, s:o, s:o, s:I, s:o}", "name", text_or_null(m.name), "queueing",
        m.read_ms ? json_boolean(m.queues) : json_null(), "age_s",
        report_age(m.read_ms, now_ms), "orders", (json_int_t)m.orders,
        "multipathd", text_or_null(m.multipathd));
}

static json_t *
report_paths(struct lun *l, uint64_t now_ms)
{
    struct lun_path paths[LUN_PATH_MAX];
    size_t n = lun_get_paths(l, paths, LUN_PATH_MAX);
    json_auto_t *array = json_array();

    /* appending fails for a NULL on either side */
    for (size_t i = 0; i < n && i < LUN_PATH_MAX; i++) {
        const struct lun_path *p = &paths[i];
        json_t *path = json_pack(
            "{s:o, s:s, s:o, s:o, s:o, s:o*}", "name", report_text(p->name),
            "state", path_states[p->state], "since_s",
            report_age(p->since_ms, now_ms), "error", text_or_null(p->error),
            "detail", text_or_null(p->detail), "failures",
            p->outages.total ? recent_json(&p->outages, now_ms) : NULL);

        if (json_array_append_new(array, path))
            return NULL;
    }
    return json_incref(array);
}

static json_t *
report_verdict(const struct verdict *v, const char *lossy_path, uint64_t now_ms)
{
    return json_pack(
        "{s:s, s:o, s:o, s:o*, s:o*, s:o*}", "state",
        verdict_state_name(v->state), "reason", report_text(v->reason),
        "since_s", report_age(v->since_ms, now_ms), "paths_removed",
        v->paths_removed ? json_integer(v->paths_removed) : NULL, "lossy_path",
        lossy_path[0] ? report_text(lossy_path) : NULL, "peer_fence_age_s",
        v->peer_fence_ms ? report_age(v->peer_fence_ms, now_ms) : NULL);
}

static json_t *
us_or_null(unsigned us)
{
    return us ? json_integer(us) : json_null();
}

static json_t *
report_probe(const struct monitor_status *st, uint64_t now_ms)
{
    return json_pack(
        "{s:o, s:o, s:I, s:o, s:o}", "age_s", report_age(st->probe_ms, now_ms),
        "us", st->probe_ms ? json_integer(st->probe_us) : json_null(), "stuck",
        (json_int_t)st->probes_stuck, "recent_us", us_or_null(st->recent_us),
        "usual_us", us_or_null(st->usual_us));
}

static json_t *
report_registration(const struct lun_status *st)
{
    char key[17];

    snprintf(key, sizeof key, "%016" PRIx64, st->key);
    return json_pack("{s:s, s:o, s:s?, s:s*}", "state",
                     registrations[st->registration], "number",
                     st->registration_no
                         ? json_integer((json_int_t)st->registration_no)
                         : json_null(),
                     "key", st->key ? key : NULL, "keyless_path",
                     st->keyless_path[0] ? st->keyless_path : NULL);
}

static json_t *
report_reservation(struct lun *l, const struct lun_status *st)
{
    static const char *const names[] = {
        [LUN_RESERVATION_PENDING] = "pending",
        [LUN_RESERVATION_MADE] = "reserved",
        [LUN_RESERVATION_DISABLED] = "disabled",
    };
    json_auto_t *missing = json_array();
    struct lun_keys keys;

    for (size_t i = 0; i < LUN_MEMBERS_MAX; i++)
        if ((st->missing >> i & 1) &&
            json_array_append_new(missing, json_string(lun_member_name(l, i))))
            return NULL;
    return json_pack("{s:s?, s:O, s:o}", "state", names[st->reservation],
                     "missing", missing, "held",
                     lun_get_keys(l, &keys) ? json_boolean(keys.reserved)
                                            : json_null());
}

static json_t *
report_array(const struct lun_array *a)
{
    return a->vendor[0]
               ? json_pack("{s:s, s:s, s:s}", "vendor", a->vendor, "product",
                           a->product, "revision", a->revision)
               : json_null();
}

struct lun_array
report_read_array(const json_t *array)
{
    const char *vendor = "", *product = "", *revision = "";
    struct lun_array a;

    json_unpack((json_t *)array, "{s?s, s?s, s?s}", "vendor", &vendor,
                "product", &product, "revision", &revision);
    snprintf(a.vendor, sizeof a.vendor, "%s", vendor);
    snprintf(a.product, sizeof a.product, "%s", product);
    snprintf(a.revision, sizeof a.revision, "%s", revision);
    return a;
}

json_t *
report_view(const struct lun_view *view, uint64_t size)
{
    return json_pack("{s:o, s:o, s:o, s:b, s:I}", "access",
                     text_or_null(view_access_name(view->access)), "cache",
                     text_or_null(view_cache_name(view->cache)), "flush",
                     text_or_null(view_flush_name(view->flush)), "oversized",
                     view->oversized, "size", (json_int_t)size);
}

json_t *
report_quiesce(const struct lun_status *st)
{
    bool bounded = st->quiesce_ms != 0 && st->quiesce_ms != CLOCK_NEVER;

    return bounded ? json_integer((json_int_t)st->quiesce_ms) : NULL;
}

json_t *
report_lun(struct lun *l, const struct monitor_status *st)
{
    const struct lun_status *lun = &st->lun;
    uint64_t now_ms = clock_ms();

    return json_pack(
        "{s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:I, s:I, s:I, "
        "s:I, s:I, s:o*, s:o}",
        "id", lun->id[0] ? report_text(lun->id) : json_null(), "array",
        report_array(&lun->array), "size",
        lun->known ? json_integer((json_int_t)lun->size) : json_null(),
        "block_size", lun->known ? json_integer(lun->block_size) : json_null(),
        "verdict", report_verdict(&st->verdict, lun->lossy_path, now_ms),
        "paths", report_paths(l, now_ms), "map", report_map(l, now_ms), "probe",
        report_probe(st, now_ms), "registration", report_registration(lun),
        "reservation", report_reservation(l, lun), "inflight",
        (json_int_t)lun->inflight, "orphans", (json_int_t)lun->orphans,
        "orphan_reads", (json_int_t)lun->orphan_reads, "held_writes",
        (json_int_t)lun->held, "held_writes_total", (json_int_t)lun->held_total,
        "quiesce_ms", report_quiesce(lun), "view",
        lun->known ? report_view(&lun->view, lun->size) : json_null());
}

json_t *
report_configuration(const struct config *c, const struct config_lun *l)
{
    char digest[17], refused[400];

    snprintf(digest, sizeof digest, "%016" PRIx64, config_digest(c, l));
    config_last_refusal(refused, sizeof refused);
    return json_pack("{s:s, s:o, s:o}", "digest", digest, "refused",
                     refused[0] ? report_text(refused) : json_null(),
                     "statedir", report_text(c->statedir ? c->statedir : ""));
}
