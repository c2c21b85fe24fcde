/* SPDX-License-Identifier: BSD-3-Clause */
/* Records the findings that the parts of a check report. */
#include "ctl/check/check.h"

#include <stdarg.h>
#include <string.h>

#include "ctl/base/ctl_print.h"
#include "ctl/check/accepted.h"
#include "ctl/system/text.h"
#include "health/judge/fields.h"

#define TEXT_MAX 700

static const char *const level_names[] = {
    [CHECK_NOTE] = "note",       [CHECK_WARNING] = "warning",
    [CHECK_RISK] = "warning",    [CHECK_BYPASS] = "warning",
    [CHECK_PROBLEM] = "problem", [CHECK_UNSAVED] = "problem",
};

void
check_named(struct check *k, const char *name, enum check_level level,
            const char *about, const char *advice, const char *fmt, ...)
{
    char text[TEXT_MAX], whole[TEXT_MAX];
    json_auto_t *finding = NULL;
    TEXT *key = NULL;
    va_list ap;

    va_start(ap, fmt);
    vsnprintf(text, sizeof text, fmt, ap);
    va_end(ap);
    field_print(whole, sizeof whole, "%s", text);
    finding =
        json_pack("{s:s, s:s, s:s, s:s, s:s*}", "level", level_names[level],
                  "about", about, "text", whole, "advice", advice, "name",
                  level == CHECK_NOTE ? NULL : name);
    ctl_scrub(finding);
    key = text_need(json_dumps(finding, JSON_COMPACT));
    if (json_object_get(k->seen, key))
        return;
    json_object_set_new(k->seen, key, json_true());
    if (level == CHECK_RISK || level == CHECK_BYPASS ||
        level == CHECK_PROBLEM) {
        json_t *saved = json_copy(finding);

        json_object_set_new(finding, "fault", json_true());
        json_object_set_new(saved, "part", json_string(k->part));
        json_array_append_new(k->to_save, json_pack("[io]", level, saved));
    }
    if (accepted_mark(k->accepted, finding))
        json_object_set_new(finding, "level", json_string("note"));
    json_array_append(k->findings, finding);
    k->problems += field_is(finding, "level", "problem");
    k->warnings += field_is(finding, "level", "warning");
}

void
check_incomplete(struct check *k)
{
    if (k->incomplete)
        text_add(k->incomplete, "%s", k->part);
}

bool
check_has(const json_t *findings, const json_t *finding)
{
    JSON_EACH(f, findings)
        if (field_is(f, "about", field_text(finding, "about")) &&
            field_is(f, "advice", field_text(finding, "advice")) &&
            strcmp(field_text(f, "name"), field_text(finding, "name")) == 0)
            return true;
    return false;
}
