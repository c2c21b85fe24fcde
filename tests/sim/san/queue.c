/* SPDX-License-Identifier: BSD-3-Clause */
/* Depths, tags and counters.  README.md has the sources. */
#include "tests/sim/san/queue.h"

#include "tests/sim/san/adapter.h"
#include "tests/sim/san/array.h"

#define ISCSI_TAGS   113
#define FC_TAGS      2048
#define LEAST_SHARE  4
#define STAYS_ACTIVE (30 * SECOND)

/* So many TASK SET FULLs, with at least this gap, lower the depth by one. */
#define FULLS    11
#define FULL_GAP (64 * MS)
#define RAMP_UP  (120 * SECOND)

static struct queue {
    unsigned commands, depth;
    uint64_t active_until; /* it has a share of the tags */
    bool
        pushed_back; /* by TASK SET FULL or BUSY, and none has completed since */
    bool refused;    /* the same for a unit attention */
    unsigned fulls;
    uint64_t last_full, last_raised;
    uint64_t spent, spent_writing;
    unsigned answers, errors, timeouts, sectors, writes;
} queues[HOSTS_MAX][PATHS_MAX][LUNS];

static struct queue *
queue_of(const struct path *p, unsigned lun)
{
    return &queues[p->host->index][p->index][lun];
}

void
queue_boot(const struct path *p)
{
    EACH_LUN_OF(lun, p->side) {
        *queue_of(p, lun) = (struct queue){
            .depth = site.transport == NVME ? NVME_TAGS : site.queue_depth};
    }
}

const void *
queue_news(const struct host *h, unsigned lun)
{
    return queue_of(h->paths, side_of(lun));
}

bool
queue_has_room(const struct path *p, unsigned lun)
{
    const struct queue *q = queue_of(p, lun);
    bool iscsi = site.transport == SCSI && !site_has_fc();
    unsigned tags = iscsi ? ISCSI_TAGS : site_has_fc() ? FC_TAGS : NVME_TAGS;
    unsigned active = 1;

    EACH_LUN_OF(other, p->side) {
        active += other != lun && now < queue_of(p, other)->active_until;
    }
    if (q->pushed_back && q->commands > 0)
        return false;
    return q->commands < q->depth &&
           q->commands < MAX(howmany(tags, active), LEAST_SHARE) &&
           adapter_of(p)->busy < (iscsi ? MIN(tags, site.window) : tags);
}

void
queue_enter(const struct path *p, unsigned lun)
{
    struct queue *q = queue_of(p, lun);

    q->commands++;
    q->pushed_back = false;
    q->active_until = now + STAYS_ACTIVE;
}

static void
lower_depth(struct queue *q)
{
    if (now / FULL_GAP == q->last_full / FULL_GAP)
        return;
    q->last_full = now;
    if (++q->fulls % FULLS == 0 && q->depth > 1)
        q->depth--;
}

/* Linux counts a request and its sectors also if the array has refused it:
 * blk_update_request() in block/blk-mq.c. */
static bool
ends_request(enum outcome o)
{
    return o == GOOD || o == CONFLICT || o == NO_SPACE || o == WRITE_PROTECTED;
}

void
queue_leave(const struct path *p, const struct command *c, enum outcome o)
{
    struct queue *q = queue_of(p, c->lun);

    q->commands--;
    q->pushed_back = is_pushback(o);
    q->sectors += ends_request(o) && c->id && c->op <= OP_WRITE;
    EACH_LUN_OF(other, p->side) {
        if (o == TASK_SET_FULL)
            lower_depth(queue_of(p, other));
    }
    if (o == GOOD && q->last_full && q->depth < site.queue_depth &&
        now > MAX(q->last_full, q->last_raised) + RAMP_UP) {
        q->depth++;
        q->last_raised = now;
    }
    wake(queue_news(p->host, c->lun));
}

/* ---- counters ---- */

/* sdev_show_device_busy() counts all commands; part_stat_show() leaves out those of
 * ioctls.  A task management function is neither. */
static unsigned
in_flight(const struct path *p, unsigned lun, bool only_requests)
{
    unsigned n = 0;
    struct task *t;

    TAILQ_FOREACH(t, tasks_of(p), entry)
        n += t->path == p && t->command.lun == lun && task_is_connected(t) &&
             (only_requests ? t->command.id != 0 : t->command.op != OP_RESET);
    return n;
}

static unsigned
writes_in_flight(const struct path *p, unsigned lun)
{
    unsigned n = 0;
    struct task *t;

    TAILQ_FOREACH(t, &tasks, entry)
        n += t->path == p && t->command.lun == lun && task_is_connected(t) &&
             t->command.id && t->command.op == OP_WRITE;
    return n;
}

void
counters_add(const struct task *t)
{
    struct queue *q = queue_of(t->path, t->command.lun);

    if (!task_is_connected(t))
        return;
    q->answers++;
    q->errors += t->answered && t->outcome != GOOD;
    q->timeouts += !t->answered;
    if (t->command.id && t->command.op == OP_WRITE && t->answered &&
        ends_request(t->outcome)) {
        q->writes++;
        q->spent_writing += now - t->command.began;
    }
    q->spent += t->command.id ? now - t->sent : 0;
    if (q->refused)
        wake(t->path);
    q->refused = t->command.id && is_attention(t->outcome);
}

void
counters_add_error(const struct path *p, unsigned lun)
{
    queue_of(p, lun)->errors++;
}

bool
counters_hold_back(const struct path *p, unsigned lun)
{
    struct queue *q = queue_of(p, lun);

    q->refused = q->refused && in_flight(p, lun, false) > 0;
    return q->refused;
}

const char *
counters_read(const struct path *p, unsigned lun, const char *name)
{
    const struct queue *q = queue_of(p, lun);
    static char text[80];

    if (strcmp(name, "device/device_blocked") == 0)
        return q->refused || q->pushed_back ? "3" : "0";
    if (strcmp(name, "queue/iostats") == 0)
        return site.iostats ? "1" : "0";
    if (!site.iostats && strcmp(name, "stat") == 0)
        return "0 0 0 0 0 0 0 0 0 0 0";
    if (!site.iostats && strcmp(name, "inflight") == 0)
        return "0 0";
    if (strcmp(name, "stat") == 0)
        sprintf(text, "0 0 0 0 %u 0 %u %u %u 0 %u", q->writes, q->sectors,
                (unsigned)(q->spent_writing / MS), in_flight(p, lun, true),
                (unsigned)(q->spent / MS));
    else if (strcmp(name, "inflight") == 0)
        sprintf(text, "%u %u",
                in_flight(p, lun, true) - writes_in_flight(p, lun),
                writes_in_flight(p, lun));
    else if (strcmp(name, "device/iotmo_cnt") == 0)
        sprintf(text, "%#x", q->timeouts);
    else if (strcmp(name, "device/device_busy") == 0)
        sprintf(text, "%u", in_flight(p, lun, false));
    else if (strcmp(name, "device/queue_depth") == 0)
        sprintf(text, "%u", q->depth);
    else if (strcmp(name, "device/iodone_cnt") == 0)
        sprintf(text, "%#x", q->answers);
    else if (strcmp(name, "device/ioerr_cnt") == 0)
        sprintf(text, "%#x", q->errors);
    else
        return NULL;
    return text;
}
