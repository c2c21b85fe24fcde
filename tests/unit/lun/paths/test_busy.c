/* SPDX-License-Identifier: BSD-3-Clause */
/* The time that late paths get. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "lun/paths/busy.h"

static unsigned
grace_when_held(struct busy *b, struct busy_sample *s, uint64_t now_ms)
{
    s->life.held_ms = now_ms;
    return busy_step(b, s, now_ms);
}

static void
test_the_grace_ends_a_second_after_the_last_sign(void **state)
{
    struct busy b = {.timeout_ms = 750};
    struct busy_sample s = {0};

    (void)state;
    assert_int_equal(busy_step(&b, &s, 500), 0);
    assert_int_equal(grace_when_held(&b, &s, 1000), 5000);
    assert_int_equal(busy_step(&b, &s, 1999), 5000);
    assert_int_equal(busy_step(&b, &s, 2000), 0);
}

static void
test_a_slow_request_raises_the_grace_for_a_minute(void **state)
{
    struct busy b = {.timeout_ms = 750};
    struct busy_sample s = {.oldest_ms = 1000};

    (void)state;
    busy_step(&b, &s, 1000);
    s = (struct busy_sample){.oldest_ms = 2000, .answered_ms = 5000};
    assert_int_equal(grace_when_held(&b, &s, 5000), 8000);
    s = (struct busy_sample){.answered_ms = 30000};
    assert_int_equal(grace_when_held(&b, &s, 30000), 20000);
    assert_int_equal(grace_when_held(&b, &s, 90000), 5000);
}

static void
test_an_abandoned_request_does_not(void **state)
{
    struct busy b = {.timeout_ms = 750};
    struct busy_sample s = {.oldest_ms = 1000, .answered_ms = 990};

    (void)state;
    busy_step(&b, &s, 1000);
    s.oldest_ms = 0;
    assert_int_equal(grace_when_held(&b, &s, 9000), 5000);
}

static void
test_a_full_queue_gets_the_most_while_it_moves(void **state)
{
    struct busy b = {.timeout_ms = 750};
    struct busy_sample s = {.life = {.worked_ms = 1000, .crowded_ms = 3000}};

    (void)state;
    assert_int_equal(grace_when_held(&b, &s, 3000), 20000);
    assert_int_equal(grace_when_held(&b, &s, 6000), 5000);
}

static unsigned
grace_when_full(struct busy *b, struct busy_sample *s, uint64_t now_ms)
{
    s->life.crowded_ms = now_ms;
    return grace_when_held(b, s, now_ms);
}

static void
test_two_long_stalls_raise_the_grace_for_five_minutes(void **state)
{
    struct busy b = {.timeout_ms = 750};
    struct busy_sample s = {0};

    (void)state;
    grace_when_full(&b, &s, 1000);
    assert_int_equal(grace_when_full(&b, &s, 6000), 5000);
    assert_int_equal(busy_step(&b, &s, 7000), 0);
    grace_when_full(&b, &s, 21000);
    assert_int_equal(grace_when_full(&b, &s, 26000), 5000);
    assert_int_equal(busy_step(&b, &s, 27000), 0);
    assert_int_equal(grace_when_held(&b, &s, 326000), 20000);
    assert_int_equal(grace_when_held(&b, &s, 327000), 5000);
}

static void
test_short_stalls_do_not(void **state)
{
    struct busy b = {.timeout_ms = 750};
    struct busy_sample s = {0};

    (void)state;
    grace_when_full(&b, &s, 1000);
    busy_step(&b, &s, 3000);
    grace_when_full(&b, &s, 5000);
    busy_step(&b, &s, 7000);
    assert_int_equal(grace_when_held(&b, &s, 9000), 5000);
}

static void
test_after_a_brisk_load_a_full_queue_needs_an_answer(void **state)
{
    struct busy b = {.timeout_ms = 750};
    struct busy_sample s = {.oldest_ms = 1000, .prompt = 500};

    (void)state;
    busy_step(&b, &s, 1000);
    assert_int_equal(grace_when_held(&b, &s, 1750), 0);
    s.life.heard_ms = 1750;
    assert_int_equal(grace_when_held(&b, &s, 1750), 5000);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_grace_ends_a_second_after_the_last_sign),
        cmocka_unit_test(test_a_slow_request_raises_the_grace_for_a_minute),
        cmocka_unit_test(test_an_abandoned_request_does_not),
        cmocka_unit_test(test_a_full_queue_gets_the_most_while_it_moves),
        cmocka_unit_test(test_two_long_stalls_raise_the_grace_for_five_minutes),
        cmocka_unit_test(test_short_stalls_do_not),
        cmocka_unit_test(test_after_a_brisk_load_a_full_queue_needs_an_answer),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
