/* SPDX-License-Identifier: BSD-3-Clause */
/* Whether a peer's LUN is ours, by the keys on both and when they were seen.
 *
 * Times are those of a clock that begins at 0; we read our LUN's keys from 1000
 * to 1010 if nothing else is said. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "plugin/route/peers/proof.h"

#define OURS   UINT64_C(0xDE70001001000001)
#define THEIRS UINT64_C(0xDE70001002000001)
#define ANEW   UINT64_C(0xDE70001002000002)
#define THIRD  UINT64_C(0xDE70001003000001)

static struct proof p;
static struct proof_claim claim;
static struct proof_view view;
static struct lun_keys keys;

static int
setup(void **state)
{
    (void)state;
    p = (struct proof){0};
    keys = (struct lun_keys){
        .asked_ms = 1000, .answered_ms = 1010, .n = 2, .keys = {OURS, THIRD}};
    view = (struct proof_view){.keys = &keys, .own = OURS, .soon = true};
    claim = (struct proof_claim){
        .tells = true, .key = THEIRS, .since_ms = 500, .until_ms = 600};
    return 0;
}

static enum proof_state
at(uint64_t now_ms)
{
    proof_step(&p, &claim, &view, now_ms);
    return p.state;
}

/* The peer goes on telling its key, until_ms further. */
static enum proof_state
still_told(uint64_t now_ms, uint64_t until_ms)
{
    claim.until_ms = until_ms;
    return at(now_ms);
}

static void
test_proof_a_key_in_common(void **state)
{
    (void)state;
    keys.keys[1] = THEIRS;
    assert_int_equal(at(1100), PROOF_SAME);
    assert_null(proof_problem(&p));
}

/* Paths that are lost do not take our key off the LUN. */
static void
test_proof_the_peer_finds_our_key(void **state)
{
    (void)state;
    view = (struct proof_view){.own = OURS};
    claim.ours = OURS;
    assert_int_equal(at(1100), PROOF_SAME);
    claim.ours = THIRD;
    claim.key = ANEW;
    assert_int_equal(at(1200), PROOF_NONE);
}

static void
test_proof_a_key_that_is_missing_and_still_told(void **state)
{
    (void)state;
    assert_int_equal(at(1100), PROOF_SOON);
    assert_non_null(proof_problem(&p));
    assert_int_equal(still_told(2100, 1099), PROOF_SOON);
    assert_int_equal(still_told(4200, 1101), PROOF_SOON);
    assert_int_equal(still_told(7200, 4200), PROOF_SOON);
    assert_int_equal(still_told(7300, 4201), PROOF_OTHER);
    assert_non_null(proof_problem(&p));
}

/* The answer to our look is all there is: the paths were lost behind it. */
static void
test_proof_paths_lost_right_after_the_first_look(void **state)
{
    (void)state;
    view.soon = false;
    assert_int_equal(at(1500), PROOF_SOON);
    assert_int_equal(still_told(9000, 1501), PROOF_SOON);
    assert_int_equal(still_told(19000, 9001), PROOF_OTHER);
}

/* An array's other controller did not know the key yet. */
static void
test_proof_a_key_that_was_missed_and_is_found(void **state)
{
    (void)state;
    assert_int_equal(at(1100), PROOF_SOON);
    assert_int_equal(still_told(4200, 1101), PROOF_SOON);
    keys.keys[1] = THEIRS;
    assert_int_equal(still_told(5200, 2101), PROOF_SAME);
    keys.keys[1] = THIRD; /* and it counts from the beginning */
    assert_int_equal(still_told(9200, 6101), PROOF_SAME);
    assert_int_equal(still_told(12300, 9201), PROOF_SAME);
    assert_int_equal(still_told(15400, 12301), PROOF_OTHER);
}

/* Fenced a moment ago: it finds that out, and tells another key or none. */
static void
test_proof_a_fenced_peer_is_no_stranger(void **state)
{
    (void)state;
    assert_int_equal(at(1100), PROOF_SOON);
    claim.key = 0;
    assert_int_equal(still_told(2100, 1050), PROOF_SOON);
    claim = (struct proof_claim){
        .tells = true, .key = ANEW, .since_ms = 5000, .until_ms = 5500};
    view.soon = false;
    assert_int_equal(at(5600), PROOF_NONE);
    keys.asked_ms = 6000;
    keys.keys[1] = ANEW;
    assert_int_equal(at(6100), PROOF_SAME);
}

/* It serves, and cannot read the keys of its LUN any more. */
static void
test_proof_a_peer_that_tells_no_more_goes_by_the_identity(void **state)
{
    (void)state;
    assert_int_equal(at(1100), PROOF_SOON);
    claim.key = 0;
    assert_int_equal(at(1100 + PROOF_SOON_MS), PROOF_NONE);
}

/* It may have registered after we looked, however long it goes on. */
static void
test_proof_a_newer_key_proves_nothing(void **state)
{
    (void)state;
    claim.since_ms = 1000;
    assert_int_equal(at(1100), PROOF_SOON);
    assert_int_equal(still_told(1100 + PROOF_SOON_MS - 1, 1090), PROOF_SOON);
    assert_int_equal(still_told(1100 + PROOF_SOON_MS, 1090), PROOF_NONE);
    assert_int_equal(still_told(900000, 890000), PROOF_NONE);
    assert_null(proof_problem(&p));
}

/* A failover does not wait for a look that cannot come. */
static void
test_proof_nobody_waits_without_paths(void **state)
{
    (void)state;
    claim.since_ms = 1000;
    assert_int_equal(at(1100), PROOF_SOON);
    view.soon = false;
    assert_int_equal(at(1101), PROOF_NONE);
    view.keys = NULL;
    assert_int_equal(at(1102), PROOF_NONE);
}

static void
test_proof_outlives_a_fence_of_the_peer(void **state)
{
    (void)state;
    keys.keys[1] = THEIRS;
    assert_int_equal(at(1100), PROOF_SAME);
    claim.key = 0;
    keys.keys[1] = THIRD;
    assert_int_equal(at(1200), PROOF_SAME);
}

/* Its LUN was swapped for another one beneath it, or ours was. */
static void
test_proof_is_lost_with_the_key(void **state)
{
    (void)state;
    keys.keys[1] = THEIRS;
    assert_int_equal(at(1100), PROOF_SAME);
    keys.keys[1] = THIRD;
    keys.asked_ms = 2000;
    assert_int_equal(still_told(2100, 2000), PROOF_SAME);
    assert_int_equal(still_told(5200, 2101), PROOF_SAME);
    assert_int_equal(still_told(8300, 5201), PROOF_OTHER);
}

static void
test_proof_a_stranger_stays_one_under_another_key(void **state)
{
    (void)state;
    p = (struct proof){.state = PROOF_OTHER, .key = THEIRS};
    view = (struct proof_view){0};
    claim.key = ANEW;
    assert_int_equal(at(10), PROOF_OTHER);
    claim.key = 0;
    assert_int_equal(at(20), PROOF_OTHER);
}

/* Its device was corrected: seen by our look, or by its own. */
static void
test_proof_a_stranger_is_none_with_a_key_in_common(void **state)
{
    (void)state;
    p = (struct proof){.state = PROOF_OTHER, .key = THEIRS};
    claim.ours = OURS;
    view.keys = NULL;
    assert_int_equal(at(1100), PROOF_SAME);
    p = (struct proof){.state = PROOF_OTHER, .key = THEIRS};
    claim.ours = 0;
    view.keys = &keys;
    keys.keys[0] = THEIRS;
    assert_int_equal(at(1100), PROOF_SAME);
}

static void
test_proof_older_peers_go_by_the_identity(void **state)
{
    (void)state;
    claim = (struct proof_claim){0};
    assert_int_equal(at(1100), PROOF_NONE);
    p = (struct proof){.state = PROOF_OTHER, .key = THEIRS};
    assert_int_equal(at(1200), PROOF_NONE);
}

int
main(void)
{
#define TEST(f) cmocka_unit_test_setup(f, setup)
    const struct CMUnitTest tests[] = {
        TEST(test_proof_a_key_in_common),
        TEST(test_proof_the_peer_finds_our_key),
        TEST(test_proof_a_key_that_is_missing_and_still_told),
        TEST(test_proof_paths_lost_right_after_the_first_look),
        TEST(test_proof_a_key_that_was_missed_and_is_found),
        TEST(test_proof_a_fenced_peer_is_no_stranger),
        TEST(test_proof_a_peer_that_tells_no_more_goes_by_the_identity),
        TEST(test_proof_a_newer_key_proves_nothing),
        TEST(test_proof_nobody_waits_without_paths),
        TEST(test_proof_outlives_a_fence_of_the_peer),
        TEST(test_proof_is_lost_with_the_key),
        TEST(test_proof_a_stranger_stays_one_under_another_key),
        TEST(test_proof_a_stranger_is_none_with_a_key_in_common),
        TEST(test_proof_older_peers_go_by_the_identity),
    };

    return cmocka_run_group_tests_name("proof", tests, NULL, NULL);
}
