/* SPDX-License-Identifier: BSD-3-Clause */
/* The checks of events that were long or have recurred. */
#include "health/judge/judge_events.h"

#include "health/judge/fields.h"

/* counter is as recent_json has it; c has the words. */
static void
warn_from(struct bench *b, const json_t *counter, double least, struct check *c)
{
    double age_s = field_number(counter, "age_s", JUDGE_EVENTS_WARN_S);

    if (field_number(counter, "hour", 0) < least ||
        age_s >= JUDGE_EVENTS_WARN_S)
        return;
    c->level = LEVEL_WARN;
    c->value = field_value(counter, "hour");
    c->since_s = json_real(age_s);
    c->later = c->past = true;
    bench_add(b, c);
}

static void
check_stalls(struct bench *b, const char *lun, const json_t *time_ms)
{
    char text[100];

    field_print(text, sizeof text, "VMs have waited for %.0f s within an hour",
                field_number(time_ms, "hour", 0) / 1000);
    warn_from(b, time_ms, JUDGE_STALLED_MS,
              &(struct check){
                  .lun = lun,
                  .aspect = "stalls",
                  .unit = "ms",
                  .reason = text,
                  .advice = "If other hosts report this too, check the array, "
                            "and otherwise this host's links. For the times "
                            "and causes: detourctl events",
              });
}

static void
check_restarts(struct bench *b, const char *lun, const json_t *restarts)
{
    char text[100];

    field_print(text, sizeof text,
                "it has crashed or was killed %.0f times within an hour",
                field_number(restarts, "hour", 0));
    warn_from(b, restarts, JUDGE_EVENTS_RECUR,
              &(struct check){
                  .lun = lun,
                  .aspect = "restarts",
                  .unit = "restarts",
                  .reason = text,
                  .advice = "Look for a signal, the watchdog or a lack of "
                            "memory in its log: journalctl -u 'detour-*'",
              });
}

void
judge_events_process(struct bench *b, const char *lun, const json_t *answer)
{
    check_stalls(b, lun,
                 json_object_get(json_object_get(answer, "stalls"), "time_ms"));
    check_restarts(b, lun, json_object_get(answer, "restarts"));
}

static bool
has_stable_path(const json_t *paths)
{
    JSON_EACH(path, paths)
        if (field_is(path, "state", "good") &&
            field_number(json_object_get(path, "failures"), "hour", 0) <
                JUDGE_EVENTS_RECUR)
            return true;
    return false;
}

/* One cable has another disk for each LUN.  The reason names none, so that the
 * LUNs share one cause. */
void
judge_events_paths(struct bench *b, const char *lun, const json_t *status)
{
    const json_t *paths = json_object_get(status, "paths");
    char advice[400];

    JSON_EACH(path, paths) {
        if (!field_has(path, "failures"))
            continue;
        field_print(advice, sizeof advice,
                    "Check the cable, optics and switch port of path %s of "
                    "%s%s. For each path's failures: detourctl paths",
                    field_text(path, "name"), lun,
                    has_stable_path(paths) ? ", or disable it" : "");
        warn_from(b, json_object_get(path, "failures"), JUDGE_EVENTS_RECUR,
                  &(struct check){
                      .lun = lun,
                      .aspect = "path_failures",
                      .unit = "failures",
                      .reason = "it has failed repeatedly within an hour",
                      .advice = advice,
                  });
    }
}
