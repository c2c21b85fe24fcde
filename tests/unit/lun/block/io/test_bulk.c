/* SPDX-License-Identifier: BSD-3-Clause */
/* Trims and zeroes on a file whose fallocate waits until the test allows it. */
#include "tests/unit/lun/lun_fixture.h"

#include <stdatomic.h>

#include "lun/block/io/io_impl.h"
#include "tests/unit/lun/block/no_ring.h"

#define MIB   (UINT64_C(1) << 20)
#define CALLS 256

static struct {
    atomic_bool hold;
    atomic_bool full; /* the next pwrite fails */
    atomic_int error;
    atomic_uint n;
    uint64_t offsets[CALLS], counts[CALLS];
} calls;
static struct lun *l;
static struct lun_queue *q;

int __real_fallocate(int fd, int mode, off_t at, off_t count);
int __wrap_fallocate(int fd, int mode, off_t at, off_t count);

int
__wrap_fallocate(int fd, int mode, off_t at, off_t count)
{
    unsigned i = calls.n++ % CALLS;

    calls.offsets[i] = (uint64_t)at;
    calls.counts[i] = (uint64_t)count;
    while (calls.hold)
        usleep(1000);
    errno = calls.error;
    return calls.error ? -1 : __real_fallocate(fd, mode, at, count);
}

ssize_t __real_pwrite(int fd, const void *buf, size_t count, off_t at);
ssize_t __wrap_pwrite(int fd, const void *buf, size_t count, off_t at);

ssize_t
__wrap_pwrite(int fd, const void *buf, size_t count, off_t at)
{
    if (!atomic_exchange(&calls.full, false))
        return __real_pwrite(fd, buf, count, at);
    errno = ENOSPC;
    return -1;
}

int __real_fdatasync(int fd);
int __wrap_fdatasync(int fd);

static atomic_bool hold_flushes;
static atomic_uint held_flushes;

int
__wrap_fdatasync(int fd)
{
    held_flushes += hold_flushes;
    while (hold_flushes)
        usleep(1000);
    return __real_fdatasync(fd);
}

static struct lun_io *
submit(enum lun_op op, uint64_t offset, uint64_t count)
{
    struct lun_io *io = request(q, op, offset, count, 0);

    lun_submit(q, io);
    eventually(calls.n > 0);
    return io;
}

static void
complete(unsigned n, int error)
{
    struct lun_io *io;

    calls.error = -error;
    calls.hold = false;
    while (n-- > 0) {
        assert_int_equal(lun_reap(q, &io, 1, soon()), 1);
        assert_int_equal(io->error, error);
        assert_int_equal(io->ended, error == 0);
        lun_io_put(io);
    }
}

static void
test_a_flush_passes_more_zeroes_than_there_are_workers(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 2 * BLOCK_WORKERS_MAX; i++)
        submit(LUN_ZERO, i * MIB, MIB);
    assert_int_equal(carry_out(q, LUN_FLUSH, 0, 0, 0), 0);
    assert_int_equal(calls.n, 1);
    complete(2 * BLOCK_WORKERS_MAX, 0);
}

static void
test_a_probe_passes_flushes_that_occupy_every_worker(void **state)
{
    struct lun_queue *probes;
    struct lun_io *io;

    (void)state;
    no_ring = true; /* so that a read needs a worker, as on dm-multipath */
    probes = lun_queue_create(l);
    no_ring = false;
    hold_flushes = true;
    for (unsigned i = 0; i < 2 * BLOCK_WORKERS_MAX; i++)
        lun_submit(q, request(q, LUN_FLUSH, 0, 0, 0));
    eventually(held_flushes == BLOCK_WORKERS_MAX);
    assert_true(status_of(l).backlog);
    io = request(probes, LUN_READ, 0, 4096, 0);
    io->probe = true;
    lun_submit(probes, io);
    assert_int_equal(lun_reap(probes, &io, 1, soon()), 1);
    assert_int_equal(io->error, 0);
    lun_io_put(io);
    lun_queue_destroy(probes);
    hold_flushes = false;
    complete(2 * BLOCK_WORKERS_MAX, 0);
}

static void
test_a_small_zero_passes_a_large_one(void **state)
{
    SCOPED_FD fd = open(fixture_path("disk"), O_RDONLY | O_CLOEXEC);
    char edge[2];

    (void)state;
    assert_int_equal(carry_out(q, LUN_WRITE, 0, 8192, 7), 0);
    submit(LUN_ZERO, 32 * MIB, 32 * MIB);
    assert_true(status_of(l).bulk_ms > clock_ms());
    assert_int_equal(carry_out(q, LUN_ZERO, 0, 4096, 0), 0);
    assert_int_equal(pread(fd, edge, 2, 4095), 2);
    assert_memory_equal(edge, "\0\7", 2);
    complete(1, 0);
}

static void
test_a_small_zero_waits_its_turn_if_the_pool_is_full(void **state)
{
    (void)state;
    submit(LUN_TRIM, MIB, 4096);
    calls.full = true;
    submit(LUN_ZERO, 0, 4096);
    eventually(!calls.full);
    complete(2, 0);
    assert_int_equal(calls.n, 2);
}

static void
test_a_small_zero_passes_a_hung_trim_of_any_process(void **state)
{
    struct lun_options opt = fixture_options(fixture_path("disk"));
    struct lun_queue *others;
    struct lun *other;

    (void)state;
    opt.process = "other";
    other = fixture_lun(&opt);
    others = lun_queue_create(other);
    submit(LUN_TRIM, MIB, 4096);
    assert_int_equal(carry_out(q, LUN_ZERO, 0, 4096, 0), 0);
    assert_int_equal(carry_out(others, LUN_ZERO, 0, 4096, 0), 0);
    assert_int_equal(carry_out(others, LUN_ZERO, 0, MIB, 0), 0);
    assert_int_equal(calls.n, 1);
    complete(1, 0);
    /* It frees blocks again, once its worker has ended the last turn. */
    eventually(carry_out(others, LUN_ZERO, 0, 4096, 0) == 0 && calls.n > 1);
    lun_queue_destroy(others);
    lun_destroy(other, soon());
}

static void
test_other_processes_of_the_host_know_of_a_large_trim(void **state)
{
    struct lun_options opt = fixture_options(fixture_path("disk"));
    struct lun *other;
    uint64_t ms;

    (void)state;
    opt.process = "other";
    other = fixture_lun(&opt);
    submit(LUN_TRIM, 0, 32 * MIB);
    assert_true(status_of(other).bulk_ms > clock_ms());
    complete(1, 0);
    ms = status_of(other).bulk_ms;
    assert_in_range(ms, 1, clock_ms() + 1); /* two clocks are rounded */
    lun_destroy(other, soon());
}

static void
test_the_end_of_a_trim_keeps_another_process_s_announcement(void **state)
{
    SCOPED_FD fd = open(fixture_path("disk"), O_RDONLY | O_CLOEXEC);
    struct block_io io[2] = {0};
    struct block first = {.io = &io[0], .lock_of_host.fds = {fd, -1}};
    struct block second = {.io = &io[1], .lock_of_host.fds = {fd, -1}};
    int64_t running = block_bulk_announce(&first);
    int64_t waiting = block_bulk_announce(&second);
    uint64_t ms;

    (void)state;
    block_bulk_withdraw(&first, running);
    assert_true(block_bulk_ms(&first) > clock_ms() + 1);
    block_bulk_withdraw(&second, waiting);
    ms = block_bulk_ms(&first);
    assert_in_range(ms, 1, clock_ms() + 1);
}

static void
test_a_long_request_takes_turns_with_others(void **state)
{
    const uint64_t offsets[] = {0, 100 * MIB, 32 * MIB, 64 * MIB};
    const uint64_t counts[] = {32 * MIB, MIB, 32 * MIB, MIB};

    (void)state;
    submit(LUN_ZERO, 0, 65 * MIB);
    submit(LUN_TRIM, 100 * MIB, MIB);
    complete(2, 0);
    assert_int_equal(calls.n, 4);
    assert_memory_equal(calls.offsets, offsets, sizeof offsets);
    assert_memory_equal(calls.counts, counts, sizeof counts);
}

static void
test_an_abandoned_request_gets_no_more_turns(void **state)
{
    struct lun_io *running = submit(LUN_TRIM, 0, 96 * MIB);

    (void)state;
    lun_abandon(submit(LUN_TRIM, 100 * MIB, MIB));
    lun_abandon(running);
    assert_int_equal(status_of(l).orphans, 1);
    calls.hold = false;
    eventually(status_of(l).orphans == 0);
    assert_int_equal(calls.n, 1);
}

static void
test_only_adjacent_trims_share_a_call_and_its_error(void **state)
{
    const uint64_t offsets[] = {0, 9 * MIB, 14 * MIB, 13 * MIB};
    const uint64_t counts[] = {MIB, 4 * MIB, MIB, MIB};

    (void)state;
    submit(LUN_TRIM, 0, MIB);
    submit(LUN_TRIM, 11 * MIB, MIB);
    submit(LUN_TRIM, 9 * MIB, MIB);
    submit(LUN_TRIM, 12 * MIB, MIB);
    submit(LUN_TRIM, 14 * MIB, MIB);
    submit(LUN_TRIM, 10 * MIB, MIB);
    submit(LUN_ZERO, 13 * MIB, MIB);
    complete(7, -ENOLINK);
    assert_int_equal(calls.n, 4);
    assert_memory_equal(calls.offsets, offsets, sizeof offsets);
    assert_memory_equal(calls.counts, counts, sizeof counts);
}

static void
test_a_probe_waits_for_no_request(void **state)
{
    struct block_request r[4] = {[3].io.probe = true};
    const unsigned order[] = {3, 0, 1, 2};
    struct block_list list = {0};

    (void)state;
    for (unsigned i = 0; i < 4; i++)
        block_list_enqueue(&list, &r[i]);
    for (unsigned i = 0; i < 4; i++)
        assert_ptr_equal(block_list_take(&list), &r[order[i]]);
    assert_int_equal(list.n, 0);
}

static int
setup(void **state)
{
    int err = fixture_setup(state);

    l = fixture_lun_on(fixture_file("disk", 128 * MIB));
    q = lun_queue_create(l);
    calls.n = 0;
    calls.error = 0;
    calls.hold = true;
    return err;
}

static int
teardown(void **state)
{
    calls.hold = hold_flushes = false;
    lun_queue_destroy(q);
    lun_destroy(l, soon());
    return fixture_teardown(state);
}

#define test(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int
main(void)
{
    const struct CMUnitTest tests[] = {
        test(test_a_flush_passes_more_zeroes_than_there_are_workers),
        test(test_a_small_zero_passes_a_large_one),
        test(test_a_small_zero_waits_its_turn_if_the_pool_is_full),
        test(test_a_small_zero_passes_a_hung_trim_of_any_process),
        test(test_other_processes_of_the_host_know_of_a_large_trim),
        test(test_the_end_of_a_trim_keeps_another_process_s_announcement),
        test(test_a_long_request_takes_turns_with_others),
        test(test_an_abandoned_request_gets_no_more_turns),
        test(test_only_adjacent_trims_share_a_call_and_its_error),
        test(test_a_probe_passes_flushes_that_occupy_every_worker),
        test(test_a_probe_waits_for_no_request),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
