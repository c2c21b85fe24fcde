/* SPDX-License-Identifier: BSD-3-Clause */
/* detour.conf for "detourctl init": a new file, or more sections at its end.
 *
 * The result depends on the set of arguments and on the LUNs' WWIDs, but not on
 * their order or on this host's device names.  So the same command writes the
 * same file on every host, or is refused where an existing file prevents that.
 */

#include "common/config/config_value.h"
#include "common/iscsi_url.h"
#include "ctl/init/init.h"
#include "ctl/system/disk.h"
#include "ctl/system/tool.h"
#include "ctl/system/users.h"
#include "health/judge/fields.h"

#define BY_WWID "/dev/disk/by-id/dm-uuid-mpath-"

#define WILDCARD_OR_MULTICAST "^([0.:]+$|2(2[4-9]|3[0-9])[.]|[fF]{2}[^:]{2}:)"

/* A LUN with only zeroes up to here holds no partition table, volume group or
 * file system. */
#define BLANK_BYTES "16777216"

static const char head[] =
    "# Written by detourctl init. See detour.conf(5).\n"
    "# The same file serves all hosts.\n"
    "\n[cluster]\nname = %s\nnumber = 1\n"
    "\n[self]\nca = /etc/detour/ca-cert.pem\ncrl = /etc/detour/ca-crl.pem\n"
    "cert = /etc/detour/cert.pem\nkey = /etc/detour/key.pem\n"
    "\n[health]\ngroup = detour\n";

struct draft {
    struct plan *p;
    const char *file;
    const struct config *old; /* NULL: the file is new */
    struct users *users;
    json_t *hosts; /* name: its addresses, empty if they are to be found */
    json_t *named; /* all hosts among the arguments, also those of old */
    json_t *luns;  /* name: device */
    char *text;
};

static int
by_name(const void *a, const void *b)
{
    return strverscmp(*(const char *const *)a, *(const char *const *)b);
}

/* The keys in natural order, and then NULL; the caller frees the array. */
static const char **
sorted_keys(json_t *object)
{
    const char **keys = text_array(json_object_size(object), sizeof *keys);
    const char *key;
    json_t *value;
    size_t n = 0;

    json_object_foreach(object, key, value)
        keys[n++] = key;
    qsort(keys, n, sizeof *keys, by_name);
    return keys;
}

static bool
check_name(struct plan *p, const char *kind, const char *name)
{
    return config_value_is_name(name) ||
           plan_fail(p,
                     "'%s' is not a valid %s name: use 1 to %d letters, "
                     "digits, '.', '_' and '-'",
                     name, kind, CONFIG_NAME_MAX);
}

/* ---- hosts --------------------------------------------------------------- */

static json_t *
addresses_of(const struct config_host *h)
{
    json_t *list = json_array();

    for (size_t i = 0; i < h->naddresses; i++)
        text_add(list, "%s", h->addresses[i]);
    return list;
}

/* addresses: with commas between them; NULL: they are to be found. */
static void
take_host(struct draft *d, const char *name, char *addresses)
{
    const struct config_host *old = d->old ? config_host(d->old, name) : NULL;
    json_auto_t *list = json_array();
    json_auto_t *had = old ? addresses_of(old) : NULL;
    const char *address;

    while ((address = strsep(&addresses, ","))) {
        if (!text_matches("^[0-9a-fA-F.:]+$", address))
            plan_fail(d->p, "host %s: '%s' is not an IP address", name,
                      address);
        else if (text_matches(WILDCARD_OR_MULTICAST, address))
            plan_fail(d->p, "host %s: peers cannot connect to %s", name,
                      address);
        text_add(list, "%s", address);
    }
    if (text_matches("^[0-9.]+$|:", name))
        plan_fail(d->p, "'%s' is not a host name: write NAME=ADDRESS", name);
    else if (json_object_get(d->named, name))
        plan_fail(d->p, "host %s is named twice", name);
    else if (old && json_array_size(list) > 0 && !json_equal(list, had))
        plan_fail(d->p, "host %s has other addresses in %s: edit that file",
                  name, d->file);
    else if (!old && check_name(d->p, "host", name))
        json_object_set(d->hosts, name, list);
    json_object_set_nocheck(d->named, name, list);
}

/* This host comes last, because the others' addresses select among its own. */
static void
find_addresses(struct draft *d)
{
    json_auto_t *peers = json_array();
    const char *name;
    json_t *list;

    for (size_t i = 0; d->old && i < d->old->nhosts; i++) {
        json_auto_t *known = addresses_of(&d->old->hosts[i]);

        json_array_extend(peers, known);
    }
    json_object_foreach(d->hosts, name, list) {
        if (json_array_size(list) == 0 && !init_is_this_host(name))
            init_addresses(list, name);
        json_array_extend(peers, list);
    }
    json_object_foreach(d->hosts, name, list)
        if (json_array_size(list) == 0 && init_is_this_host(name))
            init_own_addresses(d->p, list, name, peers);
}

/* A new host has no file, so this command would number the hosts there by their
 * names alone.  last: the highest number in the old file. */
static void
check_numbers(struct draft *d, unsigned last)
{
    FREED const char **names = sorted_keys(d->named);
    bool names_old_hosts =
        json_object_size(d->named) > json_object_size(d->hosts);

    for (unsigned i = 0; names_old_hosts && names[i]; i++) {
        const struct config_host *old = config_host(d->old, names[i]);
        unsigned number = old ? old->number : ++last;

        if (number != i + 1)
            plan_fail(d->p,
                      "%s has the number %u here, but this command would give "
                      "it %u on a new host: name only the new hosts, and then "
                      "copy %s to them",
                      names[i], number, i + 1, d->file);
    }
    if (!names_old_hosts)
        text_add(d->p->notes,
                 "Copy %s to each new host before you run detourctl init "
                 "there, so that all hosts use the same numbers.",
                 d->file);
}

/* The number is part of the host's reservation keys, so none changes. */
static void
write_hosts(struct draft *d)
{
    FREED const char **names = sorted_keys(d->hosts);
    unsigned number = 0;

    find_addresses(d);
    for (size_t i = 0; d->old && i < d->old->nhosts; i++)
        if (d->old->hosts[i].number > number)
            number = d->old->hosts[i].number;
    if (d->old && *names)
        check_numbers(d, number);
    for (const char **name = names; *name; name++) {
        TEXT *addresses = text_join(json_object_get(d->hosts, *name), SIZE_MAX);

        if (!*addresses)
            plan_fail(d->p,
                      "cannot find an address of host %s: write %s=ADDRESS",
                      *name, *name);
        text_append(&d->text, "\n[host %s]\nnumber = %u\naddress = %s\n", *name,
                    ++number, addresses);
    }
}

/* ---- LUNs ---------------------------------------------------------------- */

static bool
is_same_device(const struct draft *d, const char *a, const char *b)
{
    TEXT *of_a = disk_name(d->p->root, a);
    TEXT *of_b = disk_name(d->p->root, b);

    return strcmp(a, b) == 0 ||
           (text_starts(a, "/dev/") && text_starts(b, "/dev/") && of_a &&
            of_b && strcmp(of_a, of_b) == 0);
}

/* The name that the LUN on that device has already, or NULL. */
static const char *
name_of_device(const struct draft *d, const char *device)
{
    const char *name;
    json_t *other;

    for (size_t i = 0; d->old && i < d->old->nluns; i++)
        if (is_same_device(d, d->old->luns[i].device, device))
            return d->old->luns[i].name;
    json_object_foreach(d->luns, name, other)
        if (is_same_device(d, json_string_value(other), device))
            return name;
    return NULL;
}

/* An alias that somebody chose, or else the end of the WWID.  A name such as
 * mpatha means another LUN on another host. */
static char *
default_name(const struct draft *d, const char *disk, const char *wwid)
{
    TEXT *alias = disk_attribute(d->p->root, disk, "dm/name");
    size_t len = strlen(wwid);

    if (config_value_is_name(alias) && strcmp(alias, wwid) != 0 &&
        !text_matches("^mpath[a-z]+$", alias))
        return text_format("%s", alias);
    return text_format("lun-%s", wwid + (len > 32 ? len - 32 : 0));
}

/* name may be NULL for a multipath device. */
static void
take_lun(struct draft *d, const char *name, const char *device)
{
    TEXT *disk = disk_name(d->p->root, device);
    TEXT *wwid = disk ? disk_wwid(d->p->root, disk) : NULL;
    TEXT *chosen = !name && wwid ? default_name(d, disk, wwid) : NULL;
    TEXT *stable = wwid ? text_format(BY_WWID "%s", wwid) : NULL;
    const char *known = name_of_device(d, device);

    if (known && (!name || strcmp(known, name) == 0))
        return;
    name = name ? name : chosen;
    if (known)
        plan_fail(d->p, "%s is already the LUN %s", device, known);
    else if (text_matches("[[:cntrl:]#;\"]", device))
        plan_fail(d->p, "a device cannot contain #, ;, \" or a line break");
    else if (!disk && !iscsi_url_is(device))
        plan_fail(d->p, "%s does not exist", device);
    else if (disk && !init_check_disk(d->p, device, disk))
        return;
    else if (!name)
        plan_fail(d->p, "give the LUN a name: write NAME=%s", device);
    else if (json_object_get(d->luns, name) ||
             (d->old && config_lun(d->old, name)))
        plan_fail(d->p, "the name %s belongs to another LUN", name);
    else if (check_name(d->p, "LUN", name))
        json_object_set_new(d->luns, name,
                            json_string_nocheck(stable ? stable : device));
}

/* A device from which the host has mounted something may be its boot disk. */
static void
take_all_luns(struct draft *d)
{
    json_auto_t *maps = text_glob(d->p->root, "/sys/class/block/dm-*");

    TEXT_EACH(map, maps) {
        const char *disk = strrchr(map, '/') + 1;
        TEXT *wwid = disk_wwid(d->p->root, disk);
        TEXT *device = text_format("/dev/%s", disk);
        json_auto_t *mounts = users_mounts(d->users, disk);

        if (wwid && json_array_size(mounts) > 0)
            text_add(d->p->notes,
                     "Left out " BY_WWID "%s, because this host has a file "
                     "system or swap on it. Name it as an argument to add it, "
                     "unless the host needs it to boot.",
                     wwid);
        else if (wwid)
            take_lun(d, NULL, device);
    }
    if (json_object_size(d->luns) == 0)
        plan_fail(d->p, "found no multipath device without a mounted file "
                        "system: add NAME=DEVICE for each shared LUN");
}

/* Other hosts' VMs cannot be seen from here, so any data counts as use. */
static bool
is_in_use(const struct draft *d, const char *device)
{
    TEXT *path = text_format("%s%s", d->p->root, device);
    json_auto_t *users = users_of(d->users, device);
    const struct tool cmp = {
        .argv = TOOL_ARGV("cmp", "-n", BLANK_BYTES, "--", path, "/dev/zero")};
    TEXT *said = NULL;

    return iscsi_url_is(device) || json_array_size(users) > 0 ||
           tool_run(&cmp, &said) < 0;
}

static void
write_luns(struct draft *d)
{
    FREED const char **names = sorted_keys(d->luns);

    for (const char **name = names; *name; name++) {
        const char *device = field_text(d->luns, *name);

        text_append(&d->text, "\n[lun %s]\ndevice = %s\n", *name, device);
        if (text_starts(device, BY_WWID))
            text_append(&d->text, "wwid = %s\n", device + strlen(BY_WWID));
        text_append(&d->text, "driver = auto\n");
        if (!text_starts(device, "/dev/") && !iscsi_url_is(device)) {
            text_append(&d->text, "fence = drain\n");
        } else if (!is_in_use(d, device)) {
            text_append(&d->text, "fence = pr\nreserve = auto\n");
        } else {
            text_append(&d->text, "fence = pr\nreserve = manual\n");
            text_add(d->p->notes,
                     "LUN %s may be in use, so it stays unreserved. When all "
                     "its VMs use detour, run: detourctl reserve %s",
                     *name, *name);
        }
    }
}

/* ---- the file ------------------------------------------------------------ */

static bool
is_device(const char *text)
{
    return text[0] == '/' || iscsi_url_is(text);
}

/* HOST[=ADDRESS,...] or [NAME=]DEVICE. */
static void
take_argument(struct draft *d, const char *argument)
{
    TEXT *copy = text_format("%s", argument);
    char *value = copy;
    const char *name = is_device(argument) ? NULL : strsep(&value, "=");

    if (value && is_device(value))
        take_lun(d, name, value);
    else
        take_host(d, name, value);
}

/* A draft's first mistake is reported without its temporary path. */
static struct config *
load(struct plan *p, const char *path, bool is_draft)
{
    TEXT *said = NULL;
    size_t len;
    FILE *errors = text_need(open_memstream(&said, &len));
    struct config *c = config_load_text(path, errors);
    const char *first;

    fclose(errors);
    if (c)
        return c;
    first = is_draft && text_starts(said, path) ? said + strlen(path) : said;
    first += first == said ? 0 : strspn(first, ":0123456789 ");
    plan_fail(p, "%s%.*s", is_draft ? "detour.conf would be invalid: " : "",
              (int)strcspn(first, "\n"), first);
    return NULL;
}

static void
write_draft(struct draft *d, const struct ctl *c)
{
    const char *cluster = c->cluster ? c->cluster : "detour";

    if (d->old && c->cluster && strcmp(cluster, d->old->cluster_name) != 0)
        plan_fail(d->p, "%s belongs to the cluster %s", d->file,
                  d->old->cluster_name);
    check_name(d->p, "cluster", cluster);
    for (int i = 0; i < c->nargs && !d->p->error; i++)
        take_argument(d, c->args[i]);
    if (!d->old && json_object_size(d->hosts) == 0)
        plan_fail(d->p, "name all hosts of the cluster, as in: detourctl init "
                        "h1 h2 h3");
    if (!d->old && json_object_size(d->luns) == 0 && !d->p->error)
        take_all_luns(d);
    if (d->p->error)
        return;
    if (!d->old)
        text_append(&d->text, head, cluster);
    write_hosts(d);
    write_luns(d);
}

struct config *
init_config(struct plan *p, const struct ctl *c, const char *file)
{
    json_auto_t *hosts = json_object();
    json_auto_t *luns = json_object();
    json_auto_t *named = json_object();
    struct draft d = {p, file, .hosts = hosts, .named = named, .luns = luns};
    struct config *old = NULL, *result = NULL;
    TEXT *path = NULL;

    d.text = plan_read(p, file);
    if (d.text && *d.text)
        d.old = old = load(p, file, false);
    if (!p->error) {
        d.users = users_create(p->root);
        write_draft(&d, c);
        users_destroy(d.users);
    }
    if (!p->error && (path = plan_scratch(p, "detour.conf", d.text)) &&
        (result = load(p, path, true)))
        plan_file(p, file, d.text);
    config_destroy(old);
    free(d.text);
    return result;
}
