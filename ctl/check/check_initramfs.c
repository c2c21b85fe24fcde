/* SPDX-License-Identifier: BSD-3-Clause */
/* Does the initramfs, which has a copy of /etc/lvm, have LVM's present filter?
 *
 * Unpacking it would take seconds.  So the periodic check records the filter
 * and the time of its last change, which other edits of the files leave alone. */
#include <sys/param.h>
#include <sys/stat.h>

#include "common/file/draft.h"
#include "common/file/shared.h"
#include "common/scoped.h"
#include "ctl/check/check.h"
#include "ctl/system/lvm.h"
#include "ctl/system/text.h"
#include "health/judge/fields.h"

#define RECORD_FORMAT 1

/* Of the newest of these files; 0 if there is none. */
static time_t
modified(const char *root, const json_t *files)
{
    time_t newest = 0;

    TEXT_EACH(file, files) {
        TEXT *path = text_format("%s%s", root, file);
        struct stat st;

        if (stat(path, &st) == 0)
            newest = MAX(newest, st.st_mtime);
    }
    return newest;
}

/* Without a record the files' time counts, so a failure hides nothing. */
static void
save_record(const char *path, json_t *filter, time_t since)
{
    json_auto_t *record =
        json_pack("{si sO sI}", "format", RECORD_FORMAT, "filter", filter,
                  "since", (json_int_t)since);
    struct draft d;
    int err = draft_begin(&d, path, 0644);

    draft_end(&d, err < 0 ? err : json_dumpfd(record, d.fd, 0), 0);
}

static bool
filter_is_newer(const struct check *k, const struct lvm *lvm, time_t built)
{
    json_auto_t *files = text_glob(k->sysroot, "/etc/lvm/lvm*.conf");
    json_auto_t *filter = json_pack(
        "[ooob]", lvm_filter(lvm, "global_filter"), lvm_filter(lvm, "filter"),
        lvm_filter(lvm, "scan"), lvm->devices != NULL);
    TEXT *path = text_format("%s/@lvm-filter", k->config->statedir);
    SCOPED_FILE *f = shared_fopen(path);
    json_auto_t *record = f ? json_loadf(f, 0, NULL) : NULL;
    bool known = field_number(record, "format", 0) == RECORD_FORMAT;
    bool built_in = known && field_number(record, "since", 0) <= (double)built;
    time_t edited = modified(k->sysroot, files);

    if (known && json_equal(filter, json_object_get(record, "filter")))
        return !built_in && edited > built;
    /* The record of the initramfs's filter stays, for an edit that is undone. */
    if (k->to_save && (!built_in || edited <= built))
        save_record(path, filter, edited);
    return edited > built;
}

void
check_initramfs(struct check *k, const struct lvm *lvm)
{
    const char *const *command = lvm_initramfs_command(k->sysroot);
    TEXT *release = text_line("%s/proc/sys/kernel/osrelease", k->sysroot);
    json_auto_t *images = text_glob(
        k->sysroot, "/boot/{initrd.img-%s,initramfs-%s.img}", release, release);
    time_t built = modified(k->sysroot, images);
    TEXT *advice = text_format("Run:");

    if (lvm->devices && lvm_initramfs_activates_all(k->sysroot))
        check_named(k, "rd-auto", CHECK_BYPASS, "lvm", LVM_RD_AUTO_ADVICE,
                    LVM_RD_AUTO_RISK);
    if (!command || !built || !filter_is_newer(k, lvm, built))
        return;
    for (; *command; command++)
        text_append(&advice, " %s", *command);
    check_named(k, "old-initramfs", CHECK_BYPASS, "lvm", advice,
                "LVM's filter is newer than the initramfs. At boot, LVM may "
                "use the old filter and bypass detour.");
}
