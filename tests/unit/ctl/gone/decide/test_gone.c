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
    "              'connections': [{}]},"                                      \
    "             {'host': 'b', 'client': null,"                               \
    "              'unfinished_writes': " writes ","                           \
    "              'connections': [" connections "]}],"                        \
    " 'lun_status': {'orphans': 0}"
#define SERVING       "'state': 'serving', 'reason': 'registered'"
#define SHARE(fields) "{'lun': 'vm1', " fields "}"
#define PROXY(share)                                                           \
    "{'name': 'proxy', 'answers': true, 'asked_s': 0.5, 'error': null,"        \
    " 'answer': {'process': 'proxy', 'host': 'c', 'luns': ["                   \
    "   {'lun': 'vm2', " SERVING ", " QUIET "}, " share "]}}"
#define STATUS(process)                                                        \
    "{'cluster': 'lab', 'host': 'c', 'processes': ["                           \
    "  {'name': 'plugin-vm1-x', 'answers': false}, " process "]}"
#define SAYS(fields) STATUS(PROXY(SHARE(fields)))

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

/* The hosts that have none of these n words were not asked. */
static json_t *
lines_of(const struct gone *g, const struct gone_word *words, size_t n)
{
    struct gone_word each[sizeof hosts / sizeof hosts[0]];

    for (size_t i = 0; i < config.nhosts; i++)
        each[i] = (struct gone_word){.peer = &hosts[i], .error = "not asked"};
    for (size_t i = 0; i < n; i++)
        each[words[i].peer - hosts] = words[i];
    return gone_lines(g, each);
}

/* The line on c's vm1, b being dead; NULL: c said nothing. */
static json_t *
line_of(const char *text, double after_s)
{
    const struct gone g = {&config, dead, 1, "vm1", false};
    json_t *status = text ? parse(text) : NULL, *lines, *line;
    const struct gone_word w = {.peer = &hosts[2],
                                .status = status,
                                .error = "connection refused",
                                .after_s = after_s};

    lines = lines_of(&g, &w, 1);
    assert_int_equal(json_array_size(lines), 2);
    line = json_incref(json_array_get(lines, 0));
    assert_true(field_is(line, "peer", "c") && field_is(line, "lun", "vm1"));
    json_decref(lines);
    json_decref(status);
    return line;
}

/* The line on c's vm1 with plain HTTP; proxy and health may be NULL. */
static void
assert_plain(const char *proxy, const char *health, bool clear, bool unverified)
{
    const struct gone g = {&config, dead, 1, "vm1", false};
    json_t *direct = proxy ? parse(proxy) : NULL;
    json_t *status = health ? parse(health) : NULL;
    const struct gone_word w = {.peer = &hosts[2],
                                .proxy = direct,
                                .proxy_error = "refused",
                                .plain = true,
                                .status = status,
                                .error = "refused",
                                .after_s = AFTER_S};
    json_t *lines = lines_of(&g, &w, 1), *line = json_array_get(lines, 0);

    assert_int_equal(json_is_true(json_object_get(line, "clear")), clear);
    assert_int_equal(field_has(line, "unverified"), unverified);
    json_decref(lines);
    json_decref(status);
    json_decref(direct);
}

#define DIRECT(fields) "{'legacy': false, 'luns': [" SHARE(fields) "]}"
#define LEGACY(fields) "{'legacy': true, 'luns': [{'lun': 'vm1'" fields "}]}"

/* Whether a VM may start on b, given c's answer and the unreachable hosts.  The
 * other hosts hold nothing. */
static bool
any_is_clear(const char *proxy, size_t unreachable)
{
    static const struct config_host *down[] = {&hosts[3], &hosts[2]};
    struct config on_b = config;
    const struct gone g = {&on_b, down, unreachable, "vm1", true};
    json_t *quiet = parse(DIRECT(SERVING ", " QUIET)), *lines;
    json_t *of_c = proxy ? parse(proxy) : NULL;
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
    json_decref(of_c);
    json_decref(quiet);
    return clear;
}

#define OF_D(fields)                                                           \
    DIRECT(SERVING ", 'lun_status': {'orphans': 0}, 'sessions':"               \
                   " [{'host': 'd', 'unfinished_writes': 1, " fields "}]")
#define UNSETTLED(inherited)                                                   \
    DIRECT("'state': 'waiting', 'inherited': " inherited ", " QUIET)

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

static void
test_gone_any_judges_an_older_proxy_by_its_connections(void **state)
{
    (void)state;
    assert_true(any_is_clear(OF_D("'connections': 1"), 0));
    assert_false(any_is_clear(OF_D("'connections': 1"), 1));
    assert_false(any_is_clear(OF_D("'connections': 0"), 0));
    assert_true(any_is_clear(LEGACY(""), 0));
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
    assert_true(any_is_clear(DIRECT(SERVING ", " QUIET), 1));
    assert_false(any_is_clear(NULL, 2));
}

static void
test_gone_plain_http_alone_is_not_believed(void **state)
{
    (void)state;
    assert_plain(NULL, SAYS(SERVING ", " QUIET), false, false);
}

static void
test_gone_direct_answer_overrules_plain_http(void **state)
{
    (void)state;
    assert_plain(DIRECT(SERVING ", " QUIET), NULL, true, false);
    assert_plain(DIRECT(SERVING ", " OF_B("1", "")), SAYS(SERVING ", " QUIET),
                 false, false);
    assert_plain(DIRECT(SERVING ", 'lun_status': {'orphans': 0}"),
                 SAYS(SERVING ", " QUIET), false, false);
}

static void
test_gone_older_proxy_must_agree_with_plain_http(void **state)
{
    (void)state;
    assert_plain(LEGACY(", 'sessions': 0"), SAYS(SERVING ", " QUIET), true,
                 true);
    assert_plain(LEGACY(", 'sessions': 1"), SAYS(SERVING ", " QUIET), false,
                 false);
    assert_plain(LEGACY(""), SAYS(SERVING ", " QUIET), false, false);
    assert_plain(LEGACY(""),
                 SAYS("'state': 'drained', 'settled': true, " QUIET), true,
                 true);
    assert_plain(LEGACY(", 'sessions': 0"), NULL, false, false);
}

static void
assert_clear(const char *text)
{
    json_t *line = line_of(text, AFTER_S);

    if (!json_is_true(json_object_get(line, "clear")))
        fail_msg("not clear: %s", field_text(line, "reason"));
    assert_false(field_has(line, "reason") || field_has(line, "advice"));
    json_decref(line);
}

static void
assert_not_clear(const char *text, const char *reason, const char *advice)
{
    json_t *line = line_of(text, AFTER_S);

    assert_true(json_is_false(json_object_get(line, "clear")));
    assert_true(json_is_false(json_object_get(line, "stale")));
    assert_string_equal(field_text(line, "reason"), reason);
    assert_string_equal(field_text(line, "advice"), advice);
    json_decref(line);
}

#define WAIT    "wait, or power that peer off and add it to the command"
#define COMPARE "compare the configurations"
#define RELEASE "compare the releases"

/* ---- nobody, or somebody else, answers -------------------------------------
 */

static void
test_gone_host_without_an_answer(void **state)
{
    (void)state;
    assert_not_clear(
        NULL, "its detour-health does not answer: connection refused",
        "start its detour-health, or power it off and add it to the command");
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
test_gone_answer_of_another_cluster_or_host(void **state)
{
    (void)state;
    assert_not_clear("{'cluster': 'work', 'host': 'c', 'processes': [" PROXY(
                         SHARE(SERVING ", " QUIET)) "]}",
                     "host c of cluster work answers there", COMPARE);
    assert_not_clear("{'cluster': 'lab', 'host': 'd', 'processes': [" PROXY(
                         SHARE(SERVING ", " QUIET)) "]}",
                     "host d of cluster lab answers there", COMPARE);
    assert_not_clear("{}", "host  of cluster  answers there", COMPARE);
}

static void
test_gone_no_proxy(void **state)
{
    (void)state;
    assert_not_clear(
        STATUS("{'name': 'plugin-vm1-y', 'answers': true}"),
        "no proxy runs there",
        "start its proxy, or power it off and add it to the command");
}

static void
test_gone_proxy_that_is_silent_counts_for_nothing_it_said(void **state)
{
    (void)state;
    assert_not_clear(
        STATUS("{'name': 'proxy', 'answers': false, 'asked_s': 0.1,"
               " 'error': 'no answer within 1 s', 'answer':"
               " {'process': 'proxy', 'host': 'c', 'luns': [" SHARE(
                   SERVING ", " QUIET) "]}}"),
        "its proxy does not answer: no answer within 1 s", WAIT);
}

static void
test_gone_proxy_of_another_host(void **state)
{
    (void)state;
    assert_not_clear(
        STATUS("{'name': 'proxy', 'answers': true, 'asked_s': 0.1, 'answer':"
               " {'process': 'proxy', 'host': 'd', 'luns': [" SHARE(
                   SERVING ", " QUIET) "]}}"),
        "its proxy has another host name", COMPARE);
}

static void
test_gone_lun_that_is_missing_at_the_peer(void **state)
{
    (void)state;
    assert_not_clear(
        STATUS("{'name': 'proxy', 'answers': true, 'asked_s': 0.1, 'answer':"
               " {'process': 'proxy', 'host': 'c', 'luns': []}}"),
        "its proxy does not know the LUN", COMPARE);
}

/* ---- old answers -----------------------------------------------------------
 */

static void
assert_stale(double after_s, bool stale)
{
    json_t *line = line_of(SAYS(SERVING ", " QUIET), after_s);

    assert_true(json_is_boolean(json_object_get(line, "stale")));
    assert_int_equal(json_is_true(json_object_get(line, "stale")), stale);
    assert_int_equal(json_is_true(json_object_get(line, "clear")), !stale);
    json_decref(line);
}

/* The answer was asked for 0.5 s before, or 0.6 s, as pages are shared. */
static void
test_gone_answer_older_than_the_question_counts_for_nothing(void **state)
{
    (void)state;
    assert_stale(0, true);
    assert_stale(0.5, true);
    assert_stale(0.6, true);
    assert_stale(0.75, false);
}

#define AGED(age)                                                              \
    STATUS("{'name': 'proxy', 'answers': true, 'age_s': 0.1, " age             \
           " 'answer': {'process': 'proxy', 'host': 'c', 'luns': [" SHARE(     \
               SERVING ", " QUIET) "]}}")

static void
test_gone_answer_without_an_age(void **state)
{
    const char *why = "it does not report the age of its proxy's answer";

    (void)state;
    assert_not_clear(AGED(""), why, RELEASE);
    assert_not_clear(AGED("'asked_s': null,"), why, RELEASE);
    assert_not_clear(AGED("'asked_s': '0.1',"), why, RELEASE);
    assert_not_clear(AGED("'asked_s': -0.1,"), why, RELEASE);
    assert_clear(AGED("'asked_s': 0,"));
}

/* ---- what the proxy has ----------------------------------------------------
 */

static void
test_gone_quiet_proxy_that_serves_or_drains(void **state)
{
    (void)state;
    assert_clear(SAYS(SERVING ", " QUIET));
    assert_clear(SAYS("'state': 'draining', " QUIET));
}

static void
test_gone_sessions_of_others_do_not_matter(void **state)
{
    (void)state;
    assert_clear(SAYS(SERVING ", 'sessions': [{'host': 'd',"
                              " 'unfinished_writes': 3, 'connections': [{}]}],"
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
        any_is_clear(DIRECT("'settled': true, 'unfenced': true, " QUIET), 0));
    assert_false(
        any_is_clear(DIRECT("'settled': true, 'unfenced': true, " QUIET), 1));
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
    /* a release that does not tell */
    assert_not_clear(
        SAYS("'state': 'drained', 'reason': 'drained', " QUIET),
        "its proxy is drained (drained) and has not served since it started, "
        "so writes of its predecessor may still reach the LUN",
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
    assert_not_clear(SAYS(SERVING ", 'lun_status': {'orphans': 0}"),
                     "its proxy's answer cannot be understood", RELEASE);
    assert_not_clear(SAYS(SERVING ", 'sessions': [], 'lun_status': null"),
                     "its proxy's answer cannot be understood", RELEASE);
    assert_not_clear(SAYS(SERVING ", 'sessions': [], 'lun_status':"
                                  " {'orphans': '0'}"),
                     "its proxy's answer cannot be understood", RELEASE);
    assert_not_clear(SAYS(SERVING ", 'sessions': [{'connections': []}],"
                                  " 'lun_status': {'orphans': 0}"),
                     "its proxy does not report the hosts of its sessions",
                     RELEASE);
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
        line = line_of(text, AFTER_S);
        assert_true(strlen(field_text(line, "reason")) > 300);
        json_decref(line);
    }
}

/* ---- which lines there are -------------------------------------------------
 */

static const struct gone_word silent[] = {
    {.peer = &hosts[3], .error = "-"},
    {.peer = &hosts[0], .error = "-"},
    {.peer = &hosts[2], .error = "-"},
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
        {.peer = &hosts[2], .error = "-", .off = true},
        {.peer = &hosts[3], .error = "-"},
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
    json_t *status = parse(SAYS(SERVING ", " OF_B("1", "{}"))), *lines;
    const struct gone_word c = {
        .peer = &hosts[2], .status = status, .after_s = AFTER_S, .alive = true};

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
    json_decref(status);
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
    json_t *status = parse(SAYS(SERVING ", " OF_B("0", "{}"))), *lines;
    const struct gone_word w = {
        .peer = &hosts[2], .status = status, .after_s = AFTER_S};

    (void)state;
    lines = lines_of(&g, &w, 1);
    assert_int_equal(json_array_size(lines), 1);
    assert_false(gone_clear(lines));
    /* and d's nine writes with b's none */
    assert_non_null(strstr(field_text(json_array_get(lines, 0), "reason"),
                           "2 connections, 9 writes"));
    json_decref(lines);
    json_decref(status);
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
    json_auto_t *c = of_c ? parse(of_c) : NULL, *d = of_d ? parse(of_d) : NULL;
    json_auto_t *line = parse(line_text);
    const struct gone_word words[] = {
        {.peer = &hosts[0]},
        {.peer = &hosts[1]},
        {.peer = &hosts[2], .proxy = c, .unreachable = !c},
        {.peer = &hosts[3], .proxy = d},
    };

    return gone_target_of(g, words, 2, &luns[0], line, t);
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
    assert_true(is_target(DIRECT(PATHLESS "'settled': true"), holds));
    assert_true(is_target(DIRECT(PATHLESS QUIET), clear));
    assert_false(is_target(DIRECT(PATHLESS "'settled': true, " QUIET), clear));
    assert_false(
        is_target(DIRECT(PATHLESS "'settled': true"), "{'stale': true}"));
    assert_false(is_target(DIRECT(PATHLESS "'idle_s': 9, " QUIET), clear));
    assert_true(is_target(
        DIRECT(PATHLESS "'idle_s': 9, 'lun_status': {'orphans': 1}"), clear));
    assert_false(is_target(DIRECT(SERVING), holds));
    assert_false(is_target(
        DIRECT("'state': 'waiting', 'reason': 'cannot register: x'"), holds));
    assert_false(is_target(DIRECT(PATHLESS "'register_failed': true"), holds));
    assert_true(is_target(DIRECT("'state': 'waiting', 'register_failed': "
                                 "false, 'reason': 'cannot register: x'"),
                          holds));
}

#define REBOOTED(s)                                                            \
    DIRECT("'state': 'registering', 'inherited': false, 'unfenced': true, "    \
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
    assert_true(t.carrier && t.dated && t.idle_s > 39 && t.idle_s < 41);
    assert_true(target_of(&g, DIRECT(PATHLESS QUIET), NULL, CLEAR, &t));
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
test_gone_fences_for_a_failed_carried_write_only_after_a_death(void **state)
{
    const char *doubts =
        DIRECT(SERVING ", 'doubt': {'epoch': 7, 'age_s': 3}, " QUIET);
    const char *booted =
        DIRECT("'carriers': {'unfenced': {'c': false}, 'age_s': 2}");
    struct gone g = {&config, dead, 1, "vm1", false};
    struct gone_target t;

    (void)state;
    assert_true(target_of(&g, doubts, NULL, CLEAR, &t));
    assert_true(t.carrier && t.epoch > 6);
    g = (struct gone){&config, dead, 0, "vm1", true};
    assert_false(target_of(&g, doubts, NULL, CLEAR, &t));
    assert_true(target_of(&g, doubts, booted, CLEAR, &t));
}

static void
test_gone_warning_is_no_evidence_and_fails_if_strict(void **state)
{
    json_auto_t *lines = parse("[" CLEAR ", {'clear': true, 'warning': 'x'}]");

    (void)state;
    assert_true(gone_clear(lines));
    assert_false(gone_has_evidence(lines));
    gone_insist(lines);
    assert_false(gone_clear(lines));
    assert_true(field_is(json_array_get(lines, 1), "reason", "x"));
    assert_non_null(strstr(field_text(json_array_get(lines, 1), "advice"),
                           "without --strict"));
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
        T(test_gone_host_that_was_not_asked),
        T(test_gone_answer_of_another_cluster_or_host),
        T(test_gone_no_proxy),
        T(test_gone_fences_a_peer_that_answers_only_if_it_is_stuck),
        T(test_gone_waits_only_briefly_for_a_rebooted_hosts_own_fence),
        T(test_gone_takes_a_rebooted_host_for_a_carrier),
        T(test_gone_takes_one_of_two_dead_hosts_for_a_carrier),
        T(test_gone_fences_for_a_failed_carried_write_only_after_a_death),
        T(test_gone_warning_is_no_evidence_and_fails_if_strict),
        T(test_gone_takes_a_list_of_luns),
        T(test_gone_any_waits_unless_the_client_was_heard_since),
        T(test_gone_any_judges_an_older_proxy_by_its_connections),
        T(test_gone_any_ignores_a_host_that_booted_without_paths),
        T(test_gone_any_two_unreachable_hosts_are_not_clear),
        T(test_gone_plain_http_alone_is_not_believed),
        T(test_gone_direct_answer_overrules_plain_http),
        T(test_gone_older_proxy_must_agree_with_plain_http),
        T(test_gone_proxy_that_is_silent_counts_for_nothing_it_said),
        T(test_gone_proxy_of_another_host),
        T(test_gone_lun_that_is_missing_at_the_peer),
        T(test_gone_answer_older_than_the_question_counts_for_nothing),
        T(test_gone_answer_without_an_age),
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
