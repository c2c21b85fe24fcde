/* SPDX-License-Identifier: BSD-3-Clause */
/* device/nbd.c, with a kernel of our own behind its netlink socket. */
#include <errno.h>
#include <linux/genetlink.h>
#include <linux/nbd-netlink.h>
#include <linux/netlink.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "device/driver.h"

#define FAMILY 27

/* What the driver was told last, and what it answers; the first question is
 * always for its number. */
static struct {
    char told[512];
    size_t len;
    int family_error, error;
    uint32_t length; /* in place of the answer's true one; 0: none */
} kernel;

static struct served served = {.fd = 9, .size = 1 << 20, .block_size = 512};

int __wrap_socket(int domain, int type, int protocol);
ssize_t __wrap_send(int fd, const void *data, size_t len, int flags);
ssize_t __wrap_recv(int fd, void *data, size_t len, int flags);

int
__wrap_socket(int domain, int type, int protocol)
{
    (void)type;
    assert_int_equal(domain, AF_NETLINK);
    assert_int_equal(protocol, NETLINK_GENERIC);
    return dup(STDERR_FILENO);
}

ssize_t
__wrap_send(int fd, const void *data, size_t len, int flags)
{
    (void)fd;
    (void)flags;
    assert_in_range(len, sizeof(struct nlmsghdr), sizeof kernel.told);
    memcpy(kernel.told, data, len);
    kernel.len = len;
    return (ssize_t)len;
}

static size_t
add(char *to, size_t at, uint16_t type, const void *data, size_t len)
{
    struct nlmsghdr h = {.nlmsg_len = (uint32_t)(sizeof h + len),
                         .nlmsg_type = type};

    if (kernel.length)
        h.nlmsg_len = kernel.length;
    memcpy(to + at, &h, sizeof h);
    memcpy(to + at + sizeof h, data, len);
    return at + sizeof h + len;
}

ssize_t
__wrap_recv(int fd, void *data, size_t len, int flags)
{
    struct {
        struct genlmsghdr g;
        struct nlattr a;
        uint16_t id, pad;
    } family = {.a = {.nla_len = 6, .nla_type = CTRL_ATTR_FAMILY_ID},
                .id = FAMILY};
    struct nlmsghdr asked;
    size_t n = 0;

    (void)fd;
    (void)flags;
    assert_in_range(len, 256, 65536);
    memcpy(&asked, kernel.told, sizeof asked);
    assert_int_equal(asked.nlmsg_len, kernel.len);
    if (asked.nlmsg_type == GENL_ID_CTRL) {
        if (kernel.family_error == 0)
            n = add(data, n, GENL_ID_CTRL, &family, sizeof family);
        return (ssize_t)add(data, n, NLMSG_ERROR, &kernel.family_error,
                            sizeof(int));
    }
    assert_int_equal(asked.nlmsg_type, FAMILY);
    return (ssize_t)add(data, n, NLMSG_ERROR, &kernel.error, sizeof(int));
}

static int
begin(void **state)
{
    (void)state;
    memset(&kernel, 0, sizeof kernel);
    return 0;
}

/* Where what was told has this attribute; NULL: it has not. */
static const char *
told(uint16_t type)
{
    struct nlattr a;

    for (size_t at = sizeof(struct nlmsghdr) + sizeof(struct genlmsghdr);
         at < kernel.len; at += (a.nla_len + 3u) & ~3u) {
        memcpy(&a, kernel.told + at, sizeof a);
        assert_in_range(a.nla_len, sizeof a, kernel.len - at);
        if ((a.nla_type & NLA_TYPE_MASK) == type)
            return kernel.told + at + sizeof a;
    }
    return NULL;
}

/* Newer kernels wait for all requests before they take a size, and requests
 * wait for the socket: both at once would never end. */
static void
test_driver_renew_says_nothing_of_the_size(void **state)
{
    (void)state;
    assert_int_equal(driver_nbd.renew(3, "detour/vmstore", &served), 0);
    assert_int_equal(*told(NBD_ATTR_INDEX), 3);
    assert_string_equal(told(NBD_ATTR_BACKEND_IDENTIFIER), "detour/vmstore");
    assert_non_null(told(NBD_ATTR_SOCKETS));
    assert_null(told(NBD_ATTR_SIZE_BYTES));
}

/* With it a server that is only slow is given up. */
static void
test_driver_attach_sets_no_timeout(void **state)
{
    (void)state;
    kernel.error = -EBUSY;
    assert_int_equal(driver_nbd.attach("detour/vmstore", &served), -EBUSY);
    assert_null(told(NBD_ATTR_TIMEOUT));
    assert_non_null(told(NBD_ATTR_DEAD_CONN_TIMEOUT));
    assert_non_null(told(NBD_ATTR_SIZE_BYTES));
}

static void
test_driver_that_is_not_loaded_is_told(void **state)
{
    (void)state;
    kernel.family_error = -ENOENT;
    assert_int_equal(driver_nbd.end(3, &served.by), -ENOENT);
}

static void
test_driver_answer_of_a_wrong_length_ends_the_call(void **state)
{
    (void)state;
    kernel.length = 3;
    assert_int_equal(driver_nbd.end(3, &served.by), -EPROTO);
    kernel.length = 4000;
    assert_int_equal(driver_nbd.end(3, &served.by), -EPROTO);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(test_driver_renew_says_nothing_of_the_size,
                               begin),
        cmocka_unit_test_setup(test_driver_attach_sets_no_timeout, begin),
        cmocka_unit_test_setup(test_driver_that_is_not_loaded_is_told, begin),
        cmocka_unit_test_setup(
            test_driver_answer_of_a_wrong_length_ends_the_call, begin),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
