/* SPDX-License-Identifier: BSD-3-Clause */
/* Reads of one block of a LUN that may hang, at most two of them.
 *
 * The same block is read while that works, so it stays in the array's cache.
 * After an error, or beside a probe that hangs, the next test block is read
 * (lun_test_offset). */
#ifndef DETOUR_HEALTH_PROBER_H
#define DETOUR_HEALTH_PROBER_H

#include <stdbool.h>
#include <stdint.h>

#include "lun/lun.h"

/* One that hangs must not be the last: the second tells whether it is the
 * device.  More would only pile up in a dead one. */
#define PROBER_MAX 2

struct prober_slot {
    struct lun_io *io; /* NULL: free */
    uint64_t sent_us;
    unsigned tries; /* blocks that this probe has read */
};

/* All zeroes at first, but for queue, which the owner creates, interrupts and
 * destroys.  One thread at a time. */
struct prober {
    struct lun_queue *queue;
    struct prober_slot slots[PROBER_MAX];
    uint64_t size;  /* of the LUN */
    unsigned block; /* for lun_test_offset */
};

struct prober_result {
    int error; /* 0 or -errno */
    uint64_t sent_ms;
    unsigned us; /* how long it took */
};

/* prober_send - errors: -EBUSY PROBER_MAX are under way; -ENOMEM
 *
 * It leaves with the next prober_collect, at the latest. */
int prober_send(struct prober *p, uint32_t block_size, uint64_t size);

/* prober_collect - take one finished probe, waiting for it up to deadline_ms
 * (0: not at all) or an interrupt; false: none.  A probe fails with an error
 * that a bad block may cause only when every test block has failed. */
bool prober_collect(struct prober *p, struct prober_result *r,
                    uint64_t deadline_ms);

/* prober_oldest_ms, prober_newest_ms - when the oldest and the newest that
 * are under way left; 0: none. */
uint64_t prober_oldest_ms(const struct prober *p);
uint64_t prober_newest_ms(const struct prober *p);

/* prober_abandon - give up the probes that left at sent_ms. */
void prober_abandon(struct prober *p, uint64_t sent_ms);

/* prober_overdue - how many left timeout_ms or longer before now_ms? */
unsigned prober_overdue(const struct prober *p, unsigned timeout_ms,
                        uint64_t now_ms);

#endif
