/* SPDX-License-Identifier: BSD-3-Clause */
/* Storages and guests of Proxmox VE that defeat a failover.
 *
 * The files below /etc/pve are written by Proxmox VE, in one fixed form:
 * pvesm(1) "Storage Configuration", qm.conf(5), pct.conf(5). */
#include <unistd.h>

#include "ctl/check/check.h"
#include "ctl/system/disk.h"
#include "ctl/system/text.h"
#include "health/judge/fields.h"
#include "lun/disk/identity.h"

#define PLUGIN "/usr/share/perl5/PVE/Storage/Custom/DetourPlugin.pm"
#define ENABLE_ADVICE                                                          \
    "Install the package detour-proxmox on every node, and run "               \
    "detour-proxmox enable on one."

/* ---- storages ------------------------------------------------------------ */

/* An object with the settings and the "type" of each storage. */
static json_t *
read_storages(const char *sysroot)
{
    TEXT *file = text_read("%s/etc/pve/storage.cfg", sysroot);
    json_t *all = text_need(json_object()), *storage = NULL;
    char *text = file, *line, *rest;

    while ((line = strsep(&text, "\n"))) {
        const char *key = strtok_r(line, " \t\r", &rest);
        const char *value = key ? strtok_r(NULL, " \t\r", &rest) : NULL;

        if (!value || *key == '#')
            continue;
        if (key == line) {
            storage = json_pack("{s:s#}", "type", key, (int)strcspn(key, ":"));
            if (json_object_set_new(all, value, storage) < 0)
                storage = NULL;
        } else {
            json_object_set_new(storage, key, json_string(value));
        }
    }
    return all;
}

/* A base volume ends in scsi-WWID or in dm-uuid-mpath-WWID. */
static bool
is_based_on(const char *base, const struct check_lun *l)
{
    const char *path = strstr(base, ".scsi-");
    const char *map = strstr(base, "dm-uuid-mpath-");
    char id[LUN_ID_MAX];

    if (!path && !map)
        return false;
    identity_from_typed(path ? path + 1 : map + strlen("dm-uuid-mpath-"), id);
    return strcmp(id, l->id) == 0 ||
           (l->config->wwid && identity_is(l->config->wwid, id));
}

/* The default content of these storages is "images". */
static bool
offers_images(const json_t *storage)
{
    return (field_is(storage, "type", "iscsi") ||
            field_is(storage, "type", "nvmeof")) &&
           !field_is(storage, "content", "none");
}

/* base is "detour-NAME:none" or "detour-NAME:FORMER-STORAGE:VOLUME". */
static void
judge_former_base(struct check *k, const char *lun, const json_t *storages,
                  const char *name, const char *base)
{
    const char *rest = base + strcspn(base, ":");
    TEXT *former = NULL;

    if (!*rest || !strchr(++rest, ':'))
        return;
    former = text_format("%.*s", (int)strcspn(rest, ":"), rest);
    if (!json_object_get(storages, former))
        check_named(
            k, "proxmox-former-base", CHECK_BYPASS, lun,
            "Add that storage again. If the nodes log in without it, run "
            "detour-proxmox disable and then enable.",
            "Proxmox VE storage %s has lost its former base %s, which "
            "logs in to the LUN after a reboot.",
            name, former);
    else if (offers_images(json_object_get(storages, former)))
        check_named(
            k, "proxmox-direct-luns", CHECK_WARNING, lun,
            "Unless a guest uses one of its LUNs, run pvesm set STORAGE "
            "--content none.",
            "Proxmox VE storage %s has \"Use LUNs directly\" on. Commands "
            "that list all disks, such as qm rescan, fail on a "
            "redirected node.",
            former);
}

/* Is base enabled on all nodes of storage?  No list means every node. */
static bool
covers_nodes(const json_t *base, const json_t *storage)
{
    TEXT *allowed = text_format(",%s,", field_text(base, "nodes"));
    TEXT *nodes = text_format("%s", field_text(storage, "nodes"));
    char *rest = nodes;
    const char *node;

    while (field_has(base, "nodes") && (node = strsep(&rest, ","))) {
        TEXT *item = text_format(",%s,", node);

        if (!strstr(allowed, item))
            return false;
    }
    return true;
}

/* Returns whether the storage plugin protects the LVM storage on this LUN. */
static bool
judge_storage(struct check *k, const char *lun, const json_t *storages,
              const char *name, const char *base)
{
    TEXT *base_name = text_format("%.*s", (int)strcspn(base, ":"), base);
    const json_t *below = json_object_get(storages, base_name);
    TEXT *luns = text_format(",%s,", field_text(below, "detour-luns"));
    TEXT *item = text_format(",%s,", lun);

    if (field_is(below, "type", "detour") && strstr(luns, item)) {
        judge_former_base(k, lun, storages, name, base);
        if (!covers_nodes(below, json_object_get(storages, name)))
            check_named(
                k, "proxmox-nodes", CHECK_PROBLEM, lun,
                "Run detour-proxmox enable.",
                "Proxmox VE storage %s has nodes that its base %s lacks, "
                "so its guests cannot start there.",
                name, base_name);
        return true;
    }
    if (field_is(below, "type", "detour"))
        check_named(
            k, "proxmox-unlisted-lun", CHECK_BYPASS, lun,
            "Run detour-proxmox enable.",
            "Proxmox VE storage %s does not list this LUN, so its status "
            "and the check before a migration ignore it.",
            base_name);
    else if (!below && text_starts(base, "detour-"))
        check_named(k, "proxmox-lost-base", CHECK_PROBLEM, lun, ENABLE_ADVICE,
                    "Proxmox VE storage %s has lost its base %s, so its guests "
                    "cannot start. A node without the plugin deletes it.",
                    name, base_name);
    else if (*base)
        check_named(
            k, "proxmox-base-volume", CHECK_WARNING, lun, ENABLE_ADVICE,
            "Proxmox VE storage %s has a base volume. Proxmox VE checks "
            "the array's portal first, so a redirected host cannot start "
            "or receive guests.",
            name);
    else
        check_add(k, CHECK_NOTE, lun, ENABLE_ADVICE,
                  "Proxmox VE storage %s does not use detour's plugin, so each "
                  "new guest needs the hook script.",
                  name);
    return false;
}

static void
judge_listed_luns(struct check *k, const char *name, const json_t *storage)
{
    TEXT *luns = text_format("%s", field_text(storage, "detour-luns"));
    char *rest = luns;
    const char *lun;

    while ((lun = strsep(&rest, ",")))
        if (*lun && !config_lun(k->config, lun))
            check_named(k, "proxmox-unknown-lun", CHECK_PROBLEM, "proxmox",
                        "Run detour-proxmox enable, or disable the storage's "
                        "protection if it has left detour.",
                        "Proxmox VE storage %s lists LUN %s, which detour.conf "
                        "lacks, so its guests cannot start.",
                        name, lun);
}

/* For each LVM storage on the LUN: does the storage plugin protect it? */
static json_t *
judge_storages(struct check *k, const struct check_lun *l, const json_t *groups)
{
    json_auto_t *storages = read_storages(k->sysroot);
    json_t *ours = text_need(json_object()), *s;
    TEXT *plugin = text_format("%s" PLUGIN, k->sysroot);
    const char *name;

    json_object_foreach(storages, name, s) {
        const char *base = field_text(s, "base");

        if (field_is(s, "type", "detour") && access(plugin, F_OK) < 0)
            check_add(
                k, CHECK_PROBLEM, "proxmox",
                "Install the package detour-proxmox.",
                "Proxmox VE on this node lacks detour's plugin. It cannot "
                "start the protected guests, and it damages storage.cfg "
                "when it saves that file.");
        if (field_is(s, "type", "detour"))
            judge_listed_luns(k, name, s);
        if (field_is(s, "type", "lvm") &&
            (text_has(groups, field_text(s, "vgname")) || is_based_on(base, l)))
            json_object_set_new(ours, name,
                                json_boolean(judge_storage(
                                    k, l->config->name, storages, name, base)));
    }
    return ours;
}

/* ---- guests -------------------------------------------------------------- */

struct guest {
    bool needs_hook, hooked, passes_errors;
};

/* volume is STORAGE:NAME or a path, followed by options.  Returns NULL if it is
 * not on the LUN, else whether the storage plugin protects it. */
static const json_t *
protection_of(const char *volume, const char *lun, const json_t *storages)
{
    TEXT *storage = text_format("%.*s", (int)strcspn(volume, ":"), volume);
    TEXT *device = text_format("/dev/detour/%s", lun);

    if (text_starts(volume, device) &&
        text_matches("^(-part[0-9]+)?(,|$)", volume + strlen(device)))
        return json_false();
    return json_object_get(storages, storage);
}

/* The current configuration ends where the first snapshot's begins. */
static struct guest
read_guest(char *text, const char *lun, const json_t *storages)
{
    struct guest g = {};
    char *line;

    while ((line = strsep(&text, "\n")) && *line != '[') {
        const char *key = strsep(&line, ":");
        bool disk = text_matches("^(ide|sata|scsi|virtio)[0-9]+$", key);
        const json_t *protection;

        if (!line)
            continue;
        line += strspn(line, " ");
        if (strcmp(key, "hookscript") == 0)
            g.hooked = text_matches("detour|vm-hook", line);
        protection = protection_of(line, lun, storages);
        if (protection && !strstr(line, "media=cdrom") &&
            (disk || text_matches("^(rootfs|mp[0-9]+)$", key))) {
            g.needs_hook |= json_is_false(protection);
            g.passes_errors |= disk && !strstr(line, ",werror=stop");
        }
    }
    return g;
}

static void
judge_guests(struct check *k, const char *lun, const json_t *storages)
{
    json_auto_t *files =
        text_glob(k->sysroot, "/etc/pve/{qemu-server,lxc}/*.conf");
    json_auto_t *unhooked = text_need(json_array());
    json_auto_t *passing = text_need(json_array());
    TEXT *unhooked_ids = NULL;
    TEXT *passing_ids = NULL;
    TEXT *device = disk_of_detour(k->sysroot, lun);
    /* ublk reports a full LUN as ENOSPC, on which QEMU pauses by default. */
    bool hides_enospc = device && text_starts(device, "nbd");

    TEXT_EACH(file, files) {
        TEXT *text = text_read("%s%s", k->sysroot, file);
        struct guest g = read_guest(text, lun, storages);
        unsigned long id = strtoul(strrchr(file, '/') + 1, NULL, 10);

        if (g.needs_hook && !g.hooked)
            text_add(unhooked, "%lu", id);
        if (g.passes_errors && hides_enospc)
            text_add(passing, "%lu", id);
    }
    unhooked_ids = text_join(unhooked, CHECK_NAMED_MAX);
    passing_ids = text_join(passing, CHECK_NAMED_MAX);
    if (*unhooked_ids)
        check_add(k, CHECK_BYPASS, lun,
                  ENABLE_ADVICE " Only a guest with a disk in /dev/detour then "
                                "needs the hook script.",
                  "Proxmox VE guests without detour's hook script: %s. After a "
                  "host dies, they can start while its writes are in flight.",
                  unhooked_ids);
    if (*passing_ids)
        check_named(k, "proxmox-werror", CHECK_WARNING, lun,
                    "Use driver = ublk, or add werror=stop to each disk.",
                    "Proxmox VE VMs with a disk without werror=stop: %s. When "
                    "the LUN is full, they get I/O errors instead of pausing.",
                    passing_ids);
}

void
check_proxmox(struct check *k, const struct check_lun *l, const json_t *groups)
{
    json_auto_t *storages = judge_storages(k, l, groups);

    judge_guests(k, l->config->name, storages);
}
