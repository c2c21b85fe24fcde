/* SPDX-License-Identifier: BSD-3-Clause */
/* Who may still use a LUN that is to be given back? */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "ctl/lun/release.h"
#include "health/judge/fields.h"
#include "lun/keys/key.h"

static const struct config_host hosts[] = {
    {.name = "a", .number = 1},
    {.name = "b", .number = 2},
    {.name = "c", .number = 3}, /* has the other LUN only */
};
static const struct config_host *const members[] = {&hosts[0], &hosts[1]};
static const struct config_lun lun = {
    .name = "disk", .hosts = (const struct config_host **)members, .nhosts = 2};
static struct config_lun luns[] = {{.name = "disk"}, {.name = "disk-2"}};
static const struct config config = {.hosts = (struct config_host *)hosts,
                                     .nhosts = 3,
                                     .self = &hosts[0],
                                     .luns = luns,
                                     .nluns = 2};

static json_t *routes; /* the proxies' answers */

/* What is said of the only user, or that there is none (NULL). */
static void
expect(const char *b_says, bool b_off, const char *reason)
{
    json_t *cluster = b_says ? json_loads(b_says, 0, NULL) : NULL;
    const bool off[] = {false, b_off, false};
    json_t *users = release_users(&config, &lun, routes, cluster, off);

    assert_true(!b_says || cluster);
    assert_non_null(users);
    assert_int_equal(json_array_size(users), reason != NULL);
    if (reason) {
        const json_t *user = json_array_get(users, 0);

        assert_string_equal(field_text(user, "host"), "b");
        assert_string_equal(field_text(user, "reason"), reason);
        assert_true(*field_text(user, "advice"));
    }
    json_decref(users);
    json_decref(cluster);
}

#define B_HAS(processes)                                                       \
    "{\"hosts\": [{\"host\": \"b\", \"answers\": true, \"answer\": "           \
    "{\"processes\": [" processes "]}}]}"

#define UNCONFIRMED "no proxy there confirms that the LUN is unused"

static void
test_release_silence_is_no_proof(void **state)
{
    (void)state;
    expect(NULL, false, UNCONFIRMED);
    expect("{\"hosts\": [{\"host\": \"b\", \"answers\": false, \"error\": "
           "\"refused\", \"answer\": {\"processes\": []}}]}",
           false, UNCONFIRMED);
    expect(NULL, true, NULL);
}

static void
test_release_an_unauthenticated_answer_is_no_proof(void **state)
{
    (void)state;
    expect(B_HAS(""), false, UNCONFIRMED);
    expect(B_HAS(""), true, NULL);
}

static void
proxy_says(int silent, bool locked, json_t *plugin)
{
    json_decref(routes);
    routes = json_pack("{s{si sb s[o*]}}", "b", "silent", silent, "locked",
                       locked, "plugins", plugin);
}

static void
test_release_believes_only_the_proxy(void **state)
{
    (void)state;
    proxy_says(0, false, NULL);
    expect(NULL, false, NULL);
    expect(B_HAS("{\"name\": \"proxy\", \"answers\": false}"), false, NULL);
    proxy_says(0, true, json_object());
    expect(B_HAS(""), true, "a plugin runs there");
    proxy_says(1, false, NULL);
    expect(B_HAS(""), true, "a plugin runs there, or was killed");
    proxy_says(0, true, NULL);
    expect(B_HAS(""), true,
           "a process has the LUN open, or has left writes in flight");
    json_decref(routes);
    routes = NULL;
}

/* No process is told then, whatever runs. */
static void
test_release_blindness_is_no_proof(void **state)
{
    (void)state;
    expect("{\"hosts\": [{\"host\": \"b\", \"answers\": true, \"answer\": "
           "{\"processes\": [], \"checks\": [{\"aspect\": \"sockets\", "
           "\"status\": \"fail\", \"reason\": \"/run/detour: not looked at "
           "yet\"}]}}]}",
           false,
           "its detour-health cannot list the processes: /run/detour: not "
           "looked at yet");
}

/* Nothing keeps it off the LUN when the reservation is gone. */
static void
test_release_waits_for_what_a_dead_process_has_left(void **state)
{
#define B_HAS_LEFT(lun, source)                                                \
    "{\"hosts\": [{\"host\": \"b\", \"answers\": true, \"answer\": "           \
    "{\"processes\": [], \"checks\": [{\"aspect\": \"orphans\", "              \
    "\"lun\": \"" lun "\", \"source\": \"" source "\", \"status\": "           \
    "\"warn\", \"reason\": \"left\"}]}}]}"
    (void)state;
    expect(B_HAS_LEFT("disk", "detour-health"), false, "left");
    expect(B_HAS_LEFT("other", "detour-health"), true, NULL);
}

static void
test_release_processes(void **state)
{
    (void)state;
    expect(B_HAS("{\"name\": \"proxy\", \"answers\": true, \"answer\": "
                 "{\"process\": \"proxy\", \"luns\": [{\"lun\": \"disk\"}]}}"),
           false, "proxy runs there");
    /* the word of a host outweighs that of a person */
    expect(B_HAS("{\"name\": \"proxy\", \"answers\": false}"), true,
           "proxy runs there, or was killed");
    expect(B_HAS("{\"name\": \"plugin-disk-vm\", \"answers\": false}"), false,
           "plugin-disk-vm runs there, or was killed");
    expect(B_HAS("{\"name\": \"plugin-disk2-vm\", \"answers\": false}"), true,
           NULL);
    expect(B_HAS("{\"name\": \"plugin-disk-2-vm\", \"answers\": false}"), true,
           NULL);
    /* its last answer outweighs its name */
    expect(B_HAS("{\"name\": \"plugin-disk-2-vm\", \"answers\": false, "
                 "\"answer\": {\"process\": \"plugin\", \"lun\": \"disk\"}}"),
           false, "plugin-disk-2-vm runs there, or was killed");
    expect(B_HAS("{\"name\": \"proxy\", \"answers\": true, \"answer\": "
                 "{\"process\": \"proxy\", \"luns\": [{\"lun\": \"x\"}]}}"),
           true, NULL);
}

static void
test_release_keys(void **state)
{
    struct lun_keys k = {
        .n = 3,
        .keys = {key_pack((struct key){77, 3, 9}),
                 key_pack((struct key){77, 1, 4}),
                 key_pack((struct key){77, 3, 8})},
    };

    (void)state;
    assert_int_equal(release_foreign(&k, 77), 0);
    assert_int_equal(release_foreign(&k, 78), k.keys[0]);
    assert_int_equal(release_next_host(&k, 0), 1);
    assert_int_equal(release_next_host(&k, 1), 3);
    assert_int_equal(release_next_host(&k, 3), 0);
    k.keys[1] = 0x1234;
    assert_int_equal(release_foreign(&k, 77), 0x1234);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_release_silence_is_no_proof),
        cmocka_unit_test(test_release_an_unauthenticated_answer_is_no_proof),
        cmocka_unit_test(test_release_blindness_is_no_proof),
        cmocka_unit_test(test_release_believes_only_the_proxy),
        cmocka_unit_test(test_release_waits_for_what_a_dead_process_has_left),
        cmocka_unit_test(test_release_processes),
        cmocka_unit_test(test_release_keys),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
