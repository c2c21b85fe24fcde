/* SPDX-License-Identifier: BSD-3-Clause */
/* A look-up for the verdict that fails does not pass for an empty answer. */
#include "common/file/device_record.h"
#include "health/judge/fields.h"
#include "health/judge/judge.h"
#include "health/judge/survey.h"
#include "health/judge/units.h"
#include "common/file/hostlock.h"
#include "tests/unit/lun/lun_fixture.h"

#define MISSING    "/dev/detour-missing"
#define UNREADABLE "/dev/null/directory"

static void
test_unlisted_units_are_an_error(void **state)
{
    static char names[UNITS_MAX][UNIT_NAME_MAX];

    (void)state;
    assert_int_equal(units_enabled(MISSING, names), 0);
    assert_int_equal(units_enabled(UNREADABLE, names), -ENOTDIR);
}

static void
test_unreadable_lock_is_an_error(void **state)
{
    const char *lun = "vm";
    bool held;

    (void)state;
    assert_int_equal(hostlock_held(MISSING, &lun, 1, &held), 0);
    assert_int_equal(hostlock_held(UNREADABLE, &lun, 1, &held), -ENOTDIR);
}

static void
test_unreadable_device_has_unknown_volumes(void **state)
{
    struct config_lun lun = {.device = (char[]){MISSING}};
    const struct config config = {.luns = &lun, .nluns = 1};
    json_auto_t *none = survey_bypass(&config);

    (void)state;
    assert_non_null(none);
    lun.device = (char[]){UNREADABLE};
    assert_null(survey_bypass(&config));
}

static void
test_unlisted_devices_are_reported(void **state)
{
    json_auto_t *none = device_record_list(MISSING, "");
    json_auto_t *unknown = device_record_list(UNREADABLE, "");

    (void)state;
    assert_int_equal(json_array_size(none), 0);
    assert_int_equal(json_array_size(unknown), 1);
}

static void
test_each_unknown_is_a_warning(void **state)
{
    const struct config config = {.rundir = (char[]){MISSING}};
    json_auto_t *checks = NULL;
    unsigned warnings = 0;
    struct picture p;

    (void)state;
    assert_int_equal(picture_init(&p, &config, 1), 0);
    p.units_unknown = p.bypass_unknown = p.held_unknown = true;
    checks = judge(&p, &(struct moment){.ms = 1});
    JSON_EACH(check, checks)
        warnings += field_is(check, "aspect", "setup") &&
                    field_is(check, "status", "warn");
    assert_int_equal(warnings, 3);
    picture_fini(&p);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_unlisted_units_are_an_error),
        cmocka_unit_test(test_unreadable_lock_is_an_error),
        cmocka_unit_test(test_unreadable_device_has_unknown_volumes),
        cmocka_unit_test(test_unlisted_devices_are_reported),
        cmocka_unit_test(test_each_unknown_is_a_warning),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
