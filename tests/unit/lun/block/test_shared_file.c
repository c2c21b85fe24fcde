/* SPDX-License-Identifier: BSD-3-Clause */
/* A file on a shared-disk file system, where a peer's flush does not cover the
 * blocks that this host has allocated. */
#include "tests/unit/lun/lun_fixture.h"

#include <linux/magic.h>
#include <stdatomic.h>
#include <sys/statfs.h>
#include <sys/uio.h>

#include "tests/unit/lun/block/no_ring.h"

#define OCFS2_MAGIC 0x7461636f

static long file_system;
static atomic_uint syncs;

int __wrap_fstatfs(int fd, struct statfs *fs);
int __wrap_fdatasync(int fd);
ssize_t __real_pwritev2(int fd, const struct iovec *v, int n, off_t at,
                        int flags);
ssize_t __wrap_pwritev2(int fd, const struct iovec *v, int n, off_t at,
                        int flags);

int
__wrap_fstatfs(int fd, struct statfs *fs)
{
    (void)fd;
    *fs = (struct statfs){.f_type = file_system};
    return 0;
}

int
__wrap_fdatasync(int fd)
{
    (void)fd;
    syncs++;
    return 0;
}

ssize_t
__wrap_pwritev2(int fd, const struct iovec *v, int n, off_t at, int flags)
{
    syncs += (flags & RWF_DSYNC) != 0;
    return __real_pwritev2(fd, v, n, at, flags);
}

/* How many of a write, a zero, a trim and a read are synced. */
static unsigned
syncs_on(long magic)
{
    static const enum lun_op ops[] = {LUN_WRITE, LUN_ZERO, LUN_TRIM, LUN_READ};
    struct lun_queue *q;
    struct lun *l;
    unsigned n;

    no_ring = true;
    file_system = magic;
    l = fixture_lun_on(fixture_file("disk", 65536));
    q = lun_queue_create(l);
    syncs = 0;
    for (size_t i = 0; i < sizeof ops / sizeof ops[0]; i++)
        assert_int_equal(carry_out(q, ops[i], 0, 4096, 1), 0);
    n = syncs;
    lun_queue_destroy(q);
    assert_int_equal(lun_destroy(l, soon()), 0);
    return n;
}

static void
test_every_change_is_durable_on_a_shared_disk(void **state)
{
    (void)state;
    assert_int_equal(syncs_on(OCFS2_MAGIC), 3);
}

static void
test_changes_wait_for_a_flush_on_a_local_disk(void **state)
{
    (void)state;
    assert_int_equal(syncs_on(EXT4_SUPER_MAGIC), 0);
}

#define test(f)                                                                \
    cmocka_unit_test_setup_teardown(f, fixture_setup, fixture_teardown)

int
main(void)
{
    const struct CMUnitTest tests[] = {
        test(test_every_change_is_durable_on_a_shared_disk),
        test(test_changes_wait_for_a_flush_on_a_local_disk),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
