/* SPDX-License-Identifier: BSD-3-Clause */
/* The plugin's change from root to the unprivileged user. */
#include "plugin/privileges.h"

#include <libgen.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/file/shared.h"
#include "common/log.h"
#include "common/scoped.h"
#include "lun/helper/separate.h"
#include "plugin/vhost/store.h"

static bool
has_ublk_device(const char *lun)
{
    char link[PATH_MAX], disk[64] = "";

    snprintf(link, sizeof link, "/dev/detour/%s", lun);
    return readlink(link, disk, sizeof disk - 1) > 0 && strstr(disk, "ublkb");
}

static long
read_sysctl(const char *path)
{
    SCOPED_FILE *f = fopen(path, "re");
    char line[32];

    return f && fgets(line, sizeof line, f) ? strtol(line, NULL, 10) : 0;
}

/* A ublk device that u cannot serve would freeze its VMs.
 * returns: the cause and its remedy, or NULL */
static const char *
ublk_needs_root(const struct parameters *p, const struct user *u)
{
    if (p->vhost ||
        (p->lun->driver != CONFIG_DRIVER_UBLK && !has_ublk_device(p->lun_name)))
        return NULL;
    if (read_sysctl("/proc/sys/kernel/io_uring_disabled") == 1 &&
        read_sysctl("/proc/sys/kernel/io_uring_group") != (long)u->gid)
        return "ublk needs io_uring: set kernel.io_uring_group";
    return NULL;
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
    const char *why;
    struct user u;

    if (!separate_is_wanted(p->config, &u))
        return true;
    why = ublk_needs_root(p, &u);
    if (why) {
        log_warning("running as root, because %s, then restart this service",
                    why);
        return true;
    }
    if (p->vhost && !reclaim_vhost_sockets(p->vhost, &u))
        return true;
    for (size_t i = 0; i < 2; i++) /* a predecessor may have been root */
        shared_reclaim_socket(sockets[i], u.uid);
    return separate(p->config, p->lun_name, &u);
}
