/* SPDX-License-Identifier: BSD-3-Clause */
/* A look at the LUN meets a server that accepts connections and stays silent. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/scoped.h"
#include "device/served.h"

constexpr unsigned HANG_S = 60;

static int
look_at_silent_server(bool plugin_ends, bool asked_to_stop)
{
    char dir[] = "/tmp/test_served.XXXXXX";
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    SCOPED_FD server = socket(AF_UNIX, SOCK_STREAM, 0);
    SCOPED_FD stop = eventfd(asked_to_stop, 0);
    struct served device = {.by = {address.sun_path, stop}}, now;
    int ends[2], e;

    assert_non_null(mkdtemp(dir));
    snprintf(address.sun_path, sizeof address.sun_path, "%s/lun.nbd", dir);
    assert_int_equal(bind(server, (struct sockaddr *)&address, sizeof address),
                     0);
    assert_int_equal(listen(server, 1), 0);
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, ends), 0);
    device.fd = ends[0];
    if (plugin_ends)
        close(ends[1]);

    alarm(HANG_S);
    e = served_look(&device, false, &now);
    alarm(0);

    if (!plugin_ends)
        close(ends[1]);
    served_close(&device);
    unlink(address.sun_path);
    rmdir(dir);
    return e;
}

static void
test_a_look_does_not_wait_for_the_successor_of_its_plugin(void **)
{
    assert_int_equal(look_at_silent_server(true, false), -EINTR);
}

static void
test_a_look_ends_when_the_service_is_stopped(void **)
{
    assert_int_equal(look_at_silent_server(false, true), -EINTR);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(
            test_a_look_does_not_wait_for_the_successor_of_its_plugin),
        cmocka_unit_test(test_a_look_ends_when_the_service_is_stopped),
    };

    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
