/* SPDX-License-Identifier: BSD-3-Clause */
/* A guest that is small enough for a QEMU inside of an emulated host: no
 * operating system, only a load that verifies its virtio disk.
 *
 * In each round every block is read, compared with what the last round wrote,
 * and written anew, DEPTH at a time; a flush ends it.  Only its memory knows
 * the round: so a migration must bring memory and disk along.  On its console:
 *
 *   round N     all of it is flushed: each word of block B is N * BLOCKS + B
 *   sectors N   the disk has this size now
 *   wrong B     that block holds something else; it stops
 *   error B     a request has failed; it stops
 *
 * source: Multiboot 0.6.96; Virtio 1.1, 2.6.2, 4.1.4.8 (the legacy interface)
 *         and 5.2 */
#include <stdint.h>

#define BLOCKS    32
#define WORDS     1024 /* of a block */
#define DEPTH     8
#define QUEUE_MAX 1024 /* entries; QEMU chooses how many there are */
#define PAGE      4096

enum {
    PORT_CONSOLE = 0xe9,
    PORT_PCI_ADDRESS = 0xcf8,
    PORT_PCI_DATA = 0xcfc
};
enum {
    FEATURES = 4,
    QUEUE_PAGE = 8,
    QUEUE_SIZE = 12,
    NOTIFY = 16,
    STATUS = 18,
    CAPACITY = 20
};
enum {
    FOUND = 3,
    DRIVEN = 7,
    CAN_FLUSH = 1 << 9
};
enum {
    HAS_NEXT = 1,
    DEVICE_WRITES = 2
};
enum op {
    READ = 0,
    WRITE = 1,
    FLUSH = 4
};

struct part {
    uint64_t address;
    uint32_t len;
    uint16_t flags, next;
};

struct ring {
    uint16_t flags, count, entries[];
};

/* The descriptors, the offered ring, and from the next page on the used one. */
static _Alignas(PAGE) volatile uint8_t queue_memory[QUEUE_MAX * 32];
static struct {
    volatile struct part *parts;
    volatile struct ring *offered, *used;
    uint16_t size;
} queue;

static volatile struct request {
    struct {
        uint32_t op, unused;
        uint64_t sector;
    } head;
    uint32_t data[WORDS];
    uint8_t status;
} requests[DEPTH];

static uint16_t disk; /* its first port */

/* ---- the machine --------------------------------------------------------- */

/* Multiboot's header, the first instruction, and the timer's interrupt, which
 * only ends a HLT. */
__asm__(".lcomm stack, 4096\n"
        ".text\n"
        ".balign 4\n"
        ".long 0x1badb002, 0, -0x1badb002\n"
        ".globl _start\n"
        "_start: mov $stack + 4096, %esp; call run\n"
        "tick: iret\n");
void run(void);
void tick(void);

/* As wide as the value's type. */
#define OUT(port, value)                                                       \
    __asm__ volatile("out %0, %1" : : "a"(value), "d"((uint16_t)(port)))

#define IN(port, variable)                                                     \
    __asm__ volatile("in %1, %0" : "=a"(variable) : "d"((uint16_t)(port)))

/* The firmware leaves the timer running, as interrupt 8; all others are masked.
 */
static void
hear_timer(void)
{
    static uint32_t gates[9][2];
    const struct __attribute__((packed)) {
        uint16_t last;
        void *gates;
    } table = {sizeof gates - 1, gates};
    uint32_t at = (uint32_t)(uintptr_t)tick;

    gates[8][0] = 8u << 16 | (at & 0xffff);
    gates[8][1] = (at & 0xffff0000) | 0x8e00;
    __asm__ volatile("lidt %0" : : "m"(table) : "memory");
    OUT(0x21, (uint8_t)0xfe);
}

static void
rest(void)
{
    __asm__ volatile("sti; hlt; cli");
    OUT(0x20, (uint8_t)0x20); /* the end of the interrupt */
}

static void
say(const char *word, uint32_t n)
{
    uint32_t digit = 1;

    for (; *word; word++)
        OUT(PORT_CONSOLE, *word);
    while (n / digit >= 10)
        digit *= 10;
    for (; digit > 0; digit /= 10)
        OUT(PORT_CONSOLE, (char)('0' + n / digit % 10));
    OUT(PORT_CONSOLE, (char)'\n');
}

static void
give_up(const char *word, uint32_t block)
{
    say(word, block);
    for (;;)
        rest();
}

/* ---- the disk ------------------------------------------------------------ */

static uint32_t
pci_config(uint32_t slot, uint32_t offset)
{
    uint32_t value;

    OUT(PORT_PCI_ADDRESS, 0x80000000u | slot << 11 | offset);
    IN(PORT_PCI_DATA, value);
    return value;
}

static void
lay_out_queue(void)
{
    uintptr_t end;

    IN(disk + QUEUE_SIZE, queue.size);
    if (queue.size > QUEUE_MAX || queue.size < 3 * DEPTH)
        give_up("error: queue of ", queue.size);
    queue.parts = (volatile struct part *)queue_memory;
    queue.offered = (volatile struct ring *)&queue.parts[queue.size];
    end = (uintptr_t)&queue.offered->entries[queue.size + 1];
    queue.used = (volatile struct ring *)((end + PAGE - 1) / PAGE * PAGE);
}

static void
find_disk(void)
{
    const uint32_t virtio_blk = 0x10011af4; /* device and vendor */
    uint32_t slot = 0;

    while (pci_config(slot, 0) != virtio_blk)
        if (++slot == 32)
            give_up("error: no disk in slots below ", slot);
    disk = pci_config(slot, 0x10) & 0xfffc;
    OUT(disk + STATUS, (uint8_t)0);
    OUT(disk + STATUS, (uint8_t)FOUND);
    OUT(disk + FEATURES, (uint32_t)CAN_FLUSH);
    lay_out_queue();
    OUT(disk + QUEUE_PAGE, (uint32_t)((uintptr_t)queue_memory / PAGE));
    OUT(disk + STATUS, (uint8_t)DRIVEN);
}

static void
describe(unsigned i, volatile void *what, uint32_t len, uint16_t flags)
{
    queue.parts[i] =
        (struct part){(uintptr_t)what, len, flags, (uint16_t)(i + 1)};
}

/* n requests at once, for the blocks from first on, until all are answered. */
static void
ask(enum op op, uint32_t first, unsigned n)
{
    for (unsigned i = 0, part = 0; i < n; i++) {
        volatile struct request *r = &requests[i];

        r->head.op = op;
        r->head.sector = (first + i) * (sizeof r->data / 512);
        r->status = UINT8_MAX;
        queue.offered->entries[queue.offered->count % queue.size] =
            (uint16_t)part;
        describe(part++, &r->head, sizeof r->head, HAS_NEXT);
        if (op != FLUSH)
            describe(part++, r->data, sizeof r->data,
                     op == READ ? HAS_NEXT | DEVICE_WRITES : HAS_NEXT);
        describe(part++, &r->status, 1, DEVICE_WRITES);
        queue.offered->count++;
    }
    OUT(disk + NOTIFY, (uint16_t)0);
    do
        rest();
    while (queue.used->count != queue.offered->count);
    for (unsigned i = 0; i < n; i++)
        if (requests[i].status != 0)
            give_up("error ", first + i);
}

/* ---- the load ------------------------------------------------------------ */

static void
renew(volatile uint32_t *data, uint32_t round, uint32_t block)
{
    for (unsigned w = 0; w < WORDS; w++) {
        if (round > 1 && data[w] != (round - 1) * BLOCKS + block)
            give_up("wrong ", block);
        data[w] = round * BLOCKS + block;
    }
}

static void
watch_size(void)
{
    static uint32_t known;
    uint32_t sectors;

    IN(disk + CAPACITY, sectors);
    if (sectors != known)
        say("sectors ", sectors);
    known = sectors;
}

void
run(void)
{
    hear_timer();
    find_disk();
    for (uint32_t round = 1;; round++) {
        for (uint32_t first = 0; first < BLOCKS; first += DEPTH) {
            ask(READ, first, DEPTH);
            for (unsigned i = 0; i < DEPTH; i++)
                renew(requests[i].data, round, first + i);
            ask(WRITE, first, DEPTH);
        }
        ask(FLUSH, 0, 1);
        say("round ", round);
        watch_size();
    }
}
