/* SPDX-License-Identifier: BSD-3-Clause */
/* Sessions with a peer: opened, used, grown, broken. */
#include "tests/unit/plugin/route/peers/peers_parts.h"

/* ---- sessions ----------------------------------------------------------- */

/* What comes of it; *s is there to be closed only if it is 0. */
static int
open_first(struct session **s)
{
    struct peers_request rq = {.peer = 0,
                               .generation = 7,
                               .id = want.id,
                               .size = want.size,
                               .fence = {&hosts[3]},
                               .nfence = 1};
    char why[256];
    int e;

    *s = peers_ask(peers, &rq);
    assert_non_null(*s);
    e = session_answer(*s, why, sizeof why);
    if (e < 0)
        session_close(*s);
    return e;
}

static void
test_peers_session_takes_its_connections(void **state)
{
    struct session *s;

    (void)state;
    peers_tend(peers, &want, 0);
    assert_int_equal(open_first(&s), 0);
    assert_int_equal(t.gos, 2);
    /* the first GO has fenced; the second need not */
    assert_string_equal(t.go_name, "vm?client=main&generation=7&id=naa.6001"
                                   "&conflicts=1&waits=1&release=8");
    peers_tend(peers, &want, 0);
    assert_int_equal(t.links[1], 4); /* two serve, two stand by */
    session_close(s);
    assert_int_equal(t.links[1], 2);
}

static void
test_peers_without_a_connection_nobody_is_asked(void **state)
{
    struct session *s;

    (void)state;
    assert_int_equal(open_first(&s), -EAGAIN);
    assert_int_equal(t.gos, 0);
}

/* How many connections the session uses. */
static unsigned
used_by(struct session *s)
{
    struct link_call c = {.command.op = LUN_FLUSH};

    t.nused = 0;
    for (int i = 0; i < 2; i++)
        session_start(s, &c);
    return t.nused;
}

static void
test_peers_session_serves_before_all_have_joined(void **state)
{
    struct session *s;

    (void)state;
    t.join_result = -EINPROGRESS;
    peers_tend(peers, &want, 0);
    assert_int_equal(open_first(&s), 0);
    session_grow(s);
    assert_int_equal(used_by(s), 1);
    t.join_result = 0;
    session_grow(s);
    assert_int_equal(used_by(s), 2);
    session_close(s);
    assert_int_equal(t.links[1], 0);
}

static void
test_peers_session_closes_with_those_that_join(void **state)
{
    struct session *s;

    (void)state;
    t.join_result = -EINPROGRESS;
    peers_tend(peers, &want, 0);
    assert_int_equal(open_first(&s), 0);
    session_close(s);
    assert_int_equal(t.links[1], 0);
    assert_int_equal(t.waited_alone, 0);
}

static void
test_peers_who_cannot_join_does_no_harm(void **state)
{
    struct session *s;

    (void)state;
    t.join_result = -ENOTCONN;
    peers_tend(peers, &want, 0);
    assert_int_equal(open_first(&s), 0);
    session_grow(s);
    assert_int_equal(used_by(s), 1);
    assert_int_equal(t.links[1], 1);
    session_close(s);
}

/* returns: after how many seconds a session uses a network that it began without */
static unsigned
time_to_regain(const char *address)
{
    struct session *s;
    unsigned seconds = 0;

    peers_tend(peers, &want, 0);
    t.refuses_at = address;
    t.refusal = "not now";
    assert_int_equal(open_first(&s), 0);
    peers_tend(peers, &want, 0);
    for (int i = 0; i < 30; i++, t.later_ms += 1000) {
        t.refuses_at = i % 5 == 4 ? address : NULL; /* it flaps */
        session_grow(s);
    }
    t.refuses_at = NULL;
    for (; used_by(s) == 1 && seconds < 100; seconds++, t.later_ms += 1000)
        session_grow(s);
    assert_ptr_not_equal(t.used[0]->address, t.used[1]->address);
    session_close(s);
    return seconds;
}

static void
test_peers_session_regains_a_network_once_it_is_stable(void **state)
{
    static char *two[] = {(char *)"127.0.0.1", (char *)"127.0.0.2"};

    (void)state;
    hosts[2].addresses = two;
    hosts[2].naddresses = 2;
    assert_in_range(time_to_regain(two[0]), 10, 12);
    assert_in_range(time_to_regain(two[1]), 20, 22);
    t.later_ms += 3600000;
    assert_in_range(time_to_regain(two[1]), 10, 12);
}

static void
test_peers_a_smaller_size_does_not_join(void **state)
{
    struct session *s;

    (void)state;
    t.join_size = GIB / 2;
    peers_tend(peers, &want, 0);
    assert_int_equal(open_first(&s), 0);
    session_grow(s);
    assert_int_equal(used_by(s), 1);
    session_close(s);
}

static void
test_peers_a_refusal_is_not_asked_for_twice(void **state)
{
    struct session *s;

    (void)state;
    t.go_result = -EACCES;
    peers_tend(peers, &want, 0);
    assert_int_equal(open_first(&s), -EACCES);
    assert_int_equal(t.gos, 1);
    assert_non_null(strstr(t.go_name, "fence=4:d"));
}

static bool
is_told_as_ready(size_t peer)
{
    json_t *all = peers_report(peers, &want);
    const char *state =
        json_string_value(json_object_get(json_array_get(all, peer), "state"));
    bool ready = state && strcmp(state, "ready") == 0;

    json_decref(all);
    return ready;
}

/* Its connection may be as good as ever. */
static void
test_peers_who_has_refused_is_not_told_as_ready(void **state)
{
    struct session *s;

    (void)state;
    peers_tend(peers, &want, 0);
    assert_true(is_told_as_ready(0));
    t.go_result = -EACCES;
    assert_int_equal(open_first(&s), -EACCES);
    assert_false(is_told_as_ready(0));
    t.later_ms += 10000;
    assert_true(is_told_as_ready(0));
}

/* It has grown, and a host without paths has no way to know. */
static void
test_peers_a_larger_lun_is_ready_and_opened(void **state)
{
    struct session *s;

    (void)state;
    t.says[1].size = 2 * GIB;
    peers_tend(peers, &want, 0);
    assert_true(is_ready(0));
    assert_int_equal(open_first(&s), 0);
    session_close(s);
}

/* Nobody waits for it: other connections stand by meanwhile, and it may be
 * given up. */
static void
test_peers_a_late_answer_is_heard_or_given_up(void **state)
{
    struct peers_request rq = {.peer = 0,
                               .generation = 7,
                               .id = want.id,
                               .size = want.size,
                               .fence = {&hosts[3]},
                               .nfence = 1};
    struct session *s = NULL;
    char why[256];

    (void)state;
    peers_tend(peers, &want, 0);
    t.go_result = -EINPROGRESS;
    for (int i = 0; i < 2; i++) {
        s = peers_ask(peers, &rq);
        assert_int_equal(session_answer(s, why, sizeof why), -EINPROGRESS);
        peers_tend(peers, &want, 0);
        assert_int_equal(t.links[1], 2); /* the one that is asked stays */
        assert_int_equal(t.gos, i + 1);
        if (i == 0)
            session_close(s);
        assert_int_equal(t.breaks, 1);
    }
    t.go_result = 0;
    assert_int_equal(session_answer(s, why, sizeof why), 0);
    session_close(s);
    assert_int_equal(t.breaks, 1);
}

/* The peer may have a proxy that is all right: another connection is asked. */
static void
test_peers_a_connection_that_breaks_is_followed_by_the_next(void **state)
{
    struct session *s;

    (void)state;
    t.go_result = -ENOTCONN;
    peers_tend(peers, &want, 0);
    assert_int_equal(open_first(&s), -ENOTCONN);
    assert_int_equal(t.gos, 2);
    assert_non_null(strstr(t.go_name, "fence=4:d"));
}

/* A peer that is slow answers the connections that stand by; one whose network
 * was lost does not, on that network. */
static void
test_peers_session_is_broken_by_one_silent_network(void **state)
{
    static char *two[] = {(char *)"10.0.0.1", (char *)"10.0.0.2"};
    struct session *s;
    char why[256];

    (void)state;
    hosts[2].addresses = two;
    hosts[2].naddresses = 2;
    peers_tend(peers, &want, 0);
    assert_int_equal(open_first(&s), 0);
    session_grow(s);
    t.waits_at = two[1];
    assert_false(session_broken(s, why, sizeof why)); /* none stands by yet */
    peers_tend(peers, &want, 0);
    assert_false(session_broken(s, why, sizeof why));
    t.silent_at = two[0]; /* where nothing is waited for */
    assert_false(session_broken(s, why, sizeof why));
    t.silent_at = two[1];
    t.port_closed = true; /* as when its proxy stops */
    assert_false(session_broken(s, why, sizeof why));
    t.port_closed = false;
    assert_true(session_broken(s, why, sizeof why));
    assert_string_equal(why,
                        "connection to b lost: no response from its address");
    session_close(s);
}

static void
test_peers_a_question_aside_takes_one_connection(void **state)
{
    struct peers_request rq = {.peer = 0,
                               .generation = 8,
                               .id = want.id,
                               .size = want.size,
                               .fence = {&hosts[3]},
                               .nfence = 1,
                               .aside = true};
    struct session *s;
    char why[256];

    (void)state;
    peers_tend(peers, &want, 0);
    s = peers_ask(peers, &rq);
    assert_int_equal(session_answer(s, why, sizeof why), 0);
    assert_int_equal(t.gos, 1);
    session_close(s);
    assert_int_equal(t.links[1], 1);
}

/* Whatever it says, it is not dead. */
static void
test_peers_answers_also_when_it_refuses(void **state)
{
    (void)state;
    assert_false(peers_answers(peers, 0)); /* not connected */
    peers_tend(peers, &want, 0);
    assert_true(peers_answers(peers, 0));
    t.says[1].would_serve = false;
    t.says[1].description[0] = '\0';
    assert_true(peers_answers(peers, 0));
    t.says[1].info_sent_ms = clock_ms() - 10000;
    assert_false(peers_answers(peers, 0));
    t.says[1].info_sent_ms = 0;
    t.says[1].state = LINK_CONNECTING;
    assert_false(peers_answers(peers, 0));
}

static void
test_peers_answers_while_it_serves_us(void **state)
{
    struct session *s;

    (void)state;
    peers_tend(peers, &want, 0);
    assert_int_equal(open_first(&s), 0);
    assert_true(peers_answers(peers, 0));
    session_close(s);
    assert_false(peers_answers(peers, 0));
}

/* A farewell that nobody answers takes a while: the router goes on meanwhile,
 * and at the end waits once, not for each. */
static void
test_peers_connections_end_together(void **state)
{
    struct session *s;
    unsigned alive;

    (void)state;
    peers_tend(peers, &want, 0);
    assert_int_equal(open_first(&s), 0);
    alive = t.alive;
    t.farewell_lasts = true;
    session_close(s);
    peers_tend(peers, &want, 0);
    assert_int_equal(t.told_to_end, 2);
    assert_int_equal(t.alive, alive + 2); /* others stand in for them */
    t.farewell_lasts = false;
    peers_tend(peers, &want, 0);
    assert_int_equal(t.alive, alive);
    peers_destroy(peers);
    peers = NULL;
    assert_true(t.told_to_end >= 4);
    assert_int_equal(t.waited_alone, 0);
}

static long
failed(int peer, const char *reason)
{
    json_t *all = peers_report(peers, &want);
    json_t *n = json_object_get(
        json_object_get(json_array_get(all, (size_t)peer), "failed"), reason);
    long value = json_is_integer(n) ? (long)json_integer_value(n) : -1;

    json_decref(all);
    return value;
}

/* They outlive the links that failed: a counter never falls. */
static void
test_peers_failures_are_counted_for_each_peer(void **state)
{
    (void)state;
    assert_int_equal(failed(0, "certificate"), 0);
    t.fails_as = LINK_FAIL_CERTIFICATE;
    t.says[1].would_serve = false;
    peers_tend(peers, &want, 0);
    assert_int_equal(failed(0, "certificate"), 2);
    assert_int_equal(failed(2, "certificate"), 2);
    t.says[1].would_serve = true;
    peers_tend(peers, &want, 0); /* the third is not needed any more */
    assert_int_equal(t.links[3], 0);
    assert_int_equal(failed(2, "certificate"), 2);
    t.fails_as = LINK_FAIL_UNREACHABLE;
    t.says[1].state = LINK_DEAD;
    peers_tend(peers, &want, 0);
    assert_int_equal(failed(0, "certificate"), 2);
    assert_int_equal(failed(0, "unreachable"), 2);
    assert_int_equal(failed(0, "refused"), 0);
    assert_int_equal(failed(0, "files"), 0);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_peers_a_larger_lun_is_ready_and_opened),
        TEST(test_peers_session_takes_its_connections),
        TEST(test_peers_without_a_connection_nobody_is_asked),
        TEST(test_peers_session_serves_before_all_have_joined),
        TEST(test_peers_session_closes_with_those_that_join),
        TEST(test_peers_who_cannot_join_does_no_harm),
        TEST(test_peers_session_regains_a_network_once_it_is_stable),
        TEST(test_peers_a_smaller_size_does_not_join),
        TEST(test_peers_a_refusal_is_not_asked_for_twice),
        TEST(test_peers_who_has_refused_is_not_told_as_ready),
        TEST(test_peers_a_late_answer_is_heard_or_given_up),
        TEST(test_peers_a_connection_that_breaks_is_followed_by_the_next),
        TEST(test_peers_session_is_broken_by_one_silent_network),
        TEST(test_peers_a_question_aside_takes_one_connection),
        TEST(test_peers_answers_also_when_it_refuses),
        TEST(test_peers_answers_while_it_serves_us),
        TEST(test_peers_connections_end_together),
        TEST(test_peers_failures_are_counted_for_each_peer),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
