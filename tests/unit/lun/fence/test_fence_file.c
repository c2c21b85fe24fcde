/* SPDX-License-Identifier: BSD-3-Clause */
/* The file in which a host's processes share a completed fence. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/clock.h"
#include "lun/fence/aborts.h"
#include "lun/fence/fence_file.h"

static const struct fence_result widest = {KEY_HOST_MAX, UINT32_MAX,
                                           UINT64_MAX};
static char dir[256], path[PATH_MAX];
static uint64_t now_ms;

uint64_t __wrap_clock_real_ms(void);

uint64_t
__wrap_clock_real_ms(void)
{
    return now_ms;
}

static int
setup(void **state)
{
    const char *tmp = getenv("TMPDIR");

    (void)state;
    now_ms = 5000;
    snprintf(dir, sizeof dir, "%s/fence.XXXXXX", tmp ? tmp : "/tmp");
    if (!mkdtemp(dir))
        return -1;
    snprintf(path, sizeof path, "%s/disk@.fenced", dir);
    return 0;
}

static int
teardown(void **state)
{
    (void)state;
    unlink(path);
    return rmdir(dir);
}

static unsigned
host_in(const char *text)
{
    FILE *f = fopen(path, "w");

    assert_non_null(f);
    assert_true(fputs(text, f) >= 0);
    assert_int_equal(fclose(f), 0);
    return fence_file_load(dir, "disk").host;
}

static void
test_result_is_read_as_it_was_saved(void **state)
{
    struct fence_result r;

    (void)state;
    now_ms = UINT64_MAX;
    fence_file_save(dir, "disk", &widest);
    r = fence_file_load(dir, "disk");
    assert_int_equal(r.host, widest.host);
    assert_int_equal(r.generation, widest.generation);
    assert_int_equal(r.keys_sum, widest.keys_sum);
    assert_int_equal(fence_file_load(dir, "other").host, 0);
}

static void
test_old_or_future_result_is_no_result(void **state)
{
    (void)state;
    fence_file_save(dir, "disk", &widest);
    now_ms += FENCE_FILE_MS;
    assert_int_equal(fence_file_load(dir, "disk").host, widest.host);
    now_ms++;
    assert_int_equal(fence_file_load(dir, "disk").host, 0);
    now_ms = 4999;
    assert_int_equal(fence_file_load(dir, "disk").host, 0);
}

static void
test_damaged_or_newer_file_is_no_result(void **state)
{
    (void)state;
    assert_int_equal(host_in("1 5000 3 7 99\n"), 3);
    assert_int_equal(host_in(""), 0);
    assert_int_equal(host_in("1 5000 3 7 9"), 0);
    assert_int_equal(host_in("1 5000 3 7\n"), 0);
    assert_int_equal(host_in("1 5000 4096 7 99\n"), 0);
    assert_int_equal(host_in("2 5000 3 7 99\n"), 0);
}

static void
test_fence_is_unfinished_until_it_ends_or_expires(void **state)
{
    (void)state;
    fence_file_begin(dir, "disk", 2);
    fence_file_begin(dir, "disk", 3);
    now_ms += ABORTS_WAIT_MS;
    fence_file_end(dir, "disk", 2);
    assert_int_equal(fence_file_unfinished_ms(dir, "disk", 2), CLOCK_NEVER);
    assert_int_equal(fence_file_unfinished_ms(dir, "disk", 3), ABORTS_WAIT_MS);
    assert_int_equal(fence_file_load(dir, "disk").host, 0);
    now_ms++;
    assert_int_equal(fence_file_unfinished_ms(dir, "disk", 3), CLOCK_NEVER);
    fence_file_end(dir, "disk", 3);
}

#define test(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int
main(void)
{
    const struct CMUnitTest tests[] = {
        test(test_result_is_read_as_it_was_saved),
        test(test_old_or_future_result_is_no_result),
        test(test_fence_is_unfinished_until_it_ends_or_expires),
        test(test_damaged_or_newer_file_is_no_result),
    };

    return cmocka_run_group_tests_name("fence_file", tests, NULL, NULL);
}
