/* SPDX-License-Identifier: BSD-3-Clause */
/* detourctl accept, and the file that it keeps. */
#include "ctl/check/accepted.h"

#include <errno.h>

#include "common/file/draft.h"
#include "common/scoped.h"
#include "ctl/base/commands.h"
#include "ctl/check/check.h"
#include "ctl/system/text.h"
#include "health/judge/fields.h"
#include "health/judge/survey.h"

#define FORMAT 1

static char *
path_of(const char *config_file)
{
    return text_format("%.*saccepted.json",
                       (int)(basename(config_file) - config_file), config_file);
}

json_t *
accepted_load(const char *config_file, char **why)
{
    TEXT *path = path_of(config_file);
    SCOPED_FILE *f = fopen(path, "re");
    json_auto_t *file = f ? json_loadf(f, 0, NULL) : NULL;
    json_t *accepted = json_object_get(file, "accepted"), *subjects;
    bool valid =
        json_is_object(accepted) && field_number(file, "format", 0) == FORMAT;
    const char *name;

    if (!f && errno == ENOENT)
        return json_object();
    json_object_foreach(accepted, name, subjects)
        valid &= json_is_array(subjects);
    if (valid)
        return json_incref(accepted);
    *why = text_format("%s: %s.", path,
                       f ? "damaged, or of a newer release" : strerror(errno));
    return NULL;
}

static int
store(const char *path, json_t *accepted)
{
    json_auto_t *file =
        json_pack("{si sO}", "format", FORMAT, "accepted", accepted);
    struct draft d;
    int err = draft_begin(&d, path, 0644);

    if (err == 0 && json_dumpfd(file, d.fd, JSON_INDENT(2)) < 0)
        err = errno ? -errno : -EIO;
    return draft_end(&d, err, DRAFT_SYNC);
}

bool
accepted_mark(const json_t *accepted, json_t *finding)
{
    json_object_del(finding, "accepted");
    if (!field_has(finding, "name") ||
        !text_has(json_object_get(accepted, field_text(finding, "name")),
                  field_text(finding, "about")))
        return false;
    json_object_set_new(finding, "accepted", json_true());
    return true;
}

int
accepted_publish(const char *config_file, const char *rundir, json_t *findings)
{
    TEXT *why = NULL; /* it is one of the findings */
    json_auto_t *accepted = accepted_load(config_file, &why);

    JSON_EACH(finding, findings)
        accepted_mark(accepted, finding);
    return survey_save(rundir, findings);
}

/* Returns whether any finding has that name. */
static bool
add(json_t *accepted, const json_t *findings, const char *name, json_t *lines)
{
    bool found = false;

    JSON_EACH(f, findings)
        if (*name && field_is(f, "name", name)) {
            text_add(field_list(accepted, name), "%s", field_text(f, "about"));
            text_add(lines, "accepted: %s: %s", field_text(f, "about"),
                     field_text(f, "text"));
            found = true;
        }
    return found;
}

int
ctl_accept(struct ctl *c)
{
    json_auto_t *findings =
        c->undo ? NULL : check_all(c->config_file, c->sysroot);
    json_auto_t *survey = survey_saved(c->rundir), *lines = json_array();
    json_t *saved = json_object_get(survey, "findings");
    TEXT *path = path_of(c->config_file);
    TEXT *why = NULL;
    json_auto_t *accepted = accepted_load(c->config_file, &why);
    int err;

    if (!accepted)
        return ctl_fail(c, "%s " ACCEPTED_ADVICE, why);
    json_array_extend(findings, saved);
    for (int i = 0; i < c->nargs; i++) {
        const char *name = c->args[i];

        if (c->undo && json_object_del(accepted, name) < 0)
            return ctl_fail(c, "%s is not accepted: see %s", name, path);
        if (!c->undo && !add(accepted, findings, name, lines))
            return ctl_fail(c,
                            "this host has no finding %s: detourctl check "
                            "shows the names in brackets",
                            name);
    }
    if ((err = store(path, accepted)) < 0)
        return ctl_fail(c, "cannot write %s: %s", path, strerror(-err));
    TEXT_EACH(line, lines)
        puts(line);
    if (saved && (err = accepted_publish(c->config_file, c->rundir, saved)) < 0)
        return ctl_fail(c, "cannot update the status in %s: %s", c->rundir,
                        strerror(-err));
    return CTL_AS_WANTED;
}
