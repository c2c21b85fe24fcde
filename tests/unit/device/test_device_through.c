/* SPDX-License-Identifier: BSD-3-Clause */
/* The children that look for a marked device's users must not pile up. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "device/child.h"
#include "device/through.h"
#include "tests/unit/eventually.h"

static const struct served plugin = {.fd = -1, .pid = 1};
static char rundir[] = "/tmp/test_device_through.XXXXXX";
static unsigned forks;

pid_t __real_fork(void);
pid_t __wrap_fork(void);

/* Only the test's own child starts, so no device is opened. */
pid_t
__wrap_fork(void)
{
    if (forks++ == 0)
        return __real_fork();
    errno = EAGAIN;
    return -1;
}

static int
hang_until_closed(const void *opaque)
{
    const int *ends = opaque;

    close(ends[1]);
    return read(ends[0], &(char){}, 1) < 0 ? -errno : 0;
}

static bool
starts_a_child(void)
{
    unsigned before = forks;

    through_follow(&driver_nbd, 0, rundir, &plugin);
    return forks > before;
}

static void
test_no_child_starts_until_a_late_one_is_reaped(void **)
{
    char request[PATH_MAX];
    int ends[2];

    assert_non_null(mkdtemp(rundir));
    snprintf(request, sizeof request, THROUGH_REQUEST_FILE, rundir, plugin.pid);
    assert_int_equal(close(creat(request, 0600)), 0);
    assert_int_equal(pipe(ends), 0);
    assert_int_equal(child_try(0, hang_until_closed, ends), -ETIMEDOUT);
    assert_false(starts_a_child());

    close(ends[0]);
    close(ends[1]);
    eventually(starts_a_child());
    assert_int_equal(waitpid(-1, nullptr, WNOHANG), -1);
    unlink(request);
    rmdir(rundir);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_no_child_starts_until_a_late_one_is_reaped),
    };

    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
