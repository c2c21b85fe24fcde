/* SPDX-License-Identifier: BSD-3-Clause */
/* This host in Prometheus' text format: tables of metrics, each of which looks
 * through the processes for what it tells. */
#include "health/daemon/metrics.h"

#include "common/file/device_record.h"
#include "health/daemon/metrics_impl.h"

/* ---- the tables -------------------------------------------------------- */

static void
process_info(const struct sample *o, const json_t *a)
{
    sample_write(o, 1, "version", field_text(a, "version"), NULL);
}

static const struct metric metrics_process[] = {
    {"detour_process_info", "gauge", "Version of the process.",
     METRICS_OF_PROCESS, .write = process_info},
    {"detour_process_uptime_seconds", "gauge",
     "Time since the process started.", METRICS_OF_PROCESS,
     .field = "uptime_s"},
    {"detour_process_restarts_total", "counter",
     "Unplanned restarts since the last orderly stop.", METRICS_OF_PROCESS,
     .part = "restarts", .field = "total"},
    {0},
};

static void
tell_each(const struct sample *o, const struct metric *m, const json_t *list)
{
    JSON_EACH(e, list)
        sample_write(o,
                     m->word ? field_is(e, m->field, m->word)
                             : field_number(e, m->field, 0),
                     m->by[0].label, field_text(e, m->by[0].field),
                     m->by[1].label, field_text(e, m->by[1].field), NULL);
}

static void
tell(const struct sample *o, const struct metric *m, const json_t *from)
{
    const json_t *of = m->part ? get(from, m->part) : from;

    if (m->write)
        m->write(o, from);
    else if (m->each)
        tell_each(o, m, get(of, m->each));
    else if (m->states)
        sample_states(o, "state", m->states, field_text(of, m->field));
    else if (m->word)
        sample_write(o, field_is(of, m->field, m->word), NULL);
    else if (json_is_boolean(get(of, m->field)))
        sample_write(o, json_is_true(get(of, m->field)), NULL);
    else
        sample_field(o, of, m->field, m->scale != 0 ? m->scale : 1);
}

static void
from_plugin(struct sample *o, const struct metric *m, const json_t *answer)
{
    o->labels.lun = field_text(answer, "lun");
    o->labels.client = field_text(answer, "client");
    if (m->scope == METRICS_OF_PLUGIN)
        tell(o, m, answer);
    else if (m->scope == METRICS_OF_LUN)
        tell(o, m, get(answer, "lun_status"));
}

static void
from_proxy(struct sample *o, const struct metric *m, const json_t *answer)
{
    JSON_EACH(share, get(answer, "luns")) {
        o->labels.lun = field_text(share, "lun");
        if (m->scope == METRICS_OF_SHARE)
            tell(o, m, share);
        else if (m->scope == METRICS_OF_LUN)
            tell(o, m, get(share, "lun_status"));
    }
}

static void
write_metric(struct sample *o, const struct metric *m, const json_t *processes)
{
    sample_begin(o, m->name, m->type, m->help);
    JSON_EACH(p, processes) {
        const json_t *answer = get(p, "answer");

        if (!json_is_true(get(p, "answers")))
            continue;
        o->labels = (struct sample_labels){.process = field_text(p, "name")};
        if (m->scope == METRICS_OF_PROCESS)
            tell(o, m, answer);
        else if (field_is(answer, "process", "proxy"))
            from_proxy(o, m, answer);
        else
            from_plugin(o, m, answer);
    }
}

/* ---- what is known without their answers ------------------------------- */

static void
write_processes(struct sample *o, const json_t *processes)
{
    sample_begin(o, "detour_process_up", "gauge", "1 if the process responds.");
    JSON_EACH(p, processes) {
        o->labels.process = field_text(p, "name");
        sample_write(o, json_is_true(get(p, "answers")), NULL);
    }
    sample_begin(o, "detour_process_last_answer_age_seconds", "gauge",
                 "Time since the process last responded.");
    JSON_EACH(p, processes) {
        o->labels.process = field_text(p, "name");
        sample_field(o, p, "age_s", 1);
    }
}

static void
write_certificates(struct sample *o, const json_t *certificates)
{
    sample_begin(o, "detour_certificate_not_after_timestamp_seconds", "gauge",
                 "When a certificate or CRL expires.");
    JSON_EACH(c, certificates)
        if (json_is_integer(get(c, "not_after")))
            sample_write(o, field_number(c, "not_after", 0), "certificate",
                         field_text(c, "name"), NULL);
    sample_begin(o, "detour_certificate_renewal_timestamp_seconds", "gauge",
                 "When a certificate or CRL is due for renewal.");
    JSON_EACH(c, certificates)
        if (json_is_integer(get(c, "renew_after")))
            sample_write(o, field_number(c, "renew_after", 0), "certificate",
                         field_text(c, "name"), NULL);
}

static void
write_devices(struct sample *o, const json_t *devices)
{
    static const char *const states[] = {
        DEVICE_SERVING, DEVICE_WAITING, DEVICE_DISCONNECTED, DEVICE_UNATTENDED};

    sample_begin(o, "detour_device_state", "gauge",
                 "1 for the state of a block device in /dev/detour.");
    JSON_EACH(d, devices)
        for (size_t k = 0; k < sizeof states / sizeof states[0]; k++)
            sample_write(o, field_is(d, "state", states[k]), "device",
                         field_text(d, "name"), "state", states[k], NULL);
}

static void
write_luns(struct sample *o, const json_t *luns)
{
    static const char *const levels[] = {"pass", "warn", "fail", NULL};

    sample_begin(o, "detour_lun_status", "gauge",
                 "1 for the worst of all checks of a LUN on this host.");
    JSON_EACH(l, luns) {
        o->labels.lun = field_text(l, "lun");
        sample_states(o, "status", levels, field_text(l, "status"));
    }
}

/* Several processes can report one fault; Prometheus takes a series once. */
static void
write_faults(struct sample *o, const json_t *checks)
{
    json_auto_t *written = json_object();
    char key[300];

    sample_begin(o, "detour_fault", "gauge",
                 "1 for each kind of check that does not pass.");
    JSON_EACH(c, checks) {
        const char *aspect = field_text(c, "aspect");
        const char *level = field_text(c, "status");

        if (strcmp(level, "pass") == 0)
            continue;
        o->labels.lun = field_text(c, "lun");
        field_print(key, sizeof key, "%s %s %s", aspect, level, o->labels.lun);
        if (!json_object_get(written, key))
            sample_write(o, 1, "aspect", aspect, "status", level, NULL);
        json_object_set_new(written, key, json_true());
    }
}

/* More exact than detour_fault, so that a rule can tell whether another alert
 * reports the same failure. */
static void
write_failures(struct sample *o, const json_t *checks)
{
    json_auto_t *written = json_object();
    char key[600];

    sample_begin(o, "detour_failure", "gauge", "1 for each check that fails.");
    JSON_EACH(c, checks) {
        const char *aspect = field_text(c, "aspect");
        const char *source = field_text(c, "source");
        const char *state = field_text(c, "value");

        if (!field_is(c, "status", "fail"))
            continue;
        o->labels.lun = field_text(c, "lun");
        field_print(key, sizeof key, "%s %s %s %s", aspect, state, source,
                    o->labels.lun);
        if (!json_object_get(written, key))
            sample_write(o, 1, "aspect", aspect, "source", source, "state",
                         state, NULL);
        json_object_set_new(written, key, json_true());
    }
}

void
metrics_write(FILE *f, const json_t *status)
{
    static const struct metric *const tables[] = {
        metrics_process, metrics_plugin, metrics_lun, metrics_proxy};
    const json_t *processes = get(status, "processes");
    struct sample o = {.f = f};

    sample_begin(&o, "detour_build_info", "gauge", "Version of detour-health.");
    sample_write(&o, 1, "version", field_text(status, "version"), "cluster",
                 field_text(status, "cluster"), "host",
                 field_text(status, "host"), NULL);
    sample_begin(
        &o, "detour_redirect_alarm_seconds", "gauge",
        "How long I/O may be redirected before health fails; 0: no limit.");
    sample_field(&o, status, "redirect_alarm_s", 1);
    write_luns(&o, get(status, "luns"));
    write_faults(&o, get(status, "checks"));
    write_failures(&o, get(status, "checks"));
    write_devices(&o, get(status, "devices"));
    write_processes(&o, processes);
    write_certificates(&o, get(status, "certificates"));
    for (size_t i = 0; i < sizeof tables / sizeof tables[0]; i++)
        for (const struct metric *m = tables[i]; m->name; m++)
            write_metric(&o, m, processes);
}
