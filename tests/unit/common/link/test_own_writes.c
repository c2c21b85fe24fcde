/* SPDX-License-Identifier: BSD-3-Clause */
/* Which abort ends a host's writes on a LUN that is not reserved. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "common/link/own_writes.h"
#include "common/link/query.h"

constexpr uint32_t EPOCH = 7;
constexpr size_t HOSTS = 3; /* the first is this one */

static struct config_host hosts[HOSTS] = {
    {.number = 1}, {.number = 2}, {.number = 3}};
static const struct config_host *members[HOSTS] = {hosts, hosts + 1, hosts + 2};
static const struct config config = {.hosts = hosts, .self = hosts};
static const struct config_lun lun = {
    .name = "lun", .hosts = members, .nhosts = HOSTS};
static struct own_writes own;
static uint64_t now_ms;
static struct peer {
    bool reserved, sees_no_key, fences;
    uint32_t aborted;
    unsigned orders;
} peers[HOSTS];

uint64_t __wrap_clock_real_ms(void);
uint64_t
__wrap_clock_real_ms(void)
{
    return now_ms;
}

void __wrap_query_ask(const struct config *c, struct query *queries, size_t n);
void
__wrap_query_ask(const struct config *c, struct query *queries, size_t n)
{
    for (const struct query *q = queries; q < queries + n; q++)
        peers[q->host - c->hosts].orders += q->names->ask != EXPORT_ASK_FENCED;
}

json_t *__wrap_query_json(const struct query *q, size_t i);
json_t *
__wrap_query_json(const struct query *q, [[maybe_unused]] size_t i)
{
    const struct peer *p = &peers[q->host - config.hosts];
    json_t *text =
        json_pack("{s:s, s:[{s:b, s:I}]}", "id", own.id, "hosts", "key",
                  !p->sees_no_key, "aborted", (json_int_t)p->aborted);
    json_t *ability = json_pack("{s:b, s:{s:s}}", "ready", true, "fence",
                                "state", p->fences ? "running" : "done");

    if (p->reserved)
        json_object_update_new(text, ability);
    else
        json_object_set_new(text, "abort", ability);
    return text;
}

static int
setup([[maybe_unused]] void **state)
{
    for (size_t i = 0; i < HOSTS; i++)
        peers[i] = (struct peer){};
    own = (struct own_writes){.id = "lun", .epoch = EPOCH, .orders = true};
    return 0;
}

static void
ask_at(uint64_t ms)
{
    now_ms = ms;
    own_writes_ask(&config, &lun, &own);
}

static void
test_abort_covers_losses_until_its_peer_was_idle([[maybe_unused]] void **state)
{
    ask_at(100);
    assert_int_equal(peers[1].orders, 0);
    ask_at(120);
    assert_int_equal(peers[1].orders, 1);
    peers[1].fences = true;
    ask_at(140);
    peers[1] = (struct peer){.aborted = EPOCH};
    ask_at(160);
    ask_at(180);
    assert_int_equal(own.aborted, EPOCH);
    assert_int_equal(own.ordered_ms, 120);
}

static void
test_abort_that_may_precede_the_loss_is_ignored([[maybe_unused]] void **state)
{
    peers[1].aborted = EPOCH;
    peers[2].fences = true;
    ask_at(100);
    peers[2] = (struct peer){.aborted = EPOCH};
    own.follows = 0;
    ask_at(120);
    assert_int_equal(own.aborted, 0);
}

/* Its abort may have timed out, and still run in the array. */
static void
test_peer_that_sees_no_key_is_not_idle([[maybe_unused]] void **state)
{
    peers[1].sees_no_key = peers[2].sees_no_key = true;
    ask_at(100);
    peers[1].aborted = EPOCH;
    ask_at(120);
    assert_int_equal(own.aborted, 0);
}

static void
test_order_to_the_next_peer_does_not_widen_an_abort(
    [[maybe_unused]] void **state)
{
    ask_at(100);
    ask_at(120);
    peers[1].fences = true;
    own.follows = 0;
    own.turn = 1;
    ask_at(3100);
    ask_at(3120);
    assert_int_equal(peers[2].orders, 1);
    peers[1] = (struct peer){.aborted = EPOCH};
    own.follows = 0;
    ask_at(3140);
    assert_int_equal(own.aborted, EPOCH);
    assert_int_equal(own.ordered_ms, 120);
}

static void
test_reserved_lun_is_fenced_at_once_and_wholly([[maybe_unused]] void **state)
{
    peers[1].reserved = peers[2].reserved = true;
    ask_at(100);
    assert_int_equal(peers[1].orders, 1);
    peers[1].aborted = EPOCH;
    ask_at(120);
    assert_int_equal(own.aborted, EPOCH);
    assert_int_equal(own.ordered_ms, 0);
}

int
main(void)
{
#define CASE(name) cmocka_unit_test_setup(name, setup)
    const struct CMUnitTest tests[] = {
        CASE(test_abort_covers_losses_until_its_peer_was_idle),
        CASE(test_abort_that_may_precede_the_loss_is_ignored),
        CASE(test_peer_that_sees_no_key_is_not_idle),
        CASE(test_order_to_the_next_peer_does_not_widen_an_abort),
        CASE(test_reserved_lun_is_fenced_at_once_and_wholly),
    };

    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
