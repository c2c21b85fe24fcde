/* SPDX-License-Identifier: BSD-3-Clause */
/* Does LVM use /dev/detour/LUN, and ignore the device below it? */
#include <errno.h>
#include <sys/stat.h>

#include "common/iscsi_url.h"
#include "ctl/check/check.h"
#include "ctl/system/disk.h"
#include "ctl/system/hidden.h"
#include "ctl/system/lvm.h"
#include "ctl/system/multipath.h"
#include "ctl/system/san.h"
#include "ctl/system/text.h"
#include "ctl/system/tool.h"
#include "health/judge/fields.h"

#define INIT_ADVICE "Run detourctl init, and then the commands that it prints."

/* A LUN may hold a guest's own volume group, which the host must not see. */
static bool
is_hidden_on_purpose(const struct lvm *lvm)
{
    json_auto_t *patterns = lvm_filter(lvm, "global_filter");
    json_auto_t *more = lvm_filter(lvm, "filter");

    json_array_extend(patterns, more);
    TEXT_EACH(pattern, patterns)
        if (pattern[0] == 'r' && strstr(pattern, "/dev/detour") &&
            !text_starts(pattern, HIDDEN_PATTERN))
            return true;
    return lvm->devices != NULL;
}

/* The setting with which LVM looks for a missing device elsewhere, or NULL. */
static const char *
moves_entries(const struct lvm *lvm)
{
    if (field_is(lvm->all, "search_for_devnames", "all"))
        return "search_for_devnames = \"all\"";
    if (field_number(lvm->all, "device_ids_refresh", 0) != 0)
        return "device_ids_refresh on";
    return NULL;
}

/* Returns whether LVM is set up as it should be. */
static bool
judge_volume(struct check *k, const char *lun, const struct lvm *lvm,
             const struct lvm_volume *v)
{
    bool direct = lvm_uses(lvm, &v->direct), detour = lvm_uses(lvm, &v->detour);
    const char *by = lvm->devices ? "devices file" : "filter";
    /* A wider pattern would also expose the LUNs and partitions of guests. */
    TEXT *filter_advice = text_format(
        "If the host needs it, put \"a|^%s$|\" first in the filter, and check "
        "that scan includes /dev/detour. If it is a guest's, put \"r|^%s$|\" "
        "there instead.",
        v->detour.path, v->detour.path);

    if (direct)
        check_add(k, CHECK_BYPASS, lun, INIT_ADVICE,
                  "LVM finds the physical volume of %s on %s%s. Volumes that "
                  "are activated there have no failover.",
                  v->detour.path, v->direct.path, detour ? " too" : " only");
    else if (!detour)
        check_named(
            k, "lvm-hidden",
            is_hidden_on_purpose(lvm) ? CHECK_NOTE : CHECK_BYPASS, lun,
            lvm->devices
                ? "Unless it belongs to a guest, add it with lvmdevices "
                  "--adddev."
                : filter_advice,
            "LVM finds no volume group on %s: its %s excludes both that "
            "device and %s.",
            v->detour.path, by, v->direct.path);
    else if (lvm->devices && moves_entries(lvm))
        check_named(
            k, "lvm-devices-file", CHECK_BYPASS, lun, INIT_ADVICE,
            "LVM has %s. An LVM command that runs while detour's device "
            "is missing can move the entry in the devices file back to "
            "the LUN's own device.",
            moves_entries(lvm));
    return detour && !direct;
}

/* Accepting the finding for one device must not hide the next device. */
static char *
name_for(const char *kind, const json_t *pv)
{
    return text_format("%s-%s", kind, basename(field_text(pv, "pv_name")));
}

/* A name such as mpathb or sdc can mean another LUN on another host. */
static char *
identify(const struct check *k, const char *path, const char *disk)
{
    json_auto_t *below = disk_below(k->sysroot, disk);

    TEXT_EACH(name, below) {
        TEXT *map = disk_wwid(k->sysroot, name);
        TEXT *own =
            disk_attribute(k->sysroot, name,
                           text_starts(name, "nvme") ? "wwid" : "device/wwid");

        if (map || *own)
            return text_format("%s (WWID %s)", path, map ? map : own);
    }
    return text_format("%s", path);
}

static void
judge_copies(struct check *k, const char *lun, const struct lvm *lvm,
             const struct lvm_volume *v)
{
    TEXT *rules = text_read("%s" LVM_RULES_FILE, k->sysroot);
    const char *name;
    json_t *pv;

    json_object_foreach(lvm->scan, name, pv) {
        TEXT *finding = name_for("duplicate-pv", pv);
        TEXT *device = NULL;

        if (!field_is(pv, "pv_uuid", v->uuid) ||
            strcmp(name, v->detour.name) == 0)
            continue;
        device = identify(k, field_text(pv, "pv_name"), name);
        check_named(k, finding, CHECK_PROBLEM, lun,
                    "If it has the LUN's WWID, reject it in LVM's filter. "
                    "Only if it is a snapshot or clone, unmap it, or give it "
                    "new UUIDs with vgimportclone.",
                    "%s has the same LVM physical volume UUID as %s. LVM "
                    "can refuse to activate volumes while it sees both.",
                    device, v->detour.path);
    }
    if (rules && !strstr(rules, v->uuid))
        check_add(k, CHECK_BYPASS, lun, INIT_ADVICE,
                  "The udev rules lack the physical volume on %s. At boot, LVM "
                  "could activate its volumes on a snapshot of the LUN.",
                  v->detour.path);
}

static bool
is_lun(const struct check *k, const char *disk)
{
    for (size_t i = 0; i < k->nluns; i++) {
        TEXT *name = disk_name(k->sysroot, k->luns[i].config->device);

        if (name && strcmp(name, disk) == 0)
            return true;
    }
    return false;
}

static bool
queues(const char *root, const json_t *multipath, char *path)
{
    struct multipath_device d;
    const char *retry, *features;

    if (!multipath_device_init(&d, root, &(struct config_lun){.device = path}))
        return false;
    retry = multipath_get(multipath, &d, "no_path_retry").value;
    features = multipath_get(multipath, &d, "features").value;
    multipath_device_fini(&d);
    return *retry ? text_matches("^(queue|[1-9])", retry)
                  : strstr(features, "queue_if_no_path") != NULL;
}

static bool
is_proxmox(const struct check *k)
{
    return text_exists(k->sysroot, "/etc/pve");
}

/* It can neither move to detour nor be hidden, and check_host reports it. */
static bool
holds_system(const struct check *k, const char *disk)
{
    TEXT *system = san_disk_under(k->sysroot, "/");
    json_auto_t *below = system ? disk_below(k->sysroot, system) : NULL;

    return text_has(below, disk);
}

/* Proxmox VE runs vgs before each start.  Elsewhere a device in use may have
 * to queue.  An empty LUN is usually there briefly. */
static enum check_level
level_of_other_lun(const struct check *k, const struct lvm *lvm,
                   const char *disk)
{
    json_auto_t *users =
        text_glob(k->sysroot, "/sys/class/block/%s/holders/*", disk);
    const char *group = field_text(json_object_get(lvm->scan, disk), "vg_name");
    bool in_use = json_array_size(users) > 0;

    if (is_proxmox(k) && (in_use || *group))
        return CHECK_RISK;
    return in_use ? CHECK_NOTE : CHECK_WARNING;
}

/* LVM's commands read every device that they accept, whatever their group. */
static void
judge_other_luns(struct check *k, const struct lvm *lvm, json_t *links)
{
    TEXT *why = NULL; /* check_multipath reports it */
    json_auto_t *multipath = multipath_files(k->sysroot, &why);
    const char *disk;
    json_t *paths;

    json_object_foreach(links, disk, paths) {
        TEXT *id = disk_attribute(k->sysroot, disk, "dm/uuid");
        TEXT *alias = disk_attribute(k->sysroot, disk, "dm/name");
        TEXT *path = text_format("/dev/mapper/%s", alias);
        const struct lvm_side side = {.path = path, .paths = paths, .id = id};

        if (multipath && text_starts(id, "mpath-") && !is_lun(k, disk) &&
            lvm_uses(lvm, &side) && queues(k->sysroot, multipath, path) &&
            !holds_system(k, disk))
            check_named(
                k, CHECK_OTHER_LUN, level_of_other_lun(k, lvm, disk), "lvm",
                "Add the LUN with that WWID to detour, or hide it from LVM. If "
                "nothing uses it, unmap it.",
                "LVM reads %s (WWID %s), which queues I/O without paths. While "
                "this host has lost the SAN, LVM's commands hang%s.",
                path, id + strlen("mpath-"),
                is_proxmox(k) ? ", and no guest starts" : "");
    }
}

/* A second device with the UUID of ours is reported as a bypass or a copy. */
static void
judge_group(struct check *k, const char *lun, const struct lvm *lvm,
            const json_t *ours)
{
    const char *group = field_text(ours, "vg_name"), *disk;
    json_t *pv;

    json_object_foreach(lvm->scan, disk, pv) {
        TEXT *finding = name_for("plain-lun", pv);

        if (*group && field_is(pv, "vg_name", group) &&
            !field_is(pv, "pv_uuid", field_text(ours, "pv_uuid")) &&
            san_has_disk(k->sysroot, disk)) {
            TEXT *device = identify(k, field_text(pv, "pv_name"), disk);

            check_named(k, finding, CHECK_BYPASS, lun,
                        "Add that LUN to detour. Do not empty it with pvmove, "
                        "which loses the writes of other hosts.",
                        "Volume group %s also uses %s, without detour. Volumes "
                        "there have no failover.",
                        group, device);
        }
    }
}

static void
add_groups(json_t *groups, const struct lvm *lvm, const struct lvm_side *s)
{
    const json_t *pv = json_object_get(lvm->scan, s->name);

    TEXT_EACH(group, s->active)
        text_add(groups, "%s", group);
    if (*field_text(pv, "vg_name"))
        text_add(groups, "%s", field_text(pv, "vg_name"));
}

/* Returns 1, or -errno. */
static int
ask_lvm(struct check *k, struct lvm *lvm)
{
    TEXT *dir = text_format("%s/etc/lvm", k->sysroot);
    TEXT *why = NULL;
    struct stat st;
    int err;

    /* The host that the copy was made of has no LVM, whatever this one has. */
    if (*k->sysroot && stat(dir, &st) < 0)
        return -ENOENT;
    err = lvm_init(lvm, dir, &why);
    if (err == 0 && !*k->sysroot && !(lvm->scan = lvm_scan(NULL))) {
        check_incomplete(k);
        check_named(k, "lvm-unchecked", CHECK_BYPASS, "lvm",
                    "Check that lvm pvs --all works.",
                    "The volume groups were not checked: lvm pvs failed or "
                    "took more than %d s.",
                    TOOL_TIMEOUT_MS / 1000);
    }
    if (err < 0 && (err != -ENOENT || *k->sysroot)) {
        check_incomplete(k);
        check_named(k, "lvm-unchecked", CHECK_BYPASS, "lvm",
                    "Check that lvm config works.",
                    "The LVM settings were not checked: %s", why);
    }
    return err < 0 ? err : 1;
}

static void
check_volumes(struct check *k)
{
    json_auto_t *links = disk_links(k->sysroot);
    struct lvm lvm = {0};
    bool in_use = false;
    int asked = 0, err = 0;

    for (size_t i = 0; i < k->nluns; i++) {
        const struct config_lun *l = k->luns[i].config;
        json_auto_t *groups = json_array();
        TEXT *disk = disk_of_detour(k->sysroot, l->name);
        json_auto_t *parts = disk ? disk_parts(k->sysroot, disk) : NULL;
        json_auto_t *hidden = NULL;
        struct lvm_volumes v = {0};

        /* In an outage, each further LUN would take as long. */
        if (err != -ETIMEDOUT &&
            (err = lvm_volumes_init(&v, k->sysroot, links, l)) < 0)
            check_named(k, "lvm-unchecked", CHECK_BYPASS, l->name,
                        "Run this as root, and see detourctl status.",
                        "LVM was not checked: cannot read /dev/detour/%s: %s",
                        l->name, strerror(-err));
        if (err < 0)
            check_incomplete(k);
        if (asked == 0 && (v.labelled || (disk && iscsi_url_is(l->device))))
            asked = ask_lvm(k, &lvm);
        TEXT_EACH(part, parts)
            judge_group(k, l->name, &lvm, json_object_get(lvm.scan, part));
        hidden = check_hidden(k, l, asked > 0 ? &lvm : NULL, &v, links);
        for (size_t j = 0; j < v.n && v.labelled && asked > 0; j++) {
            if (text_has(hidden, v.at[j].detour.path))
                continue;
            if (judge_volume(k, l->name, &lvm, &v.at[j])) {
                judge_copies(k, l->name, &lvm, &v.at[j]);
                check_pools(k, l->name, &v.at[j].direct);
                in_use = true;
            }
            add_groups(groups, &lvm, &v.at[j].direct);
            add_groups(groups, &lvm, &v.at[j].detour);
        }
        check_proxmox(k, &k->luns[i], groups);
        lvm_volumes_fini(&v);
    }
    if (in_use) {
        check_initramfs(k, &lvm);
        judge_other_luns(k, &lvm, links);
    }
    lvm_fini(&lvm);
}

/* Before the set-up, only Proxmox VE is known to use its LUNs with LVM. */
static void
check_planned(struct check *k)
{
    json_auto_t *links = disk_links(k->sysroot);
    struct lvm lvm = {0};

    if (is_proxmox(k) && ask_lvm(k, &lvm) > 0)
        judge_other_luns(k, &lvm, links);
    lvm_fini(&lvm);
}

void
check_lvm(struct check *k)
{
    if (k->dry_run)
        check_planned(k);
    else
        check_volumes(k);
}
