/* SPDX-License-Identifier: BSD-3-Clause */
/* Small files, as detourctl reads them. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/utsname.h>

#include <cmocka.h>

#include "ctl/system/text.h"

static void
test_a_sysctl_is_read(void **state)
{
    TEXT *release = text_line("/proc/sys/kernel/osrelease");
    struct utsname machine;

    (void)state;
    assert_int_equal(uname(&machine), 0);
    assert_string_equal(release, machine.release);
}

static void
test_an_empty_file_is_an_empty_text(void **state)
{
    TEXT *text = text_read("/dev/null");

    (void)state;
    assert_string_equal(text, "");
}

static void
test_binary_files_and_directories_are_refused(void **state)
{
    (void)state;
    assert_null(text_read("/proc/self/cmdline"));
    assert_int_equal(errno, EILSEQ);
    assert_null(text_read("/"));
    assert_int_equal(errno, EISDIR);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_sysctl_is_read),
        cmocka_unit_test(test_an_empty_file_is_an_empty_text),
        cmocka_unit_test(test_binary_files_and_directories_are_refused),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
