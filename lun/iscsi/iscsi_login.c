/* SPDX-License-Identifier: BSD-3-Clause */
/* A session: from nothing to one that carries commands.  In the path's thread.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

#include "common/interfaces.h"
#include "common/log.h"
#include "lun/iscsi/iscsi_impl.h"

/* Longer than an Ethernet frame of 1500 bytes, and half of what every target
 * takes unless it says otherwise (RFC 7143 13.12). */
#define PING 4096
/* Logins that one redirects to the next before the path is given up. */
#define MOVES_MAX 4

static void
connected(struct iscsi_context *ctx, int status, void *data, void *opaque)
{
    struct iscsi_path *p = opaque;

    (void)data;
    if (p->closing)
        return;
    /* libiscsi has "moved permanently" as an error */
    if (status != SCSI_STATUS_GOOD && iscsi_get_target_address(ctx)[0] != '\0')
        status = SCSI_STATUS_REDIRECT;
    else if (status != SCSI_STATUS_GOOD)
        iscsi_path_trouble(p, "%s", iscsi_get_error(ctx));
    p->connect_status = status;
}

/* The kernel of a target answers a connect, however busy the target is. */
static uint64_t
network_ms(const struct iscsi_path *p)
{
    return MAX(p->lun->opt->probe_timeout_ms, ISCSI_CONNECT_MS);
}

int
iscsi_login_wait(struct iscsi_path *p, uint64_t for_ms, const char *what)
{
    uint64_t deadline_ms = clock_ms() + for_ms;

    while (p->connect_status < 0 && p->trouble[0] == '\0') {
        if (clock_ms() >= deadline_ms)
            iscsi_path_trouble(p, "%s: no answer", what);
        else
            iscsi_path_poll(p, deadline_ms);
    }
    return p->trouble[0] == '\0' ? 0 : -ENOLINK;
}

/* It may have been changed since the last login. */
static void
set_secret(struct iscsi_path *p, const struct lun_options *opt)
{
    char *secret = iscsi_secret(opt);

    iscsi_set_initiator_username_pwd(p->ctx, opt->chap_user,
                                     secret ? secret : p->lun->secret);
    iscsi_secret_free(secret);
}

/* An ISID of its own for each login: whatever the array thinks of sessions
 * with equal names, each is another nexus (tgtd lets them stand side by side).
 * Probes alone tell a dead session: TCP_USER_TIMEOUT would also end one whose
 * target answers and is only slow to read. */
static int
create_context(struct iscsi_path *p)
{
    const struct lun_options *opt = p->lun->opt;
    struct iscsi_context *ctx = iscsi_create_context(opt->initiator);

    if (!ctx)
        return iscsi_path_trouble(p, "no iSCSI context");
    p->ctx = ctx;
    iscsi_set_isid_random(ctx, iscsi_session_prefix(opt), p->name.qualifier);
    /* Its reconnecting sends everything under way a second time. */
    iscsi_set_noautoreconnect(ctx, 1);
    iscsi_set_session_type(ctx, ISCSI_SESSION_NORMAL);
    iscsi_set_header_digest(ctx, ISCSI_HEADER_DIGEST_NONE);
    iscsi_set_targetname(ctx, p->target);
    if (opt->chap_user)
        set_secret(p, opt);
    return 0;
}

/* libiscsi sets TCP_NODELAY itself. */
static int
set_socket_options(struct iscsi_path *p)
{
    struct linger linger = {.l_onoff = 1, .l_linger = 0};
    int fd = iscsi_get_fd(p->ctx);

    if (setsockopt(fd, SOL_SOCKET, SO_LINGER, &linger, sizeof(linger)) == 0 &&
        fcntl(fd, F_SETFD, FD_CLOEXEC) == 0)
        return 0;
    return iscsi_path_trouble(p, "socket options: %s", strerror(errno));
}

/* Where several of our interfaces are in the portal's network, the routes know
 * one of them, and its cable would take every path along.  The LUN's portals
 * there take turns, if the host is set up for it. */
static void
choose_interface(struct iscsi_path *p, const char *portal)
{
    const struct iscsi_lun *l = p->lun;
    struct interfaces near, other;
    unsigned turn = 0;

    if (!p->over_own)
        return;
    interfaces_near(portal, &near);
    if (near.n < 2 || interfaces_lack("", portal, &near))
        return;
    for (unsigned i = 0; i < p->index; i++) {
        interfaces_near(l->url.portals[i], &other);
        turn += other.n > 0 && strcmp(other.names[0], near.names[0]) == 0;
    }
    log_debug("lun %s: path %s: over %s", l->opt->name, p->portal,
              near.names[turn % near.n]);
    iscsi_set_bind_interfaces(p->ctx, near.names[turn % near.n]);
}

int
iscsi_login_at(struct iscsi_path *p, const char *portal)
{
    int err = create_context(p);

    if (err)
        return err;
    choose_interface(p, portal);
    p->connect_status = -1;
    if (iscsi_connect_async(p->ctx, portal, connected, p) != 0)
        return iscsi_path_trouble(p, "%s", iscsi_get_error(p->ctx));
    p->receiver = iscsi_receiver_create(p->ctx);
    if (!p->receiver)
        return iscsi_path_trouble(p, "socket pair: %s", strerror(errno));
    err = set_socket_options(p);
    if (!err)
        err = iscsi_login_wait(p, network_ms(p), "connect");
    if (err)
        return err;
    p->connect_status = -1;
    if (iscsi_login_async(p->ctx, connected, p) != 0)
        return iscsi_path_trouble(p, "%s", iscsi_get_error(p->ctx));
    return iscsi_login_wait(p, ISCSI_LOGIN_MS, "login");
}

/* RFC 7143 13.8: ADDRESS[:PORT][,TAG]; a name is not followed (iscsi_url.h). */
static int
learn_move(struct iscsi_path *p, char portal[ISCSI_URL_PORTAL_MAX])
{
    const char *address = iscsi_get_target_address(p->ctx);

    if (iscsi_url_portal(address, strcspn(address, ","), portal) == 0)
        return 0;
    return iscsi_path_trouble(
        p, "the target has moved to '%.100s', which is not an IP address",
        address);
}

/* An array with one address for all of its ports sends each login on to the one
 * that is to serve; the next login asks there again. */
static int
log_in(struct iscsi_path *p)
{
    char portal[ISCSI_URL_PORTAL_MAX];

    snprintf(portal, sizeof(portal), "%s", p->portal);
    for (int moves = 0; moves <= MOVES_MAX; moves++) {
        int err = iscsi_login_at(p, portal);

        if (err || p->connect_status != SCSI_STATUS_REDIRECT)
            return err;
        p->name.ports = 0; /* the next login may go to another port */
        err = learn_move(p, portal);
        iscsi_login_end(p);
        if (err)
            return err;
        log_debug("lun %s: path %s: login redirected to %s", p->lun->opt->name,
                  p->portal, portal);
    }
    return iscsi_path_trouble(p, "too many login redirects, the last to %s",
                              portal);
}

/* A network whose switches drop what its hosts believe to fit (jumbo frames,
 * tunnels) passes login, probes and all else that is short, and no data: a
 * path there would stop whatever is sent on it, be given up, log in, and stop
 * it again. */
static void
pinged(struct iscsi_context *ctx, int status, void *data, void *opaque)
{
    struct iscsi_path *p = opaque;

    (void)ctx;
    (void)data;
    if (!p->closing && status != SCSI_STATUS_CANCELLED)
        p->connect_status = SCSI_STATUS_GOOD; /* whatever it thinks of it */
}

/* A target that has received the ping is only slow, and gets more time. */
static int
ping(struct iscsi_path *p)
{
    static unsigned char filler[PING];
    uint64_t sent_ms = clock_ms();
    uint64_t until_ms = sent_ms + network_ms(p);
    int err;

    p->connect_status = -1;
    if (iscsi_nop_out_async(p->ctx, pinged, filler, PING, p) != 0)
        return iscsi_path_trouble(p, "%s", iscsi_get_error(p->ctx));
    while (p->connect_status < 0 && clock_ms() < until_ms &&
           iscsi_path_poll(p, until_ms) == 0)
        ;
    err = iscsi_login_wait(p, iscsi_path_delivers(p) ? ISCSI_BUSY_NOP_MS : 0,
                           "the target may be overloaded, or large packets may "
                           "be dropped (MTU): ping of 4096 bytes");
    if (!err)
        iscsi_path_pinged(p, sent_ms);
    return err;
}

void
iscsi_login_end(struct iscsi_path *p)
{
    if (!p->ctx)
        return;
    p->closing = true;
    iscsi_destroy_context(p->ctx);
    p->ctx = NULL;
    iscsi_receiver_destroy(p->receiver);
    p->receiver = nullptr;
    p->closing = false;
}

/* An interface of its own may lead nowhere: no cable, another network with the
 * same addresses.  Until a login over it has come about, every other one is
 * left to the routes. */
int
iscsi_login(struct iscsi_path *p)
{
    int err;

    p->over_own = p->own_serves || !p->over_own;
    iscsi_session_name(p);
    err = log_in(p);
    if (!err)
        err = ping(p);
    if (!err && p->over_own)
        p->own_serves = true;
    return err;
}
