/* SPDX-License-Identifier: BSD-3-Clause */
/* Which devices LVM uses, according to LVM's own tools. */
#include "ctl/system/lvm.h"

#include <errno.h>

#include "ctl/system/disk.h"
#include "ctl/system/text.h"
#include "ctl/system/tool.h"
#include "health/judge/fields.h"

/* The command fails if nothing at all is set. */
#define LVM_CONFIG "lvm", "config", "--config", "log { verbose = 0 }"

/* ---- the configuration --------------------------------------------------- */

/* A filter with one pattern is printed as a string. */
static json_t *
parse_value(const char *key, const char *text)
{
    json_t *value = json_loads(text, JSON_DECODE_ANY, NULL);

    if (json_is_string(value) && text_ends(key, "filter"))
        return json_pack("[o]", value);
    return value;
}

/* "lvm config" prints a setting as KEY=VALUE on one line, and quotes strings
 * and lists as JSON does. */
static int
ask(json_t *settings, const struct tool *t, char **why)
{
    int err = tool_run(t, why);
    char *rest = *why, *line;
    bool inside = false;

    if (err < 0)
        return err;
    while ((line = strsep(&rest, "\n"))) {
        const char *key;

        if (*line != '\t')
            inside = strcmp(line, "devices {") == 0;
        key = strsep(&line, "=");
        if (inside && line)
            json_object_set_new_nocheck(settings, key + strspn(key, "\t"),
                                        parse_value(key, line));
    }
    free(*why);
    *why = NULL;
    return 0;
}

int
lvm_init(struct lvm *l, const char *dir, char **why)
{
    const struct tool set = {TOOL_ARGV(LVM_CONFIG, "--mergedconfig"),
                             .lvm_dir = dir};
    const struct tool all = {
        TOOL_ARGV(LVM_CONFIG, "--typeconfig", "full", "devices"),
        .lvm_dir = dir};
    int err;

    *l = (struct lvm){.settings = json_object(), .all = json_object()};
    if ((err = ask(l->settings, &set, why)) < 0 ||
        (err = ask(l->all, &all, why)) < 0)
        return err;
    /* lvmdevices(8): LVM falls back to the filters while the file is missing */
    if (field_number(l->all, "use_devicesfile", 0) != 0 &&
        *field_text(l->all, "devicesfile"))
        l->devices =
            text_read("%s/devices/%s", dir, field_text(l->all, "devicesfile"));
    return 0;
}

void
lvm_fini(struct lvm *l)
{
    json_decref(l->settings);
    json_decref(l->all);
    json_decref(l->scan);
    free(l->devices);
}

json_t *
lvm_filter(const struct lvm *l, const char *key)
{
    json_t *value = json_object_get(l->settings, key);
    json_t *list = json_array();

    if (json_is_string(value))
        json_array_append(list, value);
    else
        json_array_extend(list, value);
    return list;
}

/* 'a', 'r', or 0 when no pattern matches. */
static char
first_match(const json_t *patterns, const char *path)
{
    TEXT_EACH(pattern, patterns) {
        int len = (int)strlen(pattern) - 3;
        TEXT *regex = len > 0 ? text_format("%.*s", len, pattern + 2) : NULL;

        if (regex && text_matches(regex, path))
            return pattern[0];
    }
    return 0;
}

bool
lvm_passes(const json_t *patterns, const json_t *paths)
{
    bool rejected = false;

    TEXT_EACH(path, paths) {
        char verdict = first_match(patterns, path);

        if (verdict == 'a')
            return true;
        rejected |= verdict == 'r';
    }
    return !rejected;
}

json_t *
lvm_searched(const struct lvm *l, const json_t *paths)
{
    json_auto_t *directories = lvm_filter(l, "scan");
    json_t *found = json_array();

    if (json_array_size(directories) == 0)
        text_add(directories, "/dev");
    TEXT_EACH(directory, directories) {
        TEXT *prefix = text_format("%s%s", directory,
                                   text_ends(directory, "/") ? "" : "/");

        TEXT_EACH(path, paths)
            if (text_starts(path, prefix))
                text_add(found, "%s", path);
    }
    return found;
}

bool
lvm_accepts(const struct lvm *l, const json_t *paths)
{
    json_auto_t *global = lvm_filter(l, "global_filter");
    json_auto_t *filter = lvm_filter(l, "filter");
    json_auto_t *known = lvm_searched(l, paths);

    return json_array_size(known) > 0 && lvm_passes(global, known) &&
           lvm_passes(filter, known);
}

/* An entry names its device by IDNAME; DEVNAME is where LVM last saw it. */
static bool
is_listed(const char *devices, const struct lvm_side *s)
{
    TEXT *copy = text_format("%s", devices);
    char *lines = copy, *line, *word;

    while ((line = strsep(&lines, "\n")))
        while (line && *line != '#' && (word = strsep(&line, " \t\r"))) {
            const char *key = strsep(&word, "=");

            if (word && *word && text_matches("^(ID|DEV)NAME$", key) &&
                (text_has(s->paths, word) || strcmp(s->id, word) == 0))
                return true;
        }
    return false;
}

/* ---- the devices --------------------------------------------------------- */

/* With search_for_devnames = "all" the scan itself could move an entry of the
 * devices file to a multipath device.  --all includes duplicates. */
json_t *
lvm_scan(const char *dir)
{
    const struct tool pvs = {
        .argv = TOOL_ARGV("lvm", "pvs", "--all", "--nolocking", "--foreign",
                          "--shared", "--reportformat", "json", "--config",
                          "devices { search_for_devnames = \"auto\" }",
                          "--options", "pv_name,pv_uuid,vg_name"),
        .lvm_dir = dir};
    TEXT *text = NULL;
    json_auto_t *all =
        tool_run(&pvs, &text) == 0 ? json_loads(text, 0, NULL) : NULL;
    json_t *volumes, *scan;

    if (json_unpack(all, "{s[{so}]}", "report", "pv", &volumes) < 0)
        return NULL;
    scan = json_object();
    JSON_EACH(pv, volumes) {
        TEXT *name = disk_name("", field_text(pv, "pv_name"));

        if (name && *field_text(pv, "pv_uuid"))
            json_object_set(scan, name, pv);
    }
    return scan;
}

bool
lvm_uses(const struct lvm *l, const struct lvm_side *s)
{
    if (l->scan && s->name && json_object_get(l->scan, s->name))
        return true;
    /* A device without paths is missing from the scan, and used again later. */
    if (l->scan && s->labelled && text_starts(s->path, "/dev/detour/"))
        return false;
    if (l->devices)
        return is_listed(l->devices, s);
    return lvm_accepts(l, s->paths);
}

/* ---- physical volumes ---------------------------------------------------- */

/* A volume's device-mapper name is GROUP-VOLUME, with their dashes doubled. */
static void
add_group(json_t *groups, const char *root, const char *holder)
{
    TEXT *uuid = disk_attribute(root, holder, "dm/uuid");
    TEXT *name = disk_attribute(root, holder, "dm/name");
    size_t len = 0;

    if (!text_starts(uuid, "LVM-"))
        return;
    for (const char *c = name; *c && (*c != '-' || *++c == '-'); c++)
        name[len++] = *c;
    text_add(groups, "%.*s", (int)len, name);
}

/* Takes s->name and s->path as they are, and fills in the rest. */
static void
describe(struct lvm_side *s, const char *root, const json_t *links)
{
    json_auto_t *holders = s->name ? disk_holders(root, s->name) : NULL;

    s->paths = json_array();
    s->active = json_array();
    s->id = disk_attribute(root, s->name ? s->name : "", "dm/uuid");
    text_add(s->paths, "%s", s->path);
    if (!s->name)
        return;
    text_add(s->paths, "/dev/%s", s->name);
    TEXT_EACH(path, json_object_get(links, s->name))
        text_add(s->paths, "%s", path);
    TEXT_EACH(holder, holders)
        add_group(s->active, root, holder);
}

/* The partition of the LUN's own device; failing that, the whole of it. */
static struct lvm_side
direct_side(const char *root, const char *device, unsigned partition)
{
    char *whole = disk_name(root, device);
    json_auto_t *parts = whole && partition ? disk_parts(root, whole) : NULL;

    TEXT_EACH(part, parts) {
        TEXT *mapped = disk_attribute(root, part, "dm/name");

        if (disk_partition(root, part) != partition)
            continue;
        free(whole);
        return (struct lvm_side){
            .name = text_format("%s", part),
            .path = *mapped ? text_format("/dev/mapper/%s", mapped)
                            : text_format("/dev/%s", part)};
    }
    return (struct lvm_side){.name = whole, .path = text_format("%s", device)};
}

/* Fills in one UUID for each of these directories of sysfs. */
static int
read_labels(struct lvm_volumes *v, const char *root, const json_t *directories)
{
    bool found = false;

    TEXT_EACH(directory, directories) {
        TEXT *path = text_format("%s/dev%s", root, strrchr(directory, '/'));
        int err = lvm_label_read(path, v->at[directory_i].uuid);

        if (err < 0 && err != -ENOENT)
            return err;
        found |= *v->at[directory_i].uuid != '\0';
    }
    v->labelled = found;
    return 0;
}

int
lvm_volumes_init(struct lvm_volumes *v, const char *root, const json_t *links,
                 const struct config_lun *lun)
{
    TEXT *disk = text_starts(lun->device, "/dev/")
                     ? disk_of_detour(root, lun->name)
                     : NULL;
    json_auto_t *directories =
        disk ? text_glob(root, "/sys/block/%s{,/%sp*}", disk, disk) : NULL;
    int err;

    *v = (struct lvm_volumes){
        .at = text_array(json_array_size(directories), sizeof *v->at)};
    err = read_labels(v, root, directories);
    TEXT_EACH(directory, directories) {
        const char *name = strrchr(directory, '/') + 1;
        const char *number = strchr(name, 'p') ? strchr(name, 'p') + 1 : "";
        struct lvm_volume *pv = &v->at[v->n];

        memmove(pv->uuid, v->at[directory_i].uuid, sizeof pv->uuid);
        if (v->labelled && !*pv->uuid)
            continue;
        v->n++;
        pv->detour.name = text_format("%s", name);
        pv->detour.path = text_format("/dev/detour/%s%s%s", lun->name,
                                      *number ? "-part" : "", number);
        pv->direct =
            direct_side(root, lun->device, (unsigned)strtoul(number, NULL, 10));
        describe(&pv->detour, root, links);
        describe(&pv->direct, root, links);
        pv->direct.labelled = pv->detour.labelled = v->labelled;
    }
    return err;
}

static void
side_fini(struct lvm_side *s)
{
    free(s->name);
    free(s->path);
    free(s->id);
    json_decref(s->paths);
    json_decref(s->active);
}

void
lvm_volumes_fini(struct lvm_volumes *v)
{
    for (size_t i = 0; i < v->n; i++) {
        side_fini(&v->at[i].direct);
        side_fini(&v->at[i].detour);
    }
    free(v->at);
}

bool
lvm_rules_have(const char *root, const char *lun)
{
    TEXT *text = text_read("%s" LVM_RULES_FILE, root);
    TEXT *device = text_format("\"detour/%s\"", lun);

    return text && strstr(text, device);
}

/* ---- the initramfs ------------------------------------------------------- */

static bool
has_dracut(const char *root)
{
    return text_exists(root, "/usr/lib/dracut/modules.d/*lvm") &&
           text_exists(root, "/usr/bin/dracut");
}

const char *const *
lvm_initramfs_command(const char *root)
{
    static const char *const debian[] = {"update-initramfs", "-u", "-k", "all",
                                         NULL};
    static const char *const dracut[] = {"dracut", "--force",
                                         "--regenerate-all", NULL};

    if (text_exists(root, "/usr/share/initramfs-tools/hooks/lvm2") &&
        text_exists(root, "/usr/sbin/update-initramfs"))
        return debian;
    return has_dracut(root) ? dracut : NULL;
}

bool
lvm_initramfs_activates_all(const char *root)
{
    TEXT *line = text_line("%s/proc/cmdline", root);

    return has_dracut(root) &&
           text_matches("(^| )rd\\.auto(=(1|yes|on))?( |$)", line) &&
           !text_matches("(^| )rd\\.lvm(\\.(vg|lv)=|=(0|no|off))", line);
}
