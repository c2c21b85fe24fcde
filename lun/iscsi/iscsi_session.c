/* SPDX-License-Identifier: BSD-3-Clause */
/* The names of sessions (ISIDs), and how a name ends a lost session.
 *
 * The first four bytes of an ISID are the same for all sessions of a host.  LIO
 * compares only those, and would otherwise refuse writes on every session of
 * the reservation holder's host but one (pr_reg_bin_isid in target_core_pr.c).
 * The last two bytes, the qualifier, are new for each login.
 *
 * A login with the ISID of an earlier session on the same target port
 * reinstates that session: the target closes its connection and terminates its
 * tasks (RFC 7143 6.3.5).  This is the recovery that Linux's initiator relies
 * on.  Unlike a LUN RESET it affects no other host.
 */
#include <errno.h>
#include <stddef.h>
#include <stdio.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "common/log.h"
#include "lun/iscsi/iscsi_impl.h"

#define DRAWS_MAX 8

/* ---- names -------------------------------------------------------------- */

uint32_t
iscsi_session_prefix(const struct lun_options *opt)
{
    return opt->cluster_number << 12 | opt->host_number;
}

/* A hash (FNV-1a) of p's initiator, portal and target; not 0. */
static uint32_t
hash_ports(const struct iscsi_path *p)
{
    const char *const parts[] = {p->lun->opt->initiator, p->portal, p->target};
    uint32_t hash = 2166136261U;

    for (size_t i = 0; i < sizeof(parts) / sizeof(parts[0]); i++)
        for (const char *c = parts[i]; *c; c++)
            hash = (hash ^ (uint8_t)*c) * 16777619U;
    return hash ? hash : 1;
}

/* Two live sessions of a host must not share a qualifier, whichever processes
 * they belong to.  An abstract socket name is a host-wide lock that needs no
 * directory and ends with its process. */
static int
lease(struct iscsi_path *p, uint16_t qualifier)
{
    struct sockaddr_un name = {.sun_family = AF_UNIX};
    int len = snprintf(name.sun_path + 1, sizeof(name.sun_path) - 1,
                       "detour-isid-%06x%04x",
                       iscsi_session_prefix(p->lun->opt), qualifier);
    size_t size = offsetof(struct sockaddr_un, sun_path) + 1 + (size_t)len;
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    int err;

    p->name.qualifier = qualifier;
    if (fd < 0)
        return -errno;
    if (bind(fd, (struct sockaddr *)&name, (socklen_t)size) == 0) {
        p->lease_fd = fd;
        return 0;
    }
    err = -errno;
    close(fd);
    return err;
}

/* Without a lease a collision is unlikely and costs a login, so it goes on. */
void
iscsi_session_name(struct iscsi_path *p)
{
    p->name.ports = hash_ports(p);
    for (int i = 0; i < DRAWS_MAX; i++) {
        uint16_t qualifier;

        if (getrandom(&qualifier, sizeof(qualifier), GRND_NONBLOCK) < 0)
            qualifier = (uint16_t)clock_us();
        if (lease(p, qualifier) != -EADDRINUSE)
            return;
    }
}

void
iscsi_session_release(struct iscsi_path *p)
{
    if (p->lease_fd >= 0)
        close(p->lease_fd);
    p->lease_fd = -1;
}

/* ---- ending a lost session ---------------------------------------------- */

static void
set_aborted(struct iscsi_context *ctx, int status, void *data, void *opaque)
{
    struct iscsi_path *p = opaque;

    (void)ctx;
    if (p->closing)
        return;
    if (iscsi_task_function_done(status, data))
        p->connect_status = SCSI_STATUS_GOOD;
    else
        iscsi_path_trouble(p, "ABORT TASK SET is refused");
}

/* The login ends the old connection.  The abort is answered only when the tasks
 * of the nexus have ended, also if the target terminates them lazily. */
static int
reinstate(struct iscsi_path *p, uint16_t qualifier)
{
    int err;

    if (lease(p, qualifier) < 0)
        return iscsi_path_trouble(p, "its ISID is not free");
    err = iscsi_login_at(p, p->portal);
    if (err)
        return err;
    if (p->connect_status != SCSI_STATUS_GOOD)
        return iscsi_path_trouble(p, "the login was redirected");
    p->connect_status = -1;
    if (iscsi_task_mgmt_async(p->ctx, p->number, ISCSI_TM_ABORT_TASK_SET,
                              0xffffffff, 0, set_aborted, p) != 0)
        iscsi_path_trouble(p, "%s", iscsi_get_error(p->ctx));
    return iscsi_login_wait(p, ISCSI_ABORT_MS, "ABORT TASK SET");
}

int
iscsi_session_end(struct iscsi_lun *l, struct iscsi_name name)
{
    for (size_t i = 0; i < l->npaths; i++) {
        const struct iscsi_path *of = &l->paths[i];
        struct iscsi_path p = {.lun = l,
                               .index = of->index,
                               .portal = of->portal,
                               .target = of->target,
                               .number = of->number,
                               .fd = -1,
                               .lease_fd = -1,
                               .over_own = of->own_serves};
        int err;

        if (hash_ports(of) != name.ports)
            continue;
        err = reinstate(&p, name.qualifier);
        iscsi_login_end(&p);
        iscsi_session_release(&p);
        if (err && !l->stopping)
            log_warning("lun %s: path %s: cannot end a lost session by a new "
                        "login (%s); using a LUN RESET",
                        l->opt->name, p.portal, p.trouble);
        return err;
    }
    return -ENOENT;
}
