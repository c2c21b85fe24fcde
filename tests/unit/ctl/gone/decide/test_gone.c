/* SPDX-License-Identifier: BSD-3-Clause */
/* What detourctl gone makes of the other hosts' words. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "ctl/gone/decide/gone.h"
#include "health/judge/fields.h"

/* b is dead, a asks; c and d are the others, and d is no member of vm2. */
static struct config_host hosts[] = {
    {.name = (char *)"a", .number = 1},
    {.name = (char *)"b", .number = 2},
    {.name = (char *)"c", .number = 3},
    {.name = (char *)"d", .number = 4},
};
static const struct config_host *all[] = {&hosts[1], &hosts[2], &hosts[3]};
static const struct config_host *some[] = {&hosts[1], &hosts[2]};
static const struct config_host *without_b[] = {&hosts[2], &hosts[3]};
static struct config_lun luns[] = {
    {.name = (char *)"vm1", .hosts = all, .nhosts = 3},
    {.name = (char *)"vm2", .hosts = some, .nhosts = 2},
    {.name = (char *)"far", .hosts = without_b, .nhosts = 2},
};
static const struct config config = {
    .cluster_name = (char *)"lab",
    .hosts = hosts,
    .nhosts = 4,
    .self = &hosts[0],
    .luns = luns,
    .nluns = 3,
};
static const struct config_host *dead[2] = {&hosts[1], &hosts[2]};

#define AFTER_S 2.0

/* ---- what c's proxy says of vm1, as the tests vary it ----------------------
 */

#define QUIET "'sessions': [], 'lun_status': {'orphans': 0}"
#define OF_B(writes, connections)                                              \
    "'sessions': [{'host': 'd', 'unfinished_writes': 9,"                       \
    "              'connections': [{}], 'silent_s': 0},"                       \
    "             {'host': 'b', 'client': null, 'silent_s': 0,"                \
    "              'unfinished_writes': " writes ","                           \
    "              'connections': [" connections "]}],"                        \
    " 'lun_status': {'orphans': 0}"
#define SERVING "'state': 'serving', 'settled': true, 'inherited': false"
/* A later field replaces an earlier one. */
#define SAYS(fields)                                                           \
    "{'host': 'c', 'luns': [{'lun': 'vm1', 'state': 'waiting', 'reason': '',"  \
    " 'settled': false, 'inherited': true, 'unfenced': false, 'idle_s': 9,"    \
    " 'register_failed': false, " QUIET ", " fields "}]}"

static json_t *
parse(const char *text)
{
    char *json = strdup(text);
    json_error_t e;
    json_t *o;

    for (char *p = json; *p; p++)
        *p = *p == '\'' ? '"' : *p;
    o = json_loads(json, 0, &e);
    if (!o)
        fail_msg("%s: %s", e.text, json);
    free(json);
    return o;
}

/* NULL for NULL */
static struct gone_answer *
answer_of(const char *text)
{
    json_auto_t *json = text ? parse(text) : NULL;

    return gone_answer_parse(json);
}

/* The hosts that have none of these n words were not asked. */
static json_t *
lines_of(const struct gone *g, const struct gone_word *words, size_t n)
{
    struct gone_word each[sizeof hosts / sizeof hosts[0]];

    for (size_t i = 0; i < config.nhosts; i++)
        each[i] = (struct gone_word){.peer = &hosts[i]};
    for (size_t i = 0; i < n; i++)
        each[words[i].peer - hosts] = words[i];
    return gone_lines(g, each);
}

/* The line on c's vm1, b being dead.  proxy and relayed may be NULL. */
static json_t *
line_with(const struct gone_answer *proxy, const struct gone_answer *relayed)
{
    const struct gone g = {&config, dead, 1, "vm1", false};
    const struct gone_word w = {.peer = &hosts[2],
                                .proxy = proxy,
                                .proxy_error = "refused",
                                .proxy_after_s = AFTER_S,
                                .relayed = relayed};
    json_auto_t *lines = lines_of(&g, &w, 1);
    json_t *line = json_incref(json_array_get(lines, 0));

    assert_int_equal(json_array_size(lines), 2);
    assert_true(field_is(line, "peer", "c") && field_is(line, "lun", "vm1"));
    return line;
}

static json_t *
line_of(const char *text)
{
    struct gone_answer *answer = answer_of(text);
    json_t *line = line_with(answer, NULL);

    gone_answer_destroy(answer);
    return line;
}

/* Whether a VM may start on b, given c's answer and the unreachable hosts.  The
 * other hosts hold nothing. */
static bool
any_is_clear(const char *proxy, size_t unreachable)
{
    static const struct config_host *down[] = {&hosts[3], &hosts[2]};
    struct config on_b = config;
    const struct gone g = {&on_b, down, unreachable, "vm1", true};
    struct gone_answer *quiet = answer_of(SAYS(SERVING));
    struct gone_answer *of_c = answer_of(proxy);
    json_t *lines;
    const struct gone_word words[] = {
        {.peer = &hosts[1], .proxy = quiet},
        {.peer = &hosts[2], .proxy = of_c, .proxy_after_s = AFTER_S},
        {.peer = &hosts[3], .proxy = quiet},
    };
    bool clear;

    on_b.self = &hosts[1];
    lines = lines_of(&g, words, 3);
    clear = gone_clear(lines);
    json_decref(lines);
    gone_answer_destroy(of_c);
    gone_answer_destroy(quiet);
    return clear;
}

#define OF_D(fields)                                                           \
    SAYS(SERVING ", 'lun_status': {'orphans': 0}, 'sessions':"                 \
                 " [{'host': 'd', 'unfinished_writes': 1, " fields "}]")
#define UNSETTLED(inherited)                                                   \
    SAYS("'state': 'waiting', 'inherited': " inherited ", " QUIET)

static void
test_gone_any_waits_unless_the_client_was_heard_since(void **state)
{
    (void)state;
    for (size_t down = 0; down <= 1; down++) {
        assert_true(
            any_is_clear(OF_D("'connections': 1, 'silent_s': 1.9"), down));
        assert_false(
            any_is_clear(OF_D("'connections': 1, 'silent_s': 2.1"), down));
        assert_false(
            any_is_clear(OF_D("'connections': 1, 'silent_s': ''"), down));
    }
}

#define BOOTED(age)                                                            \
    SAYS(SERVING ", 'carriers': {'unfenced': {'c': true}, 'age_s': " age "}")

/* Is c clear, which has heard from a session of d since the question? */
static bool
carrier_is_clear(const char *of_d, bool was_pending)
{
    struct config on_b = config;
    const struct gone g = {&on_b, all + 2, of_d ? 0 : 1, "vm1", true};
    struct gone_answer *carrier =
        answer_of(OF_D("'connections': 1, 'silent_s': 1"));
    struct gone_answer *client = answer_of(of_d);
    const struct gone_word words[] = {
        {.peer = &hosts[2], .proxy = carrier, .proxy_after_s = AFTER_S},
        {.peer = &hosts[3], .proxy = client, .was_pending = was_pending},
    };

    on_b.self = &hosts[1];
    json_auto_t *lines = lines_of(&g, words, 2);

    gone_answer_destroy(carrier);
    gone_answer_destroy(client);
    assert_true(field_is(json_array_get(lines, 1), "peer", "c"));
    return field_true(json_array_get(lines, 1), "clear");
}

static void
test_gone_any_waits_for_a_client_that_dies_after_the_question(void **state)
{
    (void)state;
    assert_true(carrier_is_clear(nullptr, false));
    assert_false(carrier_is_clear(nullptr, true));
    assert_true(carrier_is_clear(SAYS(SERVING), true));
    assert_false(carrier_is_clear(BOOTED("0.5"), false));
    assert_true(carrier_is_clear(BOOTED("1.5"), false));
}

static void
test_gone_any_ignores_a_host_that_booted_without_paths(void **state)
{
    (void)state;
    assert_true(any_is_clear(UNSETTLED("false"), 0));
    assert_false(any_is_clear(UNSETTLED("true"), 0));
    assert_true(any_is_clear(UNSETTLED("false"), 1));
    assert_false(any_is_clear(UNSETTLED("true"), 1));
}

static void
test_gone_any_two_unreachable_hosts_are_not_clear(void **state)
{
    (void)state;
    assert_true(any_is_clear(SAYS(SERVING ", " QUIET), 1));
    assert_false(any_is_clear(NULL, 2));
}

static void
assert_clear(const char *text)
{
    json_t *line = line_of(text);

    if (!json_is_true(json_object_get(line, "clear")))
        fail_msg("not clear: %s", field_text(line, "reason"));
    assert_false(field_has(line, "reason") || field_has(line, "advice"));
    json_decref(line);
}

static void
assert_not_clear(const char *text, const char *reason, const char *advice)
{
    json_t *line = line_of(text);

    assert_true(json_is_false(json_object_get(line, "clear")));
    assert_true(json_is_false(json_object_get(line, "stale")));
    assert_string_equal(field_text(line, "reason"), reason);
    assert_string_equal(field_text(line, "advice"), advice);
    json_decref(line);
}

#define WAIT    "wait, or run detourctl status on that host"
#define COMPARE "compare the configurations"
#define RELEASE "upgrade that host if it runs a release before 0.7.0"

/* ---- nobody, or somebody else, answers -------------------------------------
 */

static void
test_gone_host_without_an_answer(void **state)
{
    (void)state;
    assert_not_clear(
        NULL, "its proxy does not answer: refused",
        "start its proxy; if that host is off, add it to the command");
}

#define HEALTH(cluster, answers, proxy)                                        \
    "{'cluster': '" cluster "', 'processes': [{'name': 'proxy',"               \
    " 'answers': " answers ", 'answer': " proxy "}]}"

static void
assert_explained(const char *text, const struct config_host *host,
                 const char *reason)
{
    json_auto_t *status = parse(text);
    struct gone_answer *relayed = gone_answer_relayed(status, &config, host);
    json_auto_t *line = line_with(NULL, relayed);

    assert_false(field_true(line, "clear") || field_true(line, "stale"));
    assert_string_equal(field_text(line, "reason"), reason);
    gone_answer_destroy(relayed);
}

static void
test_gone_health_explains_a_wait_but_does_not_end_it(void **state)
{
    const char *silent = "its proxy does not answer: refused";

    (void)state;
    assert_explained(HEALTH("lab", "true", SAYS(SERVING)), &hosts[2],
                     "its proxy runs, but does not answer: refused");
    assert_explained(
        HEALTH("lab", "true", SAYS(SERVING ", " OF_B("2", ""))), &hosts[2],
        "its proxy runs, but does not answer: refused (according to its "
        "detour-health, 2 writes of b have not completed)");
    assert_explained(HEALTH("work", "true", SAYS(SERVING)), &hosts[2], silent);
    assert_explained(HEALTH("lab", "false", SAYS(SERVING)), &hosts[2], silent);
    assert_explained(HEALTH("lab", "true", SAYS(SERVING)), &hosts[3], silent);
}

static void
test_gone_host_that_was_not_asked(void **state)
{
    const struct gone g = {&config, dead, 1, "vm2", false};
    json_t *lines = lines_of(&g, NULL, 0);

    (void)state;
    assert_int_equal(json_array_size(lines), 1);
    assert_false(gone_clear(lines));
    json_decref(lines);
}

static void
test_gone_lun_that_is_missing_at_the_peer(void **state)
{
    (void)state;
    assert_not_clear("{'luns': []}", "its proxy does not know the LUN",
                     COMPARE);
}

/* ---- what the proxy has ----------------------------------------------------
 */

static void
test_gone_quiet_proxy_that_serves_or_drains(void **state)
{
    (void)state;
    assert_clear(SAYS(SERVING ", " QUIET));
    assert_clear(SAYS(SERVING ", 'state': 'draining'"));
}

static void
test_gone_sessions_of_others_do_not_matter(void **state)
{
    (void)state;
    assert_clear(SAYS(SERVING ", 'sessions': [{'host': 'd',"
                              " 'unfinished_writes': 3, 'connections': [{}],"
                              " 'silent_s': 0}],"
                              " 'lun_status': {'orphans': 0}"));
}

/* What it had sent may lie unread in the socket. */
static void
test_gone_session_that_is_open_with_nothing_unfinished(void **state)
{
    (void)state;
    assert_not_clear(
        SAYS(SERVING ", " OF_B("0", "{}, {}")),
        "a session of b is open (2 connections, 0 writes in flight)", WAIT);
}

static void
test_gone_session_that_ended_with_writes_unfinished(void **state)
{
    (void)state;
    assert_not_clear(SAYS(SERVING ", " OF_B("2", "")),
                     "2 writes of b have not completed", WAIT);
    assert_not_clear(SAYS("'state': 'draining', " OF_B("2", "")),
                     "2 writes of b have not completed", WAIT);
}

static void
test_gone_orphans_of_nobodys_session(void **state)
{
    (void)state;
    assert_not_clear(
        SAYS(SERVING ", 'sessions': [], 'lun_status': {'orphans': 1}"),
        "1 abandoned writes of unknown origin may still reach the LUN", WAIT);
}

static void
test_gone_writes_that_the_peers_kernel_failed(void **state)
{
    (void)state;
    assert_not_clear(
        SAYS("'state': 'waiting', 'settled': true, 'unfenced': true, " QUIET),
        "its kernel failed redirected writes that the array may still hold",
        "wait, or restore that peer's paths; undrain it if it is drained");
    /* Their client may have died and booted again. */
    assert_false(
        any_is_clear(SAYS("'settled': true, 'unfenced': true, " QUIET), 0));
    assert_false(
        any_is_clear(SAYS("'settled': true, 'unfenced': true, " QUIET), 1));
}

static void
test_gone_proxy_that_waits_and_has_never_served(void **state)
{
    (void)state;
    assert_not_clear(
        SAYS("'state': 'waiting', 'reason': 'no path', 'settled': false,"
             " " QUIET),
        "its proxy is waiting (no path) and has not served since it started, "
        "so writes of its predecessor may still reach the LUN",
        WAIT);
    assert_not_clear(
        SAYS("'state': 'waiting', 'reason': 'cannot be opened', 'settled': "
             "false, 'sessions': [], 'lun_status': null"),
        "its proxy is waiting (cannot be opened) and has not served since it "
        "started, so writes of its predecessor may still reach the LUN",
        WAIT);
}

static void
test_gone_proxy_that_has_served_and_is_empty(void **state)
{
    (void)state;
    assert_clear(SAYS("'state': 'waiting', 'settled': true, " QUIET));
    assert_clear(SAYS("'state': 'drained', 'settled': true, " QUIET));
    assert_clear(SAYS("'state': 'registering', 'settled': true, " QUIET));
}

static void
test_gone_proxy_that_lost_its_paths_with_writes_in_them(void **state)
{
    (void)state;
    assert_not_clear(
        SAYS("'state': 'waiting', 'settled': true, 'sessions': [],"
             " 'lun_status': {'orphans': 2}"),
        "2 abandoned writes of unknown origin may still reach the LUN", WAIT);
    assert_not_clear(
        SAYS("'state': 'waiting', 'settled': true, " OF_B("1", "")),
        "1 writes of b have not completed", WAIT);
}

static void
test_gone_answers_that_lack_what_counts(void **state)
{
    (void)state;
    assert_not_clear(SAYS(SERVING ", 'lun_status': null"),
                     "its proxy does not report its abandoned writes", WAIT);
    assert_not_clear(SAYS(SERVING ", 'lun_status': {'orphans': '0'}"),
                     "its proxy's answer has no valid \"orphans\"", RELEASE);
    assert_not_clear(SAYS(SERVING ", 'lun_status': {'orphans': -1}"),
                     "its proxy's answer has no valid \"orphans\"", RELEASE);
    assert_not_clear(SAYS(SERVING ", 'sessions': [{'connections': []}]"),
                     "its proxy's answer has no valid \"host\"", RELEASE);
    assert_not_clear(SAYS(SERVING ", 'sessions': {}"),
                     "its proxy's answer has no valid \"sessions\"", RELEASE);
    assert_not_clear(SAYS(SERVING ", 'carriers': {'age_s': 3}"),
                     "its proxy's answer has no valid \"carriers\"", RELEASE);
    assert_not_clear("{'luns': [{'lun': 'vm1', 'refused': true}]}",
                     "its proxy refuses the query", RELEASE);
    assert_false(any_is_clear(OF_D("'connections': 1"), 0));
    assert_null(answer_of("{}"));
    assert_null(answer_of("{'luns': [{'state': 'serving'}]}"));
}

/* Its state is somebody else's text, of any length. */
static void
test_gone_long_reasons_stay_utf8(void **state)
{
    char text[2000], reason[1201];
    json_t *line;

    (void)state;
    for (size_t pad = 0; pad < 2; pad++) {
        memset(reason, 'x', pad);
        for (size_t i = pad; i + 2 < sizeof reason; i += 2)
            memcpy(&reason[i], "\xc3\xa4", 3);
        snprintf(text, sizeof text,
                 SAYS("'state': 'waiting', 'reason': '%s', " QUIET), reason);
        line = line_of(text);
        assert_true(strlen(field_text(line, "reason")) > 300);
        json_decref(line);
    }
}

/* ---- which lines there are -------------------------------------------------
 */

static const struct gone_word silent[] = {
    {.peer = &hosts[3]},
    {.peer = &hosts[0]},
    {.peer = &hosts[2]},
};

static void
test_gone_asks_every_member_but_the_dead_about_its_luns(void **state)
{
    const struct gone g = {&config, dead, 1, NULL, false};
    json_t *lines = lines_of(&g, silent, 3), *line;
    const char *want[][2] = {{"c", "vm1"}, {"d", "vm1"}, {"c", "vm2"}};
    size_t i;

    (void)state;
    assert_int_equal(json_array_size(lines), 3);
    json_array_foreach(lines, i, line) {
        assert_string_equal(field_text(line, "peer"), want[i][0]);
        assert_string_equal(field_text(line, "lun"), want[i][1]);
    }
    json_decref(lines);
}

/* b and c are dead: nobody else has b's vm2. */
static void
test_gone_of_two_hosts_leaves_the_third(void **state)
{
    const struct gone g = {&config, dead, 2, NULL, false};
    json_t *lines = lines_of(&g, silent, 3);

    (void)state;
    assert_int_equal(json_array_size(lines), 2);
    assert_string_equal(field_text(json_array_get(lines, 0), "lun"), "vm1");
    assert_string_equal(field_text(json_array_get(lines, 0), "peer"), "d");
    assert_string_equal(field_text(json_array_get(lines, 1), "lun"), "far");
    json_decref(lines);
}

/* c and d are silent, and c's power is off. */
static void
test_gone_host_without_power_has_nothing_left(void **state)
{
    const struct gone g = {&config, dead, 1, "vm1", false};
    const struct gone_word words[] = {
        {.peer = &hosts[2], .off = true},
        {.peer = &hosts[3]},
    };
    json_t *lines = lines_of(&g, words, 2);
    const json_t *c = json_array_get(lines, 0), *d = json_array_get(lines, 1);

    (void)state;
    assert_true(json_is_true(json_object_get(c, "clear")));
    assert_true(json_is_true(json_object_get(c, "off")));
    assert_false(field_has(c, "reason"));
    assert_true(json_is_false(json_object_get(d, "clear")));
    assert_true(json_is_false(json_object_get(d, "off")));
    json_decref(lines);
}

/* b and c are said to be off, but c was heard. */
static void
test_gone_host_that_is_heard_may_hold_what_the_dead_wrote(void **state)
{
    const struct gone g = {&config, dead, 2, NULL, false};
    struct gone_answer *answer = answer_of(SAYS(SERVING ", " OF_B("1", "{}")));
    const struct gone_word c = {
        .peer = &hosts[2], .proxy = answer, .alive = true};
    json_t *lines;

    (void)state;
    lines = lines_of(&g, &c, 1);
    /* vm1 with c and d, vm2 with c; far, which b has not, only with d */
    assert_int_equal(json_array_size(lines), 4);
    assert_true(field_is(json_array_get(lines, 0), "peer", "c"));
    assert_non_null(
        strstr(field_text(json_array_get(lines, 0), "reason"), "session of b"));
    assert_true(field_is(json_array_get(lines, 3), "lun", "far"));
    assert_true(field_is(json_array_get(lines, 3), "peer", "d"));
    json_decref(lines);
    gone_answer_destroy(answer);
}

static void
test_gone_asks_members_of_the_luns_but_not_the_dead(void **state)
{
    const struct gone g = {&config, dead, 1, "vm2", false};

    (void)state;
    assert_false(gone_asks(&g, &hosts[0], false));
    assert_false(gone_asks(&g, &hosts[1], false));
    assert_true(gone_asks(&g, &hosts[1], true)); /* about its old keys */
    assert_true(gone_asks(&g, &hosts[2], false));
    assert_false(gone_asks(&g, &hosts[3], false));
}

static void
test_gone_session_of_the_second_dead_host_counts(void **state)
{
    const struct config_host *both[] = {&hosts[3], &hosts[1]};
    const struct gone g = {&config, both, 2, "vm1", false};
    struct gone_answer *answer = answer_of(SAYS(SERVING ", " OF_B("0", "{}")));
    const struct gone_word w = {.peer = &hosts[2], .proxy = answer};
    json_t *lines;

    (void)state;
    lines = lines_of(&g, &w, 1);
    assert_int_equal(json_array_size(lines), 1);
    assert_false(gone_clear(lines));
    /* and d's nine writes with b's none */
    assert_non_null(strstr(field_text(json_array_get(lines, 0), "reason"),
                           "2 connections, 9 writes"));
    json_decref(lines);
    gone_answer_destroy(answer);
}

static void
test_gone_is_clear_when_every_line_is(void **state)
{
    json_t *both = parse("[{'clear': true}, {'clear': true}]");
    json_t *one = parse("[{'clear': true}, {'clear': false, 'stale': true}]");
    json_t *none = json_array();

    (void)state;
    assert_true(gone_clear(both));
    assert_false(gone_clear(one));
    assert_true(gone_clear(none));
    assert_false(gone_stale(both));
    assert_true(gone_stale(one));
    json_decref(both);
    json_decref(one);
    json_decref(none);
}

/* Is c to be fenced for vm1?  It answers with of_c, and d with of_d. */
static bool
target_of(const struct gone *g, const char *of_c, const char *of_d,
          const char *line_text, struct gone_target *t)
{
    struct gone_answer *c = answer_of(of_c), *d = answer_of(of_d);
    json_auto_t *line = parse(line_text);
    const struct gone_word words[] = {
        {.peer = &hosts[0]},
        {.peer = &hosts[1]},
        {.peer = &hosts[2], .proxy = c, .unreachable = !c},
        {.peer = &hosts[3], .proxy = d},
    };
    bool found = gone_target_of(g, words, 2, &luns[0], line, t);

    gone_answer_destroy(c);
    gone_answer_destroy(d);
    return found;
}

static bool
is_target(const char *proxy, const char *line_text)
{
    const struct gone g = {&config, dead, 1, "vm1", false};

    return target_of(&g, proxy, NULL, line_text, &(struct gone_target){0});
}

#define PATHLESS "'state': 'waiting', 'reason': 'no path', "

static void
test_gone_fences_a_peer_that_answers_only_if_it_is_stuck(void **state)
{
    const char *holds = "{'clear': false}", *clear = "{'clear': true}";

    (void)state;
    assert_true(is_target(SAYS(PATHLESS "'settled': true"), holds));
    assert_false(is_target(SAYS(PATHLESS "'settled': true, " QUIET), clear));
    assert_false(
        is_target(SAYS(PATHLESS "'settled': true"), "{'stale': true}"));
    assert_false(is_target(SAYS(PATHLESS "'idle_s': 9, " QUIET), clear));
    assert_true(is_target(
        SAYS(PATHLESS "'idle_s': 9, 'lun_status': {'orphans': 1}"), clear));
    assert_false(is_target(SAYS(SERVING), holds));
    assert_false(is_target(SAYS(PATHLESS "'register_failed': true"), holds));
    assert_true(is_target(SAYS("'state': 'waiting', 'register_failed': "
                               "false, 'reason': 'cannot register: x'"),
                          holds));
}

/* The caller frees it. */
static char *
without(const char *text, const char *key)
{
    json_auto_t *json = parse(text);
    json_t *share = json_array_get(json_object_get(json, "luns"), 0);

    assert_int_equal(json_object_del(share, key), 0);
    return json_dumps(json, 0);
}

static void
test_gone_proxy_without_a_field_is_neither_clear_nor_fenced(void **state)
{
    static const char *const keys[] = {
        "state",    "reason", "settled",         "inherited",
        "unfenced", "idle_s", "register_failed", "lun_status",
    };
    const struct gone g = {&config, dead + 1, 1, "vm1", false};

    (void)state;
    for (size_t i = 0; i < sizeof keys / sizeof *keys; i++) {
        char *text = without(SAYS("'settled': true"), keys[i]);
        struct gone_answer *answer = answer_of(text);
        const struct gone_word booted = {
            .peer = &hosts[2], .proxy = answer, .alive = true};
        json_auto_t *line = line_of(text), *lines = lines_of(&g, &booted, 1);

        assert_false(field_true(line, "clear"));
        assert_string_equal(field_text(line, "advice"), RELEASE);
        assert_false(any_is_clear(text, 0));
        assert_false(is_target(text, "{'clear': false}"));
        /* It is the dead host, and may not have fenced its old keys. */
        assert_true(
            field_is(field_find(lines, "peer", "c"), "advice", RELEASE));
        gone_answer_destroy(answer);
        free(text);
    }
}

static void
test_gone_proxy_that_omits_its_sessions_can_still_be_fenced(void **state)
{
    char *text =
        without(SAYS("'settled': true, 'inherited': false"), "sessions");

    (void)state;
    assert_not_clear(text, "its proxy does not list its sessions", WAIT);
    assert_false(any_is_clear(text, 0));
    assert_true(is_target(text, "{'clear': false}"));
    free(text);
}

#define REBOOTED(s)                                                            \
    SAYS("'state': 'registering', 'inherited': false, 'unfenced': true, "      \
         "'idle_s': " s ", " QUIET)

static void
test_gone_waits_only_briefly_for_a_rebooted_hosts_own_fence(void **state)
{
    (void)state;
    assert_false(any_is_clear(REBOOTED("5"), 0));
    assert_false(is_target(REBOOTED("5"), "{'clear': false}"));
    assert_true(any_is_clear(REBOOTED("40"), 0));
    assert_true(is_target(REBOOTED("40"), "{'clear': true}"));
}

#define CLEAR "{'clear': true}"

static void
test_gone_takes_a_rebooted_host_for_a_carrier(void **state)
{
    const struct gone g = {&config, dead, 1, "vm1", false};
    struct gone_target t;

    (void)state;
    assert_true(target_of(&g, REBOOTED("40"), NULL, CLEAR, &t));
    assert_true(t.carrier && t.idle_s > 39 && t.idle_s < 41);
    assert_true(
        target_of(&g, SAYS("'lun_status': {'orphans': 1}"), NULL, CLEAR, &t));
    assert_false(t.carrier);
}

static void
test_gone_takes_one_of_two_dead_hosts_for_a_carrier(void **state)
{
    struct gone g = {&config, dead, 2, "vm1", false};
    struct gone_target t;

    (void)state;
    assert_true(target_of(&g, NULL, NULL, CLEAR, &t) && t.carrier);
    g = (struct gone){&config, dead + 1, 1, "vm1", false};
    assert_true(target_of(&g, NULL, NULL, CLEAR, &t) && !t.carrier);
}

static void
test_gone_forced_line_is_no_evidence(void **state)
{
    json_auto_t *lines = parse("[" CLEAR ", {'clear': true, 'warning': 'x'}]");

    (void)state;
    assert_true(gone_clear(lines));
    assert_false(gone_has_evidence(lines));
    json_array_remove(lines, 1);
    assert_true(gone_has_evidence(lines));
}

static void
test_gone_takes_a_list_of_luns(void **state)
{
    const struct gone g = {&config, dead, 2, "vm,far,vm11,vm2", false};

    (void)state;
    assert_false(gone_concerns(&g, &luns[0]));
    assert_true(gone_concerns(&g, &luns[1]) && gone_concerns(&g, &luns[2]));
}

int
main(void)
{
#define T(name) cmocka_unit_test(name)
    const struct CMUnitTest tests[] = {
        T(test_gone_host_without_an_answer),
        T(test_gone_health_explains_a_wait_but_does_not_end_it),
        T(test_gone_proxy_without_a_field_is_neither_clear_nor_fenced),
        T(test_gone_proxy_that_omits_its_sessions_can_still_be_fenced),
        T(test_gone_host_that_was_not_asked),
        T(test_gone_fences_a_peer_that_answers_only_if_it_is_stuck),
        T(test_gone_waits_only_briefly_for_a_rebooted_hosts_own_fence),
        T(test_gone_takes_a_rebooted_host_for_a_carrier),
        T(test_gone_takes_one_of_two_dead_hosts_for_a_carrier),
        T(test_gone_forced_line_is_no_evidence),
        T(test_gone_takes_a_list_of_luns),
        T(test_gone_any_waits_unless_the_client_was_heard_since),
        T(test_gone_any_waits_for_a_client_that_dies_after_the_question),
        T(test_gone_any_ignores_a_host_that_booted_without_paths),
        T(test_gone_any_two_unreachable_hosts_are_not_clear),
        T(test_gone_lun_that_is_missing_at_the_peer),
        T(test_gone_quiet_proxy_that_serves_or_drains),
        T(test_gone_sessions_of_others_do_not_matter),
        T(test_gone_session_that_is_open_with_nothing_unfinished),
        T(test_gone_session_that_ended_with_writes_unfinished),
        T(test_gone_orphans_of_nobodys_session),
        T(test_gone_writes_that_the_peers_kernel_failed),
        T(test_gone_proxy_that_waits_and_has_never_served),
        T(test_gone_proxy_that_has_served_and_is_empty),
        T(test_gone_proxy_that_lost_its_paths_with_writes_in_them),
        T(test_gone_answers_that_lack_what_counts),
        T(test_gone_long_reasons_stay_utf8),
        T(test_gone_asks_every_member_but_the_dead_about_its_luns),
        T(test_gone_of_two_hosts_leaves_the_third),
        T(test_gone_host_without_power_has_nothing_left),
        T(test_gone_host_that_is_heard_may_hold_what_the_dead_wrote),
        T(test_gone_asks_members_of_the_luns_but_not_the_dead),
        T(test_gone_session_of_the_second_dead_host_counts),
        T(test_gone_is_clear_when_every_line_is),
    };

    cmocka_set_message_output(CM_OUTPUT_TAP);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
