/* SPDX-License-Identifier: BSD-3-Clause */
/* Buffers are kept for the next request, up to what may lie idle. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <sys/mman.h>
#include <cmocka.h>

#include "lun/arena.h"
#include "lun/buffers.h"
#include "lun/lun.h"

static unsigned allocations;

int __real_posix_memalign(void **buf, size_t alignment, size_t size);
int __wrap_posix_memalign(void **buf, size_t alignment, size_t size);

int
__wrap_posix_memalign(void **buf, size_t alignment, size_t size)
{
    allocations++;
    return __real_posix_memalign(buf, alignment, size);
}

static void
test_buffers_are_aligned(void **state)
{
    struct buffers b = {0};

    (void)state;
    for (size_t size = 1; size <= BUFFERS_MAX; size *= 3) {
        void *buf = buffers_get(&b, size);

        assert_non_null(buf);
        assert_int_equal((uintptr_t)buf % LUN_BUFFER_ALIGN, 0);
        buffers_put(&b, buf, size);
    }
    buffers_fini(&b);
}

static void
test_buffers_too_large_is_refused(void **state)
{
    struct buffers b = {0};

    (void)state;
    assert_null(buffers_get(&b, (size_t)BUFFERS_MAX + 1));
}

static void
test_buffers_small_one_stays_with_its_queue(void **state)
{
    struct buffers one = {0}, other = {0};
    void *buf = buffers_get(&one, 4096), *another;

    (void)state;
    buffers_put(&one, buf, 4096);
    another = buffers_get(&other, 4096);
    assert_ptr_not_equal(another, buf);
    assert_ptr_equal(buffers_get(&one, 100), buf);
    buffers_put(&one, buf, 100);
    buffers_put(&other, another, 4096);
    buffers_fini(&one);
    buffers_fini(&other);
    assert_int_equal(one.kept, 0);
}

static void
test_buffers_large_one_goes_to_any_queue(void **state)
{
    struct buffers one = {0}, other = {0};
    void *buf = buffers_get(&one, 1 << 20);

    (void)state;
    buffers_put(&one, buf, 1 << 20);
    buffers_fini(&one);
    assert_ptr_equal(buffers_get(&other, 1 << 20), buf);
    buffers_put(&other, buf, 1 << 20);
}

static void
test_buffers_idle_in_a_queue_are_bounded(void **state)
{
    struct buffers b = {0};
    void *bufs[2 * BUFFERS_KEPT / BUFFERS_SMALL];
    const size_t n = sizeof bufs / sizeof *bufs;

    (void)state;
    for (size_t i = 0; i < n; i++)
        bufs[i] = buffers_get(&b, BUFFERS_SMALL);
    for (size_t i = 0; i < n; i++)
        buffers_put(&b, bufs[i], BUFFERS_SMALL);
    assert_int_equal(b.kept, BUFFERS_KEPT);
    buffers_fini(&b);
}

/* Gets eight buffers at once, and puts them back.
 * returns: how many of them were new */
static unsigned
use_eight(struct buffers *b, size_t size)
{
    unsigned before = allocations;
    void *bufs[8];

    for (size_t i = 0; i < 8; i++)
        bufs[i] = buffers_get(b, size);
    for (size_t i = 0; i < 8; i++)
        buffers_put(b, bufs[i], size);
    return allocations - before;
}

static void
test_buffers_of_a_past_job_make_way(void **)
{
    struct buffers b = {};

    use_eight(&b, BUFFERS_SHARED / 4);
    use_eight(&b, 128 << 10);
    assert_int_equal(use_eight(&b, 128 << 10), 0);
    use_eight(&b, BUFFERS_SMALL);
    use_eight(&b, 4096);
    assert_int_equal(use_eight(&b, 4096), 0);
    buffers_fini(&b);
}

static void
test_buffers_too_large_to_keep_displaces_none(void **)
{
    struct buffers b = {};

    use_eight(&b, 128 << 10);
    buffers_put(&b, buffers_get(&b, BUFFERS_MAX), BUFFERS_MAX);
    assert_int_equal(use_eight(&b, 128 << 10), 0);
}

static void
test_arena_stays_until_its_last_buffer_is_freed(void **state)
{
    struct arena *a = arena_create(2, 5000);
    char *first = arena_take(a, 0), *abandoned = arena_take(a, 1);

    (void)state;
    assert_int_equal((uintptr_t)first % (2 << 20), 0);
    assert_ptr_equal(abandoned, first + 8192);
    assert_null(arena_take(a, 1));
    assert_false(arena_return(abandoned + 8192));
    buffers_free(first);
    arena_destroy(a);
    abandoned[4999] = 1;
    buffers_free(abandoned);
    assert_int_equal(mincore(first, 1, &(unsigned char){0}), -1);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_arena_stays_until_its_last_buffer_is_freed),
        cmocka_unit_test(test_buffers_are_aligned),
        cmocka_unit_test(test_buffers_too_large_is_refused),
        cmocka_unit_test(test_buffers_small_one_stays_with_its_queue),
        cmocka_unit_test(test_buffers_large_one_goes_to_any_queue),
        cmocka_unit_test(test_buffers_idle_in_a_queue_are_bounded),
        cmocka_unit_test(test_buffers_of_a_past_job_make_way),
        cmocka_unit_test(test_buffers_too_large_to_keep_displaces_none),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
