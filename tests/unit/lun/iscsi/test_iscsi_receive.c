/* SPDX-License-Identifier: BSD-3-Clause */
/* The receiver on a TCP connection, with the test as the target. */
#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>
#include <iscsi/iscsi.h>
#include <iscsi/scsi-lowlevel.h>

#include "lun/iscsi/iscsi_receive.h"

enum {
    SCSI_RESPONSE = 0x21,
    DATA_IN = 0x25,
    HEADER = 48,
};

static struct iscsi_context *ctx;
static struct iscsi_receiver *receiver;
static int target;

static unsigned char stream[16384];
static size_t stream_len;

/* The command reads 16 bytes; the rest of buffer must stay 0. */
static unsigned char buffer[32];
static struct iscsi_reply reply;

static const char *
service(void)
{
    struct pollfd fd = {iscsi_get_fd(ctx), (short)iscsi_which_events(ctx), 0};

    assert_int_equal(poll(&fd, 1, 10000), 1);
    return iscsi_receiver_service(receiver, fd.revents);
}

static int
setup(void **)
{
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_addr = {htonl(INADDR_LOOPBACK)}};
    socklen_t len = sizeof address;
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    char portal[32];

    if (listener < 0 || bind(listener, (struct sockaddr *)&address, len) < 0 ||
        listen(listener, 1) < 0 ||
        getsockname(listener, (struct sockaddr *)&address, &len) < 0)
        return -1;
    (void)snprintf(portal, sizeof portal, "127.0.0.1:%u",
                   ntohs(address.sin_port));
    ctx = iscsi_create_context("iqn.2026-11.test:receiver");
    assert_int_equal(iscsi_connect_async(ctx, portal, nullptr, nullptr), 0);
    receiver = iscsi_receiver_create(ctx);
    target = accept(listener, nullptr, nullptr);
    close(listener);
    if (!receiver || target < 0 || service())
        return -1;
    stream_len = 0;
    memset(buffer, 0, sizeof buffer);
    reply = (struct iscsi_reply){.tag = 7, .data = buffer, .len = 16};
    iscsi_receiver_add(receiver, &reply);
    return setsockopt(target, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
}

static int
teardown(void **)
{
    iscsi_destroy_context(ctx);
    iscsi_receiver_destroy(receiver);
    close(target);
    return 0;
}

/* Appends a PDU whose data and padding are all 'x'.  returns: its header */
static unsigned char *
put_pdu(unsigned char opcode, uint32_t tag, uint32_t len)
{
    unsigned char *header = &stream[stream_len];
    size_t padded = ((size_t)len + 3) / 4 * 4;

    memset(header, 0, HEADER);
    memset(header + HEADER, 'x', padded);
    header[0] = opcode;
    header[1] = 0x80;
    scsi_set_uint32(&header[4], len);
    scsi_set_uint32(&header[16], tag);
    stream_len += HEADER + padded;
    return header;
}

static void
put_data(uint32_t offset, uint32_t len)
{
    scsi_set_uint32(&put_pdu(DATA_IN, reply.tag, len)[40], offset);
}

static void
put_failure(uint32_t tag)
{
    put_pdu(SCSI_RESPONSE, tag, 0)[2] = 1;
}

/* Sends that part of the stream, and serves until it has been read. */
static const char *
transmit(size_t from, size_t to)
{
    struct pollfd fd = {iscsi_get_fd(ctx), POLLIN, 0};
    const char *why;

    assert_int_equal(write(target, &stream[from], to - from), to - from);
    do
        why = service();
    while (!why && poll(&fd, 1, 0) == 1);
    return why;
}

static void
test_failure_is_found_however_the_stream_is_cut(void **)
{
    static const size_t steps[] = {1, 5, 47, 48, 49, 2047, sizeof stream};

    put_data(0, 8);
    put_pdu(DATA_IN, 99, 301);
    put_pdu(SCSI_RESPONSE, 99, 2501)[2] = 1;
    put_data(8, 5);
    for (int i = 0; i < 50; i++)
        put_failure(99);

    size_t last = stream_len;

    put_failure(reply.tag);
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        reply.received = reply.failure = 0;
        memset(buffer, 0, sizeof buffer);
        for (size_t at = 0, to; at < stream_len; at = to) {
            to = at + steps[i] < stream_len ? at + steps[i] : stream_len;
            assert_null(transmit(at, to));
            if (to <= last)
                assert_false(iscsi_receiver_has_failure(receiver));
        }
        assert_int_equal(reply.failure, 1);
        assert_int_equal(reply.received, 13);
        assert_string_equal((char *)buffer, "xxxxxxxxxxxxx");
    }
}

static void
test_data_beyond_the_buffer_ends_the_session(void **)
{
    put_data(12, 5);
    assert_string_equal(transmit(0, stream_len),
                        "the target sent data that was not requested");
    assert_int_equal(buffer[16], 0);
}

static void
test_offset_that_wraps_ends_the_session(void **)
{
    put_data(UINT32_MAX, 4);
    assert_non_null(transmit(0, stream_len));
}

static void
test_cancelled_command_gets_no_more_data(void **)
{
    struct iscsi_reply next = {.tag = 8};

    put_data(0, 16);
    put_failure(next.tag);
    assert_null(transmit(0, HEADER + 3));
    iscsi_reply_remove(&reply);
    iscsi_receiver_add(receiver, &next);
    assert_null(transmit(HEADER + 3, stream_len));
    assert_string_equal((char *)buffer, "xxx");
    assert_int_equal(next.failure, 1);
}

static void
test_close_is_reported_after_the_last_pdu(void **)
{
    put_failure(reply.tag);
    assert_int_equal(write(target, stream, stream_len), stream_len);
    shutdown(target, SHUT_WR);
    assert_null(service());
    assert_int_equal(reply.failure, 1);
    assert_string_equal(service(), "the target closed the connection");
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int
main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_failure_is_found_however_the_stream_is_cut),
        TEST(test_data_beyond_the_buffer_ends_the_session),
        TEST(test_offset_that_wraps_ends_the_session),
        TEST(test_cancelled_command_gets_no_more_data),
        TEST(test_close_is_reported_after_the_last_pdu),
    };

    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
