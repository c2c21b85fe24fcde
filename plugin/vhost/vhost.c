/* SPDX-License-Identifier: BSD-3-Clause */
/* The vhost-user socket: listening, the VM's messages, start and stop. */
#include "plugin/vhost/vhost.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/control/unix_socket.h"
#include "common/limit.h"
#include "common/log.h"
#include "common/thread.h"
#include "plugin/door.h"
#include "plugin/selinux.h"
#include "plugin/vhost/vhost_impl.h"

#define RETRY_MS  100
#define MESSAGE_S 10    /* for the rest of a message that has begun */
#define SILENT_MS 10000 /* before a connection's first message */

struct vhost vhost = {.turnstile = PTHREAD_MUTEX_INITIALIZER,
                      .lock = PTHREAD_MUTEX_INITIALIZER,
                      .moved = PTHREAD_COND_INITIALIZER};

static struct {
    pthread_t thread; /* for messages; it alone changes vhost.vm */
    int stop;         /* an eventfd */
    atomic_bool stops;
    bool vm_spoke;  /* that thread's own */
    bool loop_runs; /* guarded by vhost.lock */
} s;

_Noreturn static void
give_up(const char *why)
{
    log_error("vhost=%s: %s", vhost.opt.path, why);
    _exit(EXIT_FAILURE);
}

/* ---- the disk ------------------------------------------------------------ */

static int
read_lun(void *buf, uint64_t offset, uint64_t count)
{
    const struct request q = {
        .op = LUN_READ, .offset = offset, .count = count, .data = buf};
    int e = request_run(door_enter(), &q, 0);

    door_leave();
    return e;
}

/* returns: false: the plugin is stopping */
static bool
locate_disk(void)
{
    struct vblk_disk disk = {0};
    struct router_lun lun;
    const char *why;
    int e;

    do {
        e = router_get_lun(door_enter(), &lun, RETRY_MS);
        door_leave();
    } while (e == -EIO);
    if (e < 0)
        return false;
    why = range_locate(&vhost.opt.range, &lun, read_lun, &disk);
    if (why) {
        e = router_get_lun(door_enter(), &lun, RETRY_MS);
        door_leave();
        if (e == -ESHUTDOWN)
            return false;
        give_up(why);
    }
    memcpy(disk.serial, vhost.opt.serial,
           strnlen(vhost.opt.serial, sizeof disk.serial));
    vhost_lock();
    vhost.disk = disk;
    vhost_unlock();
    return true;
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

static void
close_vm(void)
{
    struct vhost_vm *vm = vhost.vm;

    if (!vm)
        return;
    log_info("%s: the VM has disconnected", vhost.opt.path);
    vhost_lock();
    vuser_fini(&vhost.device);
    close(vm->fd);
    vm->fd = -1;
    vm->gone = true;
    vhost.vm = NULL;
    vhost_unlock();
    eventfd_write(vhost.bell, 1);
}

static int
open_vm(int fd)
{
    const struct timeval patience = {.tv_sec = MESSAGE_S};
    struct epoll_event end = {.events = EPOLLRDHUP | EPOLLET};
    struct ucred peer = {0};
    socklen_t len = sizeof peer;
    struct vhost_vm *vm;

    if (getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &len) < 0 ||
        setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience) <
            0 ||
        epoll_ctl(vhost.epoll, EPOLL_CTL_ADD, fd, &end) < 0)
        return -errno;
    vm = calloc(1, sizeof *vm);
    if (!vm)
        return -ENOMEM;
    vm->fd = fd;
    vm->pid = peer.pid;
    vhost_lock();
    vuser_init(&vhost.device, &vhost.disk, vhost.epoll);
    LIST_INSERT_HEAD(&vhost.vms, vm, entry);
    vhost.vm = vm;
    vhost_unlock();
    eventfd_write(vhost.bell, 1);
    log_info("%s: process %d has connected", vhost.opt.path, (int)peer.pid);
    return 0;
}

/* A second VM is refused, because it would stall if it were left waiting.  A
 * connection that has never sent a message makes room. */
static void
accept_vm(int listener)
{
    int fd = accept4(listener, NULL, NULL, SOCK_CLOEXEC);
    int e = fd < 0 ? -errno : -EBUSY;

    if (fd >= 0 && !(vhost.vm && s.vm_spoke)) {
        close_vm();
        s.vm_spoke = false;
        e = open_vm(fd);
    }
    if (e == 0)
        return;
    warn("refused a connection",
         e == -EBUSY ? "another VM uses this disk" : strerror(-e));
    if (fd >= 0)
        close(fd);
    else
        poll(NULL, 0, RETRY_MS);
}

static int
handle(struct vuser_message *m)
{
    int e = -EAGAIN;

    vhost_lock();
    eventfd_write(vhost.bell, 1); /* a queue that stops may have requests */
    while (e == -EAGAIN) {
        e = s.stops || vhost_is_gone(vhost.vm) ? -ECONNRESET
                                               : vuser_handle(&vhost.device, m);
        if (e == -EAGAIN)
            wait_cond(&vhost.moved, &vhost.lock, clock_ms() + RETRY_MS);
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
    struct vuser_message m;
    char what[64];
    int e = vuser_receive(vhost.vm->fd, &m);

    s.vm_spoke = true;
    if (e == 0)
        e = handle(&m);
    if (e > 0)
        e = vuser_send(vhost.vm->fd, &m);
    vuser_message_fini(&m);
    if (e == 0)
        return;
    snprintf(what, sizeof what, "cannot handle the VM's message %u",
             m.header.request);
    if (e != -ECONNRESET)
        warn(what, strerror(-e));
    close_vm();
}

static void *
serve_messages(void *unused)
{
    struct unix_socket file;
    int listener;

    guest_guard(&vhost.device.guest);
    if (!locate_disk())
        return unused;
    selinux_label_for_vms();
    listener = unix_socket_listen(&file, vhost.opt.path);
    selinux_label_by_policy();
    if (listener < 0 || chmod(vhost.opt.path, 0660) < 0)
        give_up(unix_socket_strerror(listener < 0 ? listener : -errno));
    while (!s.stops) {
        struct pollfd fds[] = {{vhost.vm ? vhost.vm->fd : -1, POLLIN, 0},
                               {listener, POLLIN, 0},
                               {s.stop, POLLIN, 0}};

        if (poll(fds, 3, vhost.vm && !s.vm_spoke ? SILENT_MS : -1) == 0)
            warn("QEMU has connected, but does not start the disk",
                 "run virsh suspend and virsh resume");
        if (vhost.vm && fds[0].revents)
            answer_message();
        else if (fds[1].revents)
            accept_vm(listener);
    }
    unix_socket_remove(&file);
    close(listener);
    close_vm();
    return unused;
}

/* ---- start and stop ------------------------------------------------------ */

static void *
serve_requests(void *unused)
{
    vhost_serve_requests();
    if (!vhost.front.stops) /* the VM would wait for ever */
        give_up("cannot serve the disk: exiting, to be restarted");
    vhost_lock();
    s.loop_runs = false;
    pthread_cond_broadcast(&vhost.moved);
    vhost_unlock();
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
    return e < 0 ? e : thread_start(&s.thread, serve_messages, NULL);
}

json_t *
vhost_status(void)
{
    int queues = 0, stopped = 0;
    json_t *status = NULL;

    vhost_lock();
    for (size_t i = 0; i < vhost.device.nqueues; i++) {
        queues += vhost.device.queues[i].q.started;
        stopped += vhost.device.queues[i].q.broken != NULL;
    }
    if (vhost.opt.path)
        status = json_pack("{ss? sI sI so si si}", "path", vhost.opt.path,
                           "offset", (json_int_t)vhost.disk.offset, "size",
                           (json_int_t)vhost.disk.size, "vm_pid",
                           vhost.vm ? json_integer(vhost.vm->pid) : json_null(),
                           "queues", queues, "broken_queues", stopped);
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
    front_stop(&vhost.front);
    vhost_lock();
    while (s.loop_runs)
        pthread_cond_wait(&vhost.moved, &vhost.lock);
    vhost_unlock();
}
