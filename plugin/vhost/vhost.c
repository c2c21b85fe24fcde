/* SPDX-License-Identifier: BSD-3-Clause */
/* The vhost-user socket: listening, the VM's messages, start and stop. */
#include "plugin/vhost/vhost.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/control/unix_socket.h"
#include "common/file/shared.h"
#include "common/limit.h"
#include "common/log.h"
#include "common/linux/submitters.h"
#include "common/thread.h"
#include "plugin/front/listeners.h"
#include "plugin/front/selinux.h"
#include "plugin/vhost/kept.h"
#include "plugin/vhost/vhost_impl.h"

#define ROUTE_MS  20
#define RETRY_MS  100
#define LOOK_MS   1000
#define TABLE_MS  5000
#define KEEPER_MS 10000 /* for the keeper to answer at the start */
#define SILENT_MS 10000 /* for a VM to reconnect, or to start the disk */

struct vhost vhost = {.turnstile = PTHREAD_MUTEX_INITIALIZER,
                      .lock = PTHREAD_MUTEX_INITIALIZER,
                      .moved = PTHREAD_COND_INITIALIZER};

static struct {
    pthread_t thread;  /* for messages; it alone changes vhost.vm */
    pthread_t watcher; /* only for a partition */
    int stop;          /* an eventfd */
    atomic_bool stops;
    atomic_bool has_keeper;
    /* Since when a VM is expected to send its first message; 0: none is. */
    _Atomic uint64_t expected_ms;
    bool loop_runs; /* guarded by vhost.lock */
} s;

void
vhost_give_up(const char *why)
{
    log_error("vhost=%s: %s", vhost.opt.path, why);
    submitters_exit(EXIT_FAILURE);
}

/* ---- the connection ------------------------------------------------------ */

static void
warn(const char *what, const char *why)
{
    static struct limit lines = {.burst = 5, .every_ms = 10000};
    unsigned withheld;

    if (limit_allow(&lines, clock_ms(), &withheld))
        log_warning("%s: %s: %s", vhost.opt.path, what, why);
}

/* returns: NULL before the connection's first message, or without one */
static struct range_grant *
grant(void)
{
    return kept_socket() >= 0 && kept_grant()->size ? kept_grant() : NULL;
}

static bool
has_hung_up(void)
{
    struct pollfd fd = {.fd = kept_socket(), .events = POLLRDHUP};

    return poll(&fd, 1, 0) > 0;
}

/* The connection stays open. */
static void
suspend_vm(void)
{
    struct vhost_vm *vm = vhost.vm;

    if (!vm)
        return;
    vhost_lock();
    vuser_fini(&vhost.device);
    epoll_ctl(vhost.epoll, EPOLL_CTL_DEL, vm->fd, NULL);
    vm->fd = -1;
    vm->gone = true;
    vhost.vm = NULL;
    vhost_unlock();
    eventfd_write(vhost.bell, 1);
}

/* A VM that we disconnect still runs: it is expected back, on the same range. */
static void
close_vm(void)
{
    suspend_vm();
    if (grant() && has_hung_up()) {
        log_info("%s: the VM has disconnected", vhost.opt.path);
        vhost_disk_release(kept_grant()->pid);
    }
    kept_end();
}

static void
follow_keeper(int wait_ms)
{
    struct pollfd fds[] = {{kept_find_keeper(vhost.opt.path), POLLIN, 0},
                           {s.stop, POLLIN, 0}};

    if (fds[0].fd >= 0 && poll(fds, 2, wait_ms) > 0 && fds[0].revents)
        kept_hear_keeper();
    s.has_keeper = kept_has_keeper();
}

/* During an outage, the keeper may be restarted and the VM powered off. */
static int
grant_range(int64_t pid)
{
    while (!s.stops && !vhost_disk_is_reachable()) {
        if (has_hung_up())
            return -ECONNRESET;
        follow_keeper(0);
        poll(NULL, 0, ROUTE_MS);
    }
    return vhost_disk_grant(kept_grant(), pid);
}

static int
open_vm(void)
{
    struct epoll_event end = {.events = EPOLLRDHUP | EPOLLET};
    uint64_t known_size = kept_grant()->size;
    int fd = kept_socket(), e;
    struct ucred peer = {0};
    socklen_t len = sizeof peer;
    struct vhost_vm *vm;

    if (getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &len) < 0)
        return -errno;
    if (known_size && (e = grant_range(peer.pid)) < 0)
        return e;
    vm = calloc(1, sizeof *vm);
    if (!vm || epoll_ctl(vhost.epoll, EPOLL_CTL_ADD, fd, &end) < 0) {
        free(vm);
        return -ENOMEM;
    }
    vm->fd = fd;
    vm->pid = peer.pid;
    vhost_lock();
    vuser_init(&vhost.device, &vhost.disk, vhost.epoll);
    LIST_INSERT_HEAD(&vhost.vms, vm, entry);
    vhost.vm = vm;
    e = vhost_is_gone(vm) ? -ECONNRESET : kept_replay(&vhost.device);
    vm->gone = e < 0;
    vhost.device.announced_size = known_size;
    vhost_unlock();
    eventfd_write(vhost.bell, 1);
    if (e == 0)
        log_info("%s: process %d %s", vhost.opt.path, (int)peer.pid,
                 known_size ? "is served again" : "has connected");
    return e;
}

/* Only the VM's own errors end its connection. */
static void
fail(const char *what, int e)
{
    if (e != -ECONNRESET && e != -ESHUTDOWN)
        warn(what, e == -ENXIO && vhost.range_error ? vhost.range_error
                                                    : strerror(-e));
    if ((e == -ESHUTDOWN || e == -ENOMEM) && !has_hung_up())
        suspend_vm();
    else
        close_vm();
}

/* Serves a connection that is new, a predecessor's, or suspended. */
static void
resume_vm(void)
{
    int e = vhost.vm || kept_socket() < 0 ? 0 : open_vm();

    if (e < 0)
        fail("cannot serve the VM", e);
}

/* A second VM is refused, because it would stall if it were left waiting.  A
 * connection that has never sent a message makes room. */
static void
accept_vm(int listener)
{
    int fd = accept4(listener, NULL, NULL, SOCK_CLOEXEC), e = -EBUSY;

    if (fd < 0) {
        e = -errno;
        poll(NULL, 0, RETRY_MS);
    } else if (grant() && !has_hung_up()) {
        close(fd);
    } else {
        close_vm();
        e = kept_take_socket(fd);
        resume_vm();
    }
    if (e < 0)
        warn("refused a connection",
             e == -EBUSY ? "another VM uses this disk" : strerror(-e));
}

static int
handle(struct vuser_message *m)
{
    int e;

    vhost_lock();
    eventfd_write(vhost.bell, 1); /* a queue that stops may have requests */
    for (;;) {
        e = s.stops || vhost_is_gone(vhost.vm) ? -ESHUTDOWN
                                               : vuser_handle(&vhost.device, m);
        if (e != -EAGAIN)
            break;
        wait_cond(&vhost.moved, &vhost.lock, clock_ms() + RETRY_MS);
        vhost_unlock();
        follow_keeper(0); /* a migration that waits here needs it most */
        vhost_lock();
    }
    if (e < 0)
        vhost.vm->gone = true;
    vhost_unlock();
    eventfd_write(vhost.bell, 1);
    return e;
}

static void
answer_message(void)
{
    struct vuser_message m, reply = {0};
    char what[64];
    int e = kept_receive(&m);

    if (e == 0 && !grant())
        e = grant_range(vhost.vm->pid);
    if (e == 0)
        e = vuser_message_copy(&reply, &m);
    if (e == 0)
        e = handle(&reply);
    if (e > 0 && reply.nfds > 0) /* the in-flight record */
        selinux_label_memory(reply.fds[0]);
    if (e >= 0)
        e = kept_commit(&m, e > 0 ? &reply : NULL);
    vuser_message_fini(&m);
    vuser_message_fini(&reply);
    if (e == 0)
        return;
    snprintf(what, sizeof what, "cannot handle the VM's message %u",
             m.header.request);
    fail(e == -ENXIO ? "refused the VM" : what, e);
}

static void
tend(void)
{
    bool suspended;

    vhost_lock();
    suspended = vhost.vm && vhost.vm->gone;
    vhost_unlock();
    if (suspended)
        suspend_vm();
    resume_vm();
    vhost_disk_tend(grant());
    if (vhost.vm ? grant() != NULL : !vhost.absent_pid && !grant())
        s.expected_ms = 0;
    else if (!s.expected_ms)
        s.expected_ms = clock_ms();
}

/* A VM that the keeper holds comes before any other.
 * returns: false: the plugin is stopping */
static bool
prepare(void)
{
    int e;

    follow_keeper(KEEPER_MS);
    e = grant() ? 0 : vhost_disk_locate();
    if (e == -ENXIO)
        vhost_give_up(vhost.range_error);
    return e == 0;
}

static void *
serve_messages(void *unused)
{
    struct unix_socket file;
    uint64_t look_ms = 0;
    int listener, e;

    guest_guard(&vhost.device.guest);
    if (!prepare())
        return unused;
    selinux_label_for_vms();
    listener = unix_socket_listen(&file, vhost.opt.path);
    selinux_label_by_policy();
    e = listener < 0 ? listener
                     : shared_socket_allow(vhost.opt.path, SHARED_UNIT_GROUP);
    if (e < 0)
        vhost_give_up(unix_socket_strerror(e));
    listeners_watch(vhost.opt.path);
    while (!s.stops) {
        struct pollfd fds[] = {{kept_find_keeper(vhost.opt.path), POLLIN, 0},
                               {vhost.vm ? vhost.vm->fd : -1, POLLIN, 0},
                               {listener, POLLIN, 0},
                               {s.stop, POLLIN, 0}};

        poll(fds, 4, look_ms ? LOOK_MS : 0);
        if (fds[0].revents)
            kept_hear_keeper();
        else if (vhost.vm && fds[1].revents)
            answer_message();
        else if (fds[2].revents)
            accept_vm(listener);
        s.has_keeper = kept_has_keeper();
        if (s.stops || clock_ms() < look_ms)
            continue;
        look_ms = clock_ms() + LOOK_MS / 2;
        tend();
    }
    unix_socket_remove(&file);
    close(listener);
    fail("stopping", -ESHUTDOWN);
    return unused;
}

/* ---- start and stop ------------------------------------------------------ */

static void *
serve_requests(void *unused)
{
    vhost_serve_requests();
    if (!vhost.front.stops) /* the VM would wait for ever */
        vhost_give_up("cannot serve the disk: exiting, to be restarted");
    vhost_lock();
    s.loop_runs = false;
    pthread_cond_broadcast(&vhost.moved);
    vhost_unlock();
    return unused;
}

static void *
watch_table(void *unused)
{
    struct pollfd stop = {s.stop, POLLIN, 0};

    while (poll(&stop, 1, TABLE_MS) <= 0)
        vhost_disk_watch();
    return unused;
}

int
vhost_start(const struct vhost_options *opt)
{
    struct epoll_event edge = {.events = EPOLLIN | EPOLLET};
    int e;

    if (!opt->path)
        return 0;
    vhost.epoll = epoll_create1(EPOLL_CLOEXEC);
    vhost.bell = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    s.stop = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (vhost.epoll < 0 || vhost.bell < 0 || s.stop < 0 ||
        epoll_ctl(vhost.epoll, EPOLL_CTL_ADD, vhost.bell, &edge) < 0)
        return -errno;
    vhost_lock();
    vhost.opt = *opt;
    s.loop_runs = true;
    vhost_unlock();
    e = thread_start(NULL, serve_requests, NULL); /* see lun_queue_fd */
    if (e == 0 && range_is_partition(&opt->range))
        e = thread_start(&s.watcher, watch_table, NULL);
    return e < 0 ? e : thread_start(&s.thread, serve_messages, NULL);
}

/* The range as the parameters name it, for comparison with other hosts. */
static json_t *
describe_range(const struct range *r)
{
    if (*r->uuid)
        return json_sprintf("PARTUUID %s", r->uuid);
    if (r->partition)
        return json_sprintf("partition %u", r->partition);
    if (r->size)
        return json_sprintf("%" PRIu64 " bytes at %" PRIu64, r->size,
                            r->offset);
    return r->offset ? json_sprintf("all from byte %" PRIu64, r->offset)
                     : json_string("the whole LUN");
}

json_t *
vhost_status(void)
{
    uint64_t expected_ms = s.expected_ms;
    int queues = 0, stopped = 0;
    json_t *status = NULL;

    vhost_lock();
    for (size_t i = 0; i < vhost.device.nqueues; i++) {
        queues += vhost.device.queues[i].q.started;
        stopped += vhost.device.queues[i].q.broken != NULL;
    }
    if (vhost.opt.path)
        status = json_pack(
            "{ss? sI sI so si si so si si ss# ss? sb si sb}", "path",
            vhost.opt.path, "offset", (json_int_t)vhost.disk.offset, "size",
            (json_int_t)vhost.disk.size, "vm_pid",
            vhost.vm ? json_integer(vhost.vm->pid) : json_null(), "queues",
            queues, "broken_queues", stopped, "range",
            describe_range(&vhost.opt.range), "partition", (int)vhost.partition,
            "block_size", (int)vhost.disk.block_size, "serial",
            vhost.opt.serial,
            (int)strnlen(vhost.opt.serial, sizeof vhost.disk.serial),
            "range_error", vhost.range_error, "keeper", (int)s.has_keeper,
            "waiting_for_space", (int)vhost.without_space, "stalled",
            expected_ms && clock_ms() >= expected_ms + SILENT_MS);
    vhost_unlock();
    return status;
}

void
vhost_stop(void)
{
    if (!vhost.opt.path)
        return;
    s.stops = true;
    eventfd_write(s.stop, 1);
    pthread_join(s.thread, NULL);
    if (range_is_partition(&vhost.opt.range))
        pthread_join(s.watcher, NULL);
    front_stop(&vhost.front);
    vhost_lock();
    while (s.loop_runs)
        pthread_cond_wait(&vhost.moved, &vhost.lock);
    vhost_unlock();
}
