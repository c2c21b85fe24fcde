/* SPDX-License-Identifier: BSD-3-Clause */
/* Starts and stops the threads that serve a ublk device.  All serve, or none.
 *
 * The driver copes badly with a process that has fetched only some of the tags.
 * Linux before 7.0.10 never cancels these commands after a recovery, so the process
 * cannot exit and no other one gets the device: ublk_mark_io_ready() and
 * ublk_cancel_cmd() in drivers/block/ublk_drv.c.  So the threads start in stages.
 * Whatever else can fail comes before the first fetch, and no thread leaves before
 * the last one.
 *
 * Threads: nbdkit's give the orders, one at a time. */
#include "plugin/ublk/ublk.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <sched.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "common/linux/kernel.h"
#include "common/log.h"
#include "common/scoped.h"
#include "common/thread.h"
#include "plugin/front/clients.h"
#include "plugin/front/door.h"
#include "plugin/front/through.h"
#include "plugin/ublk/ublk_thread.h"

#define DEPTH_MAX 4096        /* the driver's */
#define IO_MAX    (32u << 20) /* ours: lun_io_get */

/* A busy thread takes two processors: io_uring submits for it in another one. */
#define PROCESSORS_PER_THREAD 8U
#define USUAL_THREADS_MAX     4U

/* Who asks lives as long as the host does, and so does process 1. */
#define HOST_PID 1

enum stage {
    STAGE_PREPARE,
    STAGE_FETCH,
    STAGE_SERVE,
    STAGE_STOP,
};

static struct {
    pthread_mutex_t orders; /* taken before lock */
    /* guarded by orders */
    bool sealed;
    struct ublk_queue queue;
    pthread_mutex_t lock;
    pthread_cond_t moved;
    /* guarded by lock */
    enum stage stage;
    unsigned running;  /* threads */
    unsigned reported; /* those that have completed the stage */
    int error;         /* the first that they have reported */
} u = {.orders = PTHREAD_MUTEX_INITIALIZER,
       .lock = PTHREAD_MUTEX_INITIALIZER,
       .moved = PTHREAD_COND_INITIALIZER};

bool
ublk_parse(const char *name, struct ublk_device *d)
{
    char same[64];

    if (sscanf(name, UBLK_EXPORT, &d->number, &d->depth, &d->max_io) != 3 ||
        d->depth > DEPTH_MAX || d->max_io > IO_MAX ||
        (d->depth >= UBLK_DEEP && d->max_io < UBLK_SMALL_IO))
        return false;
    d->through = strstr(name, THROUGH_SUFFIX);
    snprintf(same, sizeof same, UBLK_EXPORT "%s", d->number, d->depth,
             d->max_io, d->through ? THROUGH_SUFFIX : "");
    return strcmp(same, name) == 0;
}

unsigned
ublk_count_threads(const struct ublk_device *d, unsigned wanted,
                   const char *release, unsigned processors)
{
    if (d->depth >= UBLK_DEEP || !kernel_ublk_has_threads(release))
        return 1;
    if (wanted == 0 && kernel_ublk_threads_can_block(release))
        return 1;
    if (wanted == 0)
        wanted = MIN(processors / PROCESSORS_PER_THREAD, USUAL_THREADS_MAX);
    return MAX(MIN(wanted, d->depth), 1);
}

static unsigned
count_threads_here(const struct ublk_device *d, unsigned wanted)
{
    struct utsname system = {0};
    unsigned processors = CPU_SETSIZE; /* with more, the call fails */
    cpu_set_t set;

    uname(&system);
    if (sched_getaffinity(0, sizeof set, &set) == 0)
        processors = (unsigned)CPU_COUNT(&set);
    return ublk_count_threads(d, wanted, system.release, processors);
}

/* ---- the stages ---------------------------------------------------------- */

static void
enter_locked(enum stage stage)
{
    u.stage = stage;
    u.reported = 0;
    u.error = 0;
    pthread_cond_broadcast(&u.moved);
}

static void
stop_locked(void)
{
    if (u.running == 0)
        return;
    enter_locked(STAGE_STOP);
    for (unsigned i = 0; i < u.queue.nthreads; i++)
        ublk_thread_stop(u.queue.threads[i]);
}

/* A thread has completed stage with this result.  returns: the next stage */
static enum stage
report(enum stage stage, int error)
{
    SCOPED_LOCK(&u.lock);
    if (u.error == 0)
        u.error = error;
    u.reported++;
    pthread_cond_broadcast(&u.moved);
    while (u.stage == stage)
        pthread_cond_wait(&u.moved, &u.lock);
    return u.stage;
}

static int
await_reports(void)
{
    SCOPED_LOCK(&u.lock);
    while (u.reported < u.running)
        pthread_cond_wait(&u.moved, &u.lock);
    return u.error;
}

/* ---- a thread ------------------------------------------------------------ */

/* A device counts as one connection of a client, for as long as it is served. */
static int
join_clients(void)
{
    enum through_client kind =
        u.queue.device.through ? THROUGH_MARKED : THROUGH_UNMARKED;
    int e = -ENOMEM;

    door_enter();
    u.queue.client = clients_join(HOST_PID);
    if (u.queue.client)
        e = through_note_client(u.queue.client, kind);
    door_leave();
    return e;
}

static void
leave_clients(void)
{
    door_enter();
    clients_leave(u.queue.client);
    door_leave();
    log_info("/dev/ublkb%u is no longer served", u.queue.device.number);
}

/* Nobody else could serve this thread's tags, so all threads stop with it. */
static void
end_thread(void)
{
    pthread_mutex_lock(&u.lock);
    stop_locked();
    if (u.running == 1 && u.queue.client) {
        pthread_mutex_unlock(&u.lock); /* a reload may keep the door shut */
        leave_clients();
        pthread_mutex_lock(&u.lock);
    }
    u.running--;
    pthread_cond_broadcast(&u.moved);
    pthread_mutex_unlock(&u.lock);
}

static void *
serve(void *opaque)
{
    struct ublk_thread *t = opaque;
    enum stage stage = report(STAGE_PREPARE, ublk_thread_prepare(t));

    if (stage == STAGE_FETCH)
        stage = report(STAGE_FETCH, ublk_thread_fetch(t));
    if (stage == STAGE_SERVE)
        ublk_thread_run(t);
    ublk_thread_leave(t);
    end_thread();
    return NULL;
}

/* ---- orders -------------------------------------------------------------- */

static void
destroy_threads(void)
{
    SCOPED_LOCK(&u.lock);
    stop_locked();
    while (u.running > 0)
        pthread_cond_wait(&u.moved, &u.lock);
    for (unsigned i = 0; i < u.queue.nthreads; i++)
        ublk_thread_destroy(u.queue.threads[i]);
    u.queue = (struct ublk_queue){.fd = -1};
}

static int
prepare_threads(const struct ublk_device *d, unsigned n)
{
    destroy_threads();
    u.queue.device = *d;
    u.queue.nthreads = n;
    for (unsigned i = 0; i < n; i++) {
        u.queue.threads[i] = ublk_thread_create(&u.queue, i);
        if (!u.queue.threads[i])
            return -ENOMEM;
    }
    LOCKED(&u.lock, enter_locked(STAGE_PREPARE));
    for (unsigned i = 0; i < n; i++) {
        /* Nobody joins them: see lun_queue_fd. */
        int e = thread_start(NULL, serve, u.queue.threads[i]);

        if (e < 0)
            return e;
        LOCKED(&u.lock, u.running++);
    }
    return await_reports();
}

/* The map comes last: it keeps the device for this process. */
static int
take_device(struct ublk_queue *q)
{
    size_t page = (size_t)sysconf(_SC_PAGESIZE);
    char path[32];
    void *map;
    int e;

    snprintf(path, sizeof path, "/dev/ublkc%u", q->device.number);
    q->fd = open(path, O_RDWR | O_CLOEXEC);
    if (q->fd < 0)
        return -errno;
    LOCKED(&u.lock, enter_locked(STAGE_FETCH));
    e = await_reports();
    if (e < 0)
        return e;
    q->asked_size = roundup(q->device.depth * sizeof *q->asked, page);
    map = mmap(NULL, q->asked_size, PROT_READ, MAP_SHARED | MAP_POPULATE, q->fd,
               0);
    if (map == MAP_FAILED)
        return -errno;
    q->asked = map;
    return 0;
}

static int
start(const struct ublk_device *d, unsigned n)
{
    int e = prepare_threads(d, n);

    if (e < 0 && n > 1) {
        log_warning("/dev/ublkb%u: cannot start %u threads (%s): trying one",
                    d->number, n, strerror(-e));
        n = 1;
        e = prepare_threads(d, n);
    }
    if (e == 0)
        e = take_device(&u.queue);
    if (e == 0)
        e = join_clients();
    if (e < 0) {
        destroy_threads();
        return e;
    }
    LOCKED(&u.lock, enter_locked(STAGE_SERVE));
    log_info("/dev/ublkb%u is served by %u thread%s", d->number, n,
             n == 1 ? "" : "s");
    return 0;
}

int
ublk_serve(const struct ublk_device *d, unsigned threads)
{
    bool same;

    SCOPED_LOCK(&u.orders);
    same = u.queue.device.number == d->number;
    if (d->depth == 0) {
        if (same)
            LOCKED(&u.lock, stop_locked());
        return 0;
    }
    if (LOCKED(&u.lock, u.running > 0))
        return same && LOCKED(&u.lock, u.stage == STAGE_SERVE) ? 0 : -EBUSY;
    if (u.sealed)
        return -ESHUTDOWN;
    return start(d, count_threads_here(d, threads));
}

void
ublk_seal(void)
{
    LOCKED(&u.orders, u.sealed = true);
}

void
ublk_end(void)
{
    LOCKED(&u.orders, destroy_threads());
}
