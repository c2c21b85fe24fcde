/* SPDX-License-Identifier: BSD-3-Clause */
/* The kernel's nbd driver, over generic netlink. */
#include "device/driver.h"

#include <errno.h>
#include <limits.h>
#include <linux/nbd-netlink.h>
#include <netlink/genl/ctrl.h>
#include <netlink/genl/genl.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/log.h"
#include "common/nbd/nbd.h"
#include "device/dirty.h"
#include "device/through.h"

/* Of linux/nbd.h, whose other words are libnbd's too. */
#define CFLAG_DISCONNECT_ON_CLOSE (1 << 1)

/* How long requests wait for the next server: longer than the host runs. */
#define DEAD_CONN_S (UINT64_C(10) * 365 * 24 * 3600)

/* DRIVER_NOTICE_MS: nbd_xmit_timeout in drivers/block/nbd.c.  A server that is
 * only slow costs a line in the kernel's log each time.  This holds for one
 * socket, and without NBD_ATTR_TIMEOUT: with either a slow server is given up.
 */

/* Scripts assume that /dev/nbd0 to /dev/nbd15 are theirs, and many disconnect
 * one before they use it.  The driver creates a device that is asked for by
 * number; with the largest max_part the last number is 4095. */
#define FIRST_NUMBER 1000
#define LAST_NUMBER  4095

/* A netlink command for one device. */
struct command {
    uint8_t what;                 /* NBD_CMD_* */
    int number;                   /* of the device */
    const char *mark;             /* or NULL */
    const struct served *export;  /* its properties are sent; or NULL */
    const struct served *socket;  /* its descriptor is sent; or NULL */
    const uint64_t *size;         /* bytes; or NULL */
    const uint64_t *client_flags; /* CFLAG_*; or NULL */
};

static bool
put_socket(struct nl_msg *m, int fd)
{
    struct nlattr *all = nla_nest_start(m, NBD_ATTR_SOCKETS);
    struct nlattr *one = all ? nla_nest_start(m, NBD_SOCK_ITEM) : NULL;

    return one && nla_put_u32(m, NBD_SOCK_FD, (uint32_t)fd) == 0 &&
           nla_nest_end(m, one) == 0 && nla_nest_end(m, all) == 0;
}

static bool
put_export(struct nl_msg *m, const struct served *s)
{
    return nla_put_u64(m, NBD_ATTR_BLOCK_SIZE_BYTES, s->block_size) == 0 &&
           nla_put_u64(m, NBD_ATTR_SERVER_FLAGS, s->flags) == 0 &&
           nla_put_u64(m, NBD_ATTR_DEAD_CONN_TIMEOUT, DEAD_CONN_S) == 0;
}

static struct nl_msg *
encode(int family, const struct command *c)
{
    struct nl_msg *m = nlmsg_alloc();

    if (m &&
        genlmsg_put(m, NL_AUTO_PORT, NL_AUTO_SEQ, family, 0, 0, c->what,
                    NBD_GENL_VERSION) &&
        nla_put_u32(m, NBD_ATTR_INDEX, (uint32_t)c->number) == 0 &&
        (!c->mark ||
         nla_put_string(m, NBD_ATTR_BACKEND_IDENTIFIER, c->mark) == 0) &&
        (!c->size || nla_put_u64(m, NBD_ATTR_SIZE_BYTES, *c->size) == 0) &&
        (!c->client_flags ||
         nla_put_u64(m, NBD_ATTR_CLIENT_FLAGS, *c->client_flags) == 0) &&
        (!c->export || put_export(m, c->export)) &&
        (!c->socket || put_socket(m, c->socket->fd)))
        return m;
    nlmsg_free(m);
    return NULL;
}

/* libnl's own error codes merge errors that mean different things here. */
static int
keep_errno(struct sockaddr_nl *from, struct nlmsgerr *answer, void *error)
{
    (void)from;
    *(int *)error = answer->error;
    return NL_STOP;
}

/* Sends the command and waits for the answer; 0 or -errno. */
static int
run(const struct command *c)
{
    struct nl_sock *sock = nl_socket_alloc();
    struct nl_msg *m;
    int family, e = -EPROTO;

    if (!sock)
        return -ENOMEM;
    if (genl_connect(sock) < 0)
        goto out;
    family = genl_ctrl_resolve(sock, NBD_GENL_FAMILY_NAME);
    if (family < 0) {
        e = family == -NLE_OBJ_NOTFOUND ? -ENOENT : -EPROTO;
        goto out;
    }
    nl_socket_modify_err_cb(sock, NL_CB_CUSTOM, keep_errno, &e);
    m = encode(family, c);
    if (!m)
        e = -ENOMEM;
    else if (nl_send_sync(sock, m) >= 0) /* frees m */
        e = 0;
out:
    nl_socket_free(sock);
    return e;
}

/* The driver sends a request in the thread of the program that issued it.  If
 * the socket buffer is full, a signal or an io_uring completion interrupts the
 * send halfway.  Linux 6.12 then drops the connection.  Since 6.14 the request
 * fails with EIO if the plugin dies at that moment (nbd_pending_cmd_work).
 *
 * So the buffer must never be full.  Its size is only a limit: what it holds is
 * bounded by the device's 128 requests of at most 256 KiB (60-detour.rules). */
static void
unlimit_buffer(int fd)
{
    static bool warned;
    const int most = INT_MAX / 2;

    if (setsockopt(fd, SOL_SOCKET, SO_SNDBUFFORCE, &most, sizeof most) == 0)
        return;
    if (!warned)
        log_warning("cannot enlarge the socket buffer: %s. Large writes may "
                    "stall or fail. Give detour-device CAP_NET_ADMIN.",
                    strerror(errno));
    warned = true;
    /* up to net.core.wmem_max */
    setsockopt(fd, SOL_SOCKET, SO_SNDBUF, &most, sizeof most);
}

static int
renew(int n, const char *mark, struct served *s)
{
    int e;

    dirty_limit(n);
    unlimit_buffer(s->fd);
    e = run(&(struct command){NBD_CMD_RECONFIGURE, n, mark, .socket = s,
                              .client_flags = &(uint64_t){0}});
    return e == -EINVAL ? -ENODEV : e; /* "not configured" */
}

static int
resize(int n, const char *mark, uint64_t size)
{
    return run(&(struct command){NBD_CMD_RECONFIGURE, n, mark, .size = &size});
}

static int
leave(int n, const char *mark, const struct served_by *by)
{
    const uint64_t flags = CFLAG_DISCONNECT_ON_CLOSE;

    (void)by;
    return run(&(struct command){NBD_CMD_RECONFIGURE, n, mark,
                                 .client_flags = &flags});
}

static int
end(int n, const struct served_by *by)
{
    int e;

    (void)by;
    dirty_unlimit(n);
    e = run(&(struct command){.what = NBD_CMD_DISCONNECT, .number = n});
    if (e == 0) /* for the number's next user; see attach */
        (void)through_set(&driver_nbd, n, false);
    return e;
}

/* ---- what sysfs tells ---------------------------------------------------- */

/* The file exists only while the device is configured. */
static int
has_mark(int n, const char *mark)
{
    char line[128];

    if (driver_read(&driver_nbd, n, "backend", line, sizeof line))
        return strcmp(line, mark) == 0;
    return errno == ENOENT || errno == ENODEV || errno == ENODATA ? 0 : -errno;
}

static int
find(const char *mark)
{
    return driver_search("/sys/block", driver_nbd.disk, mark, has_mark);
}

/* The driver keeps the mark until the last user has closed the device. */
static bool
lingers(int n, const char *mark)
{
    return has_mark(n, mark) != 0;
}

static bool
is_connected(int n)
{
    char pid[32];

    return driver_read(&driver_nbd, n, "pid", pid, sizeof pid);
}

/* Returns the number, or -errno. */
static int
connect_first_free(const char *mark, const struct served *s)
{
    for (int n = FIRST_NUMBER; n <= LAST_NUMBER; n++) {
        int e;

        if (is_connected(n)) /* the driver would log an error */
            continue;
        e = run(&(struct command){NBD_CMD_CONNECT, n, mark, .export = s,
                                  .socket = s, .size = &s->size});
        if (e != -EBUSY && e != -EEXIST)
            return e < 0 ? e : n;
    }
    return -EBUSY;
}

static int
attach(const char *mark, struct served *s)
{
    int n, e;

    unlimit_buffer(s->fd);
    n = connect_first_free(mark, s);
    e = n < 0 ? n : 0;
    if (e == 0 && has_mark(n, mark) == 0) {
        end(n, &s->by); /* nobody would find it again */
        e = -EOPNOTSUPP;
    }
    /* Since Linux 6.11, a number keeps "write through" from an earlier device. */
    if (e == 0 && (s->flags & NBD_FLAG_SEND_FLUSH))
        e = through_set(&driver_nbd, n, s->through);
    if (e == 0)
        e = driver_write(&driver_nbd, n, "queue/io_timeout", DRIVER_NOTICE_MS);
    /* It was empty when it was added; for LVM's rules only now is it a disk
     * that may hold a volume group. */
    if (e == 0)
        e = driver_write(&driver_nbd, n, "uevent", "add");
    return e < 0 ? e : n;
}

const struct driver driver_nbd = {
    .name = "nbd",
    .module = "nbd",
    .disk = "nbd",
    .over_socket = true,
    .find = find,
    .lingers = lingers,
    .attach = attach,
    .renew = renew,
    .resize = resize,
    .leave = leave,
    .end = end,
};
