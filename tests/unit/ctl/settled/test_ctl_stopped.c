/* SPDX-License-Identifier: BSD-3-Clause */
/* detourctl settled reads the state files that the plugin writes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "ctl/settled/ctl_stopped.h"
#include "common/file/state.h"

static char dir[32], path[PATH_MAX];

static int
set_up(void **state)
{
    (void)state;
    snprintf(dir, sizeof dir, "/tmp/detour-stopped.XXXXXX");
    assert_non_null(mkdtemp(dir));
    snprintf(path, sizeof path, "%s/disk.vm", dir);
    return 0;
}

static int
tear_down(void **state)
{
    (void)state;
    unlink(path);
    return rmdir(dir);
}

static void
save(bool local, const char *peer)
{
    static struct state s;
    char err[300];
    struct state_file *f =
        state_open(dir, "disk", "vm", 0, &s, err, sizeof err);

    assert_non_null(f);
    s.local = local;
    s.npeers = peer != NULL;
    snprintf(s.peers[0], sizeof s.peers[0], "%s", peer ? peer : "");
    assert_int_equal(state_save(f, &s), 0);
    state_close(f);
}

static size_t
count(struct ctl c, time_t booted)
{
    json_t *lines = ctl_stopped(&c, dir, booted);
    size_t n = json_array_size(lines);

    assert_non_null(lines);
    json_decref(lines);
    return n;
}

static void
test_stopped_counts_while_it_names_a_host(void **state)
{
    (void)state;
    save(true, NULL);
    assert_int_equal(count((struct ctl){0}, 0), 1);
    save(false, "b");
    assert_int_equal(count((struct ctl){0}, 0), 1);
    save(false, NULL);
    assert_int_equal(count((struct ctl){0}, 0), 0);
}

static void
test_stopped_counts_only_for_its_lun_and_client(void **state)
{
    (void)state;
    save(true, NULL);
    assert_int_equal(count((struct ctl){.lun = "disk", .client = "vm"}, 0), 1);
    assert_int_equal(count((struct ctl){.lun = "dis"}, 0), 0);
    assert_int_equal(count((struct ctl){.client = "m"}, 0), 0);
}

static void
test_stopped_before_a_reboot_counts_only_for_peers(void **state)
{
    (void)state;
    save(true, NULL);
    assert_int_equal(count((struct ctl){0}, time(NULL) + 60), 0);
    save(false, "b");
    assert_int_equal(count((struct ctl){0}, time(NULL) + 60), 1);
}

static void
test_stopped_with_a_damaged_file_counts(void **state)
{
    FILE *f = fopen(path, "we");

    (void)state;
    fputs("detour-state 7 00000000\n{", f);
    fclose(f);
    assert_int_equal(count((struct ctl){0}, 0), 1);
}

#define T(test) cmocka_unit_test_setup_teardown(test, set_up, tear_down)

int
main(void)
{
    const struct CMUnitTest tests[] = {
        T(test_stopped_counts_while_it_names_a_host),
        T(test_stopped_counts_only_for_its_lun_and_client),
        T(test_stopped_before_a_reboot_counts_only_for_peers),
        T(test_stopped_with_a_damaged_file_counts),
    };

    cmocka_set_message_output(CM_OUTPUT_TAP);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
