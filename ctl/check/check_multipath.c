/* SPDX-License-Identifier: BSD-3-Clause */
/* Multipath settings that make the kernel queue I/O or touch reservations. */
#include "ctl/check/check.h"
#include "ctl/system/multipath.h"
#include "ctl/system/text.h"

#define QUEUE_ADVICE                                                           \
    "Set no_path_retry fail in this LUN's multipath section (detourctl init "  \
    "does), then run multipathd reconfigure."

/* One LUN under the files' configuration, or under the running one. */
struct subject {
    struct check *k;
    const char *lun;
    const struct multipath_device *device;
    const json_t *config;
    const char *source;
    const char *advice; /* replaces that of each finding, or NULL */
};

static void
report(const struct subject *s, enum check_level level, const char *advice,
       const char *key, struct multipath_setting setting, const char *effect)
{
    /* reservation_key undoes a fence, so it cannot be accepted. */
    const char *name = strcmp(key, "reservation_key") == 0 ? NULL : key;

    check_named(s->k, name, level, s->lun, s->advice ? s->advice : advice,
                "%s: %s %s in %s. %s", s->source, key, setting.value,
                setting.section, effect);
}

static struct multipath_setting
get(const struct subject *s, const char *key)
{
    return multipath_get(s->config, s->device, key);
}

static void
judge_queueing(const struct subject *s)
{
    static const char queues[] = "With all paths down, I/O is queued in the "
                                 "kernel, which delays a failover.";
    struct multipath_setting retry = get(s, "no_path_retry");
    struct multipath_setting features = get(s, "features");

    if (strcmp(retry.value, "queue") == 0)
        report(s, CHECK_PROBLEM, QUEUE_ADVICE, "no_path_retry", retry, queues);
    else if (!*retry.value && strstr(features.value, "queue_if_no_path"))
        report(s, CHECK_PROBLEM, QUEUE_ADVICE, "features", features, queues);
    else if (strtol(retry.value, NULL, 10) > 0)
        report(s, CHECK_RISK, QUEUE_ADVICE, "no_path_retry", retry, queues);
    else if (!s->device->vendor && strcmp(retry.section, "defaults") == 0)
        check_named(s->k, "multipath-defaults", CHECK_WARNING, s->lun,
                    s->advice ? s->advice : QUEUE_ADVICE,
                    "%s: neither overrides nor this LUN's section sets "
                    "no_path_retry. A built-in entry for the array may turn "
                    "queueing on.",
                    s->source);
}

static void
judge(const struct subject *s)
{
    struct multipath_setting key = get(s, "reservation_key");
    struct multipath_setting tmo = get(s, "fast_io_fail_tmo");

    judge_queueing(s);
    if (*key.value)
        report(s, CHECK_PROBLEM,
               "Remove reservation_key, or set it only in the multipath "
               "sections of other LUNs. Then run multipathd reconfigure.",
               "reservation_key", key,
               "multipathd registers its key on each path that returns, so a "
               "fenced host can write again.");
    if (strcmp(tmo.value, "off") == 0 ||
        strtol(tmo.value, NULL, 10) > CHECK_GUEST_MS / 1000)
        report(s, CHECK_WARNING, "Set fast_io_fail_tmo to 5.",
               "fast_io_fail_tmo", tmo,
               "I/O on a dead path outlasts the 30 s timeout of some "
               "guests.");
    else if (strlen(tmo.value) == 1 && strchr("0123", *tmo.value))
        report(s, CHECK_NOTE, "With iSCSI, set fast_io_fail_tmo to 5.",
               "fast_io_fail_tmo", tmo,
               "An iSCSI path can fail for all its LUNs while detour has it "
               "log in again.");
}

static size_t
count(const struct check *k)
{
    return json_object_size(k->seen);
}

void
check_multipath(struct check *k)
{
    json_auto_t *files = NULL, *running = NULL;
    TEXT *why = NULL;
    TEXT *why_not_running = NULL;

    for (size_t i = 0; i < k->nluns; i++) {
        const struct config_lun *l = k->luns[i].config;
        struct multipath_device d;
        struct subject s = {k, l->name, &d, .source = "multipath.conf"};
        size_t before = count(k);

        if (!multipath_device_init(&d, k->sysroot, l))
            continue;
        if (!files && !why) {
            files = multipath_files(k->sysroot, &why);
            if (files && !*k->sysroot)
                running = multipath_daemon(&why_not_running);
        }
        s.config = files;
        if (files)
            judge(&s);
        /* The files may have been corrected since multipathd read them. */
        if (running && count(k) == before)
            judge(&(struct subject){k, l->name, &d, running, "multipathd",
                                    "The files are correct. Run multipathd "
                                    "reconfigure."});
        multipath_device_fini(&d);
    }
    if (why || why_not_running)
        check_incomplete(k);
    if (why)
        check_named(
            k, "multipath-unchecked", CHECK_RISK, "multipath",
            "Run this as root, with multipath-tools installed, and check "
            "that multipath -t works.",
            "The multipath settings were not checked: %s", why);
    if (why_not_running)
        check_named(
            k, "multipathd-unchecked", CHECK_RISK, "multipath",
            "Check systemctl status multipathd. Without it, failed paths "
            "do not come back.",
            "The running multipath settings were not checked: %s",
            why_not_running);
}
