/* SPDX-License-Identifier: BSD-3-Clause */
/* The guest's requests, from its virtqueues to the event loop and back.
 *
 * Data is always copied.  An abandoned read could otherwise land in pages that
 * the guest has reused, and an abandoned write could carry their new content.
 *
 * A request that we cannot answer is left in the in-flight record, and is sent
 * again when the connection is resumed.  The gate then holds it until the earlier
 * copy has completed or was fenced, whichever process sent that. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>

#include "common/clock.h"
#include "common/limit.h"
#include "common/log.h"
#include "lun/buffers.h"
#include "plugin/front/allowance.h"
#include "plugin/front/clients.h"
#include "plugin/vhost/vhost_impl.h"

/* Each job counts as a client of allowance.h, so that it gets a buffer however
 * many others wait.  Those last buffers are set aside, and so is room for the
 * copies that a failover makes. */
#define JOBS_MAX  512
#define SET_ASIDE (JOBS_MAX * ALLOWANCE_PIECE + (8U << 20))

#define PIECE_MAX (4U << 20)
#define RETRY_MS  100  /* while a request waits for memory */
#define LOOK_MS   1000 /* has the LUN grown? */
#define FULL_MS   1000 /* between attempts on a full LUN */

struct job {
    struct front_request r; /* the first: front.h hands it back */
    struct vhost_vm *vm;
    struct virtq *queue;
    struct lun_command command;
    uint64_t done; /* bytes of it before the present piece */
    size_t room;   /* bytes of its buffer */
    unsigned period;
    uint64_t full_ms; /* since when it waits for space; 0: it does not */
    struct job *next_parked;
    struct virtq_chain chain;
    struct virtq_part parts[];
};

/* The event loop's own. */
static struct {
    struct buffers buffers;
    struct allowance_pool pool;
    struct allowance allowance;
    unsigned jobs;
    size_t next_queue; /* the first to be served, so that none starves */
    uint64_t turn_ms;  /* the next turn is due */
    uint64_t look_ms;
    struct job *parked; /* writes that found the LUN full */
    uint64_t unpark_ms;
    bool reported[VUSER_QUEUES]; /* that it is broken */
} own = {.pool.bytes = SET_ASIDE, .allowance.pool = &own.pool};

/* ---- connections --------------------------------------------------------- */

bool
vhost_is_gone(struct vhost_vm *vm)
{
    struct pollfd fd = {.fd = vm->fd, .events = POLLRDHUP};

    if (!vm->gone && poll(&fd, 1, 0) > 0)
        vm->gone = true;
    return vm->gone;
}

static void
disconnect(struct vhost_vm *vm, const char *why)
{
    if (vm->gone)
        return;
    log_warning("%s: disconnected the VM: %s", vhost.opt.path, why);
    vm->gone = true;
    shutdown(vm->fd, SHUT_RDWR);
}

/* For a failure of our own.  QEMU must not notice it (kept.h), so the
 * connection stays open.  vhost.c or the next plugin resumes it. */
static void
suspend(struct vhost_vm *vm, int error)
{
    if (!vm->gone && error != ESHUTDOWN)
        log_warning("%s: suspended the disk: %s", vhost.opt.path,
                    strerror(error));
    vm->gone = true;
}

/* Clients can join and leave only while there is a router. */
static void
tend_connections(void)
{
    struct vhost_vm *vm = LIST_FIRST(&vhost.vms), *next;

    for (; vm; vm = next) {
        next = LIST_NEXT(vm, entry);
        if (!vm->gone && !vm->client && !(vm->client = clients_join(vm->pid)))
            suspend(vm, ENOMEM);
        if (vm->fd >= 0 || vm->jobs > 0)
            continue;
        if (vm->client)
            clients_leave(vm->client);
        LIST_REMOVE(vm, entry);
        free(vm);
    }
}

/* ---- jobs ---------------------------------------------------------------- */

static bool
has_data(const struct lun_command *c)
{
    return c->op == LUN_READ || c->op == LUN_WRITE;
}

static void
end_job(struct job *j, int status)
{
    if (vhost.device.guest.lost)
        disconnect(j->vm, "its memory file was truncated");
    if (!j->vm->gone)
        vblk_complete(j->queue, &j->chain, status,
                      j->command.op == LUN_READ ? j->command.count : 0);
    buffers_put(&own.buffers, j->r.r.request.data, j->room);
    allowance_give(&own.allowance, j->room, j->period);
    j->vm->jobs--;
    own.jobs--;
    vhost.without_space -= j->full_ms != 0;
    free(j);
}

static bool
client_gone(const struct request *q)
{
    return vhost_is_gone(((const struct job *)q)->vm);
}

static void
start_piece(struct job *j)
{
    struct request *q = &j->r.r.request;

    q->offset = j->command.offset + j->done;
    q->count = j->command.count - j->done;
    if (q->data && q->count > j->room)
        q->count = j->room;
    if (q->op == LUN_WRITE &&
        !virtq_copy(&vhost.device.guest, &j->chain, VBLK_WRITE_AT + j->done,
                    q->data, q->count, false))
        end_job(j, VIRTIO_BLK_S_IOERR);
    else
        front_submit(&vhost.front, &j->r);
}

/* QEMU would pause the VM, but this disk has no error policy.  An error could
 * damage the guest's file systems, so the write waits, up to queue_limit. */
static void
park(struct job *j)
{
    if (!j->full_ms) {
        j->full_ms = clock_ms();
        vhost.without_space++;
    }
    if (!own.parked)
        own.unpark_ms = clock_ms() + FULL_MS;
    j->next_parked = own.parked;
    own.parked = j;
}

static void
unpark(void)
{
    struct job *j = own.parked, *next;

    for (own.parked = NULL; j; j = next) {
        unsigned limit_ms;

        next = j->next_parked;
        if (vhost_is_gone(j->vm)) {
            end_job(j, VIRTIO_BLK_S_IOERR);
            continue;
        }
        limit_ms = vhost.front.lun->timers.queue_limit;
        if (limit_ms && clock_ms() >= j->full_ms + limit_ms)
            j->r.r.request.waits_for_space = false;
        start_piece(j);
    }
}

/* A failure of the plugin itself is not reported as one of the LUN. */
static void
completed(struct front_request *r, int answer)
{
    struct job *j = (struct job *)r;
    const struct request *q = &r->r.request;
    bool good;

    if (answer == -ENOSPC && q->waits_for_space) {
        park(j);
        return;
    }
    if (answer == -ESHUTDOWN || answer == -ENOMEM || answer == -ECANCELED)
        suspend(j->vm, -answer);
    good = answer == 0 && !j->vm->gone &&
           (q->op != LUN_READ ||
            virtq_copy(&vhost.device.guest, &j->chain, VBLK_READ_AT + j->done,
                       q->data, q->count, true));
    j->done += q->count;
    if (good && q->data && j->done < j->command.count && !vhost_is_gone(j->vm))
        start_piece(j);
    else
        end_job(j, good ? VIRTIO_BLK_S_OK : VIRTIO_BLK_S_IOERR);
}

static void
start_job(struct virtq *queue, const struct virtq_chain *chain,
          const struct lun_command *c, size_t room)
{
    size_t size = chain->nparts * sizeof *chain->parts;
    struct job *j = calloc(1, sizeof *j + size);
    char *data = j && room > 0 ? buffers_get(&own.buffers, room) : NULL;

    if (!j || (room > 0 && !data)) {
        free(j);
        suspend(vhost.vm, ENOMEM);
        return;
    }
    j->vm = vhost.vm;
    j->queue = queue;
    j->command = *c;
    j->room = room;
    j->period = allowance_take(&own.allowance, room, clock_ms());
    j->chain = *chain;
    j->chain.parts = memcpy(j->parts, chain->parts, size);
    j->r.r.request = (struct request){.op = c->op,
                                      .flags = c->flags,
                                      .data = data,
                                      .lends = data != NULL,
                                      .waits_for_space = c->op == LUN_WRITE ||
                                                         c->op == LUN_ZERO,
                                      .room = room,
                                      .client_gone = client_gone,
                                      .client = j->vm->client};
    j->vm->jobs++;
    own.jobs++;
    start_piece(j);
}

/* ---- queues -------------------------------------------------------------- */

static size_t
grant(const struct lun_command *c)
{
    struct allowance alone = own.allowance;
    size_t wanted = c->count < PIECE_MAX ? c->count : PIECE_MAX;

    alone.own = 0;
    return own.jobs < JOBS_MAX
               ? allowance_grant(&alone, has_data(c) ? wanted : 1,
                                 vhost.disk.block_size)
               : 0;
}

enum taken {
    TAKEN,
    EMPTY,
    NO_MEMORY,
};

static enum taken
take_request(struct virtq *queue)
{
    static struct virtq_part parts[VIRTQ_SIZE_MAX];
    struct virtq_chain chain = {.parts = parts};
    struct vuser *v = &vhost.device;
    struct lun_command c;
    size_t room;
    int status;

    if (vhost.vm->gone || !virtq_peek(queue, &chain))
        return EMPTY;
    status = vblk_parse(&vhost.disk, v->features, &v->guest, &chain, &c);
    if (v->guest.lost)
        return EMPTY;
    room = status == VBLK_SUBMIT ? grant(&c) : 1;
    if (room == 0 && !gate_is_held(router_gate(vhost.front.router)) &&
        allowance_age(&own.allowance, clock_ms()))
        room = grant(&c);
    if (room == 0)
        return NO_MEMORY;
    virtq_take(queue, chain.head);
    if (status == VBLK_SUBMIT)
        start_job(queue, &chain, &c, has_data(&c) ? room : 0);
    else
        vblk_complete(queue, &chain, status, c.count);
    return TAKEN;
}

/* One from each queue in turn.  A guest could go on for ever, with requests
 * that fail at once.  returns: when to come back */
static uint64_t
take_requests(void)
{
    struct vuser *v = &vhost.device;

    for (size_t empty = 0, taken = 0; empty < v->nqueues; own.next_queue++) {
        switch (take_request(&v->queues[own.next_queue % v->nqueues].q)) {
        case NO_MEMORY:
            return clock_ms() + RETRY_MS;
        case EMPTY:
            empty++;
            break;
        case TAKEN:
            empty = 0;
            if (++taken == JOBS_MAX)
                return 0;
        }
    }
    return CLOCK_NEVER;
}

static void
report_broken_queues(void)
{
    static struct limit lines = {.burst = 5, .every_ms = 10000};
    unsigned withheld;

    for (size_t i = 0; i < vhost.device.nqueues; i++) {
        const char *why = vhost.device.queues[i].q.broken;

        if (why && !own.reported[i] &&
            limit_allow(&lines, clock_ms(), &withheld))
            log_error("%s: stopped the guest's queue %zu: %s. Restart the VM.",
                      vhost.opt.path, i, why);
        own.reported[i] = why != NULL;
    }
}

/* ---- the thread ---------------------------------------------------------- */

static void
follow_lun(void)
{
    struct vblk_disk *d = &vhost.disk;
    struct router_lun lun;

    if (d->size == 0 || clock_ms() < own.look_ms)
        return;
    own.look_ms = clock_ms() + LOOK_MS;
    if (router_get_lun(vhost.front.router, &lun, 1) < 0)
        return;
    d->write_protected = lun.readonly;
    d->topology = lun.topology;
    if (vhost.grows && lun.size > d->offset + d->size)
        d->size = lun.size - d->offset;
}

/* A VM that has gone leaves its queues behind, and may run on another host by
 * now.  So the end of its connection is noticed before any request is taken. */
static void
wait_for_news(void)
{
    static struct epoll_event events[VUSER_QUEUES + 2];
    struct pollfd fds[1 + LOOP_FDS] = {{.fd = vhost.epoll, .events = POLLIN}};
    int n;

    loop_poll(vhost.front.loop, fds, 1, own.turn_ms);
    vhost_lock();
    n = fds[0].revents ? epoll_wait(vhost.epoll, events, VUSER_QUEUES + 2, 0)
                       : 0;
    for (int i = 0; i < n && vhost.vm; i++)
        if (events[i].events & (EPOLLRDHUP | EPOLLHUP))
            vhost_is_gone(vhost.vm);
}

static void
turn(struct front *f, enum front_order order)
{
    bool serves;

    wait_for_news();
    tend_connections();
    follow_lun();
    if (own.parked && order == FRONT_SERVE && clock_ms() >= own.unpark_ms)
        unpark();
    serves = order == FRONT_SERVE && vhost.vm && vuser_may_run(&vhost.device);
    own.turn_ms = serves ? take_requests() : CLOCK_NEVER;
    if (loop_turn(f->loop, 0) > 0 && own.turn_ms != CLOCK_NEVER)
        own.turn_ms = 0; /* memory was freed */
    if (vhost.vm && vhost.device.guest.lost)
        disconnect(vhost.vm, "its memory file was truncated");
    if (vhost.vm && !vhost.vm->gone) {
        vuser_notify(&vhost.device);
        report_broken_queues();
    }
    tend_connections();
    if (order != FRONT_SERVE)
        own.turn_ms = clock_ms() + RETRY_MS;
    else if (vhost.disk.size > 0 && own.look_ms < own.turn_ms)
        own.turn_ms = own.look_ms;
    pthread_cond_broadcast(&vhost.moved);
    vhost_unlock();
}

void
vhost_serve_requests(void)
{
    guest_guard(&vhost.device.guest);
    vhost.front.turn = turn;
    vhost.front.completed = completed;
    front_run(&vhost.front);
    vhost_lock();
    if (vhost.front.stops) { /* every VM is gone by now */
        unpark();
        tend_connections();
    }
    vhost_unlock();
}
