/* SPDX-License-Identifier: BSD-3-Clause */
/* The proxy's answers are complete, or fail. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "proxy/share/share.h"
#include "proxy/status.h"

static struct config_host host = {.name = (char *)"a", .number = 1};
static const struct config_host *members[] = {&host};
static struct config_lun lun = {
    .hosts = members,
    .nhosts = 1,
    .name = (char *)"vm1",
    .device = (char *)"/dev/null/none",
    .fence = CONFIG_FENCE_DRAIN,
    .timers = {.probe_interval = 1000, .probe_timeout = 1000},
};
static struct config config = {.hosts = &host, .nhosts = 1, .self = &host};
static char directory[] = "/tmp/detour-status-XXXXXX";
static struct share *share;
static struct server server = {.config = &config,
                               .shares = &share,
                               .nshares = 1,
                               .lock = PTHREAD_MUTEX_INITIALIZER};

/* The allocation that brings it to 0 fails. */
static thread_local int countdown;

static void *
failing_malloc(size_t size)
{
    return --countdown == 0 ? nullptr : malloc(size);
}

static int
set_up(void **)
{
    config.rundir = config.statedir = mkdtemp(directory);
    json_set_alloc_funcs(failing_malloc, free);
    status_init();
    share = config.rundir ? share_create(&config, &lun) : nullptr;
    return share ? 0 : -1;
}

static int
tear_down(void **)
{
    char command[100];

    share_stop(share, 0);
    share_destroy(share);
    snprintf(command, sizeof command, "rm -r %s", directory);
    return system(command);
}

static void
test_status_without_memory_fails(void **)
{
    for (int nth = 1;; nth++) {
        json_auto_t *reply = nullptr;
        unsigned code;
        bool failed;

        countdown = nth;
        code = status_handle(&server, "GET", "/status", nullptr, &reply);
        failed = countdown <= 0;
        countdown = 0;
        assert_int_equal(code, failed ? 500 : 200);
        if (failed)
            continue;
        assert_int_equal(json_array_size(json_object_get(reply, "luns")), 1);
        return;
    }
}

static void
test_report_of_writes_without_memory_is_empty(void **)
{
    char text[EXPORT_NAME_MAX + 1];
    int nth = 0;

    do {
        countdown = ++nth;
        status_writes(&server, "vm1", text);
        assert_true(countdown > 0 || !text[0]);
    } while (countdown <= 0);
    countdown = 0;
    assert_non_null(strstr(text, "\"sessions\":[]"));
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_status_without_memory_fails),
        cmocka_unit_test(test_report_of_writes_without_memory_is_empty),
    };

    cmocka_set_message_output(CM_OUTPUT_TAP);
    return cmocka_run_group_tests(tests, set_up, tear_down);
}
