/* SPDX-License-Identifier: BSD-3-Clause */
/* nbdkit-detour-plugin: nbdkit's callbacks, turned into requests.
 *
 * Order of the callbacks (nbdkit-plugin(3)): config and config_complete read
 * and check the configuration; after_fork starts the router, since threads
 * do not survive a fork; open to close, for each connection; cleanup stops
 * the router when the last connection has closed.  A signal that ends nbdkit
 * comes here first: ending.c.
 */
#define NBDKIT_API_VERSION 2
#define THREAD_MODEL       NBDKIT_THREAD_MODEL_PARALLEL

#include <nbdkit-plugin.h>

#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/iscsi_url.h"
#include "common/log.h"
#include "common/memory.h"
#include "common/control/watchdog.h"
#include "common/scoped.h"
#include "common/control/control.h"
#include "common/control/unix_socket.h"
#include "lun/error.h"
#include "plugin/front/clients.h"
#include "plugin/front/door.h"
#include "plugin/ending.h"
#include "plugin/front/front.h"
#include "plugin/io/request.h"
#include "plugin/last_reply.h"
#include "plugin/front/listeners.h"
#include "plugin/orders.h"
#include "plugin/parameters.h"
#include "plugin/privileges.h"
#include "plugin/recorder.h"
#include "plugin/route/router.h"
#include "common/file/state.h"
#include "plugin/front/selinux.h"
#include "plugin/front/through.h"
#include "plugin/socket/socket.h"
#include "plugin/ublk/ublk.h"
#include "plugin/vhost/vhost.h"

/* -D detour.log=1: debug lines too */
NBDKIT_DLL_PUBLIC int detour_debug_log;
/* -D detour.nowait=0: access a file or disk as if it were a multipath device */
NBDKIT_DLL_PUBLIC int detour_debug_nowait = 1;

/* fixed after config_complete, but for what reload() changes behind the door */
static struct parameters parameters;
static bool small_sectors; /* the partition filter counts 512 bytes */
/* fixed after get_ready */
static const char *late_socket; /* socket=, if a predecessor still has it */
static mode_t nbdkits_umask;
/* fixed after after_fork */
static struct control *control;
static char *control_path;
static char *clients_path;

/* ---- configuration ----------------------------------------------------- */

/* Does arg hold this letter among nbdkit's short options without a value? */
static bool
has_letter(const char *arg, char letter)
{
    return letter && arg[0] == '-' &&
           memchr(arg + 1, letter, strspn(arg + 1, "46fnorsv"));
}

/* Was nbdkit started with this option?  It tells plugins nothing of its own,
 * and takes them shortened, too: those asked for here down to two letters.
 * A filter's parameter is given as "KEY=". */
static bool
has_option(const char *option, char letter)
{
    SCOPED_FILE *f = fopen("/proc/self/cmdline", "re");
    char *arg = NULL;
    size_t room = 0;
    bool found = false;

    while (f && !found && getdelim(&arg, &room, '\0', f) > 0) {
        size_t len = strcspn(arg, "=");

        if (option[0] != '-')
            found = strncmp(arg, option, strlen(option)) == 0;
        else
            found = has_letter(arg, letter) ||
                    (len >= strlen("--xx") && strncmp(arg, option, len) == 0);
    }
    free(arg);
    return found;
}

static int
detour_config(const char *key, const char *value)
{
    return parameters_set(&parameters, key, value);
}

static int
detour_config_complete(void)
{
    small_sectors = has_option("partition=", 0) &&
                    (!has_option("partition-sectorsize=", 0) ||
                     has_option("partition-sectorsize=512", 0));
    return parameters_complete(&parameters);
}

#define detour_config_help                                                     \
    "lun=NAME      (required) a [lun NAME] section of the configuration\n"     \
    "config=FILE   the configuration; default " CONFIG_DEFAULT_FILE "\n"       \
    "client=NAME   distinguishes plugins that serve one LUN on one host;\n"    \
    "              default 'main'\n"                                           \
    "socket=PATH   also serve NBD on this Unix socket, from an event loop\n"   \
    "vhost=PATH    also serve one VM by vhost-user-blk on this socket\n"       \
    "vhost-partuuid=UUID  give that VM only this partition\n"                  \
    "vhost-partition=N  or the one with this number\n"                         \
    "vhost-offset=BYTES  or a range that begins here\n"                        \
    "vhost-size=BYTES  and has this size\n"                                    \
    "vhost-serial=TEXT  the disk's serial number; default: client=\n"          \
    "vhost-topology=BOOL  show that VM the physical block size\n"              \
    "parameters=FILE  more parameters, one KEY = VALUE per line"

static void
detour_dump_plugin(void)
{
    printf("detour_version=%s\n", DETOUR_VERSION);
    printf("detour_default_config=%s\n", CONFIG_DEFAULT_FILE);
    printf("detour_backends=block%s\n", DETOUR_ISCSI ? ",iscsi" : "");
    printf("detour_fence=pr,drain\n");
}

/* ---- life -------------------------------------------------------------- */

/* A file of this plugin in rundir, to be freed; or NULL and a message. */
static char *
run_file(const char *suffix)
{
    char *path;

    if (asprintf(&path, "%s/plugin-%s-%s.%s", parameters.config->rundir,
                 parameters.lun->name, parameters.client, suffix) >= 0)
        return path;
    nbdkit_error("asprintf: %m");
    return NULL;
}

static int
start_control(void)
{
    control = orders_listen(control_path, &parameters);
    if (!control) {
        nbdkit_error("%s: cannot listen: %m", control_path);
        return -1;
    }
    return 0;
}

/* The command is started before after_fork, and would wait for ever for a
 * server that could not start there: so what may fail is tried before. */
static int
try_to_start(void)
{
    struct state ignored;
    char err[512];
    struct state_file *f =
        state_open(parameters.config->statedir, parameters.lun->name,
                   parameters.client, clock_ms(), &ignored, err, sizeof err);

    if (!f) {
        nbdkit_error("%s", err);
        return -1;
    }
    state_close(f);
    return 0;
}

/* nbdkit enforces its options only on its own socket.
 * returns: the one that socket= would bypass, and advice; or NULL */
static const char *
bypassed_option(void)
{
    if (has_option("--filter", 0))
        return "--filter, because its clients would bypass the filter: remove "
               "one of the two";
    if (has_option("--readonly", 'r') || has_option("--read-only", 0))
        return "--readonly, because its clients could still write: set "
               "readonly in detour.conf";
    if (has_option("--tls", 0))
        return "--tls, because its clients would not be authenticated: remove "
               "one of the two";
    return NULL;
}

/* The packaged unit names the socket in the environment, so that its command
 * line suits every release.  A drop-in with options that the socket would
 * bypass inherits the variable, and gets no socket. */
static int
choose_socket(void)
{
    const char *path = getenv("DETOUR_SOCKET"), *bypassed = bypassed_option();

    if ((parameters.socket || parameters.vhost) && bypassed) {
        nbdkit_error("%s= cannot be used with %s",
                     parameters.vhost ? "vhost" : "socket", bypassed);
        return -1;
    }
    if (parameters.socket || bypassed || !path || !*path)
        return 0;
    return parameters_set(&parameters, "socket", path);
}

static int
check_socket(int e)
{
    if (e == 0)
        return 0;
    nbdkit_error("socket=%s: %s", parameters.socket, unix_socket_strerror(e));
    return -1;
}

static int
detour_get_ready(void)
{
    bool runs = has_option("--run", 0); /* a command */
    int e;

    log_init("nbdkit: detour",
             detour_debug_log ? LOG_LEVEL_DEBUG : LOG_LEVEL_INFO);
    if (!detour_debug_nowait)
        setenv(LUN_NOWAIT_VARIABLE, "0", 1);
    if (choose_socket() < 0 || (runs && try_to_start() < 0))
        return -1;
    /* Until after_fork, so that nbdkit's own socket is labelled too. */
    selinux_label_for_vms();
    /* The socket is there before nbdkit's, unless a killed predecessor is stuck
     * with it.  Then after_fork waits for that one, and listens afterwards. */
    e = socket_listen(parameters.socket);
    late_socket = e == -EADDRINUSE && !runs ? parameters.socket : NULL;
    /* Until after_fork, for nbdkit's own socket.  A chmod in the unit would
     * follow a link that the unprivileged user has put in its place. */
    nbdkits_umask = umask(0117);
    if (!getenv("DETOUR_SOCKET"))
        umask(nbdkits_umask);
    return late_socket ? 0 : check_socket(e);
}

static void
set_router(struct router *r)
{
    if (door_shut(0)) /* nobody is there yet, or any more */
        door_open(r);
}

/* nbdkit exits when after_fork fails, without a call to cleanup. */
static int
stop_router(void)
{
    recorder_stop();
    request_reset(NULL);
    router_stop(door_router());
    set_router(NULL);
    return -1;
}

static int
start_clients(void)
{
    clients_path = run_file("flushes");
    if (!clients_path)
        return -1;
    clients_init(lun_flushes(router_own_lun(door_router())), clients_path);
    through_init(parameters.config->rundir);
    through_join_lun(lun_flushes(router_own_lun(door_router())));
    return 0;
}

/* Creates the sockets for VMs that a predecessor still had in get_ready. */
static int
listen_late(void)
{
    int e;

    selinux_label_for_vms();
    e = socket_listen(parameters.socket);
    selinux_label_by_policy();
    listeners_find();
    return check_socket(e);
}

static int
start_fronts(void)
{
    const struct vhost_options opt = {
        .path = parameters.vhost,
        .lun = parameters.lun_name,
        .serial = parameters.serial ? parameters.serial : parameters.client,
        .range = parameters.range,
        .shows_topology = parameters.shows_topology,
        .readonly = parameters.lun->readonly};
    int e = vhost_start(&opt);

    if (e == 0)
        return check_socket(socket_start());
    nbdkit_error("vhost=%s: %s", parameters.vhost, strerror(-e));
    return -1;
}

static int
detour_after_fork(void)
{
    struct router_options opt = {parameters.config, parameters.lun,
                                 parameters.client};
    struct router *router;
    char err[512];

    log_forked();
    selinux_label_by_policy();
    umask(nbdkits_umask);
    memory_keep();
    control_path = run_file("sock");
    if (!control_path ||
        !privileges_drop(&parameters,
                         (const char *[]){control_path, late_socket}))
        return -1;
    watchdog_start();
    recorder_init(&parameters, control_path);
    router = router_start(&opt, err, sizeof err);
    if (!router) {
        nbdkit_error("%s", err);
        return -1;
    }
    set_router(router);
    fronts_join_lun(router, parameters.lun);
    if (listen_late() < 0 || start_clients() < 0 || start_control() < 0)
        return stop_router();
    request_reset(router);
    recorder_start();
    /* the last one, since nbdkit exits when it cannot be had */
    if (ending_start(control, parameters.lun_name) == 0)
        return start_fronts();
    control_stop(control);
    return stop_router();
}

static void
detour_cleanup(void)
{
    /* With nbdkit -s the end of the connection is the end, without a word to
     * those who sleep. */
    nbdkit_shutdown();
    ending_stop();
    control_stop(control);
    socket_stop();
    vhost_stop();
    ublk_end();
    through_stop();
    clients_fini();
    stop_router();
    control = NULL;
}

/* ---- a connection ------------------------------------------------------ */

/* 0: it does not come from this host, or nobody can tell. */
static int64_t
peer_pid(void)
{
    struct sockaddr_storage addr;
    socklen_t len = sizeof addr;
    int64_t pid = -1;

    if (nbdkit_peer_name((struct sockaddr *)&addr, &len) == 0 &&
        addr.ss_family == AF_UNIX)
        pid = nbdkit_peer_pid();
    return pid > 0 ? pid : 0;
}

/* nbdkit's filters, which may serve a part of the LUN, see nothing of what the
 * kernel asks for here. */
static int
serve_device(const struct ublk_device *d)
{
    unsigned threads;

    if (nbdkit_peer_uid() != 0 && nbdkit_peer_uid() != geteuid())
        return -EPERM;
    if (has_option("--filter", 0))
        return -EOPNOTSUPP;
    door_enter();
    threads = parameters.lun->ublk_threads;
    door_leave();
    return ublk_serve(d, threads);
}

/* detour-device asks for it in the name of the export: common/linux/ublk.h. */
static bool
device_is_served(void)
{
    const char *name = nbdkit_export_name();
    struct ublk_device d;
    int e;

    if (!name || !ublk_parse(name, &d))
        return true;
    e = serve_device(&d);
    if (e < 0)
        nbdkit_error("lun %s: /dev/ublkb%u cannot be served: %s",
                     parameters.lun_name, d.number,
                     e == -EOPNOTSUPP
                         ? "nbdkit has a filter, which the device would bypass"
                         : strerror(-e));
    return e == 0 && d.depth > 0;
}

static void *
detour_open(int readonly)
{
    const char *name = nbdkit_export_name();
    enum through_client kind = through_client(name, name ? strlen(name) : 0);
    struct flush_client *c;

    (void)readonly;
    if (!device_is_served())
        return NULL;
    door_enter();
    c = clients_join(peer_pid());
    if (c && through_note_client(c, kind) < 0) {
        clients_leave(c);
        c = nullptr;
    }
    door_leave();
    if (!c)
        nbdkit_error("lun %s: cannot accept a connection: out of memory",
                     parameters.lun_name);
    return c;
}

static void
detour_close(void *handle)
{
    struct router *r = door_enter();

    request_reset(r);
    clients_leave(handle);
    door_leave();
}

static int
get_lun(struct router_lun *l)
{
    struct router *r = door_enter();
    int e = router_get_lun(r, l, parameters.lun->timers.queue_limit);

    door_leave();
    if (e == -ESHUTDOWN)
        nbdkit_error("lun %s: stopping", parameters.lun_name);
    else if (e < 0)
        nbdkit_error("lun %s: the size is unknown: all local paths are down "
                     "and no peer has reported it",
                     parameters.lun_name);
    if (e < 0)
        nbdkit_set_error(-e);
    return e < 0 ? -1 : 0;
}

/* nbdkit's partition filter asks for the size before it reads the table.  It
 * would serve another partition's blocks: see ctl/check/check_partition.c. */
static int64_t
detour_get_size(void *handle)
{
    struct router_lun l;

    (void)handle;
    if (get_lun(&l) < 0)
        return -1;
    if (l.block_size > 512 && small_sectors) {
        nbdkit_error("lun %s: the partition filter assumes 512-byte sectors, "
                     "but the LUN has %u-byte blocks: see EXAMPLES in "
                     "nbdkit-detour-plugin(1)",
                     parameters.lun_name, l.block_size);
        return -1;
    }
    return (int64_t)l.size;
}

static int
detour_block_size(void *handle, uint32_t *minimum, uint32_t *preferred,
                  uint32_t *maximum)
{
    struct router_lun l;

    (void)handle;
    if (get_lun(&l) < 0)
        return -1;
    *minimum = l.block_size;
    *preferred = l.preferred;
    *maximum = l.max_io;
    return 0;
}

static int
detour_can_write(void *handle)
{
    struct router_lun l;

    if (get_lun(&l) < 0)
        return -1;
    return !(clients_has_returned(handle) ? parameters.lun->readonly
                                          : l.readonly);
}

static int
yes(void *handle)
{
    (void)handle;
    return 1;
}

static int
no(void *handle)
{
    (void)handle;
    return 0;
}

static int
fua_native(void *handle)
{
    (void)handle;
    return NBDKIT_FUA_NATIVE;
}

static int
cache_nothing(void *handle)
{
    (void)handle;
    return NBDKIT_CACHE_NONE;
}

/* ---- requests ---------------------------------------------------------- */

/* nbdkit would make EINVAL of errors that NBD has no word for.  EOPNOTSUPP
 * would start its own zeroing, which in 1.32 to 1.42 leaves old data beyond 64
 * MiB and reports success: plugin_zero() in its server/plugins.c. */
static int
wire_errno(int e)
{
    if (e == EOPNOTSUPP)
        return EIO;
    return lun_error_class(-e) == LUN_CLASS_LUN && e != ENOSPC && e != EDQUOT
               ? EIO
               : e;
}

/* nbdkit tells nobody that a client has gone, or has said NBD_CMD_DISC; but a
 * sleep ends early then, with a word in the log (nbdkit_nanosleep in nbdkit's
 * server/public.c). */
static bool
client_gone(const struct request *q)
{
    (void)q;
    return nbdkit_nanosleep(0, 0) < 0;
}

/* A range of the LUN, in bytes. */
struct span {
    uint64_t offset, count;
};

/* The whole blocks that cover a range.  nbdkit's filters ignore the minimum that
 * detour_block_size announces.  The LUN's size is a multiple of that minimum. */
static struct span
whole_blocks(uint64_t offset, uint64_t count)
{
    uint32_t block_size = router_block_size(door_enter());
    uint64_t first, end;

    door_leave();
    if (block_size == 0)
        return (struct span){offset, count};
    first = offset / block_size;
    end = (offset + count + block_size - 1) / block_size;
    return (struct span){first * block_size, (end - first) * block_size};
}

static void
log_failure(const struct request *q, int e)
{
    char text[REQUEST_COMPLAINT_MAX];
    const char *advice = "";

    if (!request_complaint(parameters.lun_name, q, e, text))
        return;
    if (e == -EINVAL && whole_blocks(q->offset, q->count).count != q->count)
        advice = "; the request is not aligned to the LUN's blocks: add "
                 "--filter=blocksize as the last filter, see EXAMPLES in "
                 "nbdkit-detour-plugin(1)";
    nbdkit_error("%s%s", text, advice);
}

static int
run(void *client, enum lun_op op, void *data, uint64_t count, uint64_t offset,
    uint32_t flags)
{
    const bool no_hole = op == LUN_ZERO && !(flags & NBDKIT_FLAG_MAY_TRIM);
    const struct request q = {
        .op = op,
        .flags = (flags & NBDKIT_FLAG_FUA ? LUN_FUA : 0) |
                 (no_hole ? LUN_NO_HOLE : 0),
        .offset = offset,
        .count = count,
        .data = data,
        .client_gone = client_gone,
        .client = client,
    };
    struct router *r = door_enter();
    int e = request_run(r, &q, parameters.lun->timers.queue_limit);

    door_leave();
    if (e == -ECANCELED || client_gone(&q))
        last_reply_take_turn();
    if (e == 0)
        return 0;
    log_failure(&q, e);
    nbdkit_set_error(e == -ECANCELED ? ESHUTDOWN : wire_errno(-e));
    return -1;
}

static int
detour_pread(void *handle, void *buf, uint32_t count, uint64_t offset,
             uint32_t flags)
{
    const struct span whole = whole_blocks(offset, count);
    char *blocks;
    int result;

    if (whole.count == count)
        return run(handle, LUN_READ, buf, count, offset, flags);
    blocks = malloc(whole.count);
    if (!blocks) {
        nbdkit_error("lun %s: unaligned read: out of memory",
                     parameters.lun_name);
        nbdkit_set_error(ENOMEM);
        return -1;
    }
    result = run(handle, LUN_READ, blocks, whole.count, whole.offset, flags);
    if (result == 0)
        memcpy(buf, blocks + (offset - whole.offset), count);
    free(blocks);
    return result;
}

static int
detour_pwrite(void *handle, const void *buf, uint32_t count, uint64_t offset,
              uint32_t flags)
{
    void *data;

    /* struct request has one pointer for both ways; a WRITE only reads. */
    memcpy(&data, &buf, sizeof data);
    return run(handle, LUN_WRITE, data, count, offset, flags);
}

static int
detour_flush(void *handle, uint32_t flags)
{
    return run(handle, LUN_FLUSH, NULL, 0, 0, flags);
}

static int
detour_trim(void *handle, uint32_t count, uint64_t offset, uint32_t flags)
{
    return run(handle, LUN_TRIM, NULL, count, offset, flags);
}

static int
detour_zero(void *handle, uint32_t count, uint64_t offset, uint32_t flags)
{
    if (flags & NBDKIT_FLAG_FAST_ZERO) { /* nobody knows whether it would be */
        nbdkit_set_error(EOPNOTSUPP);
        return -1;
    }
    return run(handle, LUN_ZERO, NULL, count, offset, flags);
}

#define EXTENTS_MAX 64

static int
detour_extents(void *handle, uint32_t count, uint64_t offset, uint32_t flags,
               struct nbdkit_extents *extents)
{
    const struct span whole = whole_blocks(offset, count);
    struct lun_extent ext[EXTENTS_MAX];
    int n = request_extents(door_enter(), whole.offset, whole.count, ext,
                            (flags & NBDKIT_FLAG_REQ_ONE) ? 1 : EXTENTS_MAX);

    (void)handle;
    door_leave();
    if (n < 0) {
        nbdkit_set_error(-n);
        return -1;
    }
    offset = whole.offset; /* nbdkit drops what lies before the request */
    for (int i = 0; i < n; i++) {
        uint32_t type =
            ext[i].hole ? NBDKIT_EXTENT_HOLE | NBDKIT_EXTENT_ZERO : 0;

        if (nbdkit_add_extent(extents, offset, ext[i].count, type) < 0)
            return -1;
        offset += ext[i].count;
    }
    return 0;
}

static struct nbdkit_plugin plugin = {
    .name = "detour",
    .version = DETOUR_VERSION,
    .longname = "detour: a shared LUN with failover through peer hosts",
    .description =
        "Serves a shared LUN to this host's virtual machines.  When all local "
        "paths\n"
        "are down, I/O fails over through a peer host, using mutual TLS.",
    .config = detour_config,
    .config_complete = detour_config_complete,
    .config_help = detour_config_help,
    .magic_config_key = "lun",
    .dump_plugin = detour_dump_plugin,
    .get_ready = detour_get_ready,
    .after_fork = detour_after_fork,
    .cleanup = detour_cleanup,
    .open = detour_open,
    .close = detour_close,
    .get_size = detour_get_size,
    .block_size = detour_block_size,
    .can_write = detour_can_write,
    .can_flush = yes,
    .is_rotational = no,
    .can_trim = yes,
    .can_zero = yes,
    /* nbdkit up to 1.32 ends when a client asks for one that was not offered */
    .can_fast_zero = yes,
    .can_fua = fua_native,
    .can_multi_conn = yes,
    .can_cache = cache_nothing,
    .can_extents = yes,
    .pread = detour_pread,
    .pwrite = detour_pwrite,
    .flush = detour_flush,
    .trim = detour_trim,
    .zero = detour_zero,
    .extents = detour_extents,
    .errno_is_preserved = 0,
};

/* The macro makes it without one. */
struct nbdkit_plugin *plugin_init(void);

NBDKIT_REGISTER_PLUGIN(plugin)
