/* SPDX-License-Identifier: BSD-3-Clause */
/* The configuration: what each section takes and refuses. */
#include <sys/utsname.h>

#include "tests/unit/common/config/config_files.h"

/* ---- [self] -------------------------------------------------------------- */

static const char *host_name = "";

int __wrap_uname(struct utsname *machine);

int
__wrap_uname(struct utsname *machine)
{
    snprintf(machine->nodename, sizeof machine->nodename, "%s", host_name);
    return 0;
}

#define NAMELESS                                                               \
    "[self]\nca = $/ca\ncert = $/cert\nkey = $/key\n" CLUSTER HOST_A LUN       \
    "[host b.east]\nnumber = 2\naddress = 10.0.0.2\n"                          \
    "[host b.west]\nnumber = 3\naddress = 10.0.0.3\n"                          \
    "[host c.east]\nnumber = 4\naddress = 10.0.0.4\n"

static void
assert_self(const char *name, const char *text, unsigned number)
{
    struct config *c;

    host_name = name;
    c = load(text);
    assert_non_null(c);
    assert_int_equal(c->self->number, number);
    config_destroy(c);
}

static void
test_config_self_defaults_to_the_host_name(void **state)
{
    (void)state;
    assert_self("a", NAMELESS, 1);
    assert_self("A.example.org", NAMELESS, 1);
    assert_self("b.west", NAMELESS, 3);
    assert_self("c", NAMELESS, 4);
    assert_self("b", GOOD, 1);
}

static void
test_config_self_is_never_guessed(void **state)
{
    (void)state;
    host_name = "b";
    assert_mistake(NAMELESS, 1, "matches more than one");
    host_name = "c.west";
    assert_mistake(NAMELESS, 1, "'c.west' matches no");
    host_name = "ab";
    assert_mistake(NAMELESS, 1, "'ab' matches no");
}

/* ---- [health] ------------------------------------------------------------ */

static void
test_config_health_need_not_be_there(void **state)
{
    struct config *c = load(GOOD);

    (void)state;
    assert_non_null(c);
    assert_int_equal(c->health.at.naddresses, 0);
    assert_int_equal(c->health.at.port, CONFIG_HEALTH_PORT);
    assert_int_equal(c->health.redirect_alarm, TIMERS_REDIRECT_ALARM_MS);
    assert_null(c->health.group);
    assert_null(c->health.cert);
    config_destroy(c);
}

static void
test_config_health_takes_every_key(void **state)
{
    struct config *c =
        load(GOOD "[health]\naddress = 127.0.0.1, ::1\nport = 80\n"
                  "group = detour\nca = $/ca\ncert = $/cert\nkey = $/key\n"
                  "client_certificates = yes\nredirect_alarm = 0\n");

    (void)state;
    if (!c)
        fail_msg("%s", told);
    assert_int_equal(c->health.at.naddresses, 2);
    assert_string_equal(c->health.at.addresses[1], "::1");
    assert_int_equal(c->health.at.port, 80);
    assert_string_equal(c->health.group, "detour");
    assert_string_equal(c->health.ca + strlen(dir), "/ca");
    assert_string_equal(c->health.key + strlen(dir), "/key");
    assert_true(c->health.client_certificates);
    assert_int_equal(c->health.redirect_alarm, 0);
    config_destroy(c);
}

static void
test_config_mistakes_of_health(void **state)
{
    static const struct mistake m[] = {
        {GOOD "[health]\ncert = $/cert\n", 19,
         "cert and key must be set together"},
        {GOOD "[health]\nclient_certificates = yes\n", 20, "only with cert"},
        {GOOD "[health]\naddress = here\n", 20, "not an IPv4 or IPv6 address"},
        {GOOD "[health]\nname = x\n", 20, "no such key"},
        {GOOD "[health x]\n", 19, "takes no name"},
    };

    (void)state;
    ASSERT_MISTAKES(m);
}

/* The others' keys are closed to detour-health, and its own are nothing to
 * them. */
static void
test_config_health_looks_at_its_own_files_only(void **state)
{
#define CLOSED                                                                 \
    CLUSTER HOST_A HOST_B                                                      \
        "[self]\nhost = a\nca = $/ca\ncert = $/cert\nkey = $/none\n" LUN
#define NO_KEY GOOD "[health]\ncert = $/cert\nkey = $/none\n"

    (void)state;
    assert_mistake(CLOSED, 15, "No such file");
    assert_good(NO_KEY);
    loader = config_load_health;
    assert_good(CLOSED);
    assert_mistake(NO_KEY, 21, "No such file");
    loader = config_load;
}

/* Nor is any file to those who only want to know what it says. */
static void
test_config_text_looks_at_no_files(void **state)
{
#define NO_SECRET                                                              \
    HEAD "[lun v]\ndevice = iscsi://1.2.3.4/iqn.2001-04.x:y/0\n"               \
         "chap_user = u\nchap_secret_file = $/none\n"

    (void)state;
    assert_mistake(NO_SECRET, 20, "No such file");
    loader = config_load_text;
    assert_good(CLOSED);
    assert_good(NO_KEY);
    assert_good(NO_SECRET);
    assert_mistake(GOOD "reserve = yes\n", 19, "not auto, manual or never");
    assert_mistake(GOOD "driver = loop\n", 19, "not auto, nbd or ublk");
    assert_mistake(GOOD "fence = none\n", 19, "neither pr nor drain");
    loader = config_load;
}

static void
test_config_mistakes_of_hosts(void **state)
{
#define HOST_C(lines) GOOD "[host c]\n" lines
    static const struct mistake m[] = {
        {HOST_C("number = 2\naddress = 10.0.0.3\n"), 20, "the host in line 7"},
        {HOST_C("number = 3\naddress = fd00::1\n"), 21, "the host in line 4"},
        {HOST_C("number = 3\naddress = FD00:0::1\n"), 21, "the host in line 4"},
        {HOST_C("number = 3\naddress = ::3, 0::3\n"), 21, "entry 2 repeats"},
        {HOST_C("number = 4096\naddress = 10.0.0.3\n"), 20, "from 1 to 4095"},
        {HOST_C("number = -1\naddress = 10.0.0.3\n"), 20, "from 1 to 4095"},
        {HOST_C("number = 4294967299\naddress = 10.0.0.3\n"), 20, "from 1 to"},
        {HOST_C("number = 3\naddress = 10.0.0\n"), 21, "not an IPv4 or IPv6"},
        {HOST_C("number = 3\naddress = fe80::1%eth0\n"), 21, "not an IPv4 or"},
        {HOST_C("number = 3\n"), 19, "address is missing"},
        {HOST_C("number = 3\naddress = 10.0.0.3\nport = 65536\n"), 22,
         "from 1 to 65535"},
        {GOOD "hosts = a, c\n", 19, "hosts: entry 2 matches no [host"},
        {GOOD "hosts = a, a\n", 19, "entry 2 repeats a host"},
    };

    (void)state;
    ASSERT_MISTAKES(m);
    assert_good(HOST_C("number = 3\naddress = 10.0.0.1\nport = 1\n"));
}

static void
test_config_mistakes_of_values(void **state)
{
#define CHAP GOOD "chap_user = u\nchap_secret_file = $/secret\n"
    static const struct mistake m[] = {
        {GOOD "fence = none\n", 19, "neither pr nor drain"},
        {GOOD "readonly = maybe\n", 19, "neither yes nor no"},
        {GOOD "io_timeout = 1\n", 19, "needs a unit"},
        {GOOD "io_timeout = 1 x\n", 19, "is not a time"},
        {GOOD "io_timeout = s\n", 19, "is not a time"},
        {GOOD "failback_max = 1441m\n", 19, "is not between"},
        {GOOD "failback_max = 4294967295m\n", 19, "is not between"},
        {GOOD "connections = 0\n", 19, "from 1 to 16"},
        {GOOD "connections = 2x\n", 19, "from 1 to 16"},
        {HEAD "[lun v]\ndevice = disk\n", 18, "is neither /dev/"},
        {HEAD "[lun v]\ndevice = /dev/detour/v\n", 18, "that detour provides"},
        {HEAD "[lun v]\ndevice = iscsi://san.example/iqn.x/0\n", 18,
         "device: "},
        {HEAD "[lun v]\ndevice = iscsi://1.2.3.4/iqn.x\n", 18, "device: "},
        {GOOD "initiator = iqn.2001-04.x:y\n", 19, "only with an iscsi://"},
        {HEAD "[lun v]\ndevice = iscsi://1.2.3.4/iqn.x/0\nchap_user = u\n", 17,
         "must be set together"},
        {HEAD "[lun v]\ndevice = iscsi://1.2.3.4/iqn.x/0\ninitiator = me\n", 19,
         "not an iSCSI name"},
    };

    (void)state;
    ASSERT_MISTAKES(m);
    assert_null(load(CHAP));
    assert_int_equal(lines_told(), 2);
}

static void
test_config_timers_that_do_not_fit(void **state)
{
    static const struct mistake m[] = {
        {GOOD "probe_interval = 49ms\n", 19, "at least 50ms"},
        {GOOD "probe_interval = 376ms\n", 17, "twice probe_interval"},
        {GOOD "probe_timeout = 499ms\n", 19, "twice probe_interval"},
        {GOOD "io_timeout = 749ms\n", 19, "at least probe_timeout"},
        {GOOD "link_timeout = 199ms\n", 19, "at least 200ms"},
        {GOOD "open_timeout = 1999ms\n", 19, "twice link_timeout"},
        {GOOD "standby_interval = 30001ms\n", 19, "at most 30s"},
        {GOOD "failback_max = 9s\n", 19, "at least failback_after"},
        {GOOD "queue_limit = 5999ms\n", 19, "leave room for"},
        {GOOD "slow_least = 750ms\n", 19, "less than probe_timeout"},
        {GOOD "slow_window = 999ms\n", 19, "four times probe_interval"},
        {GOOD "slow_factor = 0\nredirect_when_slow = on\n", 20,
         "needs a slow_factor"},
    };

    (void)state;
    ASSERT_MISTAKES(m);
    assert_good(GOOD "probe_interval = 50ms\nprobe_timeout = 100ms\n"
                     "io_timeout = 100ms\nlink_timeout = 200ms\n"
                     "open_timeout = 400ms\nqueue_limit = 550ms\n");
    assert_good(GOOD "slow_factor = 0\nslow_least = 1s\nslow_window = 1ms\n");
}

static void
test_config_files_must_be_there(void **state)
{
#define SELF_WITH(line)                                                        \
    CLUSTER HOST_A HOST_B LUN "[self]\nhost = a\ncert = $/cert\n" line
    static const struct mistake m[] = {
        {SELF_WITH("key = $/key\nca = $/none\n"), 17, "No such file"},
        {SELF_WITH("key = $/key\nca = $\n"), 17, "is not a file"},
        {SELF_WITH("key = $/key\nca = $/ca\ncrl = $/none\n"), 18, "No such"},
        {SELF_WITH("ca = $/ca\nkey = $/open\n"), 17, "chmod 0600"},
        {SELF_WITH("ca = $/ca\nkey = key\n"), 17, "must be an absolute path"},
    };

    (void)state;
    ASSERT_MISTAKES(m);
}

static void
test_config_secret_of_a_lun_that_is_not_ours_is_not_looked_for(void **state)
{
#define SECRET                                                                 \
    HEAD "[lun v]\ndevice = iscsi://1.2.3.4/iqn.x/0\nchap_user = u\n"          \
         "chap_secret_file = $/none\n"
    (void)state;
    assert_mistake(SECRET, 20, "No such file");
    assert_good(SECRET "hosts = b\n");
}

static void
test_config_secret_is_one_line(void **state)
{
#define SECRET_IN(file)                                                        \
    HEAD "[lun v]\ndevice = iscsi://1.2.3.4/iqn.x/0\nchap_user = u\n"          \
         "chap_secret_file = $/" file "\n"
    static const char second_line[] = "\r\nsecond line\n";
    char secret[257];

    (void)state;
    assert_good(SECRET_IN("secret"));
    assert_mistake(SECRET_IN("ca"), 20, "accessible to other");
    assert_mistake(SECRET_IN("key"), 20, "first line is empty");
    put_file("secret", second_line, strlen(second_line), 0600);
    assert_mistake(SECRET_IN("secret"), 20, "first line is empty");
    memset(secret, 'x', sizeof secret);
    secret[256] = '\n';
    put_file("secret", secret, 257, 0600);
    assert_mistake(SECRET_IN("secret"), 20, "longer than 255");
    secret[255] = '\n';
    put_file("secret", secret, 256, 0600);
    assert_good(SECRET_IN("secret"));
}

static void
test_config_without_memory_ends_cleanly(void **state)
{
    struct config *c = NULL;
    char sink[4096];
    long n;

    (void)state;
    config_destroy(load(GOOD)); /* leaves the file */
    for (n = 0; !c && n < 1000; n++) {
        FILE *f = fmemopen(sink, sizeof(sink), "w");

        assert_non_null(f);
        allocations_left = n;
        c = config_load(path_in_dir("conf"), f);
        allocations_left = -1;
        if (!c)
            assert_int_equal(errno, ENOMEM);
        fclose(f);
    }
    assert_non_null(c);
    assert_true(n > 40); /* the wrappers are in the way, then */
    config_destroy(c);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_config_self_defaults_to_the_host_name),
        cmocka_unit_test(test_config_self_is_never_guessed),
        cmocka_unit_test(test_config_health_need_not_be_there),
        cmocka_unit_test(test_config_health_takes_every_key),
        cmocka_unit_test(test_config_mistakes_of_health),
        cmocka_unit_test(test_config_health_looks_at_its_own_files_only),
        cmocka_unit_test(test_config_text_looks_at_no_files),
        cmocka_unit_test(test_config_mistakes_of_hosts),
        cmocka_unit_test(test_config_mistakes_of_values),
        cmocka_unit_test(test_config_timers_that_do_not_fit),
        cmocka_unit_test(test_config_files_must_be_there),
        cmocka_unit_test(
            test_config_secret_of_a_lun_that_is_not_ours_is_not_looked_for),
        cmocka_unit_test(test_config_secret_is_one_line),
        cmocka_unit_test(test_config_without_memory_ends_cleanly),
    };

    return cmocka_run_group_tests_name("config", tests, make_files,
                                       remove_files);
}
