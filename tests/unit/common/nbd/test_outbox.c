/* SPDX-License-Identifier: BSD-3-Clause */
/* Replies leave whole and in order, however the writes cut them. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/nbd/nbd.h"
#include "common/nbd/outbox.h"

#define REPLIES (2 * OUTBOX_PARTS + 1)
#define PAYLOAD 40
#define HEAD    16

static struct nbd_request requests[REPLIES];
static struct reply replies[REPLIES];
static uint8_t payloads[REPLIES][PAYLOAD];
static uint8_t expected[REPLIES * (HEAD + PAYLOAD)];
static size_t ends[REPLIES]; /* of each reply in expected */

/* Successful and failed reads, writes and block status, in turn. */
static size_t
queue_all(struct outbox *o)
{
    static const uint16_t types[] = {NBD_CMD_READ, NBD_CMD_WRITE,
                                     NBD_CMD_BLOCK_STATUS};
    const struct request_export x = {0};
    uint8_t *p = expected;

    STAILQ_INIT(o);
    for (size_t i = 0; i < REPLIES; i++) {
        uint16_t type = types[i % 3];
        bool fails = i % 5 == 0;

        requests[i] =
            (struct nbd_request){.type = type, .cookie = i, .count = PAYLOAD};
        memset(payloads[i], (int)i, PAYLOAD);
        replies[i] = (struct reply){
            .r = &requests[i], .data = payloads[i], .status_len = PAYLOAD};
        outbox_add(o, &replies[i], &x, fails ? -EIO : 0);
        if (fails || type != NBD_CMD_BLOCK_STATUS) {
            p = nbd_put32(p, NBD_SIMPLE_MAGIC);
            p = nbd_put32(p, fails ? NBD_EIO : 0);
            p = nbd_put64(p, i);
        }
        if (!fails && type != NBD_CMD_WRITE)
            p = mempcpy(p, payloads[i], PAYLOAD);
        ends[i] = (size_t)(p - expected);
    }
    return ends[REPLIES - 1];
}

/* returns: how many bytes a write of at most room has taken from offset on */
static size_t
write_some(const struct outbox *o, size_t offset, size_t room)
{
    struct iovec parts[OUTBOX_PARTS];
    size_t n = outbox_parts(o, parts), len = 0;

    assert_in_range(n, 1, OUTBOX_PARTS);
    for (size_t i = 0; i < n && len < room; i++) {
        size_t part =
            parts[i].iov_len < room - len ? parts[i].iov_len : room - len;

        assert_true(part > 0);
        assert_memory_equal(parts[i].iov_base, expected + offset + len, part);
        len += part;
    }
    return len;
}

static void
send_in_writes_of(size_t room)
{
    struct outbox o;
    size_t all = queue_all(&o), sent = 0, done = 0;

    while (sent < all) {
        size_t n = write_some(&o, sent, room);
        const struct reply *p;

        sent += n;
        while ((p = outbox_sent(&o, &n))) {
            assert_ptr_equal(p, &replies[done]);
            assert_true(ends[done++] <= sent);
        }
        assert_true(done == REPLIES || ends[done] > sent);
    }
    assert_true(STAILQ_EMPTY(&o));
}

static void
test_outbox_any_cut_gives_the_same_bytes(void **state)
{
    (void)state;
    for (size_t room = 1; room <= HEAD + PAYLOAD + 1; room++)
        send_in_writes_of(room);
    send_in_writes_of(SIZE_MAX);
}

static void
test_enotsup_is_only_for_a_fast_zero_or_a_plugin(void **state)
{
    const struct nbd_request write = {.type = NBD_CMD_WRITE};
    struct nbd_request zero = {.type = NBD_CMD_WRITE_ZEROES};
    struct request_export x = {.flags = NBD_FLAG_SEND_FAST_ZERO};
    uint8_t head[REQUEST_REPLY_MAX];

    (void)state;
    request_reply(&write, &x, -EOPNOTSUPP, head);
    assert_int_equal(nbd_get32(head + 4), NBD_EIO);
    request_reply(&zero, &x, -EOPNOTSUPP, head);
    assert_int_equal(nbd_get32(head + 4), NBD_EIO);
    zero.flags = NBD_CMD_FLAG_FAST_ZERO;
    request_reply(&zero, &x, -EOPNOTSUPP, head);
    assert_int_equal(nbd_get32(head + 4), NBD_ENOTSUP);
    x.for_plugin = true;
    request_reply(&write, &x, -EOPNOTSUPP, head);
    assert_int_equal(nbd_get32(head + 4), NBD_ENOTSUP);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_enotsup_is_only_for_a_fast_zero_or_a_plugin),
        cmocka_unit_test(test_outbox_any_cut_gives_the_same_bytes),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
