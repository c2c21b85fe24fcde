/* SPDX-License-Identifier: BSD-3-Clause */
/* The key's state machine: a registration.
 *
 *  state        finding                                  next
 *  -----------  ---------------------------------------  -----------
 *  READING      the key is listed, and not spent         RESERVING
 *               but it may have left a write             REVIEWING
 *               otherwise                                DRAINING
 *  REVIEWING    each path of the key is logged in        RESERVING
 *               otherwise                                DRAINING
 *  RESERVING    no path has the listed key               DRAINING
 *               otherwise                                VERIFYING
 *  VERIFYING    a path in use lacks the key              DRAINING
 *               otherwise                                ADOPTING, IDLE
 *  DRAINING     no process of the host writes            ASSESSING
 *               another process was first                READING
 *
 * An error leads to IDLE.  So does a caller that has given up, once the action
 * in flight has ended.  The states under the exclusive lock go on without it,
 * because the whole host waits for them.  They lead back to READING. */
#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "common/clock.h"
#include "lun/block/machine/machine_impl.h"

/* Each new key pauses the host's other processes. */
#define SEARCH_AGAIN_MS      1000
#define SEARCH_AGAIN_MOST_MS 16000
#define FAIL_AGAIN_MS        30000

/* Then the keys are read again: another host may have been ahead in the queue. */
#define RESERVE_MS 2000

/* For one action that does not depend on the caller. */
#define ACTION_LEAST_MS 3000
#define ACTION_MOST_MS  120000

/* If the caller has renewed its deadline, the next run goes on for it. */
void
key_finish(struct key_machine *m, const struct key_step *s, int error)
{
    bool renewed =
        s->done && error == -ETIMEDOUT && m->action.deadline_ms != 0 &&
        s->r->now_ms >= m->action.deadline_ms && s->r->now_ms < m->deadline_ms;

    if (m->wish == KEY_WANTS_REGISTRATION && !renewed) {
        m->wish = KEY_WANTS_TO_WRITE;
        m->result = error;
    }
    key_enter(m, KEY_IDLE);
}

void
key_act(struct key_machine *m, const struct key_step *s, enum key_do what,
        uint64_t key)
{
    uint64_t ms = MIN(MAX(m->patience_ms, ACTION_LEAST_MS), ACTION_MOST_MS);

    m->action = (struct key_action){
        .what = what, .key = key, .deadline_ms = s->r->now_ms + ms};
}

static void
act(struct key_machine *m, enum key_do what, unsigned options)
{
    m->action = (struct key_action){.what = what,
                                    .options = options,
                                    .key = m->listing.key,
                                    .deadline_ms = m->deadline_ms};
}

static size_t
paths_up(const struct key_machine *m)
{
    return key_table_count(&m->table, KEY_LINK_UP);
}

static bool
is_current(const struct key_machine *m)
{
    uint64_t key = m->listing.key;

    return key_is_listed(&m->listing, key) && key == m->ledger.used &&
           !ledger_is_over(&m->ledger, key) && key != m->spent &&
           key != m->requested.key;
}

static bool
is_usable(const struct key_machine *m)
{
    return is_current(m) && !(m->debt.causes & KEY_OWES_OLD_KEY);
}

/* After a boot, the writes of all processes are in doubt. */
static bool
may_keep_key(const struct key_machine *m, const struct key_step *s)
{
    return is_current(m) && m->listing.key == m->debt.key &&
           !(m->debt.causes & KEY_OWES_BOOT) &&
           !key_misses_a_path(m, s, m->debt.key, m->debt.disks);
}

/* ---- keeping the key ----------------------------------------------------- */

static void
begin_reading(struct key_machine *m, const struct key_step *s)
{
    const struct key_path *refused = key_table_find(&m->table, m->search.path);

    if (refused && refused->in_use && s->r->now_ms < m->search.again_ms) {
        key_finish(m, s, -ENOKEY);
        return;
    }
    /* What was admitted before a failed write stays refused, with any key. */
    if (m->debt.causes & KEY_OWES_OLD_KEY) {
        m->renumber = true;
        if (m->registration == LUN_REGISTERED)
            m->registration = LUN_UNREGISTERED;
    }
    m->run.readings++;
    act(m, KEY_DO_READ, m->run.sealed ? KEY_RESUME : 0);
    m->run.sealed = false;
    /* The caller's next try can use a late answer. */
    m->action.deadline_ms = s->r->now_ms + MIN(m->patience_ms, ACTION_MOST_MS);
}

static void
reading(struct key_machine *m, const struct key_step *s)
{
    const struct key_listing *l = &m->listing;

    if (!s->done) {
        begin_reading(m, s);
        return;
    }
    if (s->error) {
        key_finish(m, s, s->error);
        return;
    }
    m->listing = s->r->listing;
    m->ledger = s->r->ledger;
    if (ledger_is_over(&m->ledger, m->debt.key))
        key_settle(m, KEY_OWES_OLD_KEY);
    if (l->reserved && !l->usable)
        key_finish(m, s, -EBUSY);
    else if (is_usable(m))
        key_enter(m, KEY_RESERVING);
    else if (may_keep_key(m, s))
        key_enter(m, KEY_REVIEWING);
    else
        key_enter(m, KEY_DRAINING);
}

/* A shared outage then costs no command.  A session may have been replaced while no
 * process was running, so this is not enough after a crash. */
static bool
logins_suffice(const struct key_machine *m, const struct key_step *s)
{
    const struct key_listing *l = &m->listing;

    return !(m->debt.causes & KEY_OWES_CRASH) &&
           key_paths_are_logged_in(m, s, l->key) && l->with_key == l->total &&
           l->total <= m->ledger.paths.n;
}

/* A new key would pause every VM of the host, and needs the local disk.  If the
 * ledger does not show which paths have the key, they are asked. */
static void
reviewing(struct key_machine *m, const struct key_step *s)
{
    uint64_t key = m->listing.key;
    bool over = !s->done && logins_suffice(m, s);

    if (!over && !s->error && m->listing.total == key_table_clear(&m->table) &&
        (key_is_whole(m, key) || key_paths_are_logged_in(m, s, key))) {
        const struct key_path *p = key_visit(m, KEY_LINK_UP, KEY_ANY);

        if (p) {
            key_ask(m, p->name, key);
            return;
        }
        over = true;
    }
    if (over)
        key_settle(m, KEY_OWES_OLD_KEY);
    key_enter(m, is_usable(m) ? KEY_RESERVING : KEY_DRAINING);
}

/* After a new login, the listed key may be that of sessions which are gone. */
static void
reserving(struct key_machine *m, const struct key_step *s)
{
    if (s->error == -EKEYREJECTED)
        m->spent = m->listing.key;
    if (s->done && !s->error && !s->r->unreserved)
        m->listing.reserved = true;
    if (!s->done) {
        act(m, KEY_DO_RESERVE, 0);
        m->action.deadline_ms = MIN(m->deadline_ms, s->r->now_ms + RESERVE_MS);
        return;
    }
    if (!s->error)
        key_enter(m, KEY_VERIFYING);
    else if (s->error == -EKEYREJECTED && !m->run.made)
        key_enter(m, KEY_DRAINING);
    else
        key_finish(m, s, s->error == -EKEYREJECTED ? -EIO : s->error);
}

/* ---- taking a new key ---------------------------------------------------- */

/* An epoch whose key was never listed is an announcement already. */
static void
draining(struct key_machine *m, const struct key_step *s)
{
    const struct key_listing *l = &m->listing;
    bool may_be_in_use = key_is_listed(l, l->key) ||
                         key_is_listed(l, key_twin(l->key)) ||
                         l->key == m->key || (!m->key && m->run.readings == 1);

    if (!s->done) {
        if (m->registration == LUN_REGISTERED)
            m->registration = LUN_UNREGISTERED;
        act(m, KEY_DO_DRAIN,
            (l->key && may_be_in_use ? KEY_ANNOUNCE : 0) |
                (l->reserved && l->total == 0 ? KEY_GIVE_WAY : 0));
    } else if (s->error < 0) {
        key_finish(m, s, s->error);
    } else if (s->error) {
        key_enter(m, KEY_READING);
    } else {
        key_enter(m, KEY_ASSESSING);
    }
}

/* ---- adopting the key ---------------------------------------------------- */

/* Another process has registered the paths that were up.  If it may have missed
 * one, the next check asks them all.  A port that refuses is left alone, or the
 * processes would replace each other's keys. */
static void
assume_table(struct key_machine *m)
{
    const struct key_listing *l = &m->listing;
    bool mixed = l->with_key < paths_up(m);

    m->table.key = l->key;
    for (size_t i = 0; i < m->table.n; i++) {
        struct key_path *p = &m->table.paths[i];

        if (p->link != KEY_LINK_UP || !mixed || p->holds != KEY_HOLDS_REFUSED)
            p->holds = p->link == KEY_LINK_UP && !mixed ? KEY_HOLDS_KEY
                                                        : KEY_HOLDS_UNKNOWN;
    }
}

/* If the paths with the key account for all registrations, the others need no question
 * when they return. */
static void
find_keyless_paths(struct key_machine *m)
{
    struct key_path *end = m->table.paths + m->table.n;
    size_t with_key = 0;

    for (struct key_path *p = m->table.paths; p < end; p++)
        with_key += p->holds == KEY_HOLDS_KEY;
    for (struct key_path *p = m->table.paths; p < end; p++)
        if (p->holds == KEY_HOLDS_UNKNOWN && p->link != KEY_LINK_UP &&
            m->listing.total == with_key)
            p->holds = KEY_HOLDS_NONE;
}

static void
adopt(struct key_machine *m)
{
    if (m->table.key != m->listing.key)
        assume_table(m);
    m->no += m->renumber || m->key != m->listing.key;
    m->renumber = false;
    m->key = m->listing.key;
    m->registration = LUN_REGISTERED;
    m->search = (struct key_search){.fail_again_ms = m->search.fail_again_ms};
    find_keyless_paths(m);
}

struct ledger_paths
key_possible_paths(const struct key_machine *m)
{
    return m->listing.total <= m->table.n ? key_table_ports(&m->table)
                                          : (struct ledger_paths){0};
}

/* A ledger that cannot be written leaves the key's paths unknown, which is safe. */
static void
adopting(struct key_machine *m, const struct key_step *s)
{
    if (!is_usable(m)) { /* an event may have spent the key since the reading */
        key_enter(m, KEY_DRAINING);
    } else if (!s->done && m->listing.key != m->key &&
               m->listing.key != m->run.made) {
        act(m, KEY_DO_ADOPT, 0);
        m->action.paths = key_possible_paths(m);
    } else {
        adopt(m);
        key_finish(m, s, 0);
    }
}

/* Linux chooses the path of each write, so the device is of no use while this one
 * lacks the key.  The first time, it may have returned just after the REGISTER. */
static void
reject_key(struct key_machine *m, const struct key_step *s)
{
    struct key_search *x = &m->search;

    m->spent = m->listing.key;
    s->path->holds = KEY_HOLDS_NONE;
    if (x->round++ == 1) {
        key_enter(m, KEY_DRAINING);
        return;
    }
    strcpy(x->path, m->action.path);
    x->again_ms =
        s->r->now_ms +
        clock_patience_ms(SEARCH_AGAIN_MS, x->round - 3, SEARCH_AGAIN_MOST_MS);
    key_finish(m, s, -ENOKEY);
}

/* multipathd can reinstate a fenced path whose port is still starting.  That port
 * refuses even the question.  Its path is failed again, unless that has just been
 * done in vain. */
static void
verifying(struct key_machine *m, const struct key_step *s)
{
    bool refused = s->done == KEY_DO_CHANGE && s->error == -EIO;
    const struct key_path *p;

    if (refused && s->r->now_ms >= m->search.fail_again_ms) {
        key_command(m, KEY_DO_FAIL_PATH, s->path->name, 0, 0);
        return;
    }
    if (refused || s->error == -EBADE ||
        (s->done == KEY_DO_FAIL_PATH && s->error)) {
        reject_key(m, s);
        return;
    }
    m->run.failed_a_path |= s->done == KEY_DO_FAIL_PATH;
    do
        p = key_visit(m, KEY_LINK_UP, KEY_ANY);
    while (p && !p->in_use);
    if (p && m->search.round > 0 && m->listing.with_key < paths_up(m)) {
        key_ask(m, p->name, m->listing.key);
        return;
    }
    if (m->run.failed_a_path)
        m->search.fail_again_ms = s->r->now_ms + FAIL_AGAIN_MS;
    key_enter(m, KEY_ADOPTING);
}

void
key_step_register(struct key_machine *m, const struct key_step *s)
{
    static void (*const states[])(struct key_machine *,
                                  const struct key_step *) = {
        [KEY_READING] = reading,
        [KEY_REVIEWING] = reviewing,
        [KEY_RESERVING] = reserving,
        [KEY_VERIFYING] = verifying,
        [KEY_ADOPTING] = adopting,
        [KEY_DRAINING] = draining,
        [KEY_ASSESSING] = key_assessing,
        [KEY_ABORTING] = key_aborting,
        [KEY_REGISTERING] = key_registering,
        [KEY_SEALING] = key_sealing,
    };

    if (m->state >= KEY_ASSESSING || m->wish == KEY_WANTS_REGISTRATION)
        states[m->state](m, s);
    else
        key_enter(m, KEY_IDLE);
}
