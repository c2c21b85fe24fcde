/* SPDX-License-Identifier: BSD-3-Clause */
/* The plugin's change from root to the unprivileged user. */
#include "plugin/privileges.h"

#include <libgen.h>
#include <limits.h>
#include <string.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "common/file/shared.h"
#include "common/log.h"
#include "lun/helper/separate.h"
#include "plugin/vhost/store.h"

#define AUTO_UBLK_RELEASE "6.16" /* the first with driver_ublk_is_complete */

static bool
has_ublk_device(const char *lun)
{
    char link[PATH_MAX], disk[64] = "";

    snprintf(link, sizeof link, "/dev/detour/%s", lun);
    return readlink(link, disk, sizeof disk - 1) > 0 && strstr(disk, "ublkb");
}

/* The driver cannot be asked, because it may be loaded after the plugin starts. */
static bool
may_serve_ublk(const struct parameters *p)
{
    struct utsname host;

    if (p->vhost)
        return false;
    if (p->lun->driver == CONFIG_DRIVER_UBLK || has_ublk_device(p->lun_name))
        return true;
    return p->lun->driver == CONFIG_DRIVER_AUTO &&
           (uname(&host) < 0 ||
            strverscmp(host.release, AUTO_UBLK_RELEASE) >= 0);
}

static bool
reclaim_vhost_sockets(const char *vhost, const struct user *u)
{
    char path[PATH_MAX];

    snprintf(path, sizeof path, "%s", vhost);
    if (!user_owns(u, dirname(path)))
        return false;
    snprintf(path, sizeof path, "%s" STORE_SUFFIX, vhost);
    shared_reclaim_socket(path, u->uid);
    shared_reclaim_socket(vhost, u->uid);
    return true;
}

bool
privileges_drop(const struct parameters *p, const char *const sockets[2])
{
    struct user u;

    if (!separate_is_wanted(p->config, &u))
        return true;
    /* ublk_ctrl_start_dev() in Linux's drivers/block/ublk_drv.c */
    if (may_serve_ublk(p)) {
        log_info("lun %s: running as root, because the ublk driver would "
                 "otherwise hide the LUN's partitions",
                 p->lun_name);
        return true;
    }
    if (p->vhost && !reclaim_vhost_sockets(p->vhost, &u))
        return true;
    for (size_t i = 0; i < 2; i++) /* a predecessor may have been root */
        shared_reclaim_socket(sockets[i], u.uid);
    return separate(p->config, p->lun_name, &u);
}
