/* SPDX-License-Identifier: BSD-3-Clause */
/* Closing a disk's connection.  The test's own loopback connections stand for two
 * iSCSI sessions to one portal, and sdb has the first. */
#include <linux/capability.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netdb.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/syscall.h>

#include "common/helper/user.h"
#include "common/scoped.h"
#include "lun/disk/connection.h"
#include "tests/unit/lun/disk/fake_sysfs.h"
#include "tests/unit/skip.h"

#define HOST       "devices/host3/"
#define DEVICE     HOST "session1/target3:0:0/3:0:0:1"
#define CONNECTION HOST "session1/connection1:0/iscsi_connection/connection1:0/"

static int portal = -1, sessions[2] = {-1, -1};
static bool has_destroy;

ssize_t __real_send(int fd, const void *data, size_t len, int flags);
ssize_t __wrap_send(int fd, const void *data, size_t len, int flags);

ssize_t
__wrap_send(int fd, const void *data, size_t len, int flags)
{
    const struct nlmsghdr *request = data;

    if (has_destroy || request->nlmsg_type != SOCK_DESTROY)
        return __real_send(fd, data, len, flags);
    errno = EOPNOTSUPP;
    return -1;
}

static void
put_port(const char *attribute, int fd, struct sockaddr *at, socklen_t len)
{
    char port[8];

    assert_int_equal(getsockname(fd, at, &len), 0);
    getnameinfo(at, len, NULL, 0, port, sizeof port, NI_NUMERICSERV);
    fake_sysfs_put(attribute, port);
}

/* returns: the local port of sdb's session */
static unsigned
log_in(const char *address)
{
    struct addrinfo *a;

    fake_sysfs_use();
    assert_int_equal(getaddrinfo(address, "0", &(struct addrinfo){0}, &a), 0);
    portal = socket(a->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (portal < 0 || bind(portal, a->ai_addr, a->ai_addrlen) < 0 ||
        listen(portal, 2) < 0) {
        freeaddrinfo(a);
        skip_because("the loopback interface lacks that address");
        return 0;
    }
    put_port(CONNECTION "port", portal, a->ai_addr, a->ai_addrlen);
    for (int i = 0; i < 2; i++) {
        sessions[i] = socket(a->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
        assert_true(sessions[i] >= 0 &&
                    connect(sessions[i], a->ai_addr, a->ai_addrlen) == 0);
    }
    put_port(CONNECTION "local_port", sessions[0], a->ai_addr, a->ai_addrlen);
    freeaddrinfo(a);
    fake_sysfs_put(CONNECTION "address", address);
    fake_sysfs_put(HOST "iscsi_host/host3/ipaddress", address);
    fake_sysfs_put(HOST "scsi_host/host3/proc_name", "iscsi_tcp");
    fake_sysfs_put(DEVICE "/state", "running");
    fake_sysfs_put("class/block/sdb/dev", "8:16");
    assert_int_equal(
        symlink("../../../" DEVICE, fixture_path("sys/class/block/sdb/device")),
        0);
    return connection_port("sdb");
}

static int
teardown(void **state)
{
    scoped_fd_end(&portal);
    scoped_fd_end(&sessions[0]);
    scoped_fd_end(&sessions[1]);
    portal = sessions[0] = sessions[1] = -1;
    prctl(PR_SET_NAME, "test");
    return fixture_teardown(state);
}

static bool
is_open(int fd)
{
    return poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, 0) == 0;
}

static void
destroy_at(const char *address)
{
    int err;

    if (!user_is_capable(1U << CAP_NET_ADMIN))
        skip_because("needs root");
    has_destroy = true;
    err = connection_close("sdb", log_in(address));
    if (err == -EOPNOTSUPP)
        skip_because("this kernel lacks SOCK_DESTROY");
    assert_int_equal(err, 0);
    assert_true(!is_open(sessions[0]) && is_open(sessions[1]));
}

static void
test_only_the_disks_socket_is_destroyed(void **state)
{
    (void)state;
    destroy_at("127.0.0.1");
}

static void
test_ipv6_socket_is_destroyed(void **state)
{
    (void)state;
    destroy_at("0000:0000:0000:0000:0000:0000:0000:0001");
}

static void
test_without_sock_destroy_only_iscsids_socket_is_shut_down(void **state)
{
    unsigned port = log_in("127.0.0.1");

    (void)state;
    if (syscall(SYS_pidfd_getfd, -1, 0, 0) < 0 && errno != EBADF)
        skip_because("pidfd_getfd is not available");
    has_destroy = false;
    assert_int_equal(connection_close("sdb", port), -EOPNOTSUPP);
    prctl(PR_SET_NAME, "iscsid");
    assert_int_equal(connection_close("sdb", port), 0);
    assert_true(!is_open(sessions[0]) && is_open(sessions[1]));
}

static void
test_newer_or_offloaded_connection_is_left_alone(void **state)
{
    unsigned port = log_in("127.0.0.1");

    (void)state;
    has_destroy = true;
    fake_sysfs_put(HOST "scsi_host/host3/proc_name", "bnx2i");
    assert_int_equal(connection_close("sdb", port), -ESTALE);
    fake_sysfs_put(HOST "scsi_host/host3/proc_name", "iscsi_tcp");
    fake_sysfs_put(CONNECTION "local_port", "1");
    assert_int_equal(connection_close("sdb", port), -ESTALE);
    assert_true(is_open(sessions[0]));
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, fixture_setup, teardown)

int
main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_only_the_disks_socket_is_destroyed),
        TEST(test_ipv6_socket_is_destroyed),
        TEST(test_without_sock_destroy_only_iscsids_socket_is_shut_down),
        TEST(test_newer_or_offloaded_connection_is_left_alone),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
