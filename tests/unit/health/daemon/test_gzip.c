/* SPDX-License-Identifier: BSD-3-Clause */
/* Which clients get gzip.  cli/health.sh decompresses a response. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "health/daemon/gzip.h"

static void
test_gzip_is_sent_only_if_it_is_named_and_wanted(void **state)
{
    static const char *const yes[] = {"gzip", "deflate, GZIP, br",
                                      "br;q=0,gzip", "gzip;q=0.5",
                                      "gzip, br;q=0"};
    static const char *const no[] = {
        NULL, "", ",,", "identity", "gzipped", "gzip;q=0", "br, gzip ; q=0.0"};

    (void)state;
    for (size_t i = 0; i < sizeof yes / sizeof yes[0]; i++)
        assert_true(gzip_is_accepted(yes[i]));
    for (size_t i = 0; i < sizeof no / sizeof no[0]; i++)
        assert_false(gzip_is_accepted(no[i]));
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_gzip_is_sent_only_if_it_is_named_and_wanted),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
