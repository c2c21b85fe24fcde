/* SPDX-License-Identifier: BSD-3-Clause */
/* What a host hides of a LUN's own device, and must hide of detour's too. */
#include "ctl/system/hidden.h"

#include <limits.h>

#include "ctl/system/disk.h"
#include "ctl/system/multipath.h"
#include "ctl/system/text.h"
#include "ctl/system/users.h"

/* Beside the numbers of partitions. */
#define WHOLE          0
#define ALL_PARTITIONS UINT_MAX

struct survey {
    const struct hidden_host *host;
    const struct config_lun *lun;
    const struct lvm_volumes *volumes;
    struct lvm site; /* only the settings, without init's patterns */
    bool adopted;
};

/* ---- the site's filter --------------------------------------------------- */

/* For each LUN, init writes an accept and then the rejects of its own device. */
static void
remove_init_patterns(struct lvm *lvm, const char *key)
{
    json_auto_t *all = lvm_filter(lvm, key);
    json_t *kept = json_array();
    bool in_group = false;

    TEXT_EACH(pattern, all) {
        bool with_parts = text_ends(pattern, "(-part[0-9]+)?$|");
        bool by_wwid = strstr(pattern, "/dm-uuid-(part") != NULL;

        in_group |= with_parts && text_starts(pattern, "a|^/dev/detour/");
        if (!(in_group && (with_parts || by_wwid)) &&
            !text_starts(pattern, HIDDEN_PATTERN))
            text_add(kept, "%s", pattern);
        in_group &= with_parts;
    }
    json_object_set_new(lvm->settings, key, kept);
}

static bool
uses_filter(const struct survey *s)
{
    return s->host->lvm && !s->host->lvm->devices;
}

static bool
site_rejects(const struct survey *s, const char *disk)
{
    json_auto_t *paths = json_array();

    text_add(paths, "/dev/%s", disk);
    json_array_extend(paths, json_object_get(s->host->links, disk));
    return uses_filter(s) && !lvm_accepts(&s->site, paths);
}

/* The same for a partition that a guest will create on that multipath device. */
static bool
site_rejects_new_partition(const struct survey *s, const char *disk)
{
    TEXT *name = disk_attribute(s->host->root, disk, "dm/name");
    TEXT *uuid = disk_attribute(s->host->root, disk, "dm/uuid");
    json_auto_t *paths = json_array();

    text_add(paths, "/dev/mapper/%s1", name);
    text_add(paths, "/dev/mapper/%sp1", name);
    text_add(paths, "/dev/disk/by-id/dm-uuid-part1-%s", uuid);
    TEXT_EACH(link, json_object_get(s->host->links, disk))
        text_add(paths, "%s-part1", link);
    return *name && uses_filter(s) && !lvm_accepts(&s->site, paths);
}

/* Does a pattern accept one of these paths on purpose, unlike "a|.*|"?  One
 * for all of detour's devices says nothing about an unmapped partition. */
static bool
site_names(const struct survey *s, const json_t *paths, bool unmapped)
{
    const char *purpose = unmapped ? "^a.*(detour.*part|pv-uuid)"
                                   : "^a.*(detour|nbd|ublk|pv-uuid)";
    json_auto_t *patterns = lvm_filter(&s->site, "global_filter");
    json_auto_t *more = lvm_filter(&s->site, "filter");

    json_array_extend(patterns, more);
    TEXT_EACH(pattern, patterns) {
        json_auto_t *only = json_pack("[ss]", pattern, "r|.*|");

        if (text_matches(purpose, pattern) && lvm_passes(only, paths))
            return true;
    }
    return false;
}

/* ---- what the host does with detour's device ----------------------------- */

static bool
is_mounted(const char *root, const char *disk)
{
    struct users *users = users_create(root);
    json_auto_t *mounts = users_mounts(users, disk);

    users_destroy(users);
    return json_array_size(mounts) > 0;
}

enum use {
    USE_NONE,
    USE_DOUBTFUL, /* autoactivation or an earlier init can have caused it */
    USE_INTENDED,
};

/* A filter that rejects only the LUN's own device also moves LVM to detour. */
static bool
may_be_moved_by_hand(const struct survey *s, const struct lvm_side *side,
                     bool unmapped)
{
    if (!uses_filter(s))
        return s->host->lvm && lvm_uses(s->host->lvm, side);
    return lvm_accepts(&s->site, side->paths) &&
           (!unmapped || site_names(s, side->paths, false));
}

static enum use
use_by_lvm(const struct survey *s, const struct hidden_part *part)
{
    const struct lvm_volumes *v = s->volumes;
    TEXT *enabled = text_format(
        "/etc/systemd/system/*.wants/detour-device@%s.service", s->lun->name);
    enum use use = USE_NONE;

    /* The device is stopped, but may have been in use. */
    if (s->host->lvm && v->n == 0 &&
        (s->adopted || text_exists(s->host->root, enabled)))
        return USE_DOUBTFUL;
    for (size_t i = 0; v->labelled && i < v->n; i++) {
        const struct lvm_side *side = &v->at[i].detour;

        if (!text_matches(part->regex, side->path))
            continue;
        if (site_names(s, side->paths, part->unmapped) ||
            json_array_size(v->at[i].direct.active) > 0)
            return USE_INTENDED;
        if (s->adopted || may_be_moved_by_hand(s, side, part->unmapped))
            use = USE_DOUBTFUL;
    }
    return use;
}

static enum use
use_by_kernel(const struct survey *s, const struct hidden_part *part)
{
    const char *root = s->host->root;
    json_auto_t *paths = text_glob(root, "/dev/detour/%s*", s->lun->name);
    enum use use = USE_NONE;

    TEXT_EACH(path, paths) {
        TEXT *disk =
            text_matches(part->regex, path) ? disk_name(root, path) : NULL;
        json_auto_t *holders = disk ? disk_holders(root, disk) : NULL;

        if (disk && is_mounted(root, disk))
            return USE_INTENDED;
        if (json_array_size(holders) > 0)
            use = USE_DOUBTFUL;
    }
    return use;
}

/* ---- the parts ----------------------------------------------------------- */

static char *
rule_for(const char *lun, unsigned number, bool unmapped)
{
    char *rule =
        text_format("ENV{DETOUR_DEVICE}==\"detour/%s\", ENV{DEVTYPE}==\"%s\", ",
                    lun, number == WHOLE ? "disk" : "partition");

    if (number != WHOLE && number != ALL_PARTITIONS)
        text_append(&rule, "KERNEL==\"*p%u\", ", number);
    if (unmapped)
        text_append(&rule,
                    "SYMLINK=\"detour/%s-part%%n\", ENV{ID_FS_TYPE}=\"\", "
                    "ENV{ID_FS_USAGE}=\"\", ENV{UDISKS_IGNORE}=\"1\"\n",
                    lun);
    else
        text_append(&rule, "%s", LVM_RULE_HIDE);
    return rule;
}

/* The paths that such a part has on a disk of that name. */
static json_t *
sample_paths(const char *lun, unsigned number, const char *disk)
{
    json_t *paths = json_array();
    unsigned n = number == ALL_PARTITIONS ? 1 : number;

    text_add(paths, "/dev/detour/%s%s%.0u", lun, n ? "-part" : "", n);
    text_add(paths, "/dev/%s%s%.0u", disk, n ? "p" : "", n);
    return paths;
}

static void
add_part(struct hidden *h, const struct survey *s, unsigned number,
         bool unmapped)
{
    const char *lun = s->lun->name;
    json_auto_t *nbd = sample_paths(lun, number, "nbd1000");
    json_auto_t *ublk = sample_paths(lun, number, "ublkb0");
    TEXT *rules = text_read("%s" HIDDEN_RULES_FILE, s->host->root);
    struct hidden_part part = {
        .regex = number == ALL_PARTITIONS
                     ? text_format("^(/dev/detour/%s-part[0-9]+)$", lun)
                     : text_format("^(%s)$", text_at(nbd, 0)),
        .rule = rule_for(lun, number, unmapped),
        .unmapped = unmapped,
    };
    enum use by_lvm = use_by_lvm(s, &part), by_kernel;

    part.has_rule = rules && strstr(rules, part.rule);
    by_kernel = part.has_rule ? USE_NONE : use_by_kernel(s, &part);
    part.doubtful =
        !part.has_rule && (by_lvm == USE_DOUBTFUL || by_kernel == USE_DOUBTFUL);
    if (by_lvm == USE_INTENDED || by_kernel == USE_INTENDED ||
        site_names(s, nbd, unmapped) || site_names(s, ublk, unmapped)) {
        free(part.regex);
        free(part.rule);
        return;
    }
    if (uses_filter(s) && lvm_accepts(&s->site, ublk))
        part.escapes = json_incref(ublk);
    else if (uses_filter(s) && lvm_accepts(&s->site, nbd))
        part.escapes = json_incref(nbd);
    h->at[h->n++] = part;
}

static bool
skips_kpartx(const struct hidden_host *host, const struct config_lun *l)
{
    struct multipath_device d;
    const char *value;

    if (!host->multipath || !multipath_device_init(&d, host->root, l))
        return false;
    value = multipath_get(host->multipath, &d, "skip_kpartx").value;
    multipath_device_fini(&d);
    return strcmp(value, "yes") == 0;
}

/* own: the LUN's own device, and then its partitions. */
static void
add_parts(struct hidden *h, const struct survey *s, const json_t *own)
{
    json_auto_t *rejected = json_array();
    bool unmapped = json_array_size(own) == 1 && skips_kpartx(s->host, s->lun);
    bool all;

    TEXT_EACH(disk, own)
        if (site_rejects(s, disk))
            text_add(rejected, "%s", disk);
    all = unmapped || json_equal(rejected, own) ||
          (json_array_size(own) == 1 &&
           site_rejects_new_partition(s, text_at(own, 0)));
    TEXT_EACH(disk, rejected) {
        if (strcmp(disk, text_at(own, 0)) == 0)
            add_part(h, s, WHOLE, false);
        else if (!all)
            add_part(h, s, disk_partition(s->host->root, disk), false);
    }
    if (all)
        add_part(h, s, ALL_PARTITIONS, unmapped);
}

void
hidden_init(struct hidden *h, const struct hidden_host *host,
            const struct config_lun *l, const struct lvm_volumes *v,
            bool adopted)
{
    TEXT *disk = text_starts(l->device, "/dev/")
                     ? disk_name(host->root, l->device)
                     : NULL;
    json_auto_t *own = disk ? disk_parts(host->root, disk) : NULL;
    struct survey s = {host, l, v, .adopted = adopted};

    *h = (struct hidden){
        .at = text_array(json_array_size(own) + 1, sizeof *h->at)};
    if (!disk)
        return;
    s.site.settings =
        host->lvm ? json_copy(host->lvm->settings) : json_object();
    remove_init_patterns(&s.site, "global_filter");
    remove_init_patterns(&s.site, "filter");
    add_parts(h, &s, own);
    lvm_fini(&s.site);
}

void
hidden_fini(struct hidden *h)
{
    for (size_t i = 0; i < h->n; i++) {
        free(h->at[i].regex);
        free(h->at[i].rule);
        json_decref(h->at[i].escapes);
    }
    free(h->at);
}

const struct hidden_part *
hidden_find(const struct hidden *h, const char *path)
{
    for (size_t i = 0; i < h->n; i++)
        if (text_matches(h->at[i].regex, path))
            return &h->at[i];
    return NULL;
}

char *
hidden_advice(const char *lun, const char *path)
{
    return text_format(
        "If the host needs it, put \"a|^%s$|\" first in your own LVM filter, "
        "not in a line that init has marked, and "
        "run detourctl init. If it is a guest's, run vgchange -an GROUP for "
        "its volumes, put \"r|^%s$|\" there instead if you have a filter, and "
        "run: detourctl init --undo %s; detourctl init",
        path, path, lun);
}
