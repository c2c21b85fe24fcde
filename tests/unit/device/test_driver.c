/* SPDX-License-Identifier: BSD-3-Clause */
/* device/nbd.c, with a kernel of our own behind its netlink socket. */
#include <errno.h>
#include <linux/nbd-netlink.h>
#include <netlink/genl/genl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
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
    unsigned busy; /* so many commands are answered with EBUSY first */
    int buffer;    /* bytes, as SO_SNDBUFFORCE has set them */
} kernel;

static struct served served = {.fd = 9, .size = 1 << 20, .block_size = 512};

int __wrap_genl_connect(struct nl_sock *sock);
int __wrap_setsockopt(int fd, int level, int name, const void *value,
                      socklen_t len);

static int
kernel_receives(struct nl_sock *sock, struct nl_msg *m)
{
    (void)sock;
    kernel.len = nlmsg_hdr(m)->nlmsg_len;
    assert_in_range(kernel.len, sizeof(struct nlmsghdr), sizeof kernel.told);
    memcpy(kernel.told, nlmsg_hdr(m), kernel.len);
    return (int)kernel.len;
}

/* A family's number is one message, and its acknowledgement the next. */
static int
kernel_answers(struct nl_sock *sock, struct sockaddr_nl *from,
               unsigned char **data, struct ucred **credentials)
{
    static bool family_sent;
    struct nl_msg *m = nlmsg_alloc();
    struct nlmsgerr answer = {0};
    int len;

    (void)sock;
    (void)from;
    (void)credentials;
    memcpy(&answer.msg, kernel.told, sizeof answer.msg);
    if (answer.msg.nlmsg_type == GENL_ID_CTRL) {
        answer.error = kernel.family_error;
        family_sent = !family_sent && answer.error == 0;
    } else {
        assert_int_equal(answer.msg.nlmsg_type, FAMILY);
        answer.error = kernel.busy ? -EBUSY : kernel.error;
        kernel.busy -= kernel.busy > 0;
    }
    if (family_sent) {
        genlmsg_put(m, 0, answer.msg.nlmsg_seq, GENL_ID_CTRL, 0, 0,
                    CTRL_CMD_NEWFAMILY, 1);
        nla_put_u16(m, CTRL_ATTR_FAMILY_ID, FAMILY);
    } else {
        nlmsg_put(m, 0, answer.msg.nlmsg_seq, NLMSG_ERROR, 0, 0);
        nlmsg_append(m, &answer, sizeof answer, 4);
    }
    len = (int)nlmsg_hdr(m)->nlmsg_len;
    *data = malloc((size_t)len);
    memcpy(*data, nlmsg_hdr(m), (size_t)len);
    nlmsg_free(m);
    return len;
}

int
__wrap_genl_connect(struct nl_sock *sock)
{
    struct nl_cb *callbacks = nl_socket_get_cb(sock);

    nl_cb_overwrite_send(callbacks, kernel_receives);
    nl_cb_overwrite_recv(callbacks, kernel_answers);
    nl_cb_put(callbacks);
    return 0;
}

int
__wrap_setsockopt(int fd, int level, int name, const void *value, socklen_t len)
{
    assert_int_equal(fd, served.fd);
    assert_int_equal(level, SOL_SOCKET);
    assert_int_equal(name, SO_SNDBUFFORCE);
    memcpy(&kernel.buffer, value, len);
    return 0;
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
    kernel.error = -EPERM;
    assert_int_equal(driver_nbd.attach("detour/vmstore", &served), -EPERM);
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
test_driver_attach_takes_a_free_high_number(void **state)
{
    uint32_t number;

    (void)state;
    kernel.busy = 2;
    kernel.error = -EPERM;
    assert_int_equal(driver_nbd.attach("detour/vmstore", &served), -EPERM);
    memcpy(&number, told(NBD_ATTR_INDEX), sizeof number);
    assert_in_range(number, 1002, 4095);
}

/* 128 requests of 256 KiB, and the kernel's overhead for small segments. */
static void
test_driver_socket_holds_the_whole_queue(void **state)
{
    (void)state;
    assert_int_equal(driver_nbd.renew(3, "detour/vmstore", &served), 0);
    assert_true(kernel.buffer >= 4 * 128 * 256 * 1024);
}

static void
test_driver_disconnected_device_is_told(void **state)
{
    (void)state;
    kernel.error = -EINVAL;
    assert_int_equal(driver_nbd.renew(3, "detour/vmstore", &served), -ENODEV);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(test_driver_renew_says_nothing_of_the_size,
                               begin),
        cmocka_unit_test_setup(test_driver_attach_sets_no_timeout, begin),
        cmocka_unit_test_setup(test_driver_that_is_not_loaded_is_told, begin),
        cmocka_unit_test_setup(test_driver_attach_takes_a_free_high_number,
                               begin),
        cmocka_unit_test_setup(test_driver_socket_holds_the_whole_queue, begin),
        cmocka_unit_test_setup(test_driver_disconnected_device_is_told, begin),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
