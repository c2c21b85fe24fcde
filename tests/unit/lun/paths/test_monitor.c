/* SPDX-License-Identifier: BSD-3-Clause */
/* The monitor against a device made of variables: what it sends, when it
 * judges, whom it tells. */
#include <errno.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <cmocka.h>

#include "common/clock.h"
#include "common/timers.h"
#include "lun/paths/monitor.h"
#include "lun/paths/prober.h"
#include "tests/unit/eventually.h"
#include "tests/unit/lockstep.h"

/* ---- the device ---------------------------------------------------------- */

#define HELD_MAX 64

static struct {
    pthread_mutex_t lock;
    struct lun_status st;
    bool hang, bad_first_block;
    int error; /* of probes answered */
    struct lun_io *done[HELD_MAX], *held[HELD_MAX];
    unsigned ndone, nheld;
    unsigned sent, answered, allocated, looks;
    unsigned checks;
    int check_hangs_ms;  /* up to its deadline if < 0 */
    unsigned command_ms; /* of each of a check's two commands */
    unsigned checks_done;
    unsigned told; /* lun_fail_queued, and what last */
    bool told_to_fail;
    bool interrupted; /* lun_queue_interrupt, since the last lun_reap ended */
    struct lun_io last;
} dev = {.lock = PTHREAD_MUTEX_INITIALIZER};

struct lun_queue {
    int unused;
};
static struct lun_queue the_queue;
static struct lun *const the_lun = (struct lun *)&dev;

void __wrap_lun_get_status(struct lun *l, struct lun_status *st);
struct lun_queue *__wrap_lun_queue_create(struct lun *l);
void __wrap_lun_queue_destroy(struct lun_queue *q);
void __wrap_lun_queue_interrupt(struct lun_queue *q);
struct lun_io *__wrap_lun_io_get(struct lun_queue *q, size_t room);
void __wrap_lun_io_put(struct lun_io *io);
void __wrap_lun_abandon(struct lun_io *io);
void __wrap_lun_submit(struct lun_queue *q, struct lun_io *io);
size_t __wrap_lun_reap(struct lun_queue *q, struct lun_io **ios, size_t max,
                       uint64_t deadline_ms);
int __wrap_lun_check_registration(struct lun *l, uint64_t deadline_ms);
void __wrap_lun_fail_queued(struct lun *l, bool fail);

void
__wrap_lun_get_status(struct lun *l, struct lun_status *st)
{
    assert_ptr_equal(l, the_lun);
    pthread_mutex_lock(&dev.lock);
    *st = dev.st;
    dev.looks++;
    pthread_mutex_unlock(&dev.lock);
}

struct lun_queue *
__wrap_lun_queue_create(struct lun *l)
{
    assert_ptr_equal(l, the_lun);
    return &the_queue;
}

void
__wrap_lun_queue_destroy(struct lun_queue *q)
{
    assert_ptr_equal(q, &the_queue);
    while (dev.nheld > 0)
        free(dev.held[--dev.nheld]);
    while (dev.ndone > 0)
        free(dev.done[--dev.ndone]);
}

void
__wrap_lun_queue_interrupt(struct lun_queue *q)
{
    (void)q;
    pthread_mutex_lock(&dev.lock);
    dev.interrupted = true;
    pthread_mutex_unlock(&dev.lock);
}

struct lun_io *
__wrap_lun_io_get(struct lun_queue *q, size_t room)
{
    struct lun_io *io = calloc(1, sizeof *io);

    assert_true(room > 0);
    io->queue = q;
    pthread_mutex_lock(&dev.lock);
    dev.allocated++;
    pthread_mutex_unlock(&dev.lock);
    return io;
}

void
__wrap_lun_io_put(struct lun_io *io)
{
    pthread_mutex_lock(&dev.lock);
    dev.allocated--;
    pthread_mutex_unlock(&dev.lock);
    free(io);
}

void
__wrap_lun_abandon(struct lun_io *io)
{
    pthread_mutex_lock(&dev.lock);
    for (unsigned i = 0; i < dev.nheld; i++)
        if (dev.held[i] == io)
            dev.held[i] = dev.held[--dev.nheld];
    pthread_mutex_unlock(&dev.lock);
    __wrap_lun_io_put(io);
}

static void
finish_locked(struct lun_io *io)
{
    io->error = dev.bad_first_block && io->offset == 0 ? -EIO : dev.error;
    dev.done[dev.ndone++] = io;
}

void
__wrap_lun_submit(struct lun_queue *q, struct lun_io *io)
{
    (void)q;
    pthread_mutex_lock(&dev.lock);
    dev.sent++;
    dev.last = *io;
    if (dev.hang)
        dev.held[dev.nheld++] = io;
    else
        finish_locked(io);
    pthread_mutex_unlock(&dev.lock);
}

size_t
__wrap_lun_reap(struct lun_queue *q, struct lun_io **ios, size_t max,
                uint64_t deadline_ms)
{
    bool over = false;
    size_t n = 0;

    (void)q;
    while (!over) {
        if (deadline_ms != 0)
            lockstep_rest(deadline_ms);
        pthread_mutex_lock(&dev.lock);
        while (n < max && dev.ndone > 0) {
            ios[n++] = dev.done[--dev.ndone];
            dev.answered++;
        }
        over = n > 0 || dev.interrupted || clock_ms() >= deadline_ms;
        dev.interrupted = false;
        pthread_mutex_unlock(&dev.lock);
    }
    return n;
}

int
__wrap_lun_check_registration(struct lun *l, uint64_t deadline_ms)
{
    uint64_t now_ms = clock_ms();
    uint64_t done_ms;
    uint64_t half_ms = now_ms + (deadline_ms - now_ms) / 2;
    int hang;

    assert_ptr_equal(l, the_lun);
    pthread_mutex_lock(&dev.lock);
    dev.checks++;
    hang = dev.check_hangs_ms;
    done_ms = now_ms + 2 * dev.command_ms;
    /* Each of a kernel device's two paths gets half of the time. */
    if (done_ms > half_ms)
        hang = -1;
    dev.checks_done += hang == 0;
    pthread_mutex_unlock(&dev.lock);
    while (hang == 0 && clock_ms() < done_ms)
        lockstep_rest(done_ms);
    while (hang < 0 && clock_ms() < deadline_ms)
        lockstep_rest(deadline_ms);
    return hang < 0 ? -ETIMEDOUT : 0;
}

void __wrap_lun_check_epoch(struct lun *l);
struct lun_path_reads __wrap_lun_read_paths(struct lun *l, bool send,
                                            uint64_t probe_ms);

bool __wrap_lun_get_keys(struct lun *l, struct lun_keys *k);

bool __wrap_lun_get_map(struct lun *l, struct lun_map *map);

static atomic_bool is_nvme;
static _Atomic uint64_t moving_ms;

bool
__wrap_lun_get_map(struct lun *l, struct lun_map *map)
{
    (void)l;
    (void)map;
    return !is_nvme;
}

static atomic_uint key_changes;

bool
__wrap_lun_get_keys(struct lun *l, struct lun_keys *k)
{
    (void)l;
    *k = (struct lun_keys){.generation = key_changes};
    return true;
}

void
__wrap_lun_check_epoch(struct lun *l)
{
    (void)l;
}

struct lun_path_reads
__wrap_lun_read_paths(struct lun *l, bool send, uint64_t probe_ms)
{
    (void)probe_ms;
    (void)l;
    (void)send;
    return (struct lun_path_reads){.moving_ms = moving_ms};
}

void
__wrap_lun_fail_queued(struct lun *l, bool fail)
{
    assert_ptr_equal(l, the_lun);
    pthread_mutex_lock(&dev.lock);
    dev.told_to_fail = fail;
    dev.told++;
    pthread_mutex_unlock(&dev.lock);
}

/* the held ones come back, as a device that wakes up would let them */
static void
let_go(unsigned n)
{
    pthread_mutex_lock(&dev.lock);
    while (n-- > 0 && dev.nheld > 0) {
        finish_locked(dev.held[0]);
        memmove(dev.held, dev.held + 1, --dev.nheld * sizeof dev.held[0]);
    }
    pthread_mutex_unlock(&dev.lock);
}

#define SET(field, value)                                                      \
    do {                                                                       \
        pthread_mutex_lock(&dev.lock);                                         \
        dev.field = (value);                                                   \
        pthread_mutex_unlock(&dev.lock);                                       \
    } while (0)

static unsigned
counted(const unsigned *field)
{
    unsigned n;

    pthread_mutex_lock(&dev.lock);
    n = *field;
    pthread_mutex_unlock(&dev.lock);
    return n;
}

/* ---- the owner ----------------------------------------------------------- */

static struct {
    atomic_uint changes;
    atomic_uint_least64_t oldest, answered;
    atomic_bool quick; /* its requests are, a thousand at each look */
    uint64_t counts[SLOW_BUCKETS];
    struct slow_options slow;
    bool requests_prove;
    struct monitor *m;
    atomic_bool watched;   /* the next request must kick */
    atomic_bool overtaken; /* a request comes just before kick_on_request */
} own;

static struct monitor_requests
requests(void *opaque)
{
    struct monitor_requests r = {.oldest_ms = own.oldest,
                                 .answered_ms = own.answered};

    assert_ptr_equal(opaque, &own);
    own.counts[slow_bucket(0)] += atomic_load(&own.quick) ? 1000 : 0;
    memcpy(r.took, own.counts, sizeof own.counts);
    return r;
}

static bool
kick_on_request(void *opaque)
{
    assert_ptr_equal(opaque, &own);
    if (own.overtaken) {
        SET(hang, true);
        own.oldest = clock_ms();
    }
    own.watched = !own.oldest;
    return own.watched;
}

static void
changed(void *opaque)
{
    assert_ptr_equal(opaque, &own);
    atomic_fetch_add(&own.changes, 1);
}

static void
start(unsigned interval_ms, unsigned probe_timeout_ms, unsigned io_timeout_ms)
{
    const struct monitor_options opt = {
        .name = "vm1",
        .probe_interval_ms = interval_ms,
        .probe_timeout_ms = probe_timeout_ms,
        .io_timeout_ms = io_timeout_ms,
        .check_registration = true,
        .requests = requests,
        .kick_on_request = kick_on_request,
        .slow = own.slow,
        .requests_prove = own.requests_prove,
        .changed = changed,
        .opaque = &own,
    };

    lockstep_expect(2); /* watch and check */
    own.m = monitor_start(the_lun, &opt);
    assert_non_null(own.m);
    time_passes(0);
}

static enum verdict_state
verdict_now(void)
{
    struct monitor_status st;

    monitor_get(own.m, &st);
    return st.verdict.state;
}

static int
setup(void **state)
{
    (void)state;
    assert_int_equal(dev.nheld + dev.ndone, 0);
    memset(&dev.st, 0, sizeof dev.st);
    dev.st.known = true;
    dev.st.block_size = 4096;
    dev.st.size = 1 << 20;
    dev.st.paths_known = dev.st.paths_good = 2;
    dev.hang = false;
    dev.error = dev.check_hangs_ms = 0;
    dev.sent = dev.answered = dev.allocated = dev.checks = dev.told = 0;
    dev.command_ms = dev.checks_done = 0;
    memset(&own, 0, sizeof own);
    return 0;
}

static int
teardown(void **state)
{
    (void)state;
    monitor_stop(own.m);
    own.m = NULL;
    return 0;
}

/* ---- probing ------------------------------------------------------------- */

static void
test_monitor_probes_read_the_first_block(void **state)
{
    struct monitor_status st;

    (void)state;
    start(20, 100, 200);
    eventually(counted(&dev.answered) >= 3);
    pthread_mutex_lock(&dev.lock);
    assert_int_equal(dev.last.op, LUN_READ);
    assert_int_equal(dev.last.offset, 0);
    assert_int_equal(dev.last.count, 4096);
    assert_int_equal(dev.last.registration_no, 0);
    pthread_mutex_unlock(&dev.lock);
    eventually(verdict_now() == VERDICT_GOOD);
    monitor_get(own.m, &st);
    assert_true(st.probe_ms > 0 && st.probe_ms <= clock_ms());
    assert_true(st.verdict.good_ms > 0);
    assert_int_equal(st.probes_stuck, 0);
    assert_int_equal(st.lun.size, 1 << 20);
    assert_int_equal(atomic_load(&own.changes), 1);
    assert_true(counted(&dev.allocated) <= 1);
}

static void
test_monitor_sends_nothing_before_the_lun_is_known(void **state)
{
    (void)state;
    dev.st.known = false;
    start(5, 20, 30);
    eventually(verdict_now() == VERDICT_LOST);
    assert_int_equal(counted(&dev.sent), 0);
    SET(st.known, true);
    monitor_kick(own.m);
    eventually(verdict_now() == VERDICT_GOOD);
}

/* Once for each change, and not before the first loss. */
static void
test_monitor_lost_paths_fail_what_the_map_queues(void **state)
{
    (void)state;
    start(20, 2000, 4000);
    eventually(verdict_now() == VERDICT_GOOD);
    assert_int_equal(counted(&dev.told), 0);
    SET(st.paths_known, 2);
    SET(st.paths_good, 0);
    monitor_kick(own.m);
    eventually(verdict_now() == VERDICT_LOST);
    eventually(counted(&dev.told) == 1);
    assert_true(dev.told_to_fail);
    SET(st.paths_good, 1);
    monitor_kick(own.m);
    eventually(verdict_now() == VERDICT_DEGRADED);
    eventually(counted(&dev.told) == 2);
    assert_false(dev.told_to_fail);
}

static void
test_monitor_leaves_two_hung_probes_and_sends_no_third(void **state)
{
    struct monitor_status st;

    (void)state;
    dev.hang = true;
    start(5, 20, 30);
    eventually((monitor_get(own.m, &st), st.probes_stuck == 2));
    assert_int_equal(st.verdict.state, VERDICT_LOST);
    /* many intervals on, there are still two */
    time_passes(100);
    assert_int_equal(counted(&dev.sent), 2);
    /* one comes back: a new one goes out, and hangs as well */
    let_go(1);
    eventually(counted(&dev.sent) == 3);
    SET(hang, false);
    let_go(2);
    eventually(verdict_now() == VERDICT_GOOD);
    eventually((monitor_get(own.m, &st), st.probes_stuck == 0));
}

static void
lose_a_path_behind_two_probes(void)
{
    start(50, 150, 200);
    time_passes(200);
    SET(hang, true);
    time_passes(500);
    assert_int_equal(counted(&dev.nheld), 2);
    SET(st.paths_good, 1);
}

static void
test_monitor_probes_on_a_failed_path_do_not_condemn_the_other(void **state)
{
    struct monitor_status st;

    (void)state;
    lose_a_path_behind_two_probes();
    SET(hang, false);
    own.oldest = clock_ms();
    time_passes(500);
    assert_int_equal(verdict_now(), VERDICT_LOST);
    own.oldest = clock_ms(); /* too new to be on that path */
    time_passes(500);
    monitor_get(own.m, &st);
    assert_string_equal(st.verdict.reason, "1 of 2 paths work");
    assert_int_not_equal(st.verdict.good_ms, 0);
    assert_int_equal(st.probes_stuck, 0);
}

/* Peers would take this host for a better route. */
static void
test_monitor_failed_path_does_not_hide_a_paused_array(void **state)
{
    struct monitor_status before, st;
    unsigned sent;

    (void)state;
    lose_a_path_behind_two_probes();
    monitor_get(own.m, &before);
    sent = counted(&dev.sent);
    time_passes(1000);
    monitor_get(own.m, &st);
    assert_int_equal(st.verdict.state, VERDICT_LOST);
    assert_int_equal(st.verdict.since_ms, before.verdict.since_ms);
    assert_int_equal(st.verdict.pending_ms, before.verdict.pending_ms);
    assert_int_equal(counted(&dev.sent), sent + 1);
}

static void
test_monitor_hung_device_is_lost_in_time(void **state)
{
    struct monitor_status st;
    uint64_t dead;

    (void)state;
    start(50, 150, 200);
    eventually(verdict_now() == VERDICT_GOOD);
    SET(hang, true);
    dead = clock_ms();
    eventually(verdict_now() == VERDICT_LOST);
    monitor_get(own.m, &st);
    /* one interval until the next probe, and its timeout */
    assert_true(st.verdict.since_ms >= dead + 150 - 1);
    assert_true(st.verdict.since_ms <= dead + 50 + 150);
}

static void
test_monitor_probe_error_is_lost(void **state)
{
    struct monitor_status st;

    (void)state;
    start(10, 100, 200);
    eventually(verdict_now() == VERDICT_GOOD);
    SET(error, -ENOLINK);
    eventually(verdict_now() == VERDICT_LOST);
    monitor_get(own.m, &st);
    assert_non_null(strstr(st.verdict.reason, "a probe failed: "));
    SET(error, 0);
    eventually(verdict_now() == VERDICT_GOOD);
    eventually(atomic_load(&own.changes) >= 3); /* told after it shows */
}

static void
test_monitor_no_single_block_decides(void **state)
{
    (void)state;
    start(10, 100, 200);
    eventually(verdict_now() == VERDICT_GOOD);
    atomic_store(&own.changes, 0);
    SET(bad_first_block, true);
    time_passes(300);
    assert_int_equal(atomic_load(&own.changes), 0);
    assert_int_equal(dev.last.offset, 1 << 19);
    SET(bad_first_block, false);
}

/* Each would fail, with lines in the kernel's log. */
static void
test_monitor_without_a_path_probes_rarely(void **state)
{
    unsigned sent, looks;

    (void)state;
    start(5, 200, 400);
    eventually(verdict_now() == VERDICT_GOOD);
    SET(st.paths_good, 0);
    SET(error, -ENOLINK);
    eventually(verdict_now() == VERDICT_LOST);
    looks = counted(&dev.looks);
    eventually(counted(&dev.looks) >= looks + 2);
    sent = counted(&dev.sent);
    eventually((monitor_kick(own.m), counted(&dev.looks) >= looks + 40));
    assert_int_equal(counted(&dev.sent), sent);

    /* the first path is looked for at once, whether told of or not */
    SET(error, 0);
    SET(st.paths_good, 1);
    eventually(verdict_now() == VERDICT_DEGRADED);
}

static void
test_monitor_map_without_disks_is_lost_and_probed_rarely(void **state)
{
    (void)state;
    SET(st.paths_good, 0);
    SET(st.paths_known, 0);
    SET(st.no_disks, true);
    start(5, 200, 400);
    eventually(verdict_now() == VERDICT_LOST);
    time_passes(300);
    assert_true(counted(&dev.sent) <= 1);
    SET(st.no_disks, false);
    eventually(verdict_now() == VERDICT_GOOD);
}

/* ---- kicks --------------------------------------------------------------- */

/* No probe and no tick can do it: the next are an hour away. */
static void
test_monitor_kick_judges_at_once(void **state)
{
    struct monitor_status st;
    uint64_t kicked;

    (void)state;
    start(3600000, 7200000, 7200000);
    eventually(verdict_now() == VERDICT_GOOD);
    SET(st.paths_good, 0);
    kicked = clock_ms();
    monitor_kick(own.m);
    eventually(verdict_now() == VERDICT_LOST);
    monitor_get(own.m, &st);
    assert_true(st.verdict.since_ms - kicked <= 1);
    assert_string_equal(st.verdict.reason, "no path left (2 known)");

    /* and back: a kick while it is lost brings the next probe forward */
    SET(st.paths_good, 2);
    monitor_kick(own.m);
    eventually(verdict_now() == VERDICT_GOOD);
}

static void
test_monitor_path_error_is_lost_until_a_later_probe(void **state)
{
    unsigned changes;

    (void)state;
    start(3600000, 7200000, 7200000);
    eventually(verdict_now() == VERDICT_GOOD);
    changes = atomic_load(&own.changes);
    monitor_path_error(own.m, -ENOLINK);
    eventually(atomic_load(&own.changes) == changes + 2);
    assert_int_equal(verdict_now(), VERDICT_GOOD);
    assert_int_equal(counted(&dev.sent), 2);
}

static void
test_monitor_times_a_probe_from_the_end_of_a_large_trim(void **state)
{
    uint64_t end_ms;

    (void)state;
    start(10, 100, 200);
    eventually(verdict_now() == VERDICT_GOOD);
    end_ms = clock_ms() + 500;
    SET(st.bulk_ms, end_ms);
    SET(hang, true);
    eventually(verdict_now() != VERDICT_GOOD);
    assert_in_range(clock_ms(), end_ms + 100, end_ms + 200);
    assert_int_equal(verdict_now(), VERDICT_LOST);
}

static void
test_monitor_other_errors_change_nothing(void **state)
{
    unsigned changes, answered_before;

    (void)state;
    start(5, 200, 400);
    eventually(verdict_now() == VERDICT_GOOD);
    changes = atomic_load(&own.changes);
    monitor_path_error(own.m, -ENOSPC);
    monitor_path_error(own.m, -EBADE);
    answered_before = counted(&dev.answered);
    eventually(counted(&dev.answered) >= answered_before + 3);
    assert_int_equal(atomic_load(&own.changes), changes);
}

static void
test_monitor_kicks_in_crowds_are_no_crowd_of_probes(void **state)
{
    uint64_t began;
    unsigned sent;

    (void)state;
    dev.error = -ENOLINK;
    start(3600000, 7200000, 10);
    eventually(verdict_now() == VERDICT_LOST);
    sent = counted(&dev.sent);
    began = clock_ms();
    for (; clock_ms() < began + 200; time_passes(1))
        monitor_kick(own.m);
    assert_true(counted(&dev.sent) - sent <= (clock_ms() - began) / 10 + 1);
}

/* ---- what the owner tells ------------------------------------------------ */

static void
test_monitor_slow_request_is_not_lost(void **state)
{
    unsigned before;

    (void)state;
    start(5, 200, 400);
    eventually(verdict_now() == VERDICT_GOOD);
    atomic_store(&own.oldest, 1); /* since the clock began */
    before = counted(&dev.answered);
    eventually(counted(&dev.answered) >= before + 10);
    assert_int_equal(verdict_now(), VERDICT_GOOD);
}

static void
test_monitor_answered_requests_contradict_a_hung_probe(void **state)
{
    struct monitor_status st;

    (void)state;
    start(10, 50, 100);
    eventually(verdict_now() == VERDICT_GOOD);
    /* told as answers of the far future: always recent */
    atomic_store(&own.answered, clock_ms() + 3600000);
    SET(hang, true);
    eventually((monitor_get(own.m, &st), st.probes_stuck == 2));
    assert_int_equal(st.verdict.state, VERDICT_DEGRADED);
    atomic_store(&own.answered, 1);
    eventually(verdict_now() == VERDICT_LOST);
}

static void
test_monitor_requests_that_complete_replace_probes(void **state)
{
    unsigned sent;

    (void)state;
    own.requests_prove = true;
    start(20, 100, 200);
    eventually(verdict_now() == VERDICT_GOOD);
    sent = counted(&dev.sent);
    for (int i = 0; i < 400; i++) {
        atomic_store(&own.answered, clock_ms());
        time_passes(1);
    }
    assert_in_range(counted(&dev.sent) - sent, 3, 6); /* not 20 */
    SET(hang, true);
    time_passes(20 + 100 + 1);
    assert_int_equal(verdict_now(), VERDICT_LOST);
}

static void
start_calm(void)
{
    own.requests_prove = true;
    start(250, 750, 1000);
    eventually(verdict_now() == VERDICT_GOOD);
    time_passes(TIMERS_CALM_MS);
}

static void
test_monitor_idle_lun_is_probed_less_until_its_first_request(void **state)
{
    unsigned sent;

    (void)state;
    start_calm();
    sent = counted(&dev.sent);
    time_passes(5000);
    assert_in_range(counted(&dev.sent) - sent, 2, 3); /* not 20 */
    sent = counted(&dev.sent);
    atomic_store(&own.answered, clock_ms());
    time_passes(5000);
    assert_in_range(counted(&dev.sent) - sent, 2, 4);
    for (sent = counted(&dev.sent); counted(&dev.sent) == sent;)
        time_passes(10);
    SET(hang, true);
    atomic_store(&own.oldest, clock_ms());
    assert_true(own.watched);
    monitor_kick(own.m);
    time_passes(250 + 750 + 1);
    assert_int_equal(verdict_now(), VERDICT_LOST);
}

static void
test_monitor_calm_lun_wakes_only_for_probes(void **state)
{
    unsigned looks;

    (void)state;
    start_calm();
    looks = counted(&dev.looks);
    time_passes(10000);
    assert_in_range(counted(&dev.looks) - looks, 8, 14); /* not 50 */
}

static void
test_monitor_request_just_before_its_sleep_keeps_it_awake(void **state)
{
    (void)state;
    start_calm();
    own.overtaken = true;
    for (unsigned i = 0; i < 200 && !own.oldest; i++)
        time_passes(10);
    time_passes(250 + 750 + 1);
    assert_int_equal(verdict_now(), VERDICT_LOST);
}

static unsigned
in_ten_seconds(unsigned *count)
{
    unsigned before = counted(count);

    time_passes(10000);
    return counted(count) - before;
}

static void
test_monitor_calm_proxy_works_less_until_something_happens(void **state)
{
    unsigned sent;

    (void)state;
    dev.st.registration = LUN_REGISTERED;
    start(250, 750, 1000);
    time_passes(TIMERS_CALM_MS + 2000);
    assert_in_range(in_ten_seconds(&dev.checks), 1, 3);
    assert_in_range(in_ten_seconds(&dev.sent), 4, 6);
    sent = counted(&dev.sent);
    monitor_gather_evidence(own.m);
    time_passes(2);
    assert_true(counted(&dev.sent) > sent);
    time_passes(TIMERS_CALM_MS + 2000);
    key_changes++;
    time_passes(5000);
    assert_in_range(in_ten_seconds(&dev.checks), 9, 11);
}

/* One of two paths has fallen silent with a probe; the other takes the next. */
static void
test_monitor_one_silent_path_is_not_the_lun(void **state)
{
    struct monitor_status st;
    unsigned before;

    (void)state;
    dev.st.paths_watched = true;
    start(20, 400, 1000);
    eventually(verdict_now() == VERDICT_GOOD);
    SET(hang, true);
    eventually(counted(&dev.nheld) == 1);
    SET(hang, false);
    eventually((monitor_get(own.m, &st), st.probes_stuck == 1));
    assert_int_equal(st.verdict.state, VERDICT_DEGRADED);
    before = counted(&dev.answered);
    eventually(counted(&dev.answered) >= before + 10);
    assert_int_equal(verdict_now(), VERDICT_DEGRADED);
    let_go(1);
    eventually(verdict_now() == VERDICT_GOOD);
}

static uint64_t
ask_for(enum evidence kind)
{
    struct monitor_status st;

    monitor_gather_evidence(own.m);
    monitor_get(own.m, &st);
    return st.evidence_ms[kind];
}

/* Another process's requests take each turn of the silent path. */
static void
test_monitor_nvme_probes_prove_nothing_while_a_path_holds_commands(void **state)
{
    (void)state;
    is_nvme = true;
    start(20, 3600000, 3600000);
    eventually(ask_for(EVIDENCE_PROBED) && counted(&dev.answered) >= 10);
    assert_int_equal(ask_for(EVIDENCE_WHOLE), 0);
    moving_ms = CLOCK_NEVER;
    eventually(ask_for(EVIDENCE_WHOLE) != 0);
    is_nvme = false;
}

static void
test_monitor_tells_what_changed_on_the_lun(void **state)
{
    unsigned changes;

    (void)state;
    start(3600000, 7200000, 7200000);
    eventually(verdict_now() == VERDICT_GOOD);
    changes = atomic_load(&own.changes);
    SET(st.inflight, 5); /* no news */
    monitor_kick(own.m);
    SET(st.registration, LUN_FENCED);
    monitor_kick(own.m);
    eventually(atomic_load(&own.changes) == changes + 1);
    SET(st.orphans, 1);
    monitor_kick(own.m);
    eventually(atomic_load(&own.changes) == changes + 2);
    SET(st.size, 2 << 20);
    monitor_kick(own.m);
    eventually(atomic_load(&own.changes) == changes + 3);
}

/* ---- the registration ---------------------------------------------------- */

static void
test_monitor_checks_only_a_registration_that_can_be_seen(void **state)
{
    (void)state;
    start(10, 100, 200);
    eventually(verdict_now() == VERDICT_GOOD);
    assert_int_equal(counted(&dev.checks), 0);
    SET(st.registration, LUN_REGISTERED);
    eventually(counted(&dev.checks) == 1);
}

static void
test_monitor_checks_at_once_when_paths_come_back(void **state)
{
    uint64_t back;
    unsigned checks;

    (void)state;
    dev.st.registration = LUN_REGISTERED;
    start(10, 100, 200);
    eventually(counted(&dev.checks) >= 1);
    SET(st.paths_good, 0);
    eventually(verdict_now() == VERDICT_LOST);
    checks = counted(&dev.checks);
    SET(st.paths_good, 2);
    back = clock_ms();
    eventually(counted(&dev.checks) > checks);
    assert_true(clock_ms() - back < 50);
}

static void
test_monitor_judges_and_stops_while_a_check_hangs(void **state)
{
    uint64_t before;

    (void)state;
    dev.st.registration = LUN_REGISTERED;
    dev.check_hangs_ms = -1;
    dev.hang = false;
    start(10, 100, 200);
    eventually(counted(&dev.checks) >= 1);
    before = clock_ms();
    SET(hang, true);
    SET(st.paths_good, 0);
    monitor_kick(own.m);
    eventually(verdict_now() == VERDICT_LOST);
    monitor_stop(own.m);
    own.m = NULL;
    assert_true(clock_ms() - before < 1000);
}

static void
test_monitor_checks_complete_on_a_slow_kernel_device(void **state)
{
    (void)state;
    dev.st.registration = LUN_REGISTERED;
    dev.hang = true;
    dev.command_ms = 800;
    start(250, 750, 1000);
    for (int i = 0; i < 12; i++) {
        time_passes(800);
        let_go(PROBER_MAX);
    }
    assert_true(counted(&dev.checks_done) >= 2);
    assert_int_equal(counted(&dev.checks), counted(&dev.checks_done) + 1);
}

/* ---- the pace ------------------------------------------------------------ */

static unsigned
usual_us(void)
{
    struct monitor_status st;

    monitor_get(own.m, &st);
    return st.usual_us;
}

static void
start_with_a_past(void)
{
    own.slow =
        (struct slow_options){.factor = 2, .least_ms = 40, .window_ms = 100};
    start(10, 2000, 3000);
    /* more windows than a test makes slow ones, which become usual, too */
    eventually(usual_us() > 0 && counted(&dev.answered) >= 250);
}

/* The device answers each probe after at least so long. */
static bool
verdict_of_slow_device(unsigned ms, enum verdict_state wanted)
{
    uint64_t give_up = clock_ms() + PATIENCE_MS;

    SET(hang, true);
    while (verdict_now() != wanted && clock_ms() < give_up) {
        time_passes(ms);
        let_go(PROBER_MAX);
    }
    SET(hang, false);
    let_go(PROBER_MAX);
    return verdict_now() == wanted;
}

static void
test_monitor_slow_device_is_told_and_forgotten(void **state)
{
    struct monitor_status st;

    (void)state;
    start_with_a_past();
    atomic_store(&own.changes, 0);
    assert_true(verdict_of_slow_device(200, VERDICT_SLOW));
    monitor_get(own.m, &st);
    assert_true(st.recent_us >= 40000);
    assert_true(st.usual_us < st.recent_us);
    assert_non_null(strstr(st.verdict.reason, "probes take"));
    assert_true(atomic_load(&own.changes) >= 1);
    eventually(verdict_now() == VERDICT_GOOD);
}

/* The owner's requests are as quick as ever. */
static void
test_monitor_quick_requests_are_asked_for(void **state)
{
    struct monitor_status st;
    unsigned sent;

    (void)state;
    atomic_store(&own.quick, true);
    start_with_a_past();
    sent = counted(&dev.answered);
    SET(hang, true);
    while (counted(&dev.answered) < sent + 6) {
        time_passes(100);
        let_go(PROBER_MAX);
        assert_int_not_equal(verdict_now(), VERDICT_SLOW);
    }
    monitor_get(own.m, &st);
    assert_true(st.recent_us >= 40000);
    atomic_store(&own.quick, false);
    assert_true(verdict_of_slow_device(200, VERDICT_SLOW));
}

/* A device that hung and came back was lost, not slow. */
static void
test_monitor_lost_device_is_not_slow_afterwards(void **state)
{
    (void)state;
    start_with_a_past();
    SET(hang, true);
    eventually(verdict_now() == VERDICT_LOST);
    SET(hang, false);
    let_go(PROBER_MAX);
    eventually(verdict_now() != VERDICT_LOST);
    for (uint64_t until = clock_ms() + 4 * 100; clock_ms() < until;) {
        assert_int_not_equal(verdict_now(), VERDICT_SLOW);
        time_passes(1);
    }
}

static void
test_monitor_stop_without_a_monitor_is_fine(void **state)
{
    (void)state;
    monitor_stop(NULL);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int
main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_monitor_probes_read_the_first_block),
        TEST(test_monitor_sends_nothing_before_the_lun_is_known),
        TEST(test_monitor_lost_paths_fail_what_the_map_queues),
        TEST(test_monitor_leaves_two_hung_probes_and_sends_no_third),
        TEST(test_monitor_probes_on_a_failed_path_do_not_condemn_the_other),
        TEST(test_monitor_failed_path_does_not_hide_a_paused_array),
        TEST(test_monitor_hung_device_is_lost_in_time),
        TEST(test_monitor_probe_error_is_lost),
        TEST(test_monitor_no_single_block_decides),
        TEST(test_monitor_without_a_path_probes_rarely),
        TEST(test_monitor_map_without_disks_is_lost_and_probed_rarely),
        TEST(test_monitor_kick_judges_at_once),
        TEST(test_monitor_path_error_is_lost_until_a_later_probe),
        TEST(test_monitor_times_a_probe_from_the_end_of_a_large_trim),
        TEST(test_monitor_other_errors_change_nothing),
        TEST(test_monitor_kicks_in_crowds_are_no_crowd_of_probes),
        TEST(test_monitor_slow_request_is_not_lost),
        TEST(test_monitor_answered_requests_contradict_a_hung_probe),
        TEST(test_monitor_requests_that_complete_replace_probes),
        TEST(test_monitor_idle_lun_is_probed_less_until_its_first_request),
        TEST(test_monitor_calm_proxy_works_less_until_something_happens),
        TEST(test_monitor_calm_lun_wakes_only_for_probes),
        TEST(test_monitor_request_just_before_its_sleep_keeps_it_awake),
        TEST(test_monitor_one_silent_path_is_not_the_lun),
        TEST(
            test_monitor_nvme_probes_prove_nothing_while_a_path_holds_commands),
        TEST(test_monitor_tells_what_changed_on_the_lun),
        TEST(test_monitor_checks_only_a_registration_that_can_be_seen),
        TEST(test_monitor_checks_at_once_when_paths_come_back),
        TEST(test_monitor_judges_and_stops_while_a_check_hangs),
        TEST(test_monitor_checks_complete_on_a_slow_kernel_device),
        TEST(test_monitor_slow_device_is_told_and_forgotten),
        TEST(test_monitor_quick_requests_are_asked_for),
        TEST(test_monitor_lost_device_is_not_slow_afterwards),
        TEST(test_monitor_stop_without_a_monitor_is_fine),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
