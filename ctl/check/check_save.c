/* SPDX-License-Identifier: BSD-3-Clause */
/* detourctl check --save: the periodic check, whose result every view reads. */
#include <unistd.h>

#include "ctl/base/ctl.h"
#include "ctl/check/accepted.h"
#include "ctl/check/check.h"
#include "health/judge/fields.h"
#include "health/judge/survey.h"

/* A restart of a service, here or on a peer, takes less. */
#define CONFIRM_S 3

/* In an outage each run would leave processes that hang on the devices, and
 * report the outage a second time. */
static bool
is_outage(struct ctl *c)
{
    json_auto_t *diagnosis =
        ctl_gather(c, true, true) == 0 ? ctl_diagnose(c, c->config) : NULL;

    JSON_EACH(check, json_object_get(diagnosis, "checks"))
        if (!field_is(check, "status", "pass") && !field_true(check, "later") &&
            (field_is(check, "status", "fail") ||
             field_is(check, "aspect", "queue") ||
             field_is(check, "aspect", "probe") ||
             field_is(check, "aspect", "device")))
            return true;
    return false;
}

/* The findings that earlier has too. */
static json_t *
repeated(const json_t *findings, const json_t *earlier)
{
    json_t *both = json_array();

    JSON_EACH(f, findings)
        if (check_has(earlier, f))
            json_array_append(both, f);
    return both;
}

/* A new finding raises an alarm only if a second run confirms it. */
static json_t *
find(const struct ctl *c, const json_t *before)
{
    json_auto_t *first = check_once(c->config_file, c->sysroot, before);
    json_auto_t *known = repeated(first, before), *second = NULL;

    if (json_array_size(known) == json_array_size(first))
        return json_incref(first);
    sleep(CONFIRM_S);
    second = check_once(c->config_file, c->sysroot, known);
    return repeated(second, first);
}

int
check_save(struct ctl *c)
{
    json_auto_t *saved = survey_saved(c->rundir);
    json_auto_t *before = json_array(), *found = NULL;
    /* The file's age also exposes a check that never completes. */
    int err = saved ? 0 : survey_save(c->rundir, before);

    json_array_extend(before, json_object_get(saved, "findings"));
    if (err == 0 && !is_outage(c))
        found = find(c, before);
    if (err == 0)
        err = accepted_publish(c->config_file, c->rundir,
                               found && !is_outage(c) ? found : before);
    if (err < 0)
        return ctl_fail(c, "cannot save the result in %s: %s", c->rundir,
                        strerror(-err));
    return CTL_AS_WANTED;
}
