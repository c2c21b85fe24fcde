/* SPDX-License-Identifier: BSD-3-Clause */
/* The settings of dm-multipath, as its own tools print them. */
#include "ctl/system/multipath.h"

#include "ctl/system/disk.h"
#include "ctl/system/text.h"
#include "ctl/system/tool.h"
#include "health/judge/fields.h"
#include "lun/disk/identity.h"

#define SECTION "{" /* a key that no setting has */

/* ---- the tools' output --------------------------------------------------- */

/* Makes an array with an object for each section and each subsection.  A line
 * is tabs and then NAME {, }, KEY VALUE or KEY "VALUE": snprint_config() in
 * libmultipath/print.c. */
static json_t *
parse(char *text)
{
    json_t *blocks = json_array(), *block = NULL;
    const char *section = "";
    char *line;

    while ((line = strsep(&text, "\n"))) {
        char *value = line + strspn(line, "\t");
        const char *key = strsep(&value, " ");

        if (!value)
            continue;
        if (strcmp(value, "{") == 0) {
            section = key == line ? key : section;
            block = text_need(json_pack(
                "{ss}", SECTION, strcmp(key, "protocol") ? section : key));
            json_array_append_new(blocks, block);
            continue;
        }
        if (*value == '"' && strrchr(value, '"') > value)
            *strrchr(value++, '"') = '\0';
        json_object_set_new_nocheck(block, key, json_string_nocheck(value));
    }
    return blocks;
}

static json_t *
ask(const struct tool *t, char **why)
{
    json_t *config;

    if (tool_run(t, why) < 0)
        return NULL;
    config = parse(*why);
    free(*why);
    *why = NULL;
    if (field_find(config, SECTION, "defaults"))
        return config;
    json_decref(config);
    *why = text_format("%s printed no configuration", t->argv[0]);
    return NULL;
}

json_t *
multipath_files(const char *root, char **why)
{
    TEXT *etc = *root ? text_format("%s/etc", root) : NULL;

    return ask(&(struct tool){TOOL_ARGV("multipath", "-t"), .etc = etc}, why);
}

json_t *
multipath_daemon(char **why)
{
    return ask(
        &(struct tool){.argv = TOOL_ARGV("multipathd", "show", "config")}, why);
}

/* ---- a device ------------------------------------------------------------ */

static void
learn_array(struct multipath_device *d, const char *root, const char *name)
{
    json_auto_t *paths = text_glob(root, "/sys/class/block/%s/slaves/*", name);
    const char *path = text_at(paths, 0);
    TEXT *vendor = NULL;

    if (!path)
        return;
    path = strrchr(path, '/') + 1;
    vendor = disk_attribute(root, path, "device/vendor");
    if (!*vendor)
        return;
    d->vendor = text_format("%s", vendor);
    d->product = disk_attribute(root, path, "device/model");
    d->revision = disk_attribute(root, path, "device/rev");
}

/* What follows prefix in path, or NULL. */
static char *
after(const char *path, const char *prefix)
{
    return text_starts(path, prefix) ? text_format("%s", path + strlen(prefix))
                                     : NULL;
}

/* A LUN may be a partition or a volume on a multipath device. */
static char *
multipath_below(const char *root, const char *name)
{
    json_auto_t *below = disk_below(root, name);

    TEXT_EACH(device, below) {
        TEXT *wwid = disk_wwid(root, device);

        if (wwid)
            return text_format("%s", device);
    }
    return NULL;
}

bool
multipath_device_init(struct multipath_device *d, const char *root,
                      const struct config_lun *l)
{
    TEXT *name =
        text_starts(l->device, "/dev/") ? disk_name(root, l->device) : NULL;
    TEXT *number = name ? disk_attribute(root, name, "dev") : NULL;
    TEXT *map = name ? multipath_below(root, name) : NULL;

    *d = (struct multipath_device){0};
    if (map) {
        d->disk = text_format("%s", map);
        d->wwid = disk_wwid(root, map);
        learn_array(d, root, map);
    } else if (!number || !*number) {
        d->alias = after(l->device, "/dev/mapper/");
        d->wwid = after(l->device, "/dev/disk/by-id/dm-uuid-mpath-");
        if (d->alias && l->wwid)
            d->wwid = text_format("%s", l->wwid);
    }
    return d->wwid || d->alias;
}

void
multipath_device_fini(struct multipath_device *d)
{
    free(d->disk);
    free(d->wwid);
    free(d->alias);
    free(d->vendor);
    free(d->product);
    free(d->revision);
}

/* ---- a setting ----------------------------------------------------------- */

static bool
is_device(const json_t *block, const struct multipath_device *d)
{
    char id[LUN_ID_MAX];

    if (!d->wwid) /* without an alias, the WWID is the name */
        return field_is(block, "alias", d->alias) ||
               field_is(block, "wwid", d->alias);
    identity_from_typed(field_text(block, "wwid"), id);
    return field_has(block, "wwid") && identity_is(d->wwid, id);
}

static bool
applies(const json_t *block, const struct multipath_device *d)
{
    if (field_is(block, SECTION, "multipaths"))
        return is_device(block, d);
    if (field_is(block, SECTION, "devices"))
        return d->vendor &&
               text_matches(field_text(block, "vendor"), d->vendor) &&
               text_matches(field_text(block, "product"), d->product) &&
               text_matches(field_text(block, "revision"), d->revision);
    return true;
}

struct multipath_setting
multipath_get(const json_t *config, const struct multipath_device *d,
              const char *key)
{
    static const char *const weakest_first[] = {"defaults", "devices",
                                                "overrides", "multipaths"};
    struct multipath_setting found = {"", "defaults"};

    for (size_t s = 0; s < sizeof weakest_first / sizeof *weakest_first; s++)
        JSON_EACH(block, config)
            if (field_is(block, SECTION, weakest_first[s]) &&
                field_has(block, key) && applies(block, d))
                found = (struct multipath_setting){field_text(block, key),
                                                   weakest_first[s]};
    return found;
}
