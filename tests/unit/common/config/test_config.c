/* SPDX-License-Identifier: BSD-3-Clause */
/* The configuration file: what is read, and that every mistake is told. */
#include "tests/unit/common/config/config_files.h"
#include "tests/unit/skip.h"

/* ---- what is read -------------------------------------------------------- */

static void
test_config_short_file_has_the_defaults(void **state)
{
    struct config *c = load(GOOD);
    const struct config_lun *l;

    (void)state;
    if (!c)
        fail_msg("%s", told);
    assert_string_equal(c->cluster_name, "prod");
    assert_int_equal(c->cluster_number, 7);
    assert_string_equal(c->statedir, "/var/lib/detour");
    assert_string_equal(c->rundir, dir);
    assert_null(c->crl);
    assert_int_equal(c->nluns, 1);
    l = config_lun(c, "vm1");
    assert_non_null(l);
    assert_null(config_lun(c, "vm2"));
    assert_int_equal(l->fence, CONFIG_FENCE_PR);
    assert_true(l->path_fence);
    assert_int_equal(l->timers.quiesce_time, TIMERS_QUIESCE_TIME_MS);
    assert_int_equal(l->reserve, CONFIG_RESERVE_AUTO);
    assert_int_equal(l->driver, CONFIG_DRIVER_AUTO);
    assert_false(l->readonly);
    assert_null(l->wwid);
    assert_null(l->initiator);
    assert_int_equal(l->nhosts, 2);
    assert_int_equal(l->timers.probe_interval, TIMERS_PROBE_INTERVAL_MS);
    assert_int_equal(l->timers.queue_limit, TIMERS_QUEUE_LIMIT_MS);
    assert_int_equal(l->timers.failback_max, TIMERS_FAILBACK_MAX_MS);
    assert_int_equal(l->connections, TIMERS_CONNECTIONS);
    assert_int_equal(l->standby_peers, TIMERS_STANDBY_PEERS);
    assert_int_equal(l->switch_limit, TIMERS_SWITCH_LIMIT);
    assert_int_equal(l->slow_factor, TIMERS_SLOW_FACTOR);
    assert_int_equal(l->timers.slow_least, TIMERS_SLOW_LEAST_MS);
    assert_int_equal(l->timers.slow_window, TIMERS_SLOW_WINDOW_MS);
    assert_false(l->redirect_when_slow);
    config_destroy(c);
}

static void
test_config_hosts_have_addresses_and_ports(void **state)
{
    struct config *c = load(GOOD);
    const struct config_host *a, *b;

    (void)state;
    assert_non_null(c);
    a = config_host(c, "a");
    b = config_host(c, "b");
    assert_ptr_equal(c->self, a);
    assert_int_equal(a->naddresses, 2);
    assert_string_equal(a->addresses[0], "10.0.0.1");
    assert_string_equal(a->addresses[1], "fd00::1");
    assert_int_equal(a->port, CONFIG_DEFAULT_PORT);
    assert_int_equal(b->number, 2);
    assert_int_equal(b->port, 4000);
    assert_null(config_host(c, "c"));
    config_destroy(c);
}

static void
test_config_lun_takes_every_key(void **state)
{
    struct config *c =
        load(HEAD "[lun vm-1.x_y]\n"
                  "device = iscsi://10.0.0.9:3260,10.0.1.9/iqn.2001-04.x:y/1\n"
                  "wwid = naa.6001405\nfence = drain\nreadonly = yes\n"
                  "driver = Nbd\nreserve = Manual\n"
                  "hosts = b\nchap_user = u\nchap_secret_file = $/key\n"
                  "initiator = iqn.2001-04.com.example:me\n"
                  "probe_interval = 100ms\nprobe_timeout = 300ms\n"
                  "io_timeout = 2s\nlink_timeout = 400ms\nopen_timeout = 3s\n"
                  "standby_interval = 500ms\nfailback_after = 1m\n"
                  "failback_max = 2m\nfailback_jitter = 0\n"
                  "queue_limit = 30s\nstandby_peers = 1\nconnections = 3\n"
                  "requests_per_connection = 64\nswitch_limit = 60\n"
                  "redirect_when_slow = on\nslow_factor = 4\n"
                  "slow_least = 30ms\nslow_window = 2s\n");
    const struct config_lun *l;

    (void)state;
    if (!c)
        fail_msg("%s", told);
    l = config_lun(c, "vm-1.x_y");
    assert_int_equal(l->fence, CONFIG_FENCE_DRAIN);
    assert_int_equal(l->reserve, CONFIG_RESERVE_MANUAL);
    assert_int_equal(l->driver, CONFIG_DRIVER_NBD);
    assert_true(l->readonly);
    assert_string_equal(l->wwid, "naa.6001405");
    assert_string_equal(l->chap_user, "u");
    assert_string_equal(l->initiator, "iqn.2001-04.com.example:me");
    assert_int_equal(l->nhosts, 1);
    assert_false(config_lun_has(l, config_host(c, "a")));
    assert_true(config_lun_has(l, config_host(c, "b")));
    assert_int_equal(l->timers.probe_interval, 100);
    assert_int_equal(l->timers.probe_timeout, 300);
    assert_int_equal(l->timers.io_timeout, 2000);
    assert_int_equal(l->timers.link_timeout, 400);
    assert_int_equal(l->timers.open_timeout, 3000);
    assert_int_equal(l->timers.standby_interval, 500);
    assert_int_equal(l->timers.failback_after, 60000);
    assert_int_equal(l->timers.failback_max, 120000);
    assert_int_equal(l->timers.failback_jitter, 0);
    assert_int_equal(l->timers.queue_limit, 30000);
    assert_int_equal(l->standby_peers, 1);
    assert_int_equal(l->connections, 3);
    assert_int_equal(l->requests_per_connection, 64);
    assert_int_equal(l->switch_limit, 60);
    assert_true(l->redirect_when_slow);
    assert_int_equal(l->slow_factor, 4);
    assert_int_equal(l->timers.slow_least, 30);
    assert_int_equal(l->timers.slow_window, 2000);
    config_destroy(c);
}

static void
test_config_someone_always_stands_by(void **state)
{
    struct config *c = load(HEAD LUN "standby_peers = 0\n");

    (void)state;
    assert_non_null(c);
    assert_int_equal(c->luns[0].standby_peers, 1);
    config_destroy(c);
}

static void
test_config_initiator_is_made_of_names(void **state)
{
    struct config *c = load(HEAD "[lun v]\ndevice = iscsi://1.2.3.4/iqn.x/0\n");

    (void)state;
    assert_non_null(c);
    assert_string_equal(c->luns[0].initiator, "iqn.2026-11.detour:prod:a");
    config_destroy(c);
}

static void
test_config_list_goes_on_after_a_comma(void **state)
{
    struct config *c = load(
        HEAD LUN "hosts = a,\n    # the other one\n\n  b\n  fence = drain\n");

    (void)state;
    if (!c)
        fail_msg("%s", told);
    assert_int_equal(c->luns[0].nhosts, 2);
    assert_int_equal(c->luns[0].fence, CONFIG_FENCE_DRAIN);
    config_destroy(c);
}

static void
test_config_list_goes_on_with_a_bracket(void **state)
{
    (void)state;
    assert_good(HEAD "[lun vm1]\ndevice = iscsi://[fd00::1]:3260,\n"
                     "    [fd00::2]:3260/iqn.2026-11.example:vmstore/1\n"
                     "  [lun vm2]\ndevice = /dev/x\n");
}

static void
test_config_comments_and_a_missing_newline_are_fine(void **state)
{
    (void)state;
    assert_good("\xEF\xBB\xBF; first\n# second\n\n" HEAD
                "  [lun vm1]  \r\ndevice = /dev/x ; third\r\n readonly = no");
}

/* With a folder that lacks its certificates, and that must be all. */
static void
test_config_example_lacks_only_its_files(void **state)
{
    static const char folder[] = "/etc/detour";
    char text[4096], *hit;
    FILE *f = fopen("deploy/examples/detour.conf", "r");

    (void)state;
    if (!f)
        skip_because("needs the top of the source as its directory");
    text[fread(text, 1, sizeof(text) - 1, f)] = '\0';
    fclose(f);
    while ((hit = strstr(text, folder))) {
        *hit = '$'; /* what load() puts the test's folder for */
        memmove(hit + 1, hit + strlen(folder),
                strlen(hit + strlen(folder)) + 1);
    }
    assert_null(load(text));
    if (lines_told() != 4)
        fail_msg("%s", told);
    for (const char *line = told; *line; line = strchr(line, '\n') + 1)
        if (!strstr(line, ": No such file or directory\n"))
            fail_msg("%s", told);
}

/* ---- mistakes ------------------------------------------------------------ */

static void
test_config_missing_file_says_so(void **state)
{
    char text[256] = "";
    FILE *f = fmemopen(text, sizeof(text), "w");

    (void)state;
    assert_null(config_load("/nonexistent/detour.conf", f));
    assert_int_equal(errno, ENOENT);
    fclose(f);
    assert_string_equal(
        text, "/nonexistent/detour.conf: No such file or directory\n");
}

static void
test_config_folder_is_no_file(void **state)
{
    char text[256] = "";
    FILE *f = fmemopen(text, sizeof(text), "w");

    (void)state;
    assert_null(config_load("/", f));
    assert_int_equal(errno, EISDIR);
    fclose(f);
    assert_non_null(strstr(text, "directory"));
}

static void
test_config_every_mistake_is_told_with_its_line(void **state)
{
    (void)state;
    assert_null(load("[cluster]\nname = a b\nnumber = 5000\n"
                     "[host a]\nnumber = 0\naddress = a.example\nfoo = 1\n"
                     "[self]\nhost = z\n"
                     "[lun x]\ndevice = disk\nprobe_interval = 5\n"
                     "[host b]\nnumber = 2\naddress = 10.0.0.2\n"));
    assert_int_equal(errno, EINVAL);
    assert_non_null(strstr(told, "conf:2: name: one word"));
    assert_non_null(strstr(told, "conf:3: number: is not a number"));
    assert_non_null(strstr(told, "conf:5: number: is not a number"));
    assert_non_null(strstr(told, "conf:6: address: entry 1 is not"));
    assert_non_null(strstr(told, "conf:7: no such key in [host]"));
    assert_non_null(strstr(told, "conf:9: host: the name matches no [host"));
    assert_non_null(strstr(told, "conf:8: [self]: ca is missing"));
    assert_non_null(strstr(told, "conf:8: [self]: cert is missing"));
    assert_non_null(strstr(told, "conf:8: [self]: key is missing"));
    assert_non_null(strstr(told, "conf:11: device: is neither"));
    assert_non_null(
        strstr(told, "conf:12: probe_interval: needs a unit: ms, s or m"));
    assert_int_equal(lines_told(), 11);
}

static void
test_config_mistakes_of_form(void **state)
{
    static const struct mistake m[] = {
        {"x = 1\n" GOOD, 1, "key is outside any section"},
        {GOOD "nonsense\n", 19, "neither [SECTION] nor KEY = VALUE"},
        {GOOD "wwid =\n", 19, "the value is missing"},
        {GOOD "[lun b\nx = 1\n", 19, "ends with ']'"},
        {GOOD "[]\n", 19, "a section is"},
        {GOOD "[lun a b]\n", 19, "a section is"},
        {GOOD "[disk a]\n", 19, "no such section"},
        {GOOD "[lun vm1]\ndevice = /dev/y\n", 19, "as in line 17"},
        {GOOD "device = /dev/y\n", 19, "second time, first in line 18"},
        {GOOD "hosts = a,\n", 19, "nothing between two commas"},
        {GOOD "hosts = a,,b\n", 19, "nothing between two commas"},
        {GOOD "hosts = a,\nfence = pr\n", 19, "nothing between"},
    };

    (void)state;
    ASSERT_MISTAKES(m);
}

static void
test_config_nul_is_told(void **state)
{
    static const char text[] = "[cluster]\nna\0me = x\n";
    size_t len;
    FILE *f;

    (void)state;
    put_file("nul", text, sizeof(text) - 1, 0644);
    free(told);
    f = open_memstream(&told, &len);
    assert_null(config_load(path_in_dir("nul"), f));
    fclose(f);
    assert_non_null(strstr(told, "nul:2: contains a NUL"));
}

static void
test_config_mistakes_of_sections(void **state)
{
    static const struct mistake m[] = {
        {HOST_A HOST_B SELF LUN, 0, "there is no [cluster]"},
        {CLUSTER HOST_A HOST_B LUN, 0, "there is no [self]"},
        {HEAD, 0, "there is no [lun NAME]"},
        {GOOD "[cluster x]\nname = y\nnumber = 1\n", 19, "takes no name"},
        {GOOD "[lun]\ndevice = /dev/y\n", 19, "a name is 1 to 63"},
        {GOOD "[lun a/b]\ndevice = /dev/y\n", 19, "a name is 1 to 63"},
        {GOOD "[lun -b]\ndevice = /dev/y\n", 19, "a name is 1 to 63"},
        {GOOD "[lun ..]\ndevice = /dev/y\n", 19, "a name is 1 to 63"},
        {GOOD "[lun b]\n", 19, "[lun]: device is missing"},
        {GOOD "[lun b]\ndevice = /dev/mapper/x\n", 20,
         "used by the LUN in line 17"},
        {"[cluster]\nname = a/b\nnumber = 1\n" HOST_A HOST_B SELF LUN, 2,
         "name: is not a valid name"},
        {"[cluster]\nname = a\n" HOST_A HOST_B SELF LUN, 1,
         "number is missing"},
    };

    (void)state;
    ASSERT_MISTAKES(m);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_config_short_file_has_the_defaults),
        cmocka_unit_test(test_config_hosts_have_addresses_and_ports),
        cmocka_unit_test(test_config_lun_takes_every_key),
        cmocka_unit_test(test_config_someone_always_stands_by),
        cmocka_unit_test(test_config_initiator_is_made_of_names),
        cmocka_unit_test(test_config_list_goes_on_after_a_comma),
        cmocka_unit_test(test_config_list_goes_on_with_a_bracket),
        cmocka_unit_test(test_config_comments_and_a_missing_newline_are_fine),
        cmocka_unit_test(test_config_example_lacks_only_its_files),
        cmocka_unit_test(test_config_missing_file_says_so),
        cmocka_unit_test(test_config_folder_is_no_file),
        cmocka_unit_test(test_config_every_mistake_is_told_with_its_line),
        cmocka_unit_test(test_config_mistakes_of_form),
        cmocka_unit_test(test_config_nul_is_told),
        cmocka_unit_test(test_config_mistakes_of_sections),
    };

    return cmocka_run_group_tests_name("config", tests, make_files,
                                       remove_files);
}
