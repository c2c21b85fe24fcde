/* SPDX-License-Identifier: BSD-3-Clause */
/* io_uring: what liburing does not have inline.  Each request is a thread of
 * the kernel, which outlives a killed process. */
#include <liburing.h>

#include "tests/sim/host.h"
#include "tests/sim/os/file.h"
#include "tests/sim/site.h"

#define SUBMISSIONS 16
#define COMPLETIONS 256
#define SLOTS       16

struct ring {
    struct file file;
    struct process *owner;
    struct file *slots[SLOTS];
    unsigned sq_head, cq_head, cq_tail, flags;
    bool closed;
    struct io_uring_sqe sqes[SUBMISSIONS];
    struct io_uring_cqe cqes[COMPLETIONS];
};

struct ring_request {
    LIST_ENTRY(ring_request) entry;
    struct thread *sender; /* NULL: it has exited */
    struct ring *ring;
    struct file *file;
    struct io_uring_sqe sqe;
};

static LIST_HEAD(, ring_request) in_flight;

static bool
is_7_4(void)
{
    return site.io_uring == 2;
}

static int
ring_events(struct file *f)
{
    struct ring *r = (struct ring *)f;

    return r->cq_head != r->cq_tail ? POLLIN : 0;
}

/* Registered files, and so their locks, last until the last request has ended:
 * io_ring_ctx_free() in io_uring/io_uring.c.  Linux 7.4 drops them when the ring is
 * closed: io_ring_ctx_wait_and_kill().  A request then keeps only its own file. */
static void
ring_release(struct file *f)
{
    struct ring *r = (struct ring *)f;

    for (size_t i = 0; i < SLOTS; i++)
        file_put(r->slots[i]);
    if (!is_7_4()) /* or a request may still complete */
        free(r);
}

static const struct file_type ring_type = {.events = ring_events,
                                           .release = ring_release};

static struct ring *
ring_of(struct io_uring *u)
{
    return u->sq.ring_ptr;
}

REPLACE(int, io_uring_queue_init, unsigned entries UNUSED, struct io_uring *u,
        unsigned flags UNUSED)
{
    struct ring *r;

    if (!site.io_uring)
        return -ENOSYS;
    r = NEW(struct ring);
    r->owner = current;
    *u = (struct io_uring){
        .sq = {.khead = &r->sq_head,
               .kflags = &r->flags,
               .sqes = r->sqes,
               .ring_ptr = r,
               .ring_mask = SUBMISSIONS - 1,
               .ring_entries = SUBMISSIONS},
        .cq = {.khead = &r->cq_head,
               .ktail = &r->cq_tail,
               .cqes = r->cqes,
               .ring_mask = COMPLETIONS - 1},
        .ring_fd = file_install(&r->file, &ring_type),
        .features = IORING_FEAT_EXT_ARG | IORING_FEAT_NODROP,
    };
    return 0;
}

REPLACE(void, io_uring_queue_exit, struct io_uring *u)
{
    ring_of(u)->closed = true;
    wake(&ring_of(u)->closed);
    file_close(u->ring_fd);
}

REPLACE(int, io_uring_register_files_update, struct io_uring *u, unsigned first,
        const int *fds, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        struct file **slot = &ring_of(u)->slots[first + i];

        file_put(*slot);
        *slot = file_of(fds[i], NULL);
        if (*slot)
            (*slot)->refs++;
    }
    return (int)n;
}

REPLACE(int, io_uring_register_files, struct io_uring *u, const int *fds,
        unsigned n)
{
    __wrap_io_uring_register_files_update(u, 0, fds, n);
    return 0;
}

STUB(io_uring_register_iowq_max_workers, 0);

static ssize_t
await_input(struct ring *r, struct file *f)
{
    while (!(f->type->events(f) & POLLIN)) {
        if (r->closed || r->owner->state != PROCESS_ALIVE)
            return fail_with(ECANCELED);
        wait_any((const void *[]){f, &r->closed, r->owner}, 3, NEVER);
    }
    return POLLIN;
}

static ssize_t
execute(const struct ring_request *q)
{
    const struct io_uring_sqe *s = &q->sqe;
    void *data = (void *)(uintptr_t)s->addr;
    struct file *f = q->file;

    if (!f)
        return fail_with(EBADF);
    switch (s->opcode) {
    case IORING_OP_READ:
        return f->type->read(f, data, s->len, (off_t)s->off);
    case IORING_OP_WRITE:
        return f->type->write(f, data, s->len, (off_t)s->off, (int)s->rw_flags);
    case IORING_OP_FSYNC:
        return f->type->sync(f);
    case IORING_OP_POLL_ADD:
        return await_input(q->ring, f);
    case IORING_OP_URING_CMD:
        return f->type->ioctl(f, s->cmd_op, (uint64_t[]){s->addr, s->addr3});
    default:
        return fail_with(EINVAL);
    }
}

static void *
run_request(void *arg)
{
    struct ring_request *q = arg;
    struct ring *r = q->ring;
    ssize_t result = execute(q);
    struct io_uring_cqe *cqe = &r->cqes[r->cq_tail++ % COMPLETIONS];

    cqe->user_data = q->sqe.user_data;
    cqe->res = result < 0 ? -errno : (int)result;
    file_changed(&r->file);
    file_put(q->file);
    if (!is_7_4())
        file_put(&r->file);
    LIST_REMOVE(q, entry);
    wake(&in_flight);
    free(q);
    return NULL;
}

REPLACE(int, io_uring_submit, struct io_uring *u)
{
    struct ring *r = ring_of(u);
    int n = 0;

    for (; r->sq_head != u->sq.sqe_tail; n++) {
        struct ring_request *q = NEW(struct ring_request);

        q->ring = r;
        q->sqe = r->sqes[r->sq_head++ % SUBMISSIONS];
        q->file = q->sqe.flags & IOSQE_FIXED_FILE ? r->slots[q->sqe.fd]
                                                  : file_of(q->sqe.fd, NULL);
        if (q->file)
            q->file->refs++;
        r->file.refs += !is_7_4();
        q->sender = thread_self();
        LIST_INSERT_HEAD(&in_flight, q, entry);
        spawn(current->host->kernel, run_request, q);
    }
    return n;
}

static bool
has_requests(const struct thread *t)
{
    const struct ring_request *q;

    LIST_FOREACH(q, &in_flight, entry)
        if (q->sender == t)
            return true;
    return false;
}

/* io_uring_cancel_generic() in Linux 7.4's io_uring/cancel.c */
void
ring_exit_thread(void)
{
    struct ring_request *q;

    kernel_enter();
    while (is_7_4() && current->state == PROCESS_KILLED &&
           has_requests(thread_self()))
        wait_on(&in_flight, NEVER);
    LIST_FOREACH(q, &in_flight, entry)
        if (q->sender == thread_self())
            q->sender = NULL;
}

void
ring_exit_process(int status)
{
    struct ring_request *q;

    LIST_FOREACH(q, &in_flight, entry)
        if (q->ring->owner == current)
            q->sender = NULL;
    process_exit(status);
}

STUB(submitters_join, 0);
STUB(submitters_exit, (ring_exit_process(1), 0));

static int
await_completion(struct ring *r, struct io_uring_cqe **cqe, uint64_t until)
{
    while (!ring_events(&r->file))
        if (!wait_on(r, until))
            return -ETIME;
    *cqe = &r->cqes[r->cq_head % COMPLETIONS];
    return 0;
}

REPLACE(int, __io_uring_get_cqe, struct io_uring *u, struct io_uring_cqe **cqe,
        unsigned submit UNUSED, unsigned wanted, sigset_t *mask UNUSED)
{
    return wanted ? await_completion(ring_of(u), cqe, NEVER) : -EAGAIN;
}

REPLACE(int, io_uring_submit_and_wait_timeout, struct io_uring *u,
        struct io_uring_cqe **cqe, unsigned wanted UNUSED,
        struct __kernel_timespec *t, sigset_t *mask UNUSED)
{
    __wrap_io_uring_submit(u);
    return await_completion(
        ring_of(u), cqe,
        t ? now + (uint64_t)(t->tv_sec * 1000000 + t->tv_nsec / 1000) : NEVER);
}
