/* SPDX-License-Identifier: BSD-3-Clause */
/* Storages and guests of Proxmox VE that defeat a failover.
 *
 * The files below /etc/pve are written by Proxmox VE, in one fixed form:
 * pvesm(1) "Storage Configuration", qm.conf(5), pct.conf(5). */
#include "ctl/check/check.h"
#include "ctl/system/text.h"
#include "lun/disk/identity.h"

/* ---- storages ------------------------------------------------------------ */

struct storage {
    const char *name; /* NULL: of another type than lvm */
    const char *group, *base;
};

/* A base volume is STORAGE:CHANNEL.ID.LUN.scsi-WWID. */
static bool
is_based_on(const char *base, const struct check_lun *l)
{
    const char *volume = strstr(base, ".scsi-");
    char id[LUN_ID_MAX];

    if (!volume)
        return false;
    identity_from_typed(volume + 1, id);
    return strcmp(id, l->id) == 0 ||
           (l->config->wwid && identity_is(l->config->wwid, id));
}

static void
judge_storage(struct check *k, const struct check_lun *l, const json_t *groups,
              const struct storage *s, json_t *ours)
{
    if (!s->name || !((s->group && text_has(groups, s->group)) ||
                      (s->base && is_based_on(s->base, l))))
        return;
    text_add(ours, "%s", s->name);
    if (s->base)
        check_add(k, CHECK_WARNING, l->config->name,
                  "Delete the storage's base line in /etc/pve/storage.cfg, and "
                  "keep shared 1 and the iSCSI storage.",
                  "Proxmox VE storage %s has a base volume. Proxmox VE checks "
                  "the iSCSI portal first, so a redirected host cannot start "
                  "or receive guests.",
                  s->name);
}

/* The names of the LVM storages on the LUN. */
static json_t *
judge_storages(struct check *k, const struct check_lun *l, const json_t *groups,
               char *text)
{
    json_t *ours = text_need(json_array());
    struct storage s = {0};
    char *line, *rest;

    while ((line = strsep(&text, "\n"))) {
        const char *key = strtok_r(line, " \t\r", &rest);
        const char *value = key ? strtok_r(NULL, " \t\r", &rest) : NULL;

        if (!value || *key == '#')
            continue;
        if (key == line) {
            judge_storage(k, l, groups, &s, ours);
            s = (struct storage){.name = strcmp(key, "lvm:") ? NULL : value};
        } else if (strcmp(key, "vgname") == 0) {
            s.group = value;
        } else if (strcmp(key, "base") == 0) {
            s.base = value;
        }
    }
    judge_storage(k, l, groups, &s, ours);
    return ours;
}

/* ---- guests -------------------------------------------------------------- */

struct guest {
    bool on_lun, hooked, passes_errors;
};

/* volume is STORAGE:NAME or a path, followed by options. */
static bool
is_on_lun(const char *volume, const char *lun, const json_t *storages)
{
    TEXT *storage = text_format("%.*s", (int)strcspn(volume, ":"), volume);
    TEXT *device = text_format("/dev/detour/%s", lun);

    return text_has(storages, storage) ||
           (text_starts(volume, device) &&
            text_matches("^(-part[0-9]+)?(,|$)", volume + strlen(device)));
}

/* The current configuration ends where the first snapshot's begins. */
static struct guest
read_guest(char *text, const char *lun, const json_t *storages)
{
    struct guest g = {false};
    char *line;

    while ((line = strsep(&text, "\n")) && *line != '[') {
        const char *key = strsep(&line, ":");
        bool disk = text_matches("^(ide|sata|scsi|virtio)[0-9]+$", key);

        if (!line)
            continue;
        line += strspn(line, " ");
        if (strcmp(key, "hookscript") == 0)
            g.hooked = text_matches("detour|vm-hook", line);
        if ((disk || text_matches("^(rootfs|mp[0-9]+)$", key)) &&
            !strstr(line, "media=cdrom") && is_on_lun(line, lun, storages)) {
            g.on_lun = true;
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

    TEXT_EACH(file, files) {
        TEXT *text = text_read("%s%s", k->sysroot, file);
        struct guest g = read_guest(text, lun, storages);
        unsigned long id = strtoul(strrchr(file, '/') + 1, NULL, 10);

        if (g.on_lun && !g.hooked)
            text_add(unhooked, "%lu", id);
        if (g.passes_errors)
            text_add(passing, "%lu", id);
    }
    unhooked_ids = text_join(unhooked, CHECK_NAMED_MAX);
    passing_ids = text_join(passing, CHECK_NAMED_MAX);
    if (*unhooked_ids)
        check_add(k, CHECK_WARNING, lun,
                  "Set it with qm set ID --hookscript or pct set ID "
                  "--hookscript, also in templates.",
                  "Proxmox VE guests without detour's hook script: %s. After a "
                  "host dies, they can start while its writes are in flight.",
                  unhooked_ids);
    if (*passing_ids)
        check_add(k, CHECK_WARNING, lun,
                  "Add werror=stop,rerror=stop to the options of each disk.",
                  "Proxmox VE VMs with a disk without werror=stop: %s. When "
                  "the LUN is full, they get I/O errors instead of pausing.",
                  passing_ids);
}

void
check_proxmox(struct check *k, const struct check_lun *l, const json_t *groups)
{
    TEXT *text = text_read("%s/etc/pve/storage.cfg", k->sysroot);
    json_auto_t *storages = judge_storages(k, l, groups, text);

    judge_guests(k, l->config->name, storages);
}
