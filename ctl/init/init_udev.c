/* SPDX-License-Identifier: BSD-3-Clause */
/* The udev rules that make LVM's autoactivation use detour's device.
 *
 * Without them, the pvscan in LVM's own rule activates the volumes on the LUN's
 * own device, which appears first.  Before 2.03.19 it applies a filter to
 * kernel names only, so it accepts /dev/dm-N, and Proxmox VE's filter rejects
 * /dev/nbdN.  With a devices file that has an entry by device name, it accepts
 * any device with a listed PVID.
 *
 * source: LVM commit 17a3585cb; relax_deviceid_filter in tools/pvscan.c */
#include <ctype.h>

#include "ctl/init/init.h"
#include "ctl/system/disk.h"
#include "ctl/system/hidden.h"
#include "ctl/system/lvm.h"
#include "ctl/system/tool.h"

/* "?" stands for whatever could be special to udev's patterns or strings. */
static char *
glob_for(const char *name)
{
    char *glob = text_format("%s", name);

    for (char *c = glob; *c; c++)
        if (!isalnum((unsigned char)*c) && !strchr("/_:.-", *c))
            *c = '?';
    return glob;
}

/* A snapshot of the LUN has the same UUIDs.  Until detour's device appears, LVM
 * would see no duplicate, and activate the volumes on the snapshot. */
static void
hide_copies(const struct plan *p, char **rules, const char *lun,
            const json_t *uuids)
{
    TEXT *other = text_format("ENV{DETOUR_DEVICE}!=\"detour/%s\", ", lun);
    TEXT *old = uuids ? NULL : text_read("%s" LVM_RULES_FILE, p->root);
    char *rest = old;
    const char *line;

    TEXT_EACH(uuid, uuids)
        text_append(rules, "%sENV{ID_FS_UUID}==\"%s\", " LVM_RULE_HIDE, other,
                    uuid);
    while ((line = strsep(&rest, "\n")))
        if (text_starts(line, other))
            text_append(rules, "%s\n", line);
}

void
init_udev_add(const struct plan *p, char **rules, const struct config_lun *l,
              const json_t *uuids)
{
    TEXT *disk = disk_name(p->root, l->device);
    TEXT *wwid = disk ? disk_wwid(p->root, disk) : NULL;
    TEXT *own = glob_for(wwid ? wwid : l->device + strlen("/dev/"));

    if (wwid)
        text_append(rules,
                    "ENV{DM_UUID}==\"mpath-%s|part*-mpath-%s\", " LVM_RULE_HIDE,
                    own, own);
    else
        text_append(rules, "SYMLINK==\"%s|%s-part*\", " LVM_RULE_HIDE, own,
                    own);
    hide_copies(p, rules, l->name, uuids);
    /* This runs when the device's links exist. */
    text_append(
        rules,
        "ACTION==\"add\", ENV{DETOUR_DEVICE}==\"detour/%s\", " LVM_RULE_IS_PV
        "RUN+=\"/usr/bin/systemd-run --no-block --collect --property "
        "DefaultDependencies=no /sbin/lvm vgchange -aay "
        "--activationmode complete --select "
        "pv_uuid=$env{ID_FS_UUID}\"\n",
        l->name);
}

bool
init_udev_plan(struct plan *p, const char *rules)
{
    TEXT *path = text_format("%s" LVM_RULES_FILE, p->root);
    TEXT *text = text_format(
        "# LVM activates volumes on detour's device, not on the LUN's own.\n%s",
        rules ? rules : "");

    return plan_own_file(p, path, rules ? text : NULL);
}

void
init_udev_plan_hidden(struct plan *p, const char *rules)
{
    TEXT *path = text_format("%s" HIDDEN_RULES_FILE, p->root);
    TEXT *text = text_format("# What this host ignores on a LUN's own device, "
                             "it ignores on detour's.\n%s",
                             rules ? rules : "");

    if (!plan_own_file(p, path, rules ? text : NULL) || !rules)
        return;
    plan_command(p->next, TOOL_ARGV("udevadm", "control", "--reload"));
    plan_command(p->next,
                 TOOL_ARGV("udevadm", "trigger", "--subsystem-match=block",
                           "--property-match=DETOUR_DEVICE=detour/*"));
}
