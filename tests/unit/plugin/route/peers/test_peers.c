/* SPDX-License-Identifier: BSD-3-Clause */
/* To which peers connections are kept, which of them may serve, and what a
 * session is made of.  The links are played: their status is what the test
 * says. */
#include "common/file/slots.h"
#include "plugin/route/peers/proof.h"
#include "tests/unit/plugin/route/peers/peers_parts.h"

/* ---- standby ------------------------------------------------------------ */

/* ---- whom we lean on ---------------------------------------------------- */

/* The index in the configuration of the host's nth peer, of as many. */
static size_t
nth_peer(size_t self, size_t n, int nth)
{
    static char name[] = "x";
    struct config_host many[MANY];
    const struct config_host *all[MANY];
    struct config config = {.hosts = many,
                            .nhosts = n,
                            .self = &many[self],
                            .statedir = (char *)"/dev/null"};
    struct config_lun one = {
        .name = (char *)"vm", .hosts = all, .nhosts = n, .standby_peers = 2};
    struct peers *p;
    size_t found;

    for (size_t i = 0; i < n; i++) {
        many[i] = (struct config_host){.name = name, .number = (unsigned)i + 1};
        all[i] = &many[i];
    }
    p = peers_create(&config, &one, "main", NULL, nothing, NULL);
    assert_non_null(p);
    assert_int_equal(peers_count(p), n - 1);
    found = (size_t)(peers_host(p, nth) - many);
    peers_destroy(p);
    return found;
}

static void
test_peers_neighbours_lean_on_different_distant_hosts(void **state)
{
    (void)state;
    for (size_t self = 0; self < MANY; self++) {
        assert_int_equal(nth_peer(self, MANY, 0), (self + 8) % MANY);
        assert_int_equal(nth_peer(self, MANY, 1), (self + 4) % MANY);
        assert_int_equal(nth_peer(self, MANY, 2), (self + 12) % MANY);
        assert_int_equal(nth_peer(self, MANY, 3), (self + 3) % MANY);
    }
}

static void
test_peers_few_at_a_time_are_asked_while_none_is_ready(void **state)
{
    static char name[MANY][2];
    struct config_host many[MANY];
    const struct config_host *all[MANY];
    struct config config = {.hosts = many,
                            .nhosts = MANY,
                            .self = many,
                            .statedir = (char *)"/dev/null"};
    struct config_lun one = lun;
    struct peers *p;

    (void)state;
    one.hosts = all;
    one.nhosts = MANY;
    for (size_t i = 0; i < MANY; i++) {
        name[i][0] = (char)('a' + i);
        many[i] = (struct config_host){.name = name[i],
                                       .number = (unsigned)i + 1,
                                       .addresses = addresses,
                                       .naddresses = 1};
        all[i] = &many[i];
        t.says[i] = (struct link_status){.state = LINK_CONNECTING};
    }
    p = peers_create(&config, &one, "main", NULL, nothing, NULL);
    peers_tend(p, &want, 0);
    peers_tend(p, &want, 0);
    assert_int_equal(linked_hosts(), 4);
    t.later_ms = 3 * 2000;
    peers_tend(p, &want, 0);
    assert_int_equal(linked_hosts(), 7);
    /* those that must are asked at once */
    peers_tend(p, &want, UINT64_C(1) << 14);
    assert_int_equal(linked_hosts(), 8);
    /* who is ready stays, although those before are not */
    for (int i = 5; i < 7; i++)
        t.says[peers_host(p, i) - many] = parked();
    peers_tend(p, &want, 0);
    peers_tend(p, &want, 0);
    assert_int_equal(linked_hosts(), 7);
    peers_destroy(p);
}

static void
test_peers_each_host_is_once_the_nth_of_another(void **state)
{
    (void)state;
    for (size_t n = 2; n <= MANY; n++) {
        for (int nth = 0; nth < (int)n - 1; nth++) {
            unsigned leaning[MANY] = {0};

            for (size_t self = 0; self < n; self++) {
                size_t peer = nth_peer(self, n, nth);

                assert_int_not_equal(peer, self);
                assert_int_equal(leaning[peer]++, 0);
            }
        }
    }
}

static void
test_peers_as_many_as_shall_stand_by(void **state)
{
    (void)state;
    peers_tend(peers, &want, 0);
    assert_int_equal(t.links[1], 2);
    assert_int_equal(t.links[2], 2);
    assert_int_equal(t.links[3], 0);
}

static void
test_peers_the_next_stands_in_until_the_first_is_back(void **state)
{
    (void)state;
    t.says[1].state = LINK_CONNECTING;
    peers_tend(peers, &want, 0);
    assert_int_equal(t.links[3], 2);
    t.says[1] = parked();
    peers_tend(peers, &want, 0);
    assert_int_equal(t.links[3], 0);
}

/* Without reservations only the suspect itself can clear the suspicion. */
static void
test_peers_who_must_be_kept_is_kept(void **state)
{
    (void)state;
    peers_tend(peers, &want, 1u << 2);
    assert_int_equal(t.links[3], 2);
    assert_true(is_ready(2));
    peers_tend(peers, &want, 0);
    assert_int_equal(t.links[3], 0);
}

static void
test_peers_barred_one_is_no_standby(void **state)
{
    struct peers_lun barring = want;

    (void)state;
    barring.barred = 1u << 0;
    peers_tend(peers, &barring, barring.barred);
    assert_int_equal(t.links[1], 2);
    assert_int_equal(t.links[3], 2);
}

/* ---- who may serve ------------------------------------------------------ */

static void
test_peers_another_lun_is_not_ready(void **state)
{
    (void)state;
    peers_tend(peers, &want, 0);
    assert_true(is_ready(0));
    t.says[1].size = GIB / 2;
    assert_false(is_ready(0));
    t.says[1] = parked();
    snprintf(t.says[1].description, sizeof t.says[1].description,
             "detour 1 release=7 id=naa.6002 state=serving load=0 sessions=0");
    assert_false(is_ready(0));
}

static void
test_peers_read_only_is_enough_for_readers(void **state)
{
    (void)state;
    t.says[1].flags = 1u << 1;
    peers_tend(peers, &want, 0);
    assert_false(is_ready(0));
    want.readonly = true;
    assert_true(is_ready(0));
}

/* What the VMs were promised must go on every route. */
static void
test_peers_larger_blocks_than_ours_are_not_ready(void **state)
{
    (void)state;
    t.says[1].block_min = 4096;
    peers_tend(peers, &want, 0);
    assert_false(is_ready(0));
    want.block_size = 4096;
    assert_true(is_ready(0));
    want.block_size = 0; /* nothing promised yet */
    assert_true(is_ready(0));
}

static void
test_peers_late_answer_is_not_ready(void **state)
{
    (void)state;
    peers_tend(peers, &want, 0);
    t.says[1].info_sent_ms = clock_ms() - 10000;
    assert_false(is_ready(0));
}

/* Is b ready if its description ends so?  Here a is 1 and b is 3. */
static bool
is_ready_with(const char *words)
{
    snprintf(t.says[1].description, sizeof t.says[1].description,
             "detour 1 release=7 id=naa.6001 %s", words);
    peers_tend(peers, &want, 0);
    return is_ready(0);
}

static void
test_peers_other_numbers_are_not_ready(void **state)
{
    json_t *report, *b;

    (void)state;
    assert_true(is_ready_with("cluster=0 me=3 you=1"));
    assert_false(is_ready_with("cluster=7 me=3 you=1"));
    assert_false(is_ready_with("cluster=0 me=3 you=2"));
    assert_false(is_ready_with("cluster=0 me=2 you=1"));
    report = peers_report(peers, &want);
    b = json_array_get(report, 0);
    assert_string_equal(json_string_value(json_object_get(b, "cause")),
                        "numbers");
    assert_string_equal(json_string_value(json_object_get(b, "reason")),
                        "its detour.conf has other numbers: cluster 0 (here "
                        "0), host b 2 (here 3), this host 1 (here 1)");
    json_decref(report);
    assert_true(is_ready_with("cluster=0 me=3 you=1"));
}

static void
test_peers_outdated_proxy_is_not_ready(void **state)
{
    json_auto_t *report = NULL;
    const json_t *b;

    (void)state;
    strcpy(t.says[1].description, "detour 1 id=naa.6001 tests=1 flush=native");
    peers_tend(peers, &want, 0);
    assert_false(is_ready(0));
    report = peers_report(peers, &want);
    b = json_array_get(report, 0);
    assert_string_equal(json_string_value(json_object_get(b, "cause")),
                        "outdated");
    assert_string_equal(json_string_value(json_object_get(b, "reason")),
                        "runs a release before 0.7.0: upgrade it");
    strcpy(t.says[1].description, "detour 1 id=naa.6001 release=7");
    assert_true(is_ready(0));
    strcpy(t.says[1].description, "detour 1 id=naa.6001 release=99");
    assert_true(is_ready(0));
}

static void
test_peers_other_numbers_get_no_go(void **state)
{
    const struct peers_request rq = {.generation = 1, .id = want.id};
    struct session *s;
    char why[256];

    (void)state;
    assert_true(is_ready_with("cluster=0 me=3 you=1"));
    strcpy(t.says[1].description,
           "detour 1 release=7 id=naa.6001 cluster=0 me=2 you=1");
    s = peers_ask(peers, &rq);
    assert_int_equal(session_answer(s, why, sizeof why), -EAGAIN);
    assert_int_equal(t.gos, 0);
    session_close(s);
}

static void
test_peers_numbers_do_not_matter_without_reservations(void **state)
{
    (void)state;
    peers_destroy(peers);
    lun.fence = CONFIG_FENCE_DRAIN;
    peers = peers_create(&cfg, &lun, "main", NULL, nothing, NULL);
    assert_true(is_ready_with("cluster=7 me=2 you=3"));
}

/* ---- whose LUN is ours --------------------------------------------------- */

static const struct lun_keys our_keys = {
    .asked_ms = 1, .answered_ms = 1, .n = 1, .keys = {0xDE70000001000001}};

/* Host b tells a key of its own, and one of ours. */
static void
tell_keys(const char *key, const char *yours)
{
    t.says[1].info_ms = clock_ms();
    snprintf(t.says[1].description, sizeof t.says[1].description,
             "detour 1 release=7 id=naa.6001 state=serving load=0 "
             "sessions=0 key=%s "
             "held=9999999999 yours=%s",
             key, yours);
}

/* It goes on telling a key that is not on our LUN, until that counts. */
static void
expose(const char *key)
{
    tell_keys(key, "0");
    for (unsigned i = 0; i < PROOF_MISSES; i++) {
        assert_false(is_ready(0));
        t.later_ms += 5000;
        t.says[1].info_ms = clock_ms();
    }
    assert_false(is_ready(0));
}

static void
test_peers_another_lun_of_the_same_identity_is_not_ready(void **state)
{
    struct route_peer view[PEERS];

    (void)state;
    want.keys = &our_keys;
    tell_keys("de70000003000001", "0");
    peers_tend(peers, &want, 0);
    expose("de70000003000001");
    want.keys = NULL; /* whatever becomes of our paths */
    tell_keys("de70000003000002", "0");
    assert_false(is_ready(0));
    /* other peers are judged for themselves */
    peers_view(peers, &want, view);
    assert_true(view[1].ready);
    tell_keys("de70000003000002", "de70000001000001");
    assert_true(is_ready(0));
}

static void
test_peers_what_was_found_out_outlives_the_process(void **state)
{
    struct state s = {.generation = 1}, before;

    (void)state;
    want.keys = &our_keys;
    tell_keys("de70000003000001", "0");
    peers_tend(peers, &want, 0);
    expose("de70000003000001");
    assert_true(peers_note(peers, &s));
    assert_false(peers_note(peers, &s));
    assert_int_equal(s.nproofs, 1);
    assert_int_equal(s.proofs[0].host, slots_sum("b"));
    assert_true(s.proofs[0].other);
    assert_int_equal(s.own_key, our_keys.keys[0]);
    peers_destroy(peers);
    peers = peers_create(&cfg, &lun, "main", NULL, nothing, NULL);
    want.keys = NULL;
    peers_recall(peers, &s);
    peers_tend(peers, &want, 0);
    assert_false(is_ready(0));
    /* what was found of another device counts for nothing */
    before = s;
    before.device++;
    peers_destroy(peers);
    peers = peers_create(&cfg, &lun, "main", NULL, nothing, NULL);
    peers_recall(peers, &before);
    peers_tend(peers, &want, 0);
    assert_true(is_ready(0));
}

/* A peer's connections hear of its stall one after the other. */
static void
test_peers_refusal_does_not_make_an_old_report_look_new(void **state)
{
    static char *two[] = {(char *)"127.0.0.1", (char *)"127.0.0.2"};
    struct route_peer view[PEERS];

    (void)state;
    for (size_t i = 0; i < HOSTS; i++) {
        hosts[i].addresses = two;
        hosts[i].naddresses = 2;
        t.says[i].info_ms = 100;
        t.says[i].rtt_us = 30000;
        snprintf(t.says[i].description, sizeof t.says[i].description,
                 "detour 1 release=7 id=naa.6001 lag=700");
    }
    peers_tend(peers, &want, 0);
    t.refuses_at = two[1];
    t.refusal = "";
    peers_view(peers, &want, view);
    assert_int_equal(view[0].heard_ms, 70);
    assert_int_equal(view[0].lag_ms, 700);

    t.refusal = "[stalled] any words";
    peers_view(peers, &want, view);
    assert_true(view[0].stalled && !view[0].ready);
}

/* The route delays the fence of a peer that is recovering. */
static void
test_peers_token_of_a_refusal_says_who_is_recovering(void **state)
{
    struct route_peer view[PEERS];

    (void)state;
    peers_tend(peers, &want, 0);
    t.refuses_at = addresses[0];
    t.refusal = "[recovering] any words";
    peers_view(peers, &want, view);
    assert_true(view[0].recovering);

    t.refusal = "[refused] not serving: recovering";
    peers_view(peers, &want, view);
    assert_false(view[0].recovering);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_peers_refusal_does_not_make_an_old_report_look_new),
        TEST(test_peers_token_of_a_refusal_says_who_is_recovering),
        TEST(test_peers_as_many_as_shall_stand_by),
        TEST(test_peers_the_next_stands_in_until_the_first_is_back),
        TEST(test_peers_who_must_be_kept_is_kept),
        TEST(test_peers_barred_one_is_no_standby),
        TEST(test_peers_another_lun_is_not_ready),
        TEST(test_peers_read_only_is_enough_for_readers),
        TEST(test_peers_larger_blocks_than_ours_are_not_ready),
        TEST(test_peers_late_answer_is_not_ready),
        TEST(test_peers_other_numbers_are_not_ready),
        TEST(test_peers_outdated_proxy_is_not_ready),
        TEST(test_peers_other_numbers_get_no_go),
        TEST(test_peers_numbers_do_not_matter_without_reservations),
        TEST(test_peers_another_lun_of_the_same_identity_is_not_ready),
        TEST(test_peers_what_was_found_out_outlives_the_process),
        TEST(test_peers_neighbours_lean_on_different_distant_hosts),
        TEST(test_peers_few_at_a_time_are_asked_while_none_is_ready),
        TEST(test_peers_each_host_is_once_the_nth_of_another),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
