/* SPDX-License-Identifier: BSD-3-Clause */
/* The drop-in for multipath.conf that "detourctl init" owns. */
#include <ctype.h>
#include <limits.h>

#include "ctl/init/init.h"
#include "ctl/system/multipath.h"
#include "ctl/system/tool.h"

#define SUFFIX ".conf"

#define DEVICES                                                                \
    "\n# The dev_loss_tmo that these arrays' own no_path_retry "               \
    "implies.\ndevices {\n"
#define DRIVER_DEV_LOSS_S 30 /* of the usual Fibre Channel drivers */

/* A drop-in can add to a LUN's section, but cannot unset anything. */
static void
refuse_key(struct plan *p, const json_t *settings,
           const struct multipath_device *d, const char *lun)
{
    struct multipath_setting key =
        multipath_get(settings, d, "reservation_key");

    if (*key.value)
        plan_fail(p,
                  "LUN %s: multipath.conf sets reservation_key in %s, which "
                  "would let a fenced host write again: remove it first",
                  lun, key.section);
}

static unsigned long
seconds(const char *value)
{
    return strcmp(value, "infinity") == 0 ? ULONG_MAX
                                          : strtoul(value, NULL, 10);
}

/* multipathd raises dev_loss_tmo to the time for which a device queues:
 * sysfs_set_scsi_tmo() in libmultipath/discovery.c.  Returns that time, as it
 * is without our setting. */
static unsigned long
queueing_s(const json_t *settings, const struct multipath_device *d)
{
    char none[] = "/"; /* no device has this alias */
    const struct multipath_device array = {.alias = none,
                                           .vendor = d->vendor,
                                           .product = d->product,
                                           .revision = d->revision};
    const char *retry = multipath_get(settings, d, "no_path_retry").value;

    if (strcmp(retry, "fail") == 0)
        retry = multipath_get(settings, &array, "no_path_retry").value;
    if (*retry ? strcmp(retry, "queue") == 0
               : strstr(multipath_get(settings, d, "features").value,
                        "queue_if_no_path") != NULL)
        return ULONG_MAX;
    return seconds(retry) *
           seconds(multipath_get(settings, d, "polling_interval").value);
}

static char *
pattern_for(const char *name)
{
    char *pattern = text_format("^%s$", name);

    for (char *c = pattern + 1; c[1]; c++)
        if (!isalnum((unsigned char)*c) && !strchr(" -_", *c))
            *c = '.';
    return pattern;
}

/* A multipath section cannot set dev_loss_tmo, so the array gets an entry. */
static void
keep_dev_loss(struct plan *p, const json_t *settings,
              const struct multipath_device *d, char **devices)
{
    struct multipath_setting set = multipath_get(settings, d, "dev_loss_tmo");
    unsigned long s = queueing_s(settings, d);
    TEXT *value = s > INT_MAX ? text_format("infinity") : text_format("%lu", s);
    TEXT *vendor = pattern_for(d->vendor);
    TEXT *product = pattern_for(d->product);
    TEXT *entry = text_format("    device {\n        vendor \"%s\"\n"
                              "        product \"%s\"\n"
                              "        dev_loss_tmo %s\n    }\n",
                              vendor, product, value);

    if (s <= (*set.value ? seconds(set.value) : DRIVER_DEV_LOSS_S))
        return;
    if (strcmp(set.section, "overrides") == 0)
        text_add(p->notes,
                 "With no_path_retry fail, dev_loss_tmo for %s %s is %s, from "
                 "the overrides section. Queueing would raise it to %s.",
                 d->vendor, d->product, set.value, value);
    else if (!*devices || !strstr(*devices, entry))
        text_append(devices, "%s", entry);
}

/* The entries of an earlier run stay.  Our own file now hides the settings that
 * they came from, and an array without paths cannot be recognised. */
static char *
earlier_devices(const char *directory)
{
    json_auto_t *names = text_glob(directory, "/*" SUFFIX);

    TEXT_EACH(name, names) {
        TEXT *path = text_format("%s%s", directory, name);
        TEXT *text = plan_owns(path) ? text_read("%s", path) : NULL;
        char *at = text ? strstr(text, DEVICES) : NULL;
        char *end = at ? strstr(at + strlen(DEVICES), "\n}") : NULL;

        if (end) {
            end[1] = '\0';
            return text_format("%s", at + strlen(DEVICES));
        }
    }
    return NULL;
}

/* The commands of an earlier run may have been left out. */
static bool
daemon_is_behind(const struct plan *p, const struct config *c,
                 const json_t *settings)
{
    TEXT *why = NULL;
    json_auto_t *running =
        *p->root || !settings ? NULL : multipath_daemon(&why);
    bool behind = false;

    for (size_t i = 0; running && i < c->nluns; i++) {
        struct multipath_device d;

        if (!multipath_device_init(&d, p->root, &c->luns[i]))
            continue;
        behind |=
            strcmp(multipath_get(settings, &d, "no_path_retry").value,
                   multipath_get(running, &d, "no_path_retry").value) != 0;
        multipath_device_fini(&d);
    }
    return behind;
}

/* multipath reads its drop-ins in alphabetical order, and the last one wins.
 * Packages add theirs later, such as pve-*.conf, so the name is late anyway. */
static char *
own_name(const char *directory, const json_t *names)
{
    char *own = text_format("/zz-detour" SUFFIX);

    TEXT_EACH(name, names) {
        TEXT *path = text_format("%s%s", directory, name);

        if (strcmp(name, own) < 0 || plan_owns(path))
            continue;
        free(own);
        own = text_format("%.*s_detour" SUFFIX,
                          (int)(strlen(name) - strlen(SUFFIX)), name);
    }
    return own;
}

/* Returns whether any file changes. */
static bool
plan_drop_in(struct plan *p, const char *directory, const char *sections,
             const char *devices)
{
    json_auto_t *names = text_glob(directory, "/*" SUFFIX);
    TEXT *own = own_name(directory, names);
    TEXT *path = text_format("%s%s", directory, own);
    TEXT *text = text_format("# I/O must fail when all paths are down, so that "
                             "detour can redirect it.\nmultipaths {\n%s}\n",
                             sections ? sections : "");
    bool changes;

    if (devices)
        text_append(&text, DEVICES "%s}\n", devices);
    changes = plan_own_file(p, path, sections ? text : NULL);
    TEXT_EACH(name, names) {
        TEXT *other = text_format("%s%s", directory, name);

        if (strcmp(name, own) != 0)
            changes |= plan_own_file(p, other, NULL);
    }
    return changes;
}

void
init_multipath(struct plan *p, const struct config *c, const json_t *undone)
{
    char none[] = "";
    const struct multipath_device any = {.alias = none};
    TEXT *why = NULL;
    TEXT *sections = NULL;
    const char *queues = NULL; /* a LUN on which the files allow queueing */
    json_auto_t *settings = multipath_files(p->root, &why);
    const char *dir = multipath_get(settings, &any, "config_dir").value;
    TEXT *directory =
        text_format("%s%s", p->root, *dir ? dir : "/etc/multipath/conf.d");
    TEXT *devices = earlier_devices(directory);

    for (size_t i = 0; i < c->nluns; i++) {
        const struct config_lun *l = &c->luns[i];
        struct multipath_device d;

        if (!config_lun_has(l, c->self) || text_has(undone, l->name) ||
            !multipath_device_init(&d, p->root, l))
            continue;
        if (!settings)
            plan_fail(p, "%s", why);
        refuse_key(p, settings, &d, l->name);
        /* Without queueing, a short outage would fail the host's own disk. */
        if (d.disk && json_array_size(undone) == 0)
            json_decref(init_check_mounts(p, l->device, d.disk));
        if (d.wwid)
            text_append(&sections,
                        "    multipath {\n        wwid \"%s\"\n"
                        "        no_path_retry fail\n    }\n",
                        d.wwid);
        if (d.wwid && d.vendor)
            keep_dev_loss(p, settings, &d, &devices);
        if (d.wwid && strcmp(multipath_get(settings, &d, "no_path_retry").value,
                             "fail") != 0)
            queues = l->name;
        multipath_device_fini(&d);
    }
    if (plan_drop_in(p, directory, sections, devices) ||
        daemon_is_behind(p, c, settings))
        plan_command(p->next, TOOL_ARGV("multipathd", "reconfigure"));
    else if (queues)
        plan_fail(p,
                  "LUN %s: multipath -t does not show no_path_retry fail, "
                  "although %s sets it: correct the errors that multipath -t "
                  "reports",
                  queues, directory);
}
