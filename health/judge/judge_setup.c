/* SPDX-License-Identifier: BSD-3-Clause */
/* The checks of the host's setup, from the facts of survey.h. */
#include "health/judge/judge_setup.h"

#include "health/judge/fields.h"
#include "health/judge/names.h"

/* detour-check.timer runs every minute, and a run may take five. */
#define OVERDUE_S 600

static void
add_finding(struct bench *b, const json_t *finding)
{
    const char *about = field_text(finding, "about");
    const struct config_lun *l = config_lun(b->p->config, about);
    char reason[700], advice[700];

    /* Without the device's name, many LUNs have one cause. */
    names_mask(field_text(finding, "text"), l ? l->device : "",
               "the LUN's own device", reason, sizeof reason);
    field_print(advice, sizeof advice, "%s", field_text(finding, "advice"));
    if (field_has(finding, "name"))
        field_print(advice, sizeof advice,
                    "%s (To accept the risk: detourctl accept %s)",
                    field_text(finding, "advice"), field_text(finding, "name"));
    b->source = l ? "detour-check" : about;
    b->heard_ms = 0;
    bench_add(b, &(struct check){.lun = l ? about : NULL,
                                 .aspect = "setup",
                                 .level = field_true(finding, "accepted")
                                              ? LEVEL_PASS
                                              : LEVEL_WARN,
                                 .value = field_value(finding, "name"),
                                 .reason = reason,
                                 .advice = advice,
                                 .later = true});
}

static void
add_unknown(struct bench *b, const char *source, const char *reason)
{
    b->source = source;
    b->heard_ms = 0;
    bench_add(b,
              &(struct check){.aspect = "setup",
                              .level = LEVEL_WARN,
                              .reason = reason,
                              .advice = "Check the permissions, the free "
                                        "memory and the limit of open files.",
                              .later = true});
}

void
judge_setup(struct bench *b)
{
    const struct picture_source *proxy = picture_find(b->p, "proxy");
    double age_s = field_number(b->p->saved, "age_s", -1);

    JSON_EACH(f, json_object_get(b->p->saved, "findings"))
        add_finding(b, f);
    if (b->p->units_unknown)
        add_unknown(b, "units",
                    "Cannot list the enabled units in /etc/systemd/system, so "
                    "a stopped plugin goes unnoticed.");
    if (b->p->bypass_unknown)
        add_unknown(b, "volumes",
                    "Cannot look up the LUNs in /dev and /sys, so volumes "
                    "without detour go unnoticed.");
    if (b->p->held_unknown)
        add_unknown(b, "locks",
                    "Cannot read /proc/locks or the run directory, so the "
                    "writes of a dead process go unnoticed.");
    /* The timer starts with the proxy. */
    if (b->p->saved && (age_s < 0 || age_s > OVERDUE_S) && proxy &&
        field_number(proxy->answer, "uptime_s", 0) > OVERDUE_S) {
        b->source = "detour-check";
        b->heard_ms = 0;
        bench_add(b, &(struct check){
                         .aspect = "setup",
                         .level = LEVEL_WARN,
                         .reason = "The periodic check has no recent result, "
                                   "so wrong settings go unnoticed.",
                         .advice = "See why: systemctl status "
                                   "detour-check.timer detour-check.service",
                         .later = true});
    }
}

void
judge_setup_bypass(struct bench *b, const char *lun, const json_t *status)
{
    const json_t *volumes = json_object_get(b->p->bypass, lun);
    char names[NAMES_TEXT_MAX], text[NAMES_TEXT_MAX + 100];

    if (json_array_size(volumes) == 0 ||
        !field_is(json_object_get(status, "reservation"), "state", "reserved"))
        return;
    field_print(text, sizeof text,
                "they get I/O errors when the paths fail or this host is "
                "fenced: %s",
                names_print(volumes, names));
    bench_add(b,
              &(struct check){
                  .lun = lun,
                  .aspect = "bypass",
                  .level = LEVEL_WARN,
                  .value = json_integer((json_int_t)json_array_size(volumes)),
                  .unit = "volumes",
                  .reason = text,
                  .advice = "Run detourctl init, and then the commands that "
                            "it prints. The volumes can stay in use.",
              });
}
