/* SPDX-License-Identifier: BSD-3-Clause */
/* No lost and no stale write.  A write counts as stale as soon as the array
 * could still execute it after a newer one was acknowledged. */
#include "tests/sim/judge/restarts.h"
#include "tests/sim/san/array.h"
#include "tests/sim/vm.h"

#define VOLUME_SIZE BIT(28)
#define FAR_APART   (20 * BIT(20))
#define PAGES_APART (37 * SECTOR)
#define EACH_CELL(i, stamp)                                                    \
    for (unsigned i = (stamp)->first; i < (stamp)->end; i++)

struct volume volumes[HOSTS_MAX * PLUGINS_MAX];

/* The start of a written sector. */
struct label {
    uint64_t offset, version;
};

static int
number_of(const struct volume *v)
{
    return (int)(v - volumes) + 1;
}

uint64_t
data_stride(void)
{
    return site.load == LOAD_PAGES ? PAGES_APART : SECTOR;
}

uint64_t
data_offset(const struct volume *v, unsigned cell)
{
    return (uint64_t)number_of(v) * VOLUME_SIZE + (1 + cell) * data_stride() +
           (cell < NEAR_CELLS ? 0 : (cell - NEAR_CELLS + 1) * FAR_APART);
}

uint64_t
data_slow_offset(const struct volume *v, unsigned n)
{
    return data_offset(v, CELLS) + 16 * SECTOR * n;
}

struct stamp
data_range(uint64_t offset, uint64_t count)
{
    struct stamp s = {.offset = offset};

    if (offset / VOLUME_SIZE - 1 >= COUNT(volumes))
        return s;
    s.volume = &volumes[offset / VOLUME_SIZE - 1];
    for (unsigned i = 0; i < CELLS; i++) {
        s.first += data_offset(s.volume, i) < offset;
        s.end += data_offset(s.volume, i) < offset + count;
    }
    return s;
}

/* to: NULL for any */
static uint32_t *
last_zero(struct cell *c, const struct service *to)
{
    return to ? &c->zeroed_at[to->host->index][to == &to->host->proxy]
              : &c->zeroed;
}

/* Zeroes have no label, so they count as the newest that their sender was asked
 * for.  The sender is NULL for io_uring, and for a read's data. */
static struct stamp
parse(uint64_t offset, uint64_t count, const char *data,
      const struct service *sender)
{
    struct stamp s = data_range(offset, count);

    if (!s.volume)
        judge_fail(WRONG_DATA, "a write outside every volume");
    s.zeroes = true;
    EACH_CELL(i, &s) {
        uint64_t at = data_offset(s.volume, i);
        struct label label = {0};

        if (data)
            memcpy(&label, data + (at - offset), sizeof label);
        if (label.version && label.offset != at)
            judge_fail(WRONG_DATA, "cell %u of vm%d gets foreign data", i,
                       number_of(s.volume));
        s.zeroes &= !label.version;
        s.versions[i] =
            (uint32_t)label.version ?: *last_zero(&s.volume->cells[i], sender);
    }
    return s;
}

/* A plugin must drop the writes that it has queued for a dead client.  A pause
 * or a unit attention can delay one that has already left the queue. */
static bool
must_be_dropped(const struct stamp *s)
{
    bool must = vms[s->volume - volumes]->killed && !s->zeroes &&
                s->versions[s->first] > s->volume->cells[s->first].sent;

    for (const struct fault *f = story.faults; f < story.faults + story.n; f++)
        must &= now > f->began + 100 * MS;
    return must && !site.device && !result->resets &&
           !story_has(BIT(PAUSE_PLUGIN) | BIT(RESTART));
}

struct stamp
data_stamp(uint64_t offset, uint64_t count, const void *data)
{
    struct stamp s = parse(offset, count, data, current->service);

    if (must_be_dropped(&s))
        judge_fail(WRONG_DATA, "a queued write of vm%d is sent after its death",
                   number_of(s.volume));

    EACH_CELL(i, &s) {
        s.volume->cells[i].sent = MAX(s.volume->cells[i].sent, s.versions[i]);
    }
    return s;
}

void
data_forward(const struct service *proxy, uint64_t offset, uint64_t count,
             const void *data)
{
    struct stamp s = data_stamp(offset, count, data);

    EACH_CELL(i, &s) {
        uint32_t *last = last_zero(&s.volume->cells[i], proxy);

        if (s.zeroes)
            *last = MAX(*last, s.versions[i]);
    }
}

void
data_fill(const struct stamp *s, uint64_t offset, uint64_t count, void *data)
{
    memset(data, 0, count);
    EACH_CELL(i, s) {
        struct label label = {data_offset(s->volume, i), s->versions[i]};

        memcpy((char *)data + (label.offset - offset), &label, sizeof label);
    }
}

/* ---- the array ---- */

void
data_read(struct stamp *s)
{
    EACH_CELL(i, s) {
        const struct cell *c = &s->volume->cells[i];

        s->versions[i] = c->is_zero ? 0 : c->stored;
    }
}

static void
check_age(const struct task *t, unsigned cell)
{
    const struct stamp *s = &t->command.stamp;
    const struct cell *c = &s->volume->cells[cell];

    if (s->versions[cell] < c->acknowledged)
        judge_stale(t, cell);
}

/* An allowed stale write is dropped, so that it hides no other. */
void
data_write(const struct task *t)
{
    const struct stamp *s = &t->command.stamp;

    if (s->volume->lun != t->command.lun)
        judge_fail(WRONG_DATA, "a write of vm%d reaches another LUN",
                   number_of(s->volume));
    EACH_CELL(i, s) {
        struct cell *c = &s->volume->cells[i];

        check_age(t, i);
        if (s->versions[i] < c->acknowledged ||
            (s->versions[i] < c->stored &&
             (!task_is_connected(t) || allow(restarts_allowance(t, i)))))
            continue;
        c->stored = s->versions[i];
        c->is_zero = s->zeroes;
        c->writer = t->path->host;
        if (t->command.fua || !view_array_has_cache())
            c->durable = c->stored;
    }
}

void
data_flush(unsigned lun, const struct host *only)
{
    EACH_VM(v) {
        for (size_t i = 0; i < CELLS && v->volume->lun == lun; i++) {
            struct cell *c = &v->volume->cells[i];

            if (!only || c->writer == only)
                c->durable = c->stored;
        }
    }
}

/* ---- the VM ---- */

void
data_begin(struct vm_request *r)
{
    const struct request *q = &r->request;
    struct volume *v = r->vm->volume;
    struct stamp *s = &r->stamp;

    *s = q->op == LUN_FLUSH ? (struct stamp){v, .end = CELLS}
                            : data_range(q->offset, q->count);
    s->zeroes = q->op == LUN_ZERO || q->op == LUN_TRIM;
    v->version++;
    EACH_CELL(i, s) {
        s->versions[i] =
            lun_op_writes(q->op) ? v->version : v->cells[i].acknowledged;
        if (s->zeroes) {
            v->cells[i].zeroed = v->version;
            *last_zero(&v->cells[i], r->vm->plugin) = v->version;
        }
    }
    if (q->op == LUN_WRITE)
        data_fill(s, q->offset, q->count, q->data);
    else if (q->op == LUN_READ)
        memset(q->data, 0xFF, q->count);
    trace_detail("vm%d: %s of cells %u to %u, version %u", number_of(v),
                 judge_op_name(r), s->first, s->end - 1, v->version);
}

static void
require(const struct vm_request *r, unsigned cell, const char *where,
        uint32_t found)
{
    if (found < r->stamp.versions[cell])
        judge_fail(WRONG_DATA,
                   "lost write: after a %s of vm%d, cell %u has version %u %s "
                   "instead of %u",
                   judge_op_name(r), number_of(r->stamp.volume), cell, found,
                   where, r->stamp.versions[cell]);
}

/* With plain multipath too, a host that knows of no cache sends no flush. */
static bool
must_be_durable(const struct vm_request *r)
{
    const struct request *q = &r->request;
    const struct host *h = r->vm->plugin->host;
    bool sees_no_cache = h->has_map && !h->view.map_has_cache;

    return (q->op == LUN_FLUSH || (q->flags & LUN_FUA)) && !sees_no_cache;
}

void
data_end(const struct vm_request *r)
{
    const struct request *q = &r->request;
    const struct stamp *s = &r->stamp;
    const struct task *t;

    if (q->op == LUN_TRIM) /* it need not do anything */
        return;
    EACH_CELL(i, s) {
        struct cell *c = &s->volume->cells[i];

        require(r, i, "in the array", c->stored);
        if (q->op == LUN_READ)
            require(r, i, "in the buffer",
                    parse(q->offset, q->count, q->data, NULL).versions[i]);
        if (must_be_durable(r))
            require(r, i, "on the medium", c->durable);
        c->acknowledged = MAX(c->acknowledged, s->versions[i]);
    }
    TAILQ_FOREACH(t, &tasks, entry)
        if (t->command.op == OP_WRITE && t->admitted && !t->ended &&
            t->command.stamp.volume == s->volume)
            EACH_CELL(i, &t->command.stamp) {
                check_age(t, i);
            }
}
