/* SPDX-License-Identifier: BSD-3-Clause */
/* Devices that "detourctl init" refuses as LUNs. */
#include <sys/stat.h>

#include "common/iscsi_url.h"
#include "ctl/init/init.h"
#include "ctl/system/disk.h"
#include "ctl/system/users.h"

/* Names that are given out in order of appearance. */
#define UNSTABLE "^/dev/(sd|vd|dm-|nvme|mapper/mpath[a-z]+(-?(part)?[0-9]+)?$)"

bool
init_check_disk(struct plan *p, const char *device, const char *disk)
{
    json_auto_t *holders = disk_holders(p->root, disk);
    TEXT *path = text_format("%s%s", p->root, device);
    struct stat st;

    TEXT_EACH(holder, holders) {
        TEXT *wwid = disk_wwid(p->root, holder);

        if (wwid)
            return plan_fail(p,
                             "%s is one path of a multipath device: name "
                             "/dev/%s instead",
                             device, holder);
    }
    if (text_matches("^(nbd|ublkb)[0-9]", disk))
        return plan_fail(p, "%s is not the LUN's own device", device);
    if (stat(path, &st) == 0 && S_ISDIR(st.st_mode))
        return plan_fail(p, "%s is a directory", device);
    return true;
}

/* Settings that were derived without a LUN's device would leave it out. */
void
init_check_lun(struct plan *p, const struct config_lun *l, bool undoing)
{
    TEXT *disk = disk_name(p->root, l->device);

    if (!disk && !iscsi_url_is(l->device))
        plan_fail(p, "LUN %s: %s does not exist on this host", l->name,
                  l->device);
    else if (disk && !undoing && init_check_disk(p, l->device, disk) &&
             !l->wwid && text_matches(UNSTABLE, l->device))
        plan_fail(p,
                  "%s can be another disk on another host or after a reboot: "
                  "name its link in /dev/disk/by-id",
                  l->device);
}

json_t *
init_check_mounts(struct plan *p, const char *device, const char *disk)
{
    struct users *users = users_create(p->root);
    json_t *mounts = users_mounts(users, disk);

    TEXT_EACH(mount, mounts)
        if (text_matches("^(swap|file system /(boot|etc|usr|var(/lib)?)?)$",
                         mount))
            plan_fail(
                p,
                "%s holds this host's %s, which is needed before detour "
                "starts: move that to a local disk, or leave this LUN out",
                device, mount);
    users_destroy(users);
    return mounts;
}
