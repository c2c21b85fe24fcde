/* SPDX-License-Identifier: BSD-3-Clause */
/* A virtqueue and its block requests, with a guest that is played here. */
#include <endian.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cmocka.h>

#include "plugin/vhost/vblk.h"
#include "tests/unit/skip.h"

#define SIZE     16
#define NEXT     VRING_DESC_F_NEXT
#define WRITABLE VRING_DESC_F_WRITE
#define HEADER   0x2000
#define TABLE    0x2100
#define DATA     0x3000
#define FLUSHES  (1U << VIRTIO_BLK_F_FLUSH)

static _Alignas(4096) uint8_t ram[0x4000];
static struct guest guest;
static struct vring ring;
static struct virtq q;
static struct virtq_record record;
static struct virtq_part parts[VIRTQ_SIZE_MAX];
static struct virtq_chain chain = {.parts = parts};
static struct vblk_disk disk;
static struct lun_command command;

/* Everything in a guest's ring is little-endian. */
static struct vring_desc
descriptor(uint64_t address, uint32_t length, uint16_t flags, uint16_t next)
{
    return (struct vring_desc){htole64(address), htole32(length),
                               htole16(flags), htole16(next)};
}

/* As a new process finds it. */
static void
restart(void)
{
    virtq_stop(&q);
    q = (struct virtq){.guest = &guest,
                       .size = SIZE,
                       .avail_address = (uint64_t)((uint8_t *)ring.avail - ram),
                       .used_address = (uint64_t)((uint8_t *)ring.used - ram),
                       .event_index = true};
    assert_int_equal(virtq_start(&q, &record), 0);
}

static int
setup(void **state)
{
    (void)state;
    memset(ram, 0, sizeof ram);
    memset(&record, 0, sizeof record);
    guest = (struct guest){.maps[0] = {.bytes = ram, .size = sizeof ram}};
    disk = (struct vblk_disk){.offset = 8192, .size = 8192, .block_size = 4096};
    vring_init(&ring, SIZE, ram, 4096);
    for (size_t i = 0; i < SIZE; i++)
        ring.desc[i] = descriptor(DATA, 1, WRITABLE, 0);
    restart();
    return 0;
}

static void
offer(uint16_t head)
{
    uint16_t index = le16toh(ring.avail->idx);

    ring.avail->ring[index % SIZE] = htole16(head);
    ring.avail->idx = htole16((uint16_t)(index + 1));
}

/* returns: its head, or -1 */
static int
take(void)
{
    if (!virtq_peek(&q, &chain))
        return -1;
    virtq_take(&q, chain.head);
    return chain.head;
}

/* The header is split in two, and the data follows its second half. */
static int
parse(uint32_t type, uint64_t sector, uint32_t bytes, uint64_t features)
{
    const struct virtio_blk_outhdr header = {htole32(type), 0, htole64(sector)};
    bool reads = type == VIRTIO_BLK_T_IN;
    const struct vring_desc table[] = {
        descriptor(HEADER, 4, NEXT, 1),
        descriptor(HEADER + 4, 12 + (reads ? 0 : bytes), NEXT, 2),
        descriptor(DATA, 1 + (reads ? bytes : 0), WRITABLE, 0)};

    memcpy(ram + HEADER, &header, sizeof header);
    memcpy(ram + TABLE, table, sizeof table);
    ring.desc[0] = descriptor(TABLE, sizeof table, VRING_DESC_F_INDIRECT, 0);
    offer(0);
    assert_int_equal(take(), 0);
    return vblk_parse(&disk, features, &guest, &chain, &command);
}

static void
test_successor_resends_in_order_what_was_not_completed(void **state)
{
    (void)state;
    offer(7);
    offer(2);
    offer(5);
    offer(9);
    take();
    take();
    take();
    virtq_complete(&q, 2, 1);
    restart();
    assert_false(virtq_drain(&q));
    assert_int_equal(take(), 7);
    restart(); /* that one dies too */
    assert_int_equal(take(), 7);
    assert_int_equal(take(), 5);
    assert_int_equal(take(), 9);
    assert_int_equal(take(), -1);
}

static void
test_death_within_a_completion_repeats_nothing(void **state)
{
    (void)state;
    offer(3);
    offer(4);
    take();
    take();
    virtq_complete(&q, 4, 1);
    record.heads[4].in_flight = 1;
    record.used = 0;
    restart();
    assert_int_equal(take(), 3);
    assert_int_equal(take(), -1);
}

static void
test_indices_wrap_and_events_are_kept(void **state)
{
    (void)state;
    ring.avail->idx = ring.used->idx = UINT16_MAX;
    restart();
    offer(1);
    offer(2);
    assert_int_equal(take(), 1);
    assert_int_equal(take(), 2);
    assert_int_equal(take(), -1);
    assert_memory_equal(&ring.used->ring[SIZE], &(uint16_t){htole16(1)}, 2);
    virtq_complete(&q, 1, 1); /* the guest waits for entry 0 */
    assert_false(virtq_wants_interrupt(&q));
    virtq_complete(&q, 2, 1);
    assert_true(virtq_wants_interrupt(&q));
}

static void
test_malformed_chain_stops_the_queue(void **state)
{
    const struct vring_desc bad[] = {
        descriptor(DATA, 1, WRITABLE | NEXT, 0),
        descriptor(DATA, 1, NEXT, SIZE),
        descriptor(DATA, 16, 0, 0),
        descriptor(0, 16, VRING_DESC_F_INDIRECT, 0),
        descriptor(sizeof ram - 8, 16, VRING_DESC_F_INDIRECT, 0),
        descriptor(16, 15, VRING_DESC_F_INDIRECT, 0),
    };

    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        setup(state);
        ring.desc[0] = bad[i];
        offer(0);
        offer(1);
        assert_int_equal(take(), -1);
        assert_non_null(q.broken);
        assert_int_equal(take(), -1);
        assert_true(virtq_drain(&q));
    }
}

static void
test_request_stays_within_the_disk(void **state)
{
    const uint32_t in = VIRTIO_BLK_T_IN, out = VIRTIO_BLK_T_OUT;

    (void)state;
    assert_int_equal(parse(in, 8, 4096, 0), VBLK_SUBMIT);
    assert_int_equal(command.offset, 8192 + 4096);
    assert_int_equal(command.count, 4096);
    assert_int_equal(parse(out, 8, 8192, 0), VIRTIO_BLK_S_IOERR);
    assert_int_equal(parse(out, UINT64_C(1) << 55, 4096, 0),
                     VIRTIO_BLK_S_IOERR);
    assert_int_equal(parse(out, 1, 4096, 0), VIRTIO_BLK_S_IOERR);
    assert_int_equal(parse(out, 0, 512, 0), VIRTIO_BLK_S_IOERR);
    disk.write_protected = true; /* perhaps no longer */
    assert_int_equal(parse(out, 0, 4096, 0), VBLK_SUBMIT);
    disk.readonly = true;
    assert_int_equal(parse(out, 0, 4096, 0), VIRTIO_BLK_S_IOERR);
}

static void
test_guest_that_cannot_flush_writes_with_fua(void **state)
{
    (void)state;
    assert_int_equal(parse(VIRTIO_BLK_T_OUT, 0, 4096, 0), VBLK_SUBMIT);
    assert_int_equal(command.flags, LUN_FUA);
    assert_int_equal(parse(VIRTIO_BLK_T_OUT, 0, 4096, FLUSHES), VBLK_SUBMIT);
    assert_int_equal(command.flags, 0);
}

static void
test_request_without_a_status_is_not_given_back(void **state)
{
    (void)state;
    ring.desc[0].addr = htole64(sizeof ram);
    offer(0);
    take();
    vblk_complete(&q, &chain, VIRTIO_BLK_S_IOERR, 0);
    assert_int_equal(ring.used->idx, 0);
    assert_true(q.broken && virtq_drain(&q));
}

static void
test_guest_memory_is_neither_locked_nor_dumped(void **state)
{
    int fd = memfd_create("ram-of-a-guest", MFD_CLOEXEC);
    FILE *maps = fopen("/proc/self/smaps", "re");
    struct guest g = {0};
    char line[512] = "";

    (void)state;
    assert_int_equal(ftruncate(fd, 4096), 0);
    if (mlockall(MCL_FUTURE | MCL_ONFAULT) < 0)
        skip_because("needs root, or a higher limit of locked memory");
    assert_int_equal(guest_map(&g, 0, fd, 0, 4096), 0);
    while (fgets(line, sizeof line, maps) && !strstr(line, "ram-of-a-guest"))
        ;
    while (fgets(line, sizeof line, maps) && !strstr(line, "VmFlags"))
        ;
    munlockall();
    guest_fini(&g);
    fclose(maps);
    close(fd);
    assert_non_null(strstr(line, " dd"));
    assert_null(strstr(line, " lo"));
}

static void
test_guest_sees_the_request_sizes_of_the_lun(void **state)
{
    struct vblk_disk d = {.offset = 512,
                          .block_size = 512,
                          .topology = {4096, 1 << 20, 65536, 0}};
    struct virtio_blk_config c = vblk_config(&d, 1);

    (void)state;
    assert_int_equal(c.physical_block_exp, 3);
    assert_int_equal(c.alignment_offset, 7);
    assert_int_equal(le32toh(c.opt_io_size), 2048);
    assert_int_equal(le32toh(c.discard_sector_alignment), 128);
    assert_false(vblk_features(&d) & 1 << VIRTIO_BLK_F_TOPOLOGY);
    d.shows_topology = true;
    assert_true(vblk_features(&d) & 1 << VIRTIO_BLK_F_TOPOLOGY);
}

#define TEST(f) cmocka_unit_test_setup(f, setup)

int
main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_guest_sees_the_request_sizes_of_the_lun),
        TEST(test_successor_resends_in_order_what_was_not_completed),
        TEST(test_death_within_a_completion_repeats_nothing),
        TEST(test_indices_wrap_and_events_are_kept),
        TEST(test_malformed_chain_stops_the_queue),
        TEST(test_request_stays_within_the_disk),
        TEST(test_guest_that_cannot_flush_writes_with_fua),
        TEST(test_request_without_a_status_is_not_given_back),
        TEST(test_guest_memory_is_neither_locked_nor_dumped),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
