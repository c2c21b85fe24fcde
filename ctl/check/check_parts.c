/* SPDX-License-Identifier: BSD-3-Clause */
/* The installed files, links and sockets that a VM needs. */
#include <limits.h>
#include <string.h>
#include <unistd.h>

#include "ctl/check/check.h"
#include "ctl/system/text.h"
#include "ctl/system/tool.h"

#define WANTS   "/etc/systemd/system/multi-user.target.wants"
#define VM_HOOK "detour[-/]vm-hook"

/* Our own links, and those that the manual has an administrator make. */
static void
check_links(struct check *k)
{
    json_auto_t *links = text_glob(
        k->sysroot, "{/etc/libvirt/hooks/*,/etc/libvirt/hooks/qemu.d/*,"
                    "/var/lib/vz/snippets/*,/dev/detour/*," WANTS "/detour-*}");

    TEXT_EACH(link, links) {
        TEXT *path = text_format("%s%s", k->sysroot, link);
        char to[PATH_MAX] = "";
        TEXT *target = NULL;

        if (readlink(path, to, sizeof to - 1) < 0 ||
            !(strstr(link, "detour") || strstr(to, "detour")))
            continue;
        target = to[0] == '/' ? text_format("%s%s", k->sysroot, to) : NULL;
        if (access(target ? target : path, strstr(to, "hook") ? X_OK : F_OK) <
            0)
            check_named(
                k, "broken-link", CHECK_PROBLEM, link,
                "Reinstall detour's packages, or correct or remove the link.",
                "The link's target, %s, is missing or unusable.", to);
    }
}

/* A link to detour's hook, or a script that calls it, such as the one that the
 * package's removal leaves.  check_links reports a link that dangles. */
static bool
runs_vm_hook(const struct check *k, const char *hook)
{
    TEXT *path = text_format("%s%s", k->sysroot, hook);
    const struct tool grep = {
        .argv = TOOL_ARGV("grep", "-qs", "-D", "skip", VM_HOOK, path)};
    TEXT *said = nullptr;
    char to[PATH_MAX] = "";

    if (readlink(path, to, sizeof to - 1) > 0 && text_matches(VM_HOOK, to))
        return true;
    return text_exists(k->sysroot, "/usr/sbin/detour-vm-hoo[k]") &&
           access(path, X_OK) == 0 && tool_run(&grep, &said) >= 0;
}

/* Pacemaker starts the units itself, and waits without the hook. */
static void
check_vm_hook(struct check *k)
{
    json_auto_t *hooks =
        text_glob(k->sysroot, "/etc/libvirt/hooks/{qem[u],qemu.d/*}");

    if (!text_exists(k->sysroot, "/etc/libvirt/qemu.con[f]") ||
        !text_exists(k->sysroot, WANTS "/detour-{plugin,vhost}@*.service"))
        return;
    TEXT_EACH(hook, hooks)
        if (runs_vm_hook(k, hook))
            return;
    check_named(k, "no-vm-hook", CHECK_RISK, "libvirt",
                "Install the package detour-health, and run detour-vm-hook "
                "--attach.",
                "libvirt does not run detour's hook, so a VM can start while a "
                "dead host's writes are still in flight.");
}

static bool
is_enabled(const struct check *k, const char *unit, const char *lun)
{
    json_auto_t *links =
        text_glob(k->sysroot, WANTS "/detour-%s@%s.servic[e]", unit, lun);

    return json_array_size(links) > 0;
}

static void
need(struct check *k, const char *unit, const char *lun, const char *path)
{
    TEXT *advice = text_format(
        "Read the unit's log, and restart it: systemctl restart detour-%s@%s",
        unit, lun);

    if (is_enabled(k, unit, lun) && access(path, F_OK) < 0)
        check_named(k, "missing-disk", CHECK_PROBLEM, lun, advice,
                    "%s is missing, so no VM can start on it.", path);
}

/* Its socket appears only when the disk was found on the LUN. */
static void
check_vhost_disks(struct check *k)
{
    json_auto_t *links = text_glob(k->sysroot, WANTS "/detour-vhost@*.service");

    TEXT_EACH(link, links) {
        const char *name = strchr(link, '@') + 1;
        TEXT *disk =
            text_format("%.*s", (int)(strrchr(name, '.') - name), name);
        TEXT *path = text_format("%s/%s.vhost", k->config->rundir, disk);

        need(k, "vhost", disk, path);
    }
}

void
check_parts(struct check *k)
{
    const struct tool nbdkit = {
        .argv = TOOL_ARGV("nbdkit", "detour", "--dump-plugin")};
    TEXT *said = NULL;
    bool plugins = false;

    check_links(k);
    check_vm_hook(k);
    check_vhost_disks(k);
    for (size_t i = 0; i < k->nluns; i++) {
        const char *lun = k->luns[i].config->name;
        TEXT *nbd = text_format("%s/%s.nbd", k->config->rundir, lun);
        TEXT *device = text_format("%s/dev/detour/%s", k->sysroot, lun);

        need(k, "plugin", lun, nbd);
        need(k, "device", lun, device);
        plugins |= is_enabled(k, "plugin", lun);
    }
    if (plugins && tool_run(&nbdkit, &said) < 0)
        check_named(k, "plugin-cannot-start", CHECK_PROBLEM, "nbdkit",
                    "Reinstall detour's plugin and its libraries.",
                    "The plugin could not start again: %s", said);
}
