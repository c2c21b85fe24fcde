/* SPDX-License-Identifier: BSD-3-Clause */
/* dm-multipath, and NVMe's own multipath.  detour's LUN fails
 * requests when it has no path, and the control's queues them. */
#include "tests/sim/judge/judge.h"
#include "tests/sim/san/array.h"
#include "tests/sim/san/device.h"
#include "tests/sim/san/queue.h"

#define REQUEUE_DELAY (100 * MS)

/* The requests that wait in a dm-multipath device, in order. */
static struct line {
    unsigned first, next;
    char places[256]; /* addresses to wait on */
} lines[HOSTS_MAX][LUNS];

void
multipath_boot(const struct host *h)
{
    memset(lines[h->index], 0, sizeof lines[h->index]);
}

void
multipath_set(struct path *p, unsigned lun, bool failed)
{
    if (p->in_map[lun].failed == failed || site.transport == NVME)
        return;
    p->in_map[lun].failed = failed;
    p->in_map[lun].failures += failed;
    wake(p->host);
    path_trace(p, "dm %s %s", failed ? "fails" : "reinstates", p->names[lun]);
    uevent_send(p, lun, failed ? UEVENT_PATH_FAILED : UEVENT_PATH_REINSTATED);
}

static bool
is_usable(const struct path *p, unsigned lun)
{
    if (site.transport == NVME)
        return p->state == PATH_RUNNING && !p->faults[TRANSITION] &&
               !array_is_standby(p);
    return p->state != PATH_ABSENT && !p->in_map[lun].failed;
}

/* Between equal paths, service-time takes turns.  A VM's requests have their own turns,
 * so that detour's probes do not send them over other paths than the control's. */
static uint64_t
turn_of(const struct path *p, unsigned lun, uint64_t lot)
{
    if (lot && site.selector == SERVICE_TIME)
        return (lot + p->index) % site.paths;
    return p->in_map[lun].turn;
}

static bool
is_better(const struct path *p, const struct path *than, unsigned lun,
          uint64_t lot)
{
    if (array_is_optimized(p) != array_is_optimized(than))
        return array_is_optimized(p);
    if (site.selector == SERVICE_TIME && site.transport == NVME)
        return p->in_map[lun].turn > than->in_map[lun].turn;
    if (site.selector == SERVICE_TIME &&
        p->in_map[lun].in_flight != than->in_map[lun].in_flight)
        return p->in_map[lun].in_flight < than->in_map[lun].in_flight;
    return turn_of(p, lun, lot) < turn_of(than, lun, lot);
}

struct path *
multipath_choose(struct host *h, unsigned lun, uint64_t lot)
{
    static uint64_t turn;
    struct path *best = NULL;

    EACH_PATH_OF(p, h, side_of(lun)) {
        if (is_usable(p, lun) && (!best || is_better(p, best, lun, lot)))
            best = p;
    }
    if (best)
        best->in_map[lun].turn = ++turn;
    return best;
}

static bool
queues(struct host *h, unsigned lun)
{
    if (side_of(lun) == CONTROL)
        return true;
    EACH_PATH(p, h) {
        if (site.transport == NVME &&
            (p->state == PATH_RUNNING || p->state == PATH_BLOCKED))
            return true;
    }
    return false;
}

/* dm takes a request back from a disk without room, and chooses again. */
static struct path *
await_room(struct host *h, unsigned lun, uint64_t lot)
{
    struct line *l = &lines[h->index][lun];
    unsigned number = l->next++, tries = 0;
    struct path *p;

    while (l->first != number)
        wait_on(&l->places[number % sizeof l->places], NEVER);
    while ((p = multipath_choose(h, lun, lot ? lot + tries : 0)) &&
           !queue_has_room(p, lun))
        if (++tries % site.paths == 0)
            wait_on(queue_news(h, lun), now + REQUEUE_DELAY);
    wake(&l->places[++l->first % sizeof l->places]);
    return p;
}

static int
try_paths(struct host *h, struct command *c)
{
    for (int error = EIO;;) {
        struct path *p = site.transport == SCSI
                             ? await_room(h, c->lun, c->lot)
                             : multipath_choose(h, c->lun, c->lot);
        enum outcome outcome;

        if (!p && !queues(h, c->lun))
            return error;
        if (!p) {
            wait_on(h, NEVER);
            continue;
        }
        p->in_map[c->lun].in_flight++;
        outcome = path_execute(p, c, SD_RETRIES);
        p->in_map[c->lun].in_flight--;
        switch (outcome) {
        case GOOD:
            return 0;
        case CONFLICT:
            return EBADE;
        case NO_SPACE:
            return ENOSPC;
        case WRITE_PROTECTED:
            return EREMOTEIO;
        case WRITE_ERROR:
            return ENODATA;
        default:
            error =
                outcome == OFFLINE && site.transport == SCSI ? ENOLINK : EIO;
            multipath_set(p, c->lun, true);
        }
    }
}

int
multipath_execute(struct host *h, struct command *c)
{
    static uint64_t id;
    int error;

    c->id = ++id;
    c->began = now;
    error = try_paths(h, c);
    if (side_of(c->lun) == DETOUR)
        judge_returned(h, c, error);
    return error;
}
