/* SPDX-License-Identifier: BSD-3-Clause */
/* Points LVM from a LUN's own device to /dev/detour/LUN, and back.
 *
 * That happens only once detour's device exists, so that the volume group is
 * never invisible, and only where LVM accepts the LUN's own device.  Other LUNs
 * belong to guests, and must stay hidden from the host.  An empty LUN moves too,
 * because any host can make it a physical volume later. */
#include <ctype.h>

#include "ctl/init/init.h"
#include "ctl/init/lvm_edit.h"
#include "ctl/system/disk.h"
#include "ctl/system/hidden.h"
#include "ctl/system/multipath.h"
#include "ctl/system/pools.h"
#include "ctl/system/tool.h"
#include "health/judge/fields.h"

struct move {
    struct plan *p;
    const struct config *config;
    struct lvm_edit edit; /* begins without the lines of an earlier run */
    json_t *patterns;     /* for the filter */
    char *rules;          /* for udev; or NULL */
    char *hiding_rules;   /* the same for HIDDEN_RULES_FILE */
    struct hidden_host host;
    json_t *pools;    /* of libvirt, which name a device that LVM leaves */
    json_t *wanted;   /* the paths of each device that must pass it */
    json_t *unwanted; /* and of each that must not */
    json_t *moved;    /* kernel names of physical volumes: [own, ours] */
    bool both;        /* the patterns go into both filters */
    bool listed;      /* the devices file names a device of detour */
};

/* ---- filters ------------------------------------------------------------- */

#define PARTITIONS "(-part[0-9]+)?"

/* A pattern for a path and, with PARTITIONS, their links.  "." stands for
 * whatever could be special to LVM's regular expressions or strings. */
static char *
pattern_for(char verdict, const char *directory, const char *name,
            const char *suffix)
{
    TEXT *safe = text_format("%s", name);

    for (char *c = safe; *c; c++)
        if (!isalnum((unsigned char)*c) && !strchr("/_:-", *c))
            *c = '.';
    return text_format("%c|^%s%s%s$|", verdict, directory, safe, suffix);
}

/* A pattern or an entry has no effect on a name that LVM does not find. */
static void
check_searched(struct move *m, const char *path)
{
    json_auto_t *paths = json_pack("[o]", json_string_nocheck(path));
    json_auto_t *searched = lvm_searched(&m->edit.lvm, paths);

    if (json_array_size(searched) == 0)
        plan_fail(m->p,
                  "LVM would not find %s: add \"%.*s\" to scan in the devices "
                  "section of lvm.conf",
                  path, (int)(strrchr(path, '/') - path), path);
}

static void
add_patterns(struct move *m, const struct config_lun *l, const char *accept)
{
    TEXT *disk = disk_name(m->p->root, l->device);
    TEXT *wwid = disk ? disk_wwid(m->p->root, disk) : NULL;
    TEXT *by_path = pattern_for('r', "", l->device, PARTITIONS);
    TEXT *by_wwid =
        wwid ? pattern_for('r', "/dev/disk/by-id/dm-uuid-(part[0-9]+-)?mpath-",
                           wwid, "")
             : NULL;

    check_searched(m, l->device);
    text_add(m->patterns, "%s", accept);
    if (!wwid || !strstr(l->device, "/dm-uuid-mpath-"))
        text_add(m->patterns, "%s", by_path);
    if (wwid)
        text_add(m->patterns, "%s", by_wwid);
}

/* The first device of a list for which the filters do not say pass; or NULL. */
static const char *
first_wrong(const struct lvm *lvm, const json_t *devices, bool pass)
{
    JSON_EACH(paths, devices)
        if (lvm_accepts(lvm, paths) != pass)
            return text_at(paths, 0);
    return NULL;
}

static const char *
misjudged(const struct move *m)
{
    const char *path = first_wrong(&m->edit.lvm, m->wanted, true);

    return path ? path : first_wrong(&m->edit.lvm, m->unwanted, false);
}

/* A device must pass both filters.  A pattern such as "a|.*|" accepts it by any
 * of its other names, and then only the other filter can reject it. */
static void
write_filters(struct move *m)
{
    if (!lvm_edit_prepend(&m->edit, "global_filter", m->patterns) ||
        ((m->both || misjudged(m)) &&
         !lvm_edit_prepend(&m->edit, "filter", m->patterns)))
        return;
    if (misjudged(m))
        plan_fail(m->p,
                  "LVM's filter and global_filter both accept %s under another "
                  "name: remove the pattern that does, such as \"a|.*|\", from "
                  "one of them",
                  misjudged(m));
}

/* LVM has more reasons to ignore a device than lvm_accepts knows.  So it scans
 * with the planned files, and must not lose a physical volume by them. */
static void
rehearse(struct move *m)
{
    json_auto_t *before = lvm_scan(NULL);
    json_auto_t *after = before ? lvm_scan(m->p->scratch) : NULL;

    if (!after)
        text_add(m->p->notes,
                 "lvm pvs failed or timed out, so the new filter is untested. "
                 "Check that pvs shows the volumes on /dev/detour.");
    JSON_EACH(names, after ? m->moved : NULL)
        if (field_has(before, text_at(names, 0)) &&
            !field_is(json_object_get(after, text_at(names, 1)), "pv_uuid",
                      field_text(json_object_get(before, text_at(names, 0)),
                                 "pv_uuid")))
            plan_fail(m->p,
                      "LVM would not find the physical volume of /dev/%s on "
                      "/dev/%s: check its link in /dev/detour, and the devices "
                      "section of lvm.conf",
                      text_at(names, 0), text_at(names, 1));
}

/* ---- one physical volume ------------------------------------------------- */

#define LVMDEVICES(...) TOOL_ARGV("lvm", "lvmdevices", "--yes", __VA_ARGS__)

/* Adding comes first, so that a failure never hides the volume group.  Debian
 * 12 has no link named lvmdevices. */
static void
swap_entry(struct move *m, const struct lvm_side *from,
           const struct lvm_side *to)
{
    if (!lvm_uses(&m->edit.lvm, to))
        plan_step(m->p, LVMDEVICES("--adddev", to->path),
                  LVMDEVICES("--deldev", to->path));
    if (lvm_uses(&m->edit.lvm, from))
        plan_step(m->p, LVMDEVICES("--deldev", from->path),
                  LVMDEVICES("--adddev", from->path));
}

static bool
is_the_hosts(const struct move *m, const struct lvm_volume *v)
{
    const struct lvm *lvm = &m->edit.lvm;

    /* A filter accepts /dev/nbd* by default, so that alone proves nothing. */
    return lvm_uses(lvm, &v->direct) ||
           (lvm->devices && lvm_uses(lvm, &v->detour)) ||
           json_array_size(v->direct.active) > 0 ||
           json_array_size(v->detour.active) > 0;
}

/* detour's device appears only after the local file systems are mounted. */
static void
check_mounts(struct plan *p, const struct lvm_side *direct)
{
    json_auto_t *mounts = init_check_mounts(p, direct->path, direct->name);

    TEXT_EACH(mount, mounts)
        text_add(p->notes,
                 "The %s moves to detour. If /etc/fstab lists it, add the "
                 "options _netdev,nofail, or the next boot will hang.",
                 mount);
}

/* After an undo, LVM starts no pool until detour's duplicate is gone. */
static void
note_pools(struct move *m, const struct lvm_side *left, bool undoing)
{
    json_auto_t *pools = pools_naming(m->p->root, left->name);

    TEXT_EACH(pool, pools) {
        if (!undoing)
            text_add(m->pools, "%s", pool);
        text_add(m->p->notes, POOLS_RISK " When %s, run: " POOLS_REMEDY " '%s'",
                 pool, left->path,
                 undoing ? "detour-device has stopped"
                         : "the volumes have moved",
                 pool);
    }
}

/* A refresh reloads the active volumes' tables, which moves them while they are
 * in use. */
static void
adopt(struct move *m, const struct lvm_volume *v)
{
    check_searched(m, v->detour.path);
    note_pools(m, &v->direct, false);
    if (*v->uuid && v->direct.name)
        json_array_append_new(
            m->moved, json_pack("[ss]", v->direct.name, v->detour.name));
    if (json_array_size(v->direct.active) > 0)
        check_mounts(m->p, &v->direct);
    if (m->edit.lvm.devices) {
        swap_entry(m, &v->direct, &v->detour);
        m->listed = true;
    }
    /* The second filter survives a replaced lvm.conf.  But Proxmox VE would
     * reject nbd devices again, and the volume group would then vanish. */
    m->both |= !text_starts(v->detour.name, "nbd") ||
               lvm_accepts(&m->edit.lvm, v->detour.paths);
    json_array_append(m->wanted, v->detour.paths);
    json_array_append(m->unwanted, v->direct.paths);
    TEXT_EACH(group, v->direct.active)
        plan_command(m->p->next, TOOL_ARGV("vgchange", "--refresh", group));
}

/* Of two duplicates LVM keeps the one in use, so the refresh must not see it.
 */
static void
give_back(struct move *m, const struct lvm_volume *v, const char *reject)
{
    TEXT *hide = text_format("devices { filter = [ %s ] }", reject);

    init_check_return(m->p, &m->edit.lvm, v);
    note_pools(m, &v->detour, true);
    if (m->edit.lvm.devices)
        swap_entry(m, &v->detour, &v->direct);
    TEXT_EACH(group, v->detour.active)
        plan_command(m->p->next, m->edit.lvm.devices
                                     ? TOOL_ARGV("vgchange", "--refresh", group)
                                     : TOOL_ARGV("vgchange", "--refresh",
                                                 "--config", hide, group));
}

/* ---- guests' disks ------------------------------------------------------- */

/* accepted: a pattern will follow that accepts the whole LUN. */
static void
hide(struct move *m, const struct hidden *h, bool accepted)
{
    for (size_t i = 0; i < h->n; i++) {
        const struct hidden_part *part = &h->at[i];

        if (part->doubtful)
            continue;
        if (part->escapes)
            json_array_append(m->unwanted, part->escapes);
        if (part->escapes || accepted)
            text_add(m->patterns, "r|%s|", part->regex);
        if (part->escapes || accepted || part->unmapped)
            text_append(&m->hiding_rules, "%s", part->rule);
    }
}

/* Whether v moves.  In doubt it stays as an earlier run has left it. */
static bool
may_move(struct move *m, const char *lun, const struct hidden *h,
         const struct lvm_volume *v, bool adopted)
{
    const struct hidden_part *part = hidden_find(h, v->detour.path);
    TEXT *advice = hidden_advice(lun, v->detour.path);

    if (!part)
        return true;
    if (part->doubtful)
        text_add(m->p->notes,
                 "This host sees the contents of %s, but ignores them on the "
                 "LUN's own device. %s",
                 v->detour.path, advice);
    else if (*v->uuid && part->escapes && !part->has_rule)
        text_add(m->p->notes,
                 "LVM will ignore %s, as it does on the LUN's own device.",
                 v->detour.path);
    return part->doubtful && adopted;
}

static void
hide_without_lvm(struct move *m, const json_t *undone)
{
    for (size_t i = 0; i < m->config->nluns; i++) {
        const struct config_lun *l = &m->config->luns[i];
        struct hidden h;

        if (!config_lun_has(l, m->config->self) || text_has(undone, l->name))
            continue;
        hidden_init(&h, &m->host, l, &(struct lvm_volumes){0}, false);
        hide(m, &h, false);
        hidden_fini(&h);
    }
}

/* ---- all LUNs ------------------------------------------------------------ */

/* reject: the patterns that hide all undone LUNs; NULL: l is not one of them.
 */
static void
move_lun(struct move *m, const struct config_lun *l, const char *reject)
{
    TEXT *accept = pattern_for('a', "/dev/detour/", l->name, PARTITIONS);
    TEXT *disk = disk_of_detour(m->p->root, l->name);
    const char *had = strstr(m->edit.removed, accept);
    bool ours = had != NULL, active = false;
    json_auto_t *uuids = disk ? json_array() : NULL;
    struct lvm_volumes v;
    struct hidden h;
    bool adopted = had || lvm_rules_have(m->p->root, l->name);
    int err = lvm_volumes_init(&v, m->p->root, m->host.links, l);

    if (err < 0 && !reject)
        plan_fail(m->p, "cannot read /dev/detour/%s: %s; see detourctl status",
                  l->name, strerror(-err));
    for (size_t i = 0; reject && i < v.n; i++)
        active |= json_array_size(v.at[i].detour.active) > 0;
    if (active)
        init_check_direct(m->p, m->config, l->name);
    hidden_init(&h, &m->host, l, &v, adopted);
    for (size_t i = 0; i < v.n; i++) {
        if (!reject && !may_move(m, l->name, &h, &v.at[i], adopted))
            continue;
        if (!had && !is_the_hosts(m, &v.at[i]))
            continue;
        ours = true;
        if (v.labelled)
            text_add(uuids, "%s", v.at[i].uuid);
        if (reject)
            give_back(m, &v.at[i], reject);
        else
            adopt(m, &v.at[i]);
    }
    lvm_volumes_fini(&v);
    if (!reject)
        hide(m, &h, ours && !m->edit.lvm.devices);
    hidden_fini(&h);
    if (reject && !disk && m->edit.lvm.devices)
        text_add(m->p->notes,
                 "/dev/detour/%s is missing, so LVM's devices file stays as it "
                 "is. If the LUN holds a volume group of this host, run: lvm "
                 "lvmdevices --yes --adddev %s",
                 l->name, l->device);
    if (reject)
        return;
    m->both |= had && !disk && strstr(had + 1, accept);
    if (ours && !m->edit.lvm.devices)
        add_patterns(m, l, accept);
    if (ours || (!disk && lvm_rules_have(m->p->root, l->name)))
        init_udev_add(m->p, &m->rules, l, uuids);
    if (disk || had)
        return;
    /* The devices file may name the device that is missing now. */
    m->listed |= strstr(m->edit.removed, "search_for_devnames") != NULL;
    text_add(m->p->notes,
             "If LUN %s is for LVM, run detourctl init again after: "
             "systemctl enable --now detour-device@%s",
             l->name, l->name);
}

static void
move_luns(struct move *m, const struct config *c, const json_t *undone)
{
    TEXT *reject = NULL;

    TEXT_EACH(name, undone) {
        TEXT *pattern = pattern_for('r', "/dev/detour/", name, PARTITIONS);

        text_append(&reject, "%s\"%s\"", reject ? ", " : "", pattern);
    }
    for (size_t i = 0; i < c->nluns && !m->p->error; i++) {
        const struct config_lun *l = &c->luns[i];

        if (config_lun_has(l, c->self) && text_starts(l->device, "/dev/"))
            move_lun(m, l, text_has(undone, l->name) ? reject : NULL);
    }
    if (json_array_size(m->patterns) > 0)
        write_filters(m);
    if (m->listed)
        lvm_edit_set(&m->edit, "search_for_devnames", "\"auto\"");
    /* LVM before 2.03.23 would warn about this key in every command. */
    if (m->listed && field_has(m->edit.lvm.all, "device_ids_refresh"))
        lvm_edit_set(&m->edit, "device_ids_refresh", "0");
}

static void
plan_lvm(struct move *m, const json_t *undone)
{
    struct plan *p = m->p;
    bool changes = false;

    if (lvm_edit_init(&m->edit, p)) {
        /* An entry by device name is out of date until LVM has looked. */
        if (m->edit.lvm.devices && !*p->root)
            m->edit.lvm.scan = lvm_scan(NULL);
        m->host.lvm = &m->edit.lvm;
        move_luns(m, m->config, undone);
        changes = init_udev_plan(p, m->rules);
    }
    if (!p->error && lvm_edit_plan(&m->edit)) {
        changes = true;
        if (!*p->root && !m->edit.lvm.devices && json_array_size(m->moved) > 0)
            rehearse(m);
    }
    if (!p->error && (changes || json_array_size(p->commands) > 0) &&
        lvm_initramfs_command(p->root))
        plan_command(p->next, lvm_initramfs_command(p->root));
    TEXT_EACH(pool, m->pools)
        plan_command(p->next, TOOL_ARGV(POOLS_REMEDY, pool));
    if (m->listed && lvm_initramfs_activates_all(p->root))
        text_add(p->notes, LVM_RD_AUTO_RISK " " LVM_RD_AUTO_ADVICE);
    lvm_edit_fini(&m->edit);
}

void
init_lvm(struct plan *p, const struct config *c, const json_t *undone)
{
    json_auto_t *patterns = json_array();
    json_auto_t *wanted = json_array();
    json_auto_t *unwanted = json_array();
    json_auto_t *moved = json_array();
    json_auto_t *pools = json_array();
    json_auto_t *links = disk_links(p->root);
    TEXT *why = NULL; /* init_multipath reports it */
    json_auto_t *multipath = multipath_files(p->root, &why);
    struct move m = {p,
                     c,
                     .patterns = patterns,
                     .host = {p->root, links, multipath, NULL},
                     .pools = pools,
                     .wanted = wanted,
                     .unwanted = unwanted,
                     .moved = moved};

    /* Debian keeps /etc/lvm when the package is removed. */
    if (text_exists(p->root, *p->root ? "/etc/lvm" : "{/usr,}/{s,}bin/lvm"))
        plan_lvm(&m, undone);
    else
        hide_without_lvm(&m, undone);
    if (!p->error)
        init_udev_plan_hidden(p, m.hiding_rules);
    free(m.rules);
    free(m.hiding_rules);
}
