/* SPDX-License-Identifier: BSD-3-Clause */
/* Services that run, but would not after a reboot. */
#include "ctl/check/check.h"
#include "ctl/system/text.h"
#include "ctl/system/tool.h"
#include "health/judge/fields.h"

static void
judge_unit(struct check *k, const json_t *unit)
{
    const char *id = field_text(unit, "Id");
    bool masked = field_is(unit, "UnitFileState", "masked");
    TEXT *advice =
        text_format("Run: systemctl %s %s", masked ? "unmask" : "enable", id);
    /* Pacemaker adds a drop-in to each unit that it starts. */
    bool started_by_other =
        *field_text(unit, "WantedBy") || *field_text(unit, "RequiredBy") ||
        strstr(field_text(unit, "DropInPaths"), "pacemaker");

    if (field_is(unit, "ActiveState", "active") &&
        (masked ||
         (field_is(unit, "UnitFileState", "disabled") && !started_by_other)))
        check_named(k, "unit-disabled", CHECK_RISK, id, advice,
                    "The unit is %s, so it will not run after a reboot.",
                    field_text(unit, "UnitFileState"));
}

void
check_units(struct check *k)
{
    const struct tool show = {
        .argv = TOOL_ARGV(
            "systemctl", "show", "--property=Id,ActiveState",
            "--property=UnitFileState,WantedBy,RequiredBy,DropInPaths",
            "detour-proxy.service", "detour-health.service", "detour-plugin@*",
            "detour-device@*", "detour-vhost@*")};
    json_auto_t *unit = json_object();
    TEXT *text = NULL;
    char *rest, *line;

    if (*k->sysroot || !text_exists("", "/run/systemd/system"))
        return;
    if (tool_run(&show, &text) < 0) {
        check_incomplete(k);
        check_named(k, "units-unchecked", CHECK_RISK, "systemd",
                    "Check that systemctl works.",
                    "The units were not checked: %s", text);
        return;
    }
    /* KEY=VALUE lines; an empty one ends each unit. */
    for (rest = text; (line = strsep(&rest, "\n"));) {
        const char *key = strsep(&line, "=");

        if (line) {
            json_object_set_new(unit, key, json_string(line));
        } else {
            judge_unit(k, unit);
            json_object_clear(unit);
        }
    }
}
