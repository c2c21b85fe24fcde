/* SPDX-License-Identifier: BSD-3-Clause */
/* The state files of the block devices, written by a child of the test. */
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/clock.h"
#include "common/file/device_record.h"

static char root[256];

/* Creates a file below root, and its directories. */
static void
put(const char *name, const char *text)
{
    char path[512];
    FILE *f;

    snprintf(path, sizeof path, "%s/%s", root, name);
    for (char *p = path + strlen(root) + 1; (p = strchr(p, '/')); *p++ = '/') {
        *p = '\0';
        mkdir(path, 0755);
    }
    f = fopen(path, "we");
    assert_non_null(f);
    fputs(text, f);
    fclose(f);
}

/* Returns when the child has written the record twice. */
static pid_t
start_writer(const char *driver, const char *disk, const char *state)
{
    struct device_record r = {"vmstore", driver, "", DEVICE_WAITING,
                              "\xff",    0,      0};
    pid_t pid = fork();
    int status, held = -1;

    if (pid == 0) {
        if (device_record_write(root, &r, &held) < 0)
            _exit(1);
        r.disk = disk;
        r.state = state;
        if (device_record_write(root, &r, &held) == 0)
            raise(SIGSTOP);
        _exit(1);
    }
    assert_int_equal(waitpid(pid, &status, WUNTRACED), pid);
    assert_true(WIFSTOPPED(status));
    return pid;
}

static void
kill_writer(pid_t pid)
{
    kill(pid, SIGKILL);
    waitpid(pid, NULL, 0);
}

/* NULL: no device is listed. */
static void
expect_state(const char *state)
{
    json_t *list = device_record_list(root, root);

    assert_non_null(list);
    assert_int_equal(json_array_size(list), state ? 1 : 0);
    if (state)
        assert_string_equal(json_string_value(json_object_get(
                                json_array_get(list, 0), "state")),
                            state);
    json_decref(list);
}

static int
make_root(void **state)
{
    const char *tmp = getenv("TMPDIR");

    (void)state;
    snprintf(root, sizeof root, "%s/record.XXXXXX", tmp ? tmp : "/tmp");
    return mkdtemp(root) ? 0 : -1;
}

static void
test_nbd_device_without_its_process_is_unattended(void **state)
{
    pid_t pid = start_writer("nbd", "nbd1000", DEVICE_SERVING);

    (void)state;
    put("sys/block/nbd1000/backend", "detour/vmstore\n");
    expect_state(DEVICE_SERVING);
    kill_writer(pid);
    expect_state(DEVICE_UNATTENDED);
    put("sys/block/nbd1000/backend", "detour/other\n");
    expect_state(NULL);
}

static void
test_ublk_device_is_listed_only_while_it_exists(void **state)
{
    (void)state;
    kill_writer(start_writer("ublk", "ublkb0", DEVICE_SERVING));
    put("run/detour/ublkb0", "DETOUR_DEVICE=detour/vmstore\n");
    expect_state(NULL);
    put("sys/block/ublkb0/size", "8\n");
    expect_state(DEVICE_UNATTENDED);
    device_record_remove(root, "vmstore");
    expect_state(NULL);
}

static void
test_disconnected_device_stays_so_without_its_process(void **state)
{
    (void)state;
    put("sys/block/nbd1000/backend", "detour/vmstore\n");
    kill_writer(start_writer("nbd", "nbd1000", DEVICE_DISCONNECTED));
    expect_state(DEVICE_DISCONNECTED);
}

static void
test_damaged_records_are_left_out(void **state)
{
    (void)state;
    put("device-empty.json", "");
    put("device-cut.json", "{\"name\": \"cut\", \"dri");
    put("device-types.json", "{\"name\": 7}");
    expect_state(NULL);
}

static bool
is_blocked(pid_t server, uint64_t unserved_ms)
{
    const struct device_record r = {
        "vmstore", "nbd", "nbd1000", DEVICE_SERVING, "", server, unserved_ms};
    json_auto_t *list = NULL;
    int held = -1;

    put("sys/block/nbd1000/backend", "detour/vmstore\n");
    assert_int_equal(device_record_write(root, &r, &held), 0);
    close(held);
    list = device_record_list(root, root);
    return json_is_true(json_object_get(json_array_get(list, 0), "blocked"));
}

static void
test_device_without_a_server_is_blocked(void **state)
{
    pid_t server = start_writer("nbd", "nbd1000", DEVICE_SERVING);

    (void)state;
    assert_false(is_blocked(server, 0));
    kill_writer(server);
    assert_true(is_blocked(server, 0));
    assert_false(is_blocked(0, clock_real_ms()));
    assert_true(is_blocked(0, clock_real_ms() - 6000));
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(test_device_without_a_server_is_blocked,
                               make_root),
        cmocka_unit_test_setup(
            test_nbd_device_without_its_process_is_unattended, make_root),
        cmocka_unit_test_setup(test_ublk_device_is_listed_only_while_it_exists,
                               make_root),
        cmocka_unit_test_setup(
            test_disconnected_device_stays_so_without_its_process, make_root),
        cmocka_unit_test_setup(test_damaged_records_are_left_out, make_root),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
