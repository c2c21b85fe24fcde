/* SPDX-License-Identifier: BSD-3-Clause */
/* What prove says about a target that refuses PREEMPT AND ABORT. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "ctl/prove/trial.h"

static struct prove_finding said;

int __wrap_trial_begin(struct trial *t, struct way *holder);
void __wrap_nexus_send(struct nexus *n, struct nexus_command *c);
int __wrap_pr_out(struct trial *t, struct way *w, uint8_t action, uint64_t key,
                  uint64_t other);

int
__wrap_trial_begin(struct trial *t, struct way *holder)
{
    (void)t, (void)holder;
    return 0;
}

void
__wrap_nexus_send(struct nexus *n, struct nexus_command *c)
{
    (void)n;
    c->done = true;
}

int
__wrap_pr_out(struct trial *t, struct way *w, uint8_t action, uint64_t key,
              uint64_t other)
{
    (void)t, (void)w, (void)action, (void)key, (void)other;
    return -EOPNOTSUPP;
}

static void
found(void *opaque, const struct prove_finding *f)
{
    (void)opaque;
    said = *f;
}

static void
run_rule(bool nvme)
{
    static const struct prove_options options = {.found = found};
    struct trial t = {.opt = &options, .block = 512, .nvme = nvme};

    rule_abort_holder(&t);
    assert_string_equal(said.text, "PREEMPT AND ABORT is refused");
}

static void
test_scsi_target_is_reset_instead(void **state)
{
    (void)state;
    run_rule(false);
    assert_int_equal(said.outcome, PROVE_NOTE);
    assert_non_null(strstr(said.detour, "LUN RESET"));
}

static void
test_nvme_target_fails_with_advice(void **state)
{
    (void)state;
    run_rule(true);
    assert_int_equal(said.outcome, PROVE_FAIL);
    assert_non_null(strstr(said.detour, "fence = drain"));
    assert_non_null(strstr(said.array, "SPDK"));
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_scsi_target_is_reset_instead),
        cmocka_unit_test(test_nvme_target_fails_with_advice),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
