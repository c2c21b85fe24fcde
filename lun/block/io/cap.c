/* SPDX-License-Identifier: BSD-3-Clause */
#include "lun/block/io/cap.h"

#include <sys/param.h>

#define SHARE_SIZE  (256U << 10) /* the kernel may split what is larger */
#define MOST_SHARES 1024U
#define LEAST_BYTES (2U << 20)
#define MOST_BYTES  (32U << 20)
#define MEMORY_PART 16 /* several LUNs may fail over at once */

static uint64_t
between(uint64_t least, uint64_t value, uint64_t most)
{
    return MAX(least, MIN(value, most));
}

struct cap
cap_for(struct cap_facts f)
{
    uint64_t shares = MIN(f.nr_requests / 2, f.path_depths);
    uint64_t bytes = f.available ? f.available / MEMORY_PART : MOST_BYTES;

    return (struct cap){
        .shares = (unsigned)between(CAP_USUAL_SHARES, shares, MOST_SHARES),
        .bytes = between(LEAST_BYTES, bytes, MOST_BYTES),
    };
}

unsigned
cap_shares(uint64_t count)
{
    return (unsigned)((count + SHARE_SIZE - 1) / SHARE_SIZE);
}

bool
cap_admits(struct cap limit, struct cap in_flight, uint64_t count)
{
    return in_flight.shares == 0 ||
           (in_flight.shares + cap_shares(count) <= limit.shares &&
            in_flight.bytes + count <= limit.bytes);
}

/* In a word, the bytes are below this, and the shares are multiples of it. */
#define ONE_SHARE (UINT64_C(1) << 40)

static uint64_t
pack(unsigned shares, uint64_t bytes)
{
    return shares * ONE_SHARE + bytes;
}

static struct cap
unpack(uint64_t word)
{
    return (struct cap){(unsigned)(word / ONE_SHARE), word % ONE_SHARE};
}

void
cap_set_limit(struct cap_account *a, struct cap limit)
{
    a->limit = pack(limit.shares, limit.bytes);
}

bool
cap_has_room(const struct cap_account *a, uint64_t count)
{
    return cap_admits(unpack(a->limit), unpack(a->in_flight), count);
}

bool
cap_charge(struct cap_account *a, uint64_t count)
{
    uint64_t was = a->in_flight, more = pack(cap_shares(count), count);

    while (cap_admits(unpack(a->limit), unpack(was), count))
        if (atomic_compare_exchange_weak(&a->in_flight, &was, was + more))
            return true;
    return false;
}

void
cap_release(struct cap_account *a, uint64_t count)
{
    a->in_flight -= pack(cap_shares(count), count);
}
