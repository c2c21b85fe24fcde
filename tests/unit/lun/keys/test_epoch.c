/* SPDX-License-Identifier: BSD-3-Clause */
/* Epochs and keys on disk: never one twice, damage is told, a failed step
 * leaves what was there. */
#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "lun/keys/epoch.h"
#include "lun/keys/key.h"

static char dir[64];

/* ---- system calls that can fail ------------------------------------------ */

static int calls_left = -1; /* -1: all succeed; 0: the next one fails */
static unsigned syncs;
static uint32_t random_value;

int __real_fsync(int fd);
int __real_fdatasync(int fd);
int __real_rename(const char *from, const char *to);
ssize_t __real_pwrite(int fd, const void *buf, size_t len, off_t where);
int __wrap_fsync(int fd);
int __wrap_fdatasync(int fd);
int __wrap_rename(const char *from, const char *to);
ssize_t __wrap_pwrite(int fd, const void *buf, size_t len, off_t where);
ssize_t __wrap_getrandom(void *buf, size_t len, unsigned flags);

static bool
fails(void)
{
    if (calls_left < 0)
        return false;
    if (calls_left-- > 0)
        return false;
    calls_left = -1;
    errno = EIO;
    return true;
}

int
__wrap_fsync(int fd)
{
    syncs++;
    return fails() ? -1 : __real_fsync(fd);
}

int
__wrap_fdatasync(int fd)
{
    return fails() ? -1 : __real_fdatasync(fd);
}

/* One that fails has torn what was there. */
ssize_t
__wrap_pwrite(int fd, const void *buf, size_t len, off_t where)
{
    if (!fails())
        return __real_pwrite(fd, buf, len, where);
    return __real_pwrite(fd, buf, len < 30 ? 4 : 30, where) < 0 ? -1 : 4;
}

int
__wrap_rename(const char *from, const char *to)
{
    return fails() ? -1 : __real_rename(from, to);
}

ssize_t
__wrap_getrandom(void *buf, size_t len, unsigned flags)
{
    (void)flags;
    memcpy(buf, &random_value, len);
    return (ssize_t)len;
}

/* ---- helpers ------------------------------------------------------------- */

static const char *
in_dir(const char *name)
{
    static char path[128];

    snprintf(path, sizeof(path), "%s/%s", dir, name);
    return path;
}

static void
put_file(const char *name, const char *text)
{
    FILE *f = fopen(in_dir(name), "w");

    assert_non_null(f);
    fputs(text, f);
    assert_int_equal(fclose(f), 0);
}

static int
make_dir(void **state)
{
    (void)state;
    calls_left = -1;
    syncs = 0;
    random_value = 41;
    strcpy(dir, "/tmp/test_epoch.XXXXXX");
    return mkdtemp(dir) ? 0 : -1;
}

static int
remove_dir(void **state)
{
    (void)state;
    calls_left = -1;
    unlink(in_dir("v.epoch"));
    unlink(in_dir("v.p.keys"));
    return rmdir(dir); /* and nothing else was left in it */
}

/* ---- epochs -------------------------------------------------------------- */

static void
test_epoch_first_is_random_and_then_counts(void **state)
{
    (void)state;
    assert_int_equal(epoch_last(dir, "v"), 0);
    assert_int_equal(errno, 0);
    assert_int_equal(epoch_next(dir, "v"), 42);
    assert_int_equal(epoch_last(dir, "v"), 42);
    assert_int_equal(epoch_next(dir, "v"), 43);
    assert_int_equal(epoch_next(dir, "v"), 44);
    assert_int_equal(epoch_last(dir, "v"), 44);
}

static void
test_epoch_first_is_far_from_the_end(void **state)
{
    (void)state;
    random_value = UINT32_MAX;
    assert_in_range(epoch_next(dir, "v"), 1, KEY_EPOCH_MAX / 2);
}

static void
test_epoch_goes_round_after_the_largest(void **state)
{
    (void)state;
    put_file("v.epoch", "04194302\n");
    assert_int_equal(epoch_next(dir, "v"), KEY_TWIN_BIT - 1);
    assert_int_equal(epoch_next(dir, "v"), 1);
    put_file("v.epoch", "16777215\n"); /* of an earlier release */
    assert_int_equal(epoch_last(dir, "v"), KEY_EPOCH_MAX);
    assert_int_equal(epoch_next(dir, "v"), 1);
}

static void
test_epoch_is_on_disk_before_it_is_given_out(void **state)
{
    (void)state;
    assert_int_not_equal(epoch_next(dir, "v"), 0);
    assert_int_equal(syncs, 2); /* the file and its folder */
}

static void
test_epoch_that_did_not_reach_the_disk_is_not_given_out(void **state)
{
    uint32_t before = epoch_next(dir, "v");
    uint32_t after = 0;
    int n;

    (void)state;
    for (n = 0; !after && n < 20; n++) {
        calls_left = n;
        errno = 0;
        after = epoch_next(dir, "v");
        if (!after)
            assert_int_equal(errno, EIO);
    }
    assert_true(n > 3); /* a write, two fsyncs */
    assert_true(after > before);
}

static void
test_epoch_failed_draw_leaves_the_last_one(void **state)
{
    uint32_t last = epoch_next(dir, "v");

    (void)state;
    for (int call = 0; call < 3; call++) { /* write, sync, sync */
        calls_left = call;
        assert_int_equal(epoch_next(dir, "v"), 0);
        assert_int_equal(epoch_last(dir, "v"), last);
    }
}

static void
test_epoch_empty_file_is_a_crash_before_the_first(void **state)
{
    (void)state;
    put_file("v.epoch", "");
    assert_int_equal(epoch_next(dir, "v"), 42);
}

static void
test_epoch_damaged_file_is_told(void **state)
{
    static const char *const damaged[] = {
        "\n",       "12\n",      "00000000\n", "16777216\n",   "0000001x\n",
        "00000012", "000000120", "-0000001\n", "00000012\n\n", "0000000a\n",
    };

    (void)state;
    for (size_t i = 0; i < sizeof(damaged) / sizeof(*damaged); i++) {
        put_file("v.epoch", damaged[i]);
        errno = 0;
        assert_int_equal(epoch_next(dir, "v"), 0);
        assert_int_equal(errno, EUCLEAN);
        errno = 0;
        assert_int_equal(epoch_last(dir, "v"), 0);
        assert_int_equal(errno, EUCLEAN);
    }
}

static void
test_epoch_names_stay_in_their_folder(void **state)
{
    uint64_t key = 1;

    (void)state;
    assert_int_equal(epoch_next(dir, "../v"), 0);
    assert_int_equal(errno, EINVAL);
    assert_int_equal(epoch_next(dir, ""), 0);
    assert_int_equal(errno, EINVAL);
    assert_int_equal(epoch_save_keys(dir, "v", "a/b", &key, 1), -EINVAL);
    assert_int_equal(epoch_load_keys(dir, "../v", "p", &key, 1), -EINVAL);
    /* else it would be the file of LUN v.a, process b */
    assert_int_equal(epoch_save_keys(dir, "v", "a.b", &key, 1), -EINVAL);
    assert_int_equal(epoch_load_keys(dir, "v", "a.b", &key, 1), -EINVAL);
}

static void
test_epoch_missing_folder_is_told(void **state)
{
    (void)state;
    assert_int_equal(epoch_next("/nonexistent", "v"), 0);
    assert_int_equal(errno, ENOENT);
}

/* Take n epochs and write them to fd. */
static void
take_epochs(int fd, int n)
{
    while (n-- > 0) {
        uint32_t epoch = epoch_next(dir, "v");

        if (write(fd, &epoch, sizeof(epoch)) != sizeof(epoch))
            _exit(1);
    }
    _exit(0);
}

static void
test_epoch_processes_never_get_the_same(void **state)
{
    enum {
        PROCESSES = 4,
        EACH = 25
    };
    bool seen[42 + PROCESSES * EACH] = {};
    uint32_t epoch;
    int fds[2], status;

    (void)state;
    assert_int_equal(pipe2(fds, O_CLOEXEC), 0);
    for (int i = 0; i < PROCESSES; i++)
        if (fork() == 0)
            take_epochs(fds[1], EACH);
    close(fds[1]);
    for (int i = 0; i < PROCESSES * EACH; i++) {
        assert_int_equal(read(fds[0], &epoch, sizeof(epoch)), sizeof(epoch));
        assert_in_range(epoch, 42, 42 + PROCESSES * EACH - 1);
        assert_false(seen[epoch]);
        seen[epoch] = true;
    }
    close(fds[0]);
    for (int i = 0; i < PROCESSES; i++) {
        assert_true(wait(&status) > 0);
        assert_int_equal(status, 0);
    }
}

/* ---- keys ---------------------------------------------------------------- */

static void
assert_keys(const uint64_t *want, size_t n)
{
    uint64_t got[8];

    assert_int_equal(epoch_load_keys(dir, "v", "p", got, 8), n);
    assert_memory_equal(got, want, n * sizeof(*want));
}

static void
test_epoch_keys_survive(void **state)
{
    const uint64_t keys[] = {0xDE70001002000003, UINT64_MAX, 1};
    uint64_t none;

    (void)state;
    assert_int_equal(epoch_load_keys(dir, "v", "p", &none, 1), 0);
    assert_int_equal(epoch_save_keys(dir, "v", "p", keys, 3), 0);
    assert_keys(keys, 3);
    assert_int_equal(epoch_save_keys(dir, "v", "p", keys + 1, 1), 0);
    assert_keys(keys + 1, 1);
    assert_int_equal(epoch_save_keys(dir, "v", "p", NULL, 0), 0);
    assert_keys(NULL, 0);
}

/* Each call may fail; n of them are made. */
static void
save_with_failures(int calls)
{
    const uint64_t old[] = {1, 2}, fresh[] = {3};
    int r = -1;
    int n;

    for (n = 0; r < 0; n++) {
        uint64_t got[8];

        assert_in_range(n, 0, calls);
        calls_left = n;
        r = epoch_save_keys(dir, "v", "p", fresh, 1);
        assert_true(r == 0 || r == -EIO);
        calls_left = -1;
        if (epoch_load_keys(dir, "v", "p", got, 8) == 2)
            assert_keys(old, 2);
        else
            assert_keys(fresh, 1);
    }
    assert_int_equal(n, calls + 1);
    assert_keys(fresh, 1);
}

static void
test_epoch_failed_save_leaves_the_old_keys_or_the_new(void **state)
{
    const uint64_t old[] = {1, 2};

    (void)state;
    assert_int_equal(epoch_save_keys(dir, "v", "p", old, 2), 0);
    save_with_failures(3); /* sync before reading, write, sync */
}

/* Its keys are read, and the file is another one from the next save on. */
static void
test_epoch_keys_of_the_first_release(void **state)
{
    const uint64_t old[] = {1, 2};

    (void)state;
    put_file("v.p.keys", "");
    assert_keys(NULL, 0);
    put_file("v.p.keys", "0000000000000001\n0000000000000002\n");
    assert_keys(old, 2);
    save_with_failures(8); /* sync, 2 x (write, sync), sync, rename, sync */
}

/* So it works on a full disk. */
static void
test_epoch_saved_keys_need_no_more_room(void **state)
{
    uint64_t keys[1000];
    struct stat before, after;

    (void)state;
    for (size_t i = 0; i < 1000; i++)
        keys[i] = UINT64_MAX - i;
    assert_int_equal(epoch_save_keys(dir, "v", "p", keys, 1), 0);
    assert_int_equal(stat(in_dir("v.p.keys"), &before), 0);
    assert_true(before.st_blocks * 512 >= before.st_size);
    for (size_t i = 0; i < 3; i++)
        assert_int_equal(epoch_save_keys(dir, "v", "p", keys, 1000 - i), 0);
    assert_int_equal(stat(in_dir("v.p.keys"), &after), 0);
    assert_int_equal(after.st_ino, before.st_ino);
    assert_int_equal(after.st_size, before.st_size);
}

static void
test_epoch_too_many_keys_are_told(void **state)
{
    const uint64_t keys[] = {1, 2, 3};
    uint64_t got[3] = {0};

    (void)state;
    assert_int_equal(epoch_save_keys(dir, "v", "p", keys, 3), 0);
    assert_int_equal(epoch_load_keys(dir, "v", "p", got, 2), -E2BIG);
    assert_int_equal(got[2], 0);
    assert_int_equal(epoch_load_keys(dir, "v", "p", got, 3), 3);
}

static void
test_epoch_damaged_keys_are_told(void **state)
{
    static const char *const damaged[] = {"x",
                                          "de7000100200000\n",
                                          "de70001002000003",
                                          "DE70001002000003\n",
                                          "de70001002000003\n\n",
                                          "detour-keys 1 00000000\n"};
    uint64_t got[4];

    (void)state;
    for (size_t i = 0; i < sizeof(damaged) / sizeof(*damaged); i++) {
        put_file("v.p.keys", damaged[i]);
        assert_int_equal(epoch_load_keys(dir, "v", "p", got, 4), -EUCLEAN);
    }
    assert_int_equal(truncate(in_dir("v.p.keys"), 0), 0);
    assert_int_equal(truncate(in_dir("v.p.keys"), 40960), 0); /* zeros */
    assert_int_equal(epoch_load_keys(dir, "v", "p", got, 4), -EUCLEAN);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, make_dir, remove_dir)

int
main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_epoch_first_is_random_and_then_counts),
        TEST(test_epoch_first_is_far_from_the_end),
        TEST(test_epoch_goes_round_after_the_largest),
        TEST(test_epoch_is_on_disk_before_it_is_given_out),
        TEST(test_epoch_that_did_not_reach_the_disk_is_not_given_out),
        TEST(test_epoch_failed_draw_leaves_the_last_one),
        TEST(test_epoch_empty_file_is_a_crash_before_the_first),
        TEST(test_epoch_damaged_file_is_told),
        TEST(test_epoch_names_stay_in_their_folder),
        TEST(test_epoch_missing_folder_is_told),
        TEST(test_epoch_processes_never_get_the_same),
        TEST(test_epoch_keys_survive),
        TEST(test_epoch_failed_save_leaves_the_old_keys_or_the_new),
        TEST(test_epoch_keys_of_the_first_release),
        TEST(test_epoch_saved_keys_need_no_more_room),
        TEST(test_epoch_too_many_keys_are_told),
        TEST(test_epoch_damaged_keys_are_told),
    };

    return cmocka_run_group_tests_name("epoch", tests, NULL, NULL);
}
