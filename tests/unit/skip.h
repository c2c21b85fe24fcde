/* SPDX-License-Identifier: BSD-3-Clause */
/* Skipping a unit test with a reason, which tests/run reports at its end. */
#ifndef DETOUR_TESTS_UNIT_SKIP_H
#define DETOUR_TESTS_UNIT_SKIP_H

#include <errno.h>
#include <stdbool.h>
#include <stdio.h>
#include <sys/syscall.h>
#include <unistd.h>

/* skip_because - end the running test.  The reason begins with "needs". */
#define skip_because(reason)                                                   \
    do {                                                                       \
        print_message("# skipped: %s\n", reason);                              \
        skip();                                                                \
    } while (0)

/* skips_without_io_uring - for main(): true, and reported as TAP, if io_uring
 * is forbidden, as in most containers. */
static inline bool
skips_without_io_uring(void)
{
    if (syscall(SYS_io_uring_setup, 0, NULL) < 0 && errno == EFAULT)
        return false;
    puts("1..0 # SKIP needs io_uring");
    return true;
}

#endif
