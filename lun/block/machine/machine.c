/* SPDX-License-Identifier: BSD-3-Clause */
/* The key's state machine: its events, and what it does next when idle. */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/rules.h"
#include "lun/block/machine/machine_impl.h"

#define CONFLICT                                                               \
    "reservation conflict (a path lacks its key, or another host fenced this " \
    "host)"
#define REPLACING                                                              \
    "this host is replacing its key (a path has failed or returned, or "       \
    "another host fenced this host)"

static const char *const names[] = {
    [KEY_IDLE] = "idle",
    [KEY_READING] = "reading",
    [KEY_REVIEWING] = "reviewing",
    [KEY_DRAINING] = "draining",
    [KEY_REGISTERING] = "registering",
    [KEY_RESERVING] = "reserving",
    [KEY_VERIFYING] = "verifying",
    [KEY_ADOPTING] = "adopting",
    [KEY_ASSESSING] = "assessing",
    [KEY_ABORTING] = "aborting",
    [KEY_SEALING] = "sealing",
    [KEY_CHECKING] = "checking",
    [KEY_STOPPING] = "stopping",
};

const char *
key_state_name(enum key_state state)
{
    return names[state];
}

bool
key_machine_is_registering(const struct key_machine *m)
{
    return m->state >= KEY_READING && m->state <= KEY_SEALING;
}

/* ---- for all states ------------------------------------------------------ */

void
key_enter(struct key_machine *m, enum key_state next)
{
    m->state = next;
    for (size_t i = 0; i < m->table.n; i++)
        m->table.paths[i].visited = false;
    if (next == KEY_IDLE)
        m->run = (struct key_run){0};
}

struct key_path *
key_visit(struct key_machine *m, enum key_link link, unsigned holdings)
{
    for (size_t i = 0; i < m->table.n; i++) {
        struct key_path *p = &m->table.paths[i];

        if (!p->visited && p->link >= link && (holdings & KEY_BIT(p->holds))) {
            p->visited = true;
            return p;
        }
    }
    return NULL;
}

void
key_command(struct key_machine *m, enum key_do what, const char *path,
            uint64_t from, uint64_t key)
{
    m->action = (struct key_action){
        .what = what, .key = key, .from = {from}, .nfrom = from != 0};
    strcpy(m->action.path, path);
}

void
key_ask(struct key_machine *m, const char *path, uint64_t key)
{
    key_command(m, KEY_DO_CHANGE, path, key, key);
}

void
key_lose(struct key_machine *m, const char *why)
{
    if (m->registration != LUN_REGISTERED)
        return;
    m->registration = LUN_FENCED;
    m->spent = m->key;
    m->lost = why;
}

void
key_settle(struct key_machine *m, unsigned causes)
{
    m->debt.causes &= ~causes;
    if (!m->debt.causes)
        m->debt.disks = 0;
}

void
key_follow_paths(struct key_machine *m, const struct key_result *r)
{
    uint64_t disks =
        m->state >= KEY_ASSESSING ? m->run.doubt.disks : m->debt.disks;

    key_table_follow(&m->table, &r->paths);
    for (struct key_path *p = m->table.paths; p < m->table.paths + m->table.n;
         p++)
        if (p->keeps_login && (disks & path_bit(p->name)))
            p->logged_in = false;
}

/* ---- events -------------------------------------------------------------- */

static void
owe_write(struct key_machine *m, uint64_t disks)
{
    if (m->no <= m->debt.fenced_no)
        return;
    m->debt.causes |= KEY_OWES_WRITE;
    m->debt.disks |= disks;
    m->debt.key = m->key;
}

/* A peer's PREEMPT may arrive at any time after the request. */
static void
hear_of_peer(struct key_machine *m, enum lun_fence_news news)
{
    if (news == LUN_FENCE_REQUESTED) {
        uint64_t key = m->key ?: m->debt.key;

        if (key && m->requested.key == key)
            m->spent = key; /* only the last request can be withdrawn */
        m->requested.no = m->no;
        m->requested.key = key;
    } else if (news == LUN_FENCE_CONFIRMED) {
        /* No write was sent since the request, whatever has registered. */
        m->debt.fenced_no = MAX(m->debt.fenced_no, m->requested.no);
        key_settle(m, ~0U);
    } else {
        m->requested.key = 0;
    }
}

static void
hear_reading(struct key_machine *m, const struct key_event *ev)
{
    if (!key_is_listed(ev->listing, m->key)) {
        key_lose(m, "another host fenced this host, or the array lost its key");
        if (m->state == KEY_IDLE)
            m->listing = *ev->listing;
    } else if (ev->listing->key != m->key) {
        key_lose(m, REPLACING);
    } else if (m->state == KEY_IDLE) {
        m->listing = *ev->listing;
        key_table_follow(&m->table, ev->paths);
        m->check_due = key_path_has_returned(m);
    }
}

static void
hear_of_registration(struct key_machine *m, const struct key_event *ev)
{
    switch (ev->kind) {
    case KEY_EV_WRITE_FAILED:
        if (rule_kept(RULE_OWN_KEY))
            owe_write(m, ev->disks);
        break;
    case KEY_EV_WRITE_REPEATED:
        owe_write(m, ev->disks);
        key_lose(m, "a lost path may still have a write of this host");
        break;
    case KEY_EV_WRITE_CONFLICTED:
        m->search.round = MAX(m->search.round, 1);
        key_lose(m, CONFLICT);
        break;
    case KEY_EV_REJECTED:
        key_lose(m, CONFLICT);
        break;
    case KEY_EV_EPOCH:
        if (ev->key != m->key)
            key_lose(m, REPLACING);
        break;
    default:
        hear_reading(m, ev);
    }
}

void
key_machine_event(struct key_machine *m, const struct key_event *ev)
{
    switch (ev->kind) {
    case KEY_EV_START:
        m->debt.causes = ev->causes;
        m->debt.key = ev->key;
        m->debt.disks = ev->disks;
        break;
    case KEY_EV_REGISTER:
        m->wish = KEY_WANTS_REGISTRATION;
        m->result = -ETIMEDOUT;
        m->deadline_ms = ev->deadline_ms;
        m->patience_ms = ev->deadline_ms - MIN(ev->now_ms, ev->deadline_ms);
        break;
    case KEY_EV_RELEASE:
        m->wish = KEY_WANTS_NOTHING;
        if (m->registration == LUN_REGISTERED)
            m->registration = LUN_UNREGISTERED;
        break;
    case KEY_EV_STOP:
        m->wish = KEY_WANTS_TO_STOP;
        m->deadline_ms = ev->deadline_ms;
        break;
    case KEY_EV_PEER_FENCE:
        hear_of_peer(m, ev->news);
        break;
    case KEY_EV_BOOT_FENCED:
        key_settle(m, KEY_OWES_BOOT);
        break;
    default:
        if (ev->no != 0 && ev->no == m->no)
            hear_of_registration(m, ev);
    }
}

/* ---- steps --------------------------------------------------------------- */

/* The key stays registered, because it may hold the reservation.  One working path
 * that has it takes the mark.  A lost path has no write, or that would still be held
 * or in doubt (lun/block/io/hold.h). */
static void
stopping(struct key_machine *m, const struct key_step *s)
{
    const struct key_listing *l = &m->listing;
    const struct key_path *p = nullptr;

    if (!s->done && key_table_count(&m->table, KEY_LINK_UP) > 0) {
        m->action = (struct key_action){.what = KEY_DO_RETIRE,
                                        .deadline_ms = m->deadline_ms};
        return;
    }
    if (s->done == KEY_DO_RETIRE && !s->error) {
        m->listing = s->r->listing;
        p = key_visit(m, KEY_LINK_UP, KEY_ANY);
    } else if (s->done == KEY_DO_CHANGE && s->error == -EBADE) {
        p = key_visit(m, KEY_LINK_UP, KEY_ANY);
    }
    if (p) {
        key_command(m, KEY_DO_CHANGE, p->name, l->key,
                    key_stopped(l->key, l->with_key));
        return;
    }
    m->wish = KEY_WANTS_NOTHING;
    key_enter(m, KEY_IDLE);
}

static void
idle(struct key_machine *m)
{
    if (m->wish == KEY_WANTS_REGISTRATION)
        key_enter(m, KEY_READING);
    else if (m->wish == KEY_WANTS_TO_STOP)
        key_enter(m, KEY_STOPPING);
    else if (m->check_due)
        key_enter(m, KEY_CHECKING);
}

bool
key_machine_has_work(const struct key_machine *m)
{
    return m->state != KEY_IDLE || m->wish == KEY_WANTS_REGISTRATION ||
           m->wish == KEY_WANTS_TO_STOP || m->check_due;
}

void
key_machine_step(struct key_machine *m, const struct key_result *r)
{
    struct key_step s = {.r = r, .done = m->action.what, .error = r->error};
    struct key_path removed = {.link = KEY_LINK_DOWN};

    key_follow_paths(m, r);
    s.path = key_table_find(&m->table, m->action.path);
    if (!s.path)
        s.path = &removed;
    if (s.done)
        m->others_clear = r->clearing && !m->run.clearing;
    m->action.what = KEY_DO_NOTHING;
    while (!m->action.what && key_machine_has_work(m)) {
        if (m->state == KEY_IDLE)
            idle(m);
        else if (m->state == KEY_STOPPING)
            stopping(m, &s);
        else if (key_machine_is_registering(m))
            key_step_register(m, &s);
        else
            key_checking(m, &s);
        s = (struct key_step){.r = r, .path = &removed};
    }
}

/* ---- what others see ----------------------------------------------------- */

bool
key_machine_needs_lock(const struct key_machine *m)
{
    return m->wish != KEY_WANTS_NOTHING || key_machine_is_registering(m);
}

void
key_machine_status(const struct key_machine *m, struct lun_status *st)
{
    st->spoiled = m->debt.causes & KEY_OWES_OLD_KEY;
    st->registration = m->registration;
    /* LUN_FENCED must show: an idle process has no other cause to free the lock. */
    if (st->spoiled && m->registration == LUN_REGISTERED)
        st->registration = LUN_UNREGISTERED;
    st->registration_no = m->no;
    st->key = m->key;
    st->replacing = !st->spoiled && key_is_listed(&m->listing, m->key);
    st->aborting = m->run.clearing || m->others_clear;
    if (key_machine_is_registering(m) && m->action.path[0])
        snprintf(st->key_path, sizeof st->key_path, "%s", m->action.path);
    snprintf(st->keyless_path, sizeof st->keyless_path, "%s", m->search.path);
    st->orphans +=
        m->state == KEY_REGISTERING && m->wish != KEY_WANTS_REGISTRATION;
}
