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
add_holder(const char *holder, void *volumes)
{
    char text[160];

    sysfs_read(holder, "dm/uuid", text, sizeof text);
    if (strncmp(text, "part", 4) == 0) /* of kpartx */
        sysfs_each(holder, "holders", add_holder, volumes);
    else if (strncmp(text, "LVM-", 4) == 0 &&
             sysfs_read(holder, "dm/name", text, sizeof text) == 0)
        names_add(volumes, text);
}

struct walk {
    char disk[SYSFS_NAME_MAX];
    json_t *volumes;
};

static void
add_partition(const char *entry, void *opaque)
{
    const struct walk *w = opaque;

    if (strncmp(entry, w->disk, strlen(w->disk)) == 0)
        sysfs_each(entry, "holders", add_holder, w->volumes);
}

json_t *
survey_bypass(const struct config *c)
{
    json_t *all = json_object();

    for (size_t i = 0; i < c->nluns; i++) {
        const struct config_lun *l = &c->luns[i];
        struct walk w;
        struct stat st;

        /* A file may be on a file system that hangs. */
        if (strncmp(l->device, "/dev/", 5) != 0 || stat(l->device, &st) < 0 ||
            !S_ISBLK(st.st_mode) || sysfs_name(st.st_rdev, w.disk) < 0)
            continue;
        w.volumes = field_list(all, l->name);
        sysfs_each(w.disk, "holders", add_holder, w.volumes);
        sysfs_each(w.disk, ".", add_partition, &w);
    }
    return all;
}
