/* SPDX-License-Identifier: BSD-3-Clause */
/* Reads of one block of a LUN that may hang, at most two of them. */
#include "lun/paths/prober.h"

#include <errno.h>
#include <limits.h>
#include <stddef.h>

#include "common/clock.h"
#include "lun/error.h"

#define BUSY_PAUSE_MS 200

/* as clock_ms() would have said at that moment */
static uint64_t
to_ms(uint64_t us)
{
    return us / 1000 + 1;
}

static int
submit(struct prober *p, struct prober_slot *slot, uint64_t block_size)
{
    struct lun_io *io = lun_io_get(p->queue, block_size);

    if (!io)
        return -ENOMEM;
    io->offset = lun_test_offset(p->block, p->size);
    io->count = block_size;
    io->opaque = slot;
    io->probe = true;
    io->pause_ms = slot->tries < LUN_TEST_BLOCKS ? 0 : BUSY_PAUSE_MS;
    slot->io = io;
    slot->tries++;
    lun_submit(p->queue, io);
    return 0;
}

int
prober_send(struct prober *p, uint32_t block_size, uint64_t size)
{
    size_t i = 0;

    while (i < PROBER_MAX && p->slots[i].io)
        i++;
    if (i == PROBER_MAX)
        return -EBUSY;
    p->size = size;
    for (size_t j = 0; j < PROBER_MAX; j++)
        p->block += p->slots[j].io &&
                    p->slots[j].io->offset == lun_test_offset(p->block, size);
    p->slots[i] = (struct prober_slot){.sent_us = clock_us()};
    return submit(p, &p->slots[i], block_size);
}

/* EINVAL: the LUN has shrunk.  While it is busy, the probe stays in flight. */
static bool
tries_another_block(struct prober *p, const struct lun_io *io)
{
    struct prober_slot *slot = io->opaque;
    bool unclear = lun_error_doubtful(io->error) || io->error == -EINVAL ||
                   io->error == -EREMOTEIO;
    bool busy = io->error == -EBUSY && io->ended;

    p->block += busy || unclear || lun_error_class(io->error) == LUN_CLASS_LUN;
    return (busy || (unclear && slot->tries < LUN_TEST_BLOCKS)) &&
           submit(p, slot, io->count) == 0;
}

bool
prober_collect(struct prober *p, struct prober_result *r, uint64_t deadline_ms)
{
    struct lun_io *io;
    struct prober_slot *slot;
    uint64_t us;

    if (lun_reap(p->queue, &io, 1, deadline_ms) == 0)
        return false;
    if (tries_another_block(p, io)) {
        lun_io_put(io);
        return false;
    }
    slot = io->opaque;
    slot->io = NULL;
    us = clock_us() - slot->sent_us;
    r->error = io->error;
    r->sent_ms = to_ms(slot->sent_us);
    r->us = us > UINT_MAX ? UINT_MAX : (unsigned)us;
    lun_io_put(io);
    return true;
}

uint64_t
prober_oldest_ms(const struct prober *p)
{
    uint64_t us = 0;

    for (size_t i = 0; i < PROBER_MAX; i++)
        if (p->slots[i].io && (us == 0 || p->slots[i].sent_us < us))
            us = p->slots[i].sent_us;
    return us ? to_ms(us) : 0;
}

uint64_t
prober_newest_ms(const struct prober *p)
{
    uint64_t us = 0;

    for (size_t i = 0; i < PROBER_MAX; i++)
        if (p->slots[i].io && p->slots[i].sent_us > us)
            us = p->slots[i].sent_us;
    return us ? to_ms(us) : 0;
}

void
prober_abandon(struct prober *p, uint64_t sent_ms)
{
    for (size_t i = 0; i < PROBER_MAX; i++)
        if (p->slots[i].io && to_ms(p->slots[i].sent_us) == sent_ms) {
            lun_abandon(p->slots[i].io);
            p->slots[i].io = NULL;
        }
}

unsigned
prober_overdue(const struct prober *p, unsigned timeout_ms, uint64_t now_ms)
{
    unsigned n = 0;

    for (size_t i = 0; i < PROBER_MAX; i++)
        if (p->slots[i].io && to_ms(p->slots[i].sent_us) + timeout_ms <= now_ms)
            n++;
    return n;
}
