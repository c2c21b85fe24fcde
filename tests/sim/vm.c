/* SPDX-License-Identifier: BSD-3-Clause */
/* A guest that draws requests, and the front end that passes them to the
 * plugin's event loops. */
#include "tests/sim/judge/judge.h"
#include "tests/sim/twin.h"
#include "tests/sim/vm.h"

constexpr uint64_t ZEROES_PER_SECOND = BIT(27); /* bytes, with load=zeroes */

struct vm *vms[HOSTS_MAX * PLUGINS_MAX];

static bool
is_for_bursts(const struct vm_request *r)
{
    return r >= r->vm->requests + site.depth;
}

static void
ring(struct vm *v)
{
    if (!v->server || v->server->state != PROCESS_ALIVE)
        return;
    for (unsigned i = 0; i < v->loops; i++)
        event_set(v->doorbells[i], true);
}

static void
begin(struct vm_request *r, uint64_t lot)
{
    r->lot = lot;
    r->state = REQUEST_NEW;
    r->began = now;
    r->aborted = 0;
    data_begin(r);
}

/* ---- the front end ---- */

static bool
client_gone(const struct request *q)
{
    return ((const struct vm_request *)q)->vm->killed && !site.device;
}

static void
completed(struct loop_request *done, int answer)
{
    struct vm_request *r = (struct vm_request *)done;
    const struct request *q = &done->request;

    if (q->lends && q->op == LUN_READ && answer == 0)
        memcpy(r->data, q->data, q->count);
    if (q->lends) /* a device that still reads it finds foreign data */
        buffers_put(&r->vm->buffers, memset(q->data, 0xFF, q->count), q->count);
    r->state = REQUEST_FREE;
    if (!r->vm->killed)
        judge_answer(r, -answer);
    if (is_for_bursts(r) && now < r->vm->burst_until && !r->vm->paused) {
        begin(r, 0);
        ring(r->vm);
    }
}

static void
submit(struct loop *loop, struct vm_request *r)
{
    struct request q = r->request;

    q.lends = site.lends && q.data;
    if (q.lends)
        q.data = memcpy(buffers_get(&r->vm->buffers, q.count), q.data, q.count);
    r->loop = (struct loop_request){q, .done = completed};
    loop_submit(loop, &r->loop);
    r->state = REQUEST_SENT;
}

static struct vm_request *
oldest_new(struct vm *v)
{
    struct vm_request *oldest = NULL;

    EACH_REQUEST(r, v) {
        if (r->state == REQUEST_NEW && (!oldest || r->began < oldest->began))
            oldest = r;
    }
    return v->killed || v->plugin->stopping ? NULL : oldest;
}

/* Threads switch at locks, and this question takes none.  Its answer may be out of
 * date when the request is sent. */
REPLACE(bool, gate_is_open_to, struct gate *g, const struct gate_request *rq)
{
    bool open = gate_is_open_to(g, rq);

    preempt();
    return open;
}

/* The judge expects overlapping writes in the guest's order, so a request waits
 * until the older ones have reached the gate. */
static void
submit_new(struct vm *v, struct loop *loop, unsigned index)
{
    struct vm_request *r;

    while ((r = oldest_new(v))) {
        unsigned owner = (unsigned)(r - v->requests) % v->loops;

        if (owner != index) {
            event_set(v->doorbells[owner], true);
            return;
        }
        submit(loop, r);
    }
}

static void *
run_loop(void *arg)
{
    struct vm *v = arg;
    struct pollfd fds[1 + LOOP_FDS] = {{event_create(), POLLIN, 0}};
    struct loop *loop = loop_create(v->plugin->router, 0);
    unsigned index = v->loops++;

    v->doorbells[index] = file_of(fds[0].fd, NULL);
    for (;;) {
        event_set(v->doorbells[index], false);
        if (v->loops == site.loops)
            submit_new(v, loop, index);
        loop_turn(loop, 0);
        loop_poll(loop, fds, 1, UINT64_MAX);
    }
    return NULL;
}

static void *
run_front_end(void *arg)
{
    struct vm *v = arg;
    struct router *router = v->plugin->router;

    if (router_get_lun(router, &(struct router_lun){0}, 0) < 0)
        return NULL;
    v->client = (struct flush_client){0};
    flushes_join(lun_flushes(router_own_lun(router)), &v->client);
    v->owed_error = 0;
    v->server = current;
    if (!v->opened)
        v->opened = now;
    v->loops = 0;
    EACH_REQUEST(r, v) {
        if (r->state == REQUEST_SENT)
            r->state = REQUEST_NEW;
    }
    for (unsigned i = 1; i < site.loops; i++)
        spawn(current, run_loop, v);
    return run_loop(v);
}

void
vm_connect_all(struct service *plugin)
{
    EACH_VM(v) {
        if (v->plugin == plugin && !v->killed)
            spawn(plugin->process, run_front_end, v);
    }
}

/* ---- the guest ---- */

static enum lun_op
draw_op(bool writes)
{
    static const enum lun_op ops[] = {
        LUN_WRITE, LUN_WRITE, LUN_WRITE, LUN_WRITE, LUN_WRITE, LUN_WRITE,
        LUN_WRITE, LUN_READ,  LUN_READ,  LUN_FLUSH, LUN_ZERO,  LUN_TRIM};

    if (site.load == LOAD_ZEROES && one_in(2))
        return one_in(2) ? LUN_ZERO : LUN_TRIM;
    return writes ? LUN_WRITE : ops[dice(COUNT(ops) - (site.zeroes ? 0 : 2))];
}

static struct request
draw_request(struct vm *v, bool writes)
{
    enum lun_op op = draw_op(writes);
    bool bulk = op == LUN_ZERO || op == LUN_TRIM;
    bool large = bulk && site.bulk && one_in(site.load == LOAD_ZEROES ? 2 : 8);
    unsigned cells = large ? CELLS : NEAR_CELLS;
    unsigned first = dice(cells),
             last = first + (one_in(2) ? dice(cells - first) : 0);
    struct request q = {
        .op = op, .client_gone = client_gone, .client = &v->client};

    if (op != LUN_FLUSH) {
        q.offset = data_offset(v->volume, first);
        q.count = data_offset(v->volume, last) + SECTOR - q.offset;
        q.flags = op != LUN_READ && one_in(6) ? LUN_FUA : 0;
    }
    return q;
}

/* The VM and its twin each send it in the first free one of these slots, if any.
 * So neither side's stall changes what the other side sends. */
static void
offer(struct vm *v, const struct request *q, unsigned first, unsigned slots)
{
    uint64_t lot = ++v->last_lot;

    twin_offer(v->twin, q, lot, first, slots);
    for (unsigned i = first; i < first + slots; i++) {
        struct vm_request *r = &v->requests[i];

        if (r->state != REQUEST_FREE)
            continue;
        r->request = *q;
        if (q->op == LUN_READ || q->op == LUN_WRITE)
            r->request.data = r->data;
        begin(r, lot);
        return;
    }
}

static void *
run_guest(void *arg)
{
    struct vm *v = arg;

    for (bool hurried = false; !v->killed;) {
        if (!v->paused) {
            struct request q = draw_request(v, hurried && !one_in(4));

            offer(v, &q, 0, site.depth);
        }
        ring(v);
        if (v->idle)
            sleep_for(dice(20 * SECOND));
        else
            hurried =
                wait_on(vms, now + dice(one_in(5) ? site.io_us
                                                  : 2 * MS * site.think_ms));
    }
    return NULL;
}

void
vm_hurry(void)
{
    wake(vms);
}

/* Takes its LUN out of the set, so that only one VM of each is chosen. */
static bool
is_chosen(const struct vm *v, const struct host *h, uint64_t *luns)
{
    if (v->plugin->host != h || v->killed || v->paused ||
        !(*luns & BIT(v->volume->lun)))
        return false;
    *luns &= ~BIT(v->volume->lun);
    return true;
}

static void
write_slow_sector(struct vm *v, unsigned n)
{
    struct request q = {.op = LUN_WRITE,
                        .offset = data_slow_offset(v->volume, n),
                        .count = SECTOR,
                        .client_gone = client_gone};

    offer(v, &q, site.depth + n, 1);
}

void
vm_burst(const struct host *h, uint64_t luns, uint64_t until)
{
    EACH_VM(v) {
        if (!is_chosen(v, h, &luns))
            continue;
        v->burst_until = until;
        for (unsigned i = 0; i < BURST_WRITES; i++)
            write_slow_sector(v, i);
        ring(v);
    }
}

void
vm_write_slow_block(const struct host *h, uint64_t luns)
{
    EACH_VM(v) {
        if (!is_chosen(v, h, &luns))
            continue;
        write_slow_sector(v, BURST_WRITES);
        ring(v);
    }
}

uint64_t
vm_write_time(const struct stamp *s)
{
    bool is_block = s->offset == data_slow_offset(s->volume, BURST_WRITES);

    if (!data_is_slow(s))
        return 0;
    return (is_block ? site.block_ms : site.slow_ms) * MS;
}

uint64_t
vm_zero_time(uint64_t bytes)
{
    return site.load == LOAD_ZEROES ? bytes * SECOND / ZEROES_PER_SECOND : 0;
}

uint64_t
vm_take_lot(const struct command *c)
{
    struct vm *v = c->stamp.volume ? vms[c->stamp.volume - volumes] : nullptr;
    struct vm_request *oldest = nullptr;
    uint64_t lot;

    if (!v)
        return 0;
    EACH_REQUEST(r, v) {
        if (r->lot && r->state != REQUEST_FREE &&
            r->request.offset == c->stamp.offset &&
            lun_op_writes(r->request.op) == (c->op == OP_WRITE) &&
            (!oldest || r->lot < oldest->lot))
            oldest = r;
    }
    if (!oldest)
        return 0;
    lot = oldest->lot;
    oldest->lot = 0;
    return lot;
}

void
vm_start(struct volume *volume, struct service *plugin)
{
    unsigned slow = story_has(KINDS(BURST, SLOW_BLOCK)) ? BURST_WRITES + 1 : 0;
    unsigned n = site.depth + slow;
    struct vm *v = zalloc(sizeof *v + n * sizeof *v->requests);

    vms[volume - volumes] = v;
    volume->lun = plugin->lun;
    v->nrequests = n;
    v->volume = volume;
    v->plugin = plugin;
    v->twin = twin_create(v);
    v->last_lot = (uint64_t)dice(BIT(24)) << 40 | dice(site.paths);
    EACH_REQUEST(r, v) {
        r->vm = v;
        r->data = resize(NULL, is_for_bursts(r) ? SECTOR
                                                : NEAR_CELLS * data_stride());
    }
    v->idle = now < STORY_START && dice(100) < site.idle;
    spawn(&world, run_guest, v);
    if (plugin->router)
        spawn(plugin->process, run_front_end, v);
}
