/* SPDX-License-Identifier: BSD-3-Clause */
/* A reading of keys and reservation whose two commands are in flight together. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <unistd.h>

#include <cmocka.h>

#include "lun/disk/pr_block.h"
#include "lun/disk/pr_wire.h"
#include "lun/disk/sg.h"

#define KEYS_GENERATION 7
#define MEET_TRIES      10000 /* of 1 ms */

/* What the array answers to its first READ RESERVATION.  Later ones find no
 * reservation. */
static struct {
    uint8_t generation;
    int error;
    bool lost_write;
} first;
static atomic_uint key_reads, reservation_reads;
static bool met;

int __wrap_ioctl(int fd, unsigned long request, void *arg);
int __wrap_sg_read(int fd, const uint8_t *cdb, uint8_t cdb_len, void *data,
                   unsigned len);

int
__wrap_ioctl(int fd, unsigned long request, void *arg)
{
    (void)fd;
    (void)request;
    (void)arg;
    errno = ENOTTY;
    return -1;
}

/* READ KEYS completes only once READ RESERVATION has arrived. */
static int
answer_keys(uint8_t *reply)
{
    key_reads++;
    for (int i = 0; i < MEET_TRIES && reservation_reads == 0; i++)
        usleep(1000);
    met = reservation_reads > 0;
    reply[3] = KEYS_GENERATION;
    return 8;
}

static int
answer_reservation(uint8_t *reply)
{
    if (reservation_reads++ > 0)
        return 8;
    if (first.lost_write)
        sg_note_lost_write();
    reply[3] = first.generation;
    reply[7] = PR_WIRE_RESERVATION_LEN - 8;
    reply[21] = PR_TYPE_REGISTRANTS;
    return first.error ? first.error : PR_WIRE_RESERVATION_LEN;
}

int
__wrap_sg_read(int fd, const uint8_t *cdb, uint8_t cdb_len, void *data,
               unsigned len)
{
    uint8_t *reply = data;

    (void)fd;
    (void)cdb_len;
    for (unsigned i = 0; i < len; i++)
        reply[i] = 0;
    return cdb[1] == PR_READ_KEYS ? answer_keys(reply)
                                  : answer_reservation(reply);
}

static bool
reads_as_reserved(uint8_t generation, int error, bool lost_write)
{
    static struct lun_keys keys;

    first.generation = generation;
    first.error = error;
    first.lost_write = lost_write;
    key_reads = reservation_reads = 0;
    assert_int_equal(pr_block_read_both(0, &keys, true), 0);
    assert_true(met);
    assert_int_equal(key_reads, 1);
    assert_int_equal(keys.generation, KEYS_GENERATION);
    assert_int_equal(keys.usable, keys.reserved);
    return keys.reserved;
}

static void
test_one_generation_needs_one_round_trip(void **state)
{
    (void)state;
    assert_true(reads_as_reserved(KEYS_GENERATION, 0, false));
    assert_int_equal(reservation_reads, 1);
    assert_false(sg_take_lost_write());
}

static void
test_reservation_of_another_generation_is_read_again(void **state)
{
    (void)state;
    assert_false(reads_as_reserved(KEYS_GENERATION - 1, 0, false));
    assert_int_equal(reservation_reads, 2);
}

static void
test_lost_write_reaches_the_caller(void **state)
{
    (void)state;
    assert_false(reads_as_reserved(KEYS_GENERATION, -EIO, true));
    assert_true(sg_take_lost_write());
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_one_generation_needs_one_round_trip),
        cmocka_unit_test(test_reservation_of_another_generation_is_read_again),
        cmocka_unit_test(test_lost_write_reaches_the_caller),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
