/* SPDX-License-Identifier: BSD-3-Clause */
/* Takes requests from a split virtqueue, and gives them back. */
#include "plugin/vhost/virtq.h"

#include <endian.h>
#include <errno.h>
#include <stdlib.h>

#define LOAD(field)         __atomic_load_n(&(field), __ATOMIC_SEQ_CST)
#define STORE(field, value) __atomic_store_n(&(field), value, __ATOMIC_SEQ_CST)

/* Ordered for whoever finds the record after our death. */
#define NOTE(field, value) __atomic_store_n(&(field), value, __ATOMIC_RELEASE)

static bool
fail(struct virtq *q, const char *why)
{
    if (!q->broken)
        q->broken = why;
    return false;
}

/* ---- start and stop ------------------------------------------------------ */

static void *
find_aligned(const struct virtq *q, uint64_t address, uint64_t size,
             size_t align)
{
    void *p = guest_find(q->guest, address, size);

    return (uintptr_t)p % align == 0 ? p : NULL;
}

void
virtq_locate(struct virtq *q)
{
    struct vring *r = &q->ring;
    uint64_t n = q->size;

    if (!q->started)
        return;
    r->num = q->size;
    r->desc = find_aligned(q, q->desc_address, 16 * n, VRING_DESC_ALIGN_SIZE);
    r->avail =
        find_aligned(q, q->avail_address, 6 + 2 * n, VRING_AVAIL_ALIGN_SIZE);
    r->used =
        find_aligned(q, q->used_address, 6 + 8 * n, VRING_USED_ALIGN_SIZE);
    if (n == 0 || n > VIRTQ_SIZE_MAX || (n & (n - 1)))
        fail(q, "its size is invalid");
    else if (!r->desc || !r->avail || !r->used)
        fail(q, "its rings are misaligned or outside the guest's memory");
    else
        return;
    *r = (struct vring){0};
}

/* The end of the used ring.  We keep q->next there, with any features. */
static __virtio16 *
avail_event(const struct virtq *q)
{
    return (__virtio16 *)&q->ring.used->ring[q->size];
}

/* Another process has taken requests, and the VM has moved without their record.
 *
 * If its connection is broken, QEMU takes the used index for q->next, which is right
 * only if requests complete in order (virtio_queue_restore_last_avail_idx()).  Their
 * writes may also be in flight on the old host. */
static bool
has_lost_requests(const struct virtq *q)
{
    uint16_t taken = (uint16_t)(le16toh(LOAD(*avail_event(q))) - q->used);
    uint16_t offered = (uint16_t)(le16toh(LOAD(q->ring.avail->idx)) - q->used);

    return taken > 0 && taken <= offered;
}

static int
newest_first(const void *a, const void *b, void *counters)
{
    uint64_t x = ((const uint64_t *)counters)[*(const uint16_t *)a];
    uint64_t y = ((const uint64_t *)counters)[*(const uint16_t *)b];

    return (x < y) - (x > y);
}

/* Each request that was ever taken is either in the used ring or in the record.
 * Requests complete one at a time, so at most one is in both. */
static void
recover(struct virtq *q)
{
    struct virtq_record *r = q->record;
    uint16_t last = LOAD(r->last_head);
    uint64_t counters[VIRTQ_SIZE_MAX];

    if (LOAD(r->used) != q->used && last < q->size)
        NOTE(r->heads[last].in_flight, 0);
    NOTE(r->used, q->used);
    r->version = 1;
    r->size = VIRTQ_SIZE_MAX;
    for (uint32_t head = 0; head < q->size; head++) {
        if (!LOAD(r->heads[head].in_flight))
            continue;
        counters[head] = LOAD(r->heads[head].counter);
        if (counters[head] >= q->counter)
            q->counter = counters[head] + 1;
        q->resend[q->nresend++] = (uint16_t)head;
    }
    qsort_r(q->resend, q->nresend, sizeof *q->resend, newest_first, counters);
    q->next = (uint16_t)(q->used + q->nresend);
}

int
virtq_start(struct virtq *q, struct virtq_record *record)
{
    q->resend = calloc(VIRTQ_SIZE_MAX, sizeof *q->resend);
    if (!q->resend)
        return -ENOMEM;
    q->started = true;
    q->record = record;
    virtq_locate(q);
    if (q->broken)
        return 0;
    q->used = q->announced = le16toh(LOAD(q->ring.used->idx));
    /* A predecessor may have died between a completion and its log entry. */
    guest_log(q->guest, q->used_log_address, 6 + 8 * (uint64_t)q->size);
    if ((!record || !record->version) && has_lost_requests(q))
        fail(q, "the VM has moved while its old plugin had requests in flight, "
                "and neither that plugin nor its keeper was running");
    else if (record)
        recover(q);
    return 0;
}

void
virtq_stop(struct virtq *q)
{
    free(q->resend);
    q->resend = NULL;
    q->nresend = 0;
    q->started = q->stopping = false;
    q->broken = NULL;
    q->ring = (struct vring){0};
}

/* ---- taking -------------------------------------------------------------- */

static void
log_used(const struct virtq *q, const void *field, size_t size)
{
    guest_log(q->guest,
              q->used_log_address +
                  (uint64_t)((const char *)field - (const char *)q->ring.used),
              size);
}

static uint16_t
count_available(const struct virtq *q)
{
    return (uint16_t)(le16toh(LOAD(q->ring.avail->idx)) - q->next);
}

static void
publish_next(struct virtq *q)
{
    __virtio16 *event = avail_event(q);

    if (LOAD(*event) == htole16(q->next))
        return;
    STORE(*event, htole16(q->next));
    log_used(q, event, sizeof *event);
}

bool
virtq_drain(struct virtq *q)
{
    uint16_t n = q->started && !q->broken ? count_available(q) : 0;

    if (!q->stopping || n < q->left) /* the guest took some back */
        q->left = n;
    q->stopping = true;
    return q->busy == 0 && q->left == 0 && (q->nresend == 0 || q->broken);
}

static bool
next_head(struct virtq *q, uint16_t *head)
{
    uint16_t n = count_available(q);

    if (n == 0 && q->event_index) {
        publish_next(q);
        n = count_available(q);
    }
    if (n > q->size)
        return fail(q, "it offers more requests than it has entries");
    *head = le16toh(LOAD(q->ring.avail->ring[q->next % q->size]));
    return n > 0;
}

/* table: an indirect one, or NULL */
static bool
read_descriptor(struct virtq *q, const struct virtq_part *table, size_t i,
                struct vring_desc *d)
{
    if (i >= (table ? table->size / sizeof *d : q->size))
        return fail(q, "a descriptor's number is out of range");
    if (!table)
        *d = *(const volatile struct vring_desc *)&q->ring.desc[i];
    else if (!guest_copy(q->guest, table->address + i * sizeof *d, d, sizeof *d,
                         false))
        return fail(q, "a descriptor is outside the guest's memory");
    *d = (struct vring_desc){le64toh(d->addr), le32toh(d->len),
                             le16toh(d->flags), le16toh(d->next)};
    return true;
}

static bool
read_chain(struct virtq *q, struct virtq_chain *c)
{
    struct vring_desc d = {.flags = VRING_DESC_F_NEXT, .next = c->head};
    struct virtq_part indirect, *table = NULL;

    c->nparts = c->readable = c->writable = 0;
    while (d.flags & VRING_DESC_F_NEXT) {
        if (!read_descriptor(q, table, d.next, &d))
            return false;
        if (d.flags & VRING_DESC_F_INDIRECT) {
            if (table)
                return fail(q, "an indirect table contains another one");
            indirect = (struct virtq_part){d.addr, d.len};
            table = &indirect;
            d = (struct vring_desc){.flags = VRING_DESC_F_NEXT};
            continue;
        }
        if (c->nparts == VIRTQ_SIZE_MAX)
            return fail(q, "a request has too many descriptors, or a loop");
        if (d.flags & VRING_DESC_F_WRITE)
            c->writable += d.len;
        else if (c->writable == 0)
            c->readable += d.len;
        else
            return fail(q, "a readable descriptor follows a writable one");
        c->parts[c->nparts++] = (struct virtq_part){d.addr, d.len};
    }
    return c->writable > 0 || fail(q, "a request has no room for its status");
}

bool
virtq_peek(struct virtq *q, struct virtq_chain *c)
{
    if (!q->started || q->broken)
        return false;
    if (q->nresend > 0)
        c->head = q->resend[q->nresend - 1];
    else if ((q->stopping ? q->left == 0 : q->disabled) ||
             !next_head(q, &c->head))
        return false;
    return read_chain(q, c);
}

void
virtq_take(struct virtq *q, uint16_t head)
{
    q->busy++;
    if (q->nresend > 0) {
        q->nresend--;
        return;
    }
    q->next++;
    if (q->stopping)
        q->left--;
    if (q->record) {
        NOTE(q->record->heads[head].counter, q->counter++);
        NOTE(q->record->heads[head].in_flight, 1);
    }
    publish_next(q);
}

/* ---- giving back --------------------------------------------------------- */

void
virtq_complete(struct virtq *q, uint16_t head, uint32_t written)
{
    struct virtq_record *r = q->record;
    struct vring_used_elem *entry;

    q->busy--;
    if (!q->ring.used)
        return;
    entry = &q->ring.used->ring[q->used++ % q->size];
    *entry = (struct vring_used_elem){htole32(head), htole32(written)};
    log_used(q, entry, sizeof *entry);
    if (r)
        NOTE(r->last_head, head);
    NOTE(q->ring.used->idx, htole16(q->used));
    log_used(q, &q->ring.used->idx, sizeof q->ring.used->idx);
    if (r) {
        NOTE(r->heads[head].in_flight, 0);
        NOTE(r->used, q->used);
    }
}

void
virtq_drop(struct virtq *q, const char *why)
{
    q->busy--;
    fail(q, why);
}

bool
virtq_wants_interrupt(struct virtq *q)
{
    uint16_t before = q->announced;

    if (before == q->used || !q->ring.used)
        return false;
    q->announced = q->used;
    STORE(q->ring.used->idx, htole16(q->used)); /* before the loads below */
    if (q->event_index)
        return vring_need_event(le16toh(LOAD(q->ring.avail->ring[q->size])),
                                q->used, before);
    return !(le16toh(LOAD(q->ring.avail->flags)) & VRING_AVAIL_F_NO_INTERRUPT);
}

bool
virtq_copy(const struct guest *g, const struct virtq_chain *c, uint64_t at,
           void *buf, size_t size, bool to_guest)
{
    uint64_t all = to_guest ? c->writable : c->readable;

    if (at > all || size > all - at)
        return false;
    at += to_guest ? c->readable : 0;
    for (const struct virtq_part *p = c->parts; size > 0; p++) {
        size_t n;

        if (at >= p->size) {
            at -= p->size;
            continue;
        }
        n = size < p->size - at ? size : p->size - at;
        if (!guest_copy(g, p->address + at, buf, n, to_guest))
            return false;
        buf = (char *)buf + n;
        size -= n;
        at = 0;
    }
    return true;
}
