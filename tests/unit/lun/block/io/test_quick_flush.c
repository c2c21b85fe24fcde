/* SPDX-License-Identifier: BSD-3-Clause */
/* An event loop's flushes, on a disk whose write cache detour has not noticed yet. */
#include "tests/unit/lun/block/io/hang_fixture.h"

#include <stdatomic.h>

#include "lun/backend.h"
#include "lun/disk/stack.h"
#include "lun/durable.h"

static atomic_int unreaped_error, calls_by_workers;

__typeof__(durable_learn) __wrap_durable_learn;
__typeof__(stack_passes_flushes) __wrap_stack_passes_flushes;
__typeof__(lun_unreaped) __wrap_lun_unreaped;
__typeof__(fdatasync) __wrap_fdatasync, __real_fdatasync;

enum view_cache
__wrap_durable_learn(struct durable_memory *m, enum view_cache seen)
{
    (void)m;
    (void)seen;
    return VIEW_CACHE_NONE;
}

bool
__wrap_stack_passes_flushes(const char *name)
{
    (void)name;
    return false;
}

void
__wrap_lun_unreaped(struct lun *l, const struct lun_io *io)
{
    (void)l;
    if (io->flush_failed)
        unreaped_error = io->error;
}

int
__wrap_fdatasync(int fd)
{
    struct stat st;

    if (fstat(fd, &st) == 0 && S_ISBLK(st.st_mode))
        calls_by_workers++;
    return __real_fdatasync(fd);
}

static struct lun_io *
hold_a_flush(struct lun_queue *q)
{
    struct lun_io *io = request(q, LUN_FLUSH, 0, 0, 0);

    tell("hold\n");
    lun_submit(q, io);
    eventually(tell("held\n") == 1);
    return io;
}

static void
test_flush_needs_no_worker_and_keeps_its_error(void **state)
{
    struct lun *l = fixture_lun_on(device(true));
    struct lun_queue *q = lun_queue_create(l);
    struct lun_io *io;

    (void)state;
    assert_true(lun_queue_fd(q) >= 0);
    assert_int_equal(carry_out(q, LUN_FLUSH, 0, 0, 0), 0);

    hold_a_flush(q);
    tell("fail 5\n");
    assert_int_equal(lun_reap(q, &io, 1, soon()), 1);
    assert_int_equal(io->error, -EIO);
    assert_true(io->flush_failed);
    lun_io_put(io);

    lun_abandon(hold_a_flush(q));
    tell("fail 5\n");
    eventually(unreaped_error == -EIO);

    assert_int_equal(calls_by_workers, 0);
    lun_queue_destroy(q);
    assert_int_equal(lun_destroy(l, soon()), 0);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(
            test_flush_needs_no_worker_and_keeps_its_error, hang_setup,
            hang_teardown),
    };

    if (skips_without_io_uring())
        return 0;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
