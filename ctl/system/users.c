/* SPDX-License-Identifier: BSD-3-Clause */
/* What writes to a LUN on this host without going through detour. */
#include "ctl/system/users.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/iscsi_url.h"
#include "common/scoped.h"
#include "ctl/system/disk.h"
#include "ctl/system/text.h"
#include "health/judge/fields.h"

struct users {
    const char *root;
    json_t *writers; /* path: list of the PIDs that have it open for writing */
    json_t *mounts;  /* kernel name: list of what is mounted from it */
    json_t *links;   /* as disk_links */
    char *failure;   /* what could not be read; or NULL */
};

/* ---- processes ----------------------------------------------------------- */

json_t *
users_command_line(const char *root, const char *pid)
{
    TEXT *path = text_format("%s/proc/%s/cmdline", root, pid);
    json_t *words = json_array();
    SCOPED_FILE *f = fopen(path, "re");
    TEXT *word = NULL;
    size_t room = 0;

    while (f && getdelim(&word, &room, '\0', f) > 0)
        json_array_append_new(words, json_string_nocheck(word));
    /* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): TEXT frees it */
    return words;
}

static const char *
program(const json_t *words)
{
    return basename(text_at(words, 0) ? text_at(words, 0) : "");
}

static bool
is_qemu(const json_t *words)
{
    return text_matches("^(qemu-system-.*|qemu-kvm|kvm)$", program(words));
}

static bool
is_expected(const json_t *words)
{
    if (strcmp(program(words), "nbdkit") == 0)
        TEXT_EACH(word, words)
            if (text_matches("^detour$|nbdkit-detour-plugin\\.so$", word))
                return true;
    return text_matches("^(detour-proxy|detourctl|multipathd)$",
                        program(words));
}

/* libvirt passes "-name guest=NAME,...", Proxmox VE "-name NAME,...". */
static void
add_process(json_t *list, const json_t *words, const char *pid)
{
    for (size_t i = 1; is_qemu(words) && i < json_array_size(words); i++) {
        const char *name = text_at(words, i);

        if (strcmp(text_at(words, i - 1), "-name") != 0)
            continue;
        if (text_starts(name, "guest="))
            name += strlen("guest=");
        text_add(list, "VM %.*s (PID %s)", (int)strcspn(name, ","), name, pid);
        return;
    }
    text_add(list, "%s (PID %s)", program(words), pid);
}

/* proc(5): the mode of a link in fd/ is the mode that the file was opened in.
 */
static void
find_writers(struct users *u)
{
    json_auto_t *fds = text_glob(u->root, "/proc/[0-9]*/fd/*");

    TEXT_EACH(fd, fds) {
        TEXT *link = text_format("%s%s", u->root, fd);
        char path[PATH_MAX] = "";
        struct stat st;

        if (readlink(link, path, sizeof path - 1) < 0 || path[0] != '/' ||
            lstat(link, &st) < 0 || !(st.st_mode & S_IWUSR))
            continue;
        text_add(field_list(u->writers, path), "%lu",
                 strtoul(fd + strlen("/proc/"), NULL, 10));
    }
}

static void
add_writers(json_t *list, const struct users *u, const char *path)
{
    TEXT_EACH(pid, json_object_get(u->writers, path)) {
        json_auto_t *words = users_command_line(u->root, pid);

        if (json_array_size(words) > 0 && !is_expected(words))
            add_process(list, words, pid);
    }
}

/* ---- QEMU's own iSCSI initiator ------------------------------------------ */

/* As a URL, as options, or as the JSON that libvirt writes. */
static bool
names_lun(const char *word, const char *target, unsigned lun)
{
    TEXT *number = NULL;
    const char *at = strstr(word, target);

    if (!at || !strstr(word, "iscsi"))
        return false;
    at += strlen(target);
    number =
        text_format("%s%u([^0-9]|$)", *at == '/' ? "^/" : "lun[\":=]+", lun);
    return strchr("/,\"", *at) && text_matches(number, *at == '/' ? at : word);
}

static void
add_initiators(json_t *list, const struct users *u, const char *device)
{
    json_auto_t *processes = text_glob(u->root, "/proc/[0-9]*");
    struct iscsi_url_parts url;
    char why[200];

    if (iscsi_url_parse(device, &url, why, sizeof why) < 0)
        return;
    TEXT_EACH(process, processes) {
        const char *pid = strrchr(process, '/') + 1;
        json_auto_t *words = users_command_line(u->root, pid);

        for (size_t i = 0; i < url.nportals && is_qemu(words); i++)
            TEXT_EACH(word, words)
                if (names_lun(word, url.targets[i], url.luns[i]))
                    add_process(list, words, pid);
    }
}

/* ---- mounts -------------------------------------------------------------- */

/* Both files begin each line with the device. */
static void
find_mounts(struct users *u, const char *file, bool swap)
{
    TEXT *text = text_read("%s/proc/%s", u->root, file);
    char *rest = text, *line;

    while ((line = strsep(&rest, "\n"))) {
        const char *device = strsep(&line, " \t");
        TEXT *name = line && text_starts(device, "/dev/")
                         ? disk_name(u->root, device)
                         : NULL;

        if (!name)
            continue;
        text_add(field_list(u->mounts, name), "%s%s",
                 swap ? "swap" : "file system ",
                 swap ? "" : strsep(&line, " "));
    }
}

json_t *
users_mounts(const struct users *u, const char *name)
{
    json_auto_t *above = disk_parts(u->root, name);
    json_t *all = json_array();

    /* The list grows while it is walked, by each device once. */
    TEXT_EACH(device, above) {
        json_auto_t *holders =
            text_glob(u->root, "/sys/class/block/%s/holders/*", device);

        TEXT_EACH(mount, json_object_get(u->mounts, device))
            text_add(all, "%s", mount);
        TEXT_EACH(holder, holders)
            text_add(above, "%s", strrchr(holder, '/') + 1);
    }
    return all;
}

/* ---- all of them --------------------------------------------------------- */

static void
add_users(json_t *list, const struct users *u, const char *name)
{
    json_auto_t *holders = disk_holders(u->root, name);
    const char *mount = text_at(json_object_get(u->mounts, name), 0);

    TEXT_EACH(path, json_object_get(u->links, name))
        add_writers(list, u, path);
    if (mount)
        text_add(list, "%s", mount);
    TEXT_EACH(holder, holders) {
        TEXT *volume = disk_attribute(u->root, holder, "dm/name");

        text_add(list, "volume %s", *volume ? volume : holder);
    }
}

json_t *
users_of(const struct users *u, const char *device)
{
    json_t *list = json_array();
    TEXT *name = NULL;

    if (iscsi_url_is(device)) {
        add_initiators(list, u, device);
    } else if (!text_starts(device, "/dev/")) {
        name = realpath(device, NULL);
        add_writers(list, u, name ? name : device);
    } else if ((name = disk_name(u->root, device))) {
        json_auto_t *parts = disk_parts(u->root, name);

        TEXT_EACH(part, parts)
            add_users(list, u, part);
    }
    if (u->failure)
        text_add(list, "unknown users (%s)", u->failure);
    return list;
}

struct users *
users_create(const char *root)
{
    struct users *u = text_need(malloc(sizeof *u));
    TEXT *mounts = text_read("%s/proc/mounts", root);
    /* A made-up root need not have /proc. */
    char *failure =
        mounts || *root
            ? NULL
            : text_format("cannot read /proc/mounts: %s", strerror(errno));

    *u = (struct users){root, json_object(), json_object(), disk_links(root),
                        failure};
    find_writers(u);
    find_mounts(u, "mounts", false);
    find_mounts(u, "swaps", true);
    return u;
}

void
users_destroy(struct users *u)
{
    if (!u)
        return;
    json_decref(u->writers);
    json_decref(u->mounts);
    json_decref(u->links);
    free(u->failure);
    free(u);
}
