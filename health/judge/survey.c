/* SPDX-License-Identifier: BSD-3-Clause */
/* Reads the facts about the host's setup that judge() needs. */
#include "health/judge/survey.h"

#include <errno.h>

#include "common/clock.h"
#include "common/file/draft.h"
#include "common/file/shared.h"
#include "common/scoped.h"
#include "health/judge/fields.h"
#include "health/judge/names.h"
#include "lun/disk/sysfs.h"

#define SAVED_PATH "%s/check.json"

int
survey_save(const char *rundir, json_t *findings)
{
    json_auto_t *saved =
        json_pack("{s:I, s:O}", "monotonic_ms", (json_int_t)clock_real_ms(),
                  "findings", findings);
    char path[PATH_MAX];
    struct draft d;
    int err;

    if (!saved)
        return -ENOMEM;
    snprintf(path, sizeof path, SAVED_PATH, rundir);
    err = draft_begin(&d, path, 0644);
    if (err == 0 && json_dumpfd(saved, d.fd, 0) < 0)
        err = errno ? -errno : -EIO;
    return draft_end(&d, err, 0);
}

json_t *
survey_saved(const char *rundir)
{
    json_auto_t *saved = NULL;
    SCOPED_FILE *f = NULL;
    char path[PATH_MAX];
    struct stat st;
    double at_ms;

    snprintf(path, sizeof path, SAVED_PATH, rundir);
    f = shared_fopen(path);
    if (!f)
        return errno == ENOENT ? NULL : json_object();
    /* Root follows the advice, so the user detour must not be its author. */
    if (fstat(fileno(f), &st) == 0 && shared_is_trusted(&st))
        saved = json_loadf(f, 0, NULL);
    at_ms = field_number(saved, "monotonic_ms", 0);
    if (at_ms == 0)
        return json_object();
    return json_pack("{s:f, s:O?}", "age_s",
                     ((double)clock_real_ms() - at_ms) / 1000, "findings",
                     json_object_get(saved, "findings"));
}

static void
add_volume(const char *volume, void *volumes)
{
    names_add(volumes, volume);
}

json_t *
survey_bypass(const struct config *c)
{
    json_auto_t *all = json_object();
    unsigned failures = sysfs_failures();

    for (size_t i = 0; i < c->nluns; i++) {
        const struct config_lun *l = &c->luns[i];
        char disk[SYSFS_NAME_MAX];
        struct stat st = {0};

        /* A file may be on a file system that hangs. */
        if (strncmp(l->device, "/dev/", 5) != 0)
            continue;
        if (stat(l->device, &st) < 0 && errno != ENOENT)
            return NULL;
        if (S_ISBLK(st.st_mode) && sysfs_name(st.st_rdev, disk) == 0)
            sysfs_each_volume(disk, add_volume, field_list(all, l->name));
    }
    return sysfs_failures() == failures ? json_incref(all) : NULL;
}
