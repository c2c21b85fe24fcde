/* SPDX-License-Identifier: BSD-3-Clause */
/* The turn of a host's processes at fencing another host. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <unistd.h>

#include "lun/fence/fence_turn.h"

static char dir[256], path[PATH_MAX];
static uint64_t now_ms;
static pid_t process, dead;

uint64_t __wrap_clock_real_ms(void);
pid_t __wrap_getpid(void);
int __wrap_kill(pid_t pid, int number);

uint64_t
__wrap_clock_real_ms(void)
{
    return now_ms;
}

pid_t
__wrap_getpid(void)
{
    return process;
}

int
__wrap_kill(pid_t pid, int number)
{
    assert_int_equal(number, 0);
    errno = pid == dead ? ESRCH : EPERM;
    return -1;
}

static int
setup(void **state)
{
    const char *tmp = getenv("TMPDIR");

    (void)state;
    now_ms = 1000000;
    dead = 0;
    snprintf(dir, sizeof dir, "%s/turn.XXXXXX", tmp ? tmp : "/tmp");
    if (!mkdtemp(dir))
        return -1;
    snprintf(path, sizeof path, "%s/disk@@fence-7.lock", dir);
    return 0;
}

static int
teardown(void **state)
{
    (void)state;
    unlink(path);
    return rmdir(dir);
}

static bool
takes(pid_t who, uint64_t ms)
{
    process = who;
    return fence_turn_take(dir, "disk", 7, ms);
}

static void
test_only_its_process_ends_a_turn(void **state)
{
    (void)state;
    assert_true(takes(1, 1000));
    assert_false(takes(2, 0));
    assert_false(takes(2, 1000));
    assert_true(takes(1, 0));
    assert_true(takes(2, 1000));
}

static void
test_turn_ends_with_its_process(void **state)
{
    (void)state;
    assert_true(takes(1, 1000));
    dead = 1;
    assert_true(takes(2, 1000));
}

static void
test_turn_of_a_paused_process_expires(void **state)
{
    (void)state;
    assert_true(takes(1, UINT64_MAX));
    now_ms += FENCE_TURN_MOST_MS - 1;
    assert_false(takes(2, 1000));
    now_ms++;
    assert_true(takes(2, 1000));
}

static void
test_turn_from_an_earlier_boot_is_ignored(void **state)
{
    (void)state;
    assert_true(takes(1, 1000));
    now_ms = 1;
    assert_true(takes(2, 1000));
}

static void
test_unusable_file_prevents_no_fence(void **state)
{
    int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);

    (void)state;
    assert_int_equal(flock(fd, LOCK_EX), 0);
    assert_true(takes(1, 1000));
    close(fd);
    assert_true(fence_turn_take(path, "disk", 7, 1000));
    assert_true(fence_turn_take(NULL, "disk", 7, 1000));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int
main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_only_its_process_ends_a_turn),
        TEST(test_turn_ends_with_its_process),
        TEST(test_turn_of_a_paused_process_expires),
        TEST(test_turn_from_an_earlier_boot_is_ignored),
        TEST(test_unusable_file_prevents_no_fence),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
