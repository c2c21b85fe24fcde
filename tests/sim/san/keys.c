/* SPDX-License-Identifier: BSD-3-Clause */
/* Reservation commands and resets, with the traits of real arrays. */
#include <inttypes.h>

#include "tests/sim/judge/judge.h"
#include "tests/sim/san/array.h"

#define STATUS_CONFLICT 0x18

struct reserve reservations[LUNS];

static enum outcome attentions[LUNS][NEXUSES];
static uint64_t reserving_keys[LUNS];

uint32_t
keys_nexus(const struct path *p)
{
    return 1 + p->host->index * PATHS_MAX +
           (site.transport == SCSI ? p->index : 0);
}

uint64_t
keys_of(const struct path *p, unsigned lun)
{
    for (size_t i = 0; i < reservations[lun].n; i++)
        if (reservations[lun].entries[i].who == keys_nexus(p))
            return reservations[lun].entries[i].key;
    return 0;
}

/* Such a registration has the number of its path plus a multiple of NEXUSES. */
void
keys_leave_behind(const struct path *p)
{
    uint32_t old = keys_nexus(p) + (p->connection + 1) * NEXUSES;

    EACH_LUN_OF(lun, p->side) {
        struct reserve *r = &reservations[lun];

        for (struct reserve_entry *e = r->entries; e < r->entries + r->n; e++)
            if (e->who == keys_nexus(p))
                e->who = old;
        if (r->holder == keys_nexus(p))
            r->holder = old;
    }
}

bool
keys_were_left_behind(const struct path *p, unsigned lun)
{
    for (size_t i = 0; i < reservations[lun].n; i++)
        if (reservations[lun].entries[i].who > NEXUSES &&
            reservations[lun].entries[i].who % NEXUSES == keys_nexus(p))
            return true;
    return false;
}

enum outcome
keys_take_attention(const struct path *p, unsigned lun)
{
    enum outcome attention = attentions[lun][keys_nexus(p)];

    attentions[lun][keys_nexus(p)] = GOOD;
    return site.transport == SCSI ? attention : GOOD;
}

static void
report_reset(unsigned lun)
{
    for (size_t i = 0; i < NEXUSES; i++)
        attentions[lun][i] = WAS_RESET;
}

void
keys_restart(unsigned lun)
{
    bool restorable = !site.spdk || reservations[lun].type != RESERVE_WRITE_ALL;

    for (size_t i = 0; i < reservations[lun].n; i++)
        restorable |= reservations[lun].entries[i].key == reserving_keys[lun];
    if (!restorable)
        judge_fail(STUCK,
                   "SPDK cannot restore a reservation whose key is gone");
    if (site.aptpl != APTPL_KEEPS || !reservations[lun].aptpl)
        reserve_forget(&reservations[lun], 0);
    reservations[lun].generation = 0;
    report_reset(lun);
}

void
keys_set_foreign(bool registered)
{
    static struct reserve_result answer;
    struct reserve_order o = {.action = RESERVE_REGISTER_IGNORE,
                              .action_key = registered ? 0xBAC0 : 0,
                              .aptpl = reservations[DETOUR].aptpl};

    reserve_out(&reservations[DETOUR], FOREIGN_NEXUS, &o, &answer);
}

static enum outcome
change(const struct task *t, bool *preempted)
{
    static struct reserve_result answer;
    const struct reserve_order *o = &t->command.order;
    unsigned lun = t->command.lun;
    uint64_t old_key = keys_of(t->path, lun), victims = 0;

    if (o->aptpl && site.aptpl == APTPL_REFUSED)
        return INVALID_PARAMETER;
    if (o->action == RESERVE_PREEMPT_ABORT && site.preempt == PREEMPT_REFUSED)
        return INVALID_CDB;
    /* NVMe's "register" does not replace a key. */
    if (site.transport == NVME && o->action == RESERVE_REGISTER_IGNORE &&
        !o->key && old_key && old_key != o->action_key)
        return CONFLICT;
    reserve_out(&reservations[lun], keys_nexus(t->path), o, &answer);
    if (answer.status)
        return answer.status == STATUS_CONFLICT ? CONFLICT : INVALID_PARAMETER;
    for (const struct reserve_news *n = answer.news; n < answer.news + answer.n;
         n++) {
        victims |= n->preempted ? BIT((n->who % NEXUSES - 1) / PATHS_MAX) : 0;
        if (n->who >= NEXUSES)
            continue;
        attentions[lun][n->who] =
            attentions[lun][n->who] ?: ATTENTION | n->code;
        preempted[n->who] |= n->preempted;
    }
    if (o->action == RESERVE_RESERVE)
        reserving_keys[lun] = o->key;
    if (keys_of(t->path, lun) && keys_of(t->path, lun) != old_key) {
        reservations[lun].generation -= site.spdk && old_key;
        judge_key(t->path->host, lun, keys_of(t->path, lun));
    }
    EACH_HOST(h) {
        if (victims & h->bit)
            judge_fence(t->path->host, h, lun);
    }
    return GOOD;
}

enum outcome
keys_execute(const struct task *t)
{
    static const char *const names[] = {"REGISTER",
                                        "RESERVE",
                                        "RELEASE",
                                        "CLEAR",
                                        "PREEMPT",
                                        "PREEMPT AND ABORT",
                                        "REGISTER AND IGNORE",
                                        "MOVE"};
    const struct reserve_order *o = &t->command.order;
    unsigned lun = t->command.lun;
    const struct path *p = t->path;
    bool preempted[NEXUSES] = {};
    enum outcome outcome = GOOD;
    uint64_t began = now;

    if (t->command.op == OP_RESET) {
        path_trace(p, "ARRAY %s %s: LUN RESET%s", p->host->name, task_disk(t),
                   t->command.by_kernel ? " by Linux" : "");
        judge_reset(t);
        report_reset(lun);
        array_abort(t, NULL);
    } else {
        trace("ARRAY %s %s: %s %" PRIx64 " %" PRIx64, p->host->name,
              task_disk(t), names[o->action % COUNT(names)], o->key,
              o->action_key);
        outcome = change(t, preempted);
        if (outcome == GOOD && o->action == RESERVE_PREEMPT_ABORT &&
            site.preempt != PREEMPT_PARTIAL && !array_abort(t, preempted))
            outcome = INTERNAL_ERROR;
    }
    if (outcome != GOOD || now > began + MS)
        path_trace(p, "ARRAY %s %s: that has %s", p->host->name, task_disk(t),
                   outcome == GOOD       ? "completed"
                   : outcome == CONFLICT ? "met a conflict"
                                         : "failed");
    return outcome;
}
