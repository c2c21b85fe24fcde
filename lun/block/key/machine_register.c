/* SPDX-License-Identifier: BSD-3-Clause */
/* The key's state machine: a registration.
 *
 *  state        finding                                  next
 *  -----------  ---------------------------------------  -----------
 *  READING      a predecessor crashed with this key      REVIEWING
 *               the key is listed, and not spent         RESERVING
 *               otherwise                                DRAINING
 *  REVIEWING    only live paths have the key             RESERVING
 *               otherwise                                DRAINING
 *  DRAINING     no process of the host writes            REGISTERING
 *               another process was first                READING
 *  REGISTERING  each path that is up has answered        READING
 *  RESERVING    no path has the listed key               DRAINING
 *               otherwise                                VERIFYING
 *  VERIFYING    a path in use lacks the key              DRAINING
 *               otherwise                                FENCING
 *  FENCING      no old key can have a write              IDLE
 *
 * An error leads to IDLE.  So does a caller that has given up, once the action
 * in flight has ended; REGISTERING first completes all paths. */
#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/rules.h"
#include "lun/block/key/machine_impl.h"

/* Each new key pauses the host's other processes. */
#define SEARCH_AGAIN_MS      1000
#define SEARCH_AGAIN_MOST_MS 16000
#define FAIL_AGAIN_MS        30000

/* Then the keys are read again: another host may have been ahead in the queue. */
#define RESERVE_MS 2000

/* The least time for a new fence, and the most for any reading. */
#define FIRST_FENCE_MS  3000
#define READING_MOST_MS 120000

/* A process whose fence has timed out gets this long to resume it. */
#define RESUME_MS      3000
#define RESUME_LOOK_MS 100

/* If the caller has renewed its deadline, the next run goes on for it. */
static void
finish(struct key_machine *m, const struct key_step *s, int error)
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
is_usable(const struct key_machine *m)
{
    uint64_t key = m->listing.key;

    return key_is_listed(&m->listing, key) && key != m->spent &&
           key != m->requested.key &&
           !(key == m->debt.key && (m->debt.causes & KEY_OWES_OLD_KEY));
}

/* The initiator has ended the old commands of each path that is up.  A dead path
 * may hold a write even if its key is gone, because an abort may still be waiting
 * for it, unless it had no key when the write was sent. */
static bool
dead_paths_are_harmless(const struct key_machine *m)
{
    const struct key_table *t = &m->table;
    const struct key_debt *d = &m->debt;

    if (m->record.begun)
        return false;
    if (t->n > 0 && paths_up(m) >= MAX(t->n, d->disks))
        return true;
    return d->exact &&
           (key_table_covers(t, &d->carriers, d->key, KEY_LINK_UP) ||
            key_table_covers(t, &m->record.registered, d->key, KEY_LINK_UP) ||
            key_table_covers(t, &m->record.carriers, d->key, KEY_LINK_UP));
}

/* ---- keeping the key ----------------------------------------------------- */

static void
begin_reading(struct key_machine *m, const struct key_step *s)
{
    const struct key_path *refused = key_table_find(&m->table, m->search.path);

    if (refused && refused->in_use && s->r->now_ms < m->search.again_ms) {
        finish(m, s, -ENOKEY);
        return;
    }
    m->debt.disks = MAX(m->debt.disks, m->table.n);
    m->run.readings++;
    act(m, KEY_DO_READ, 0);
    /* The caller's next try can use a late answer. */
    m->action.deadline_ms = s->r->now_ms + MIN(m->patience_ms, READING_MOST_MS);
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
        finish(m, s, s->error);
        return;
    }
    m->listing = s->r->listing;
    if (l->reserved && !l->usable)
        finish(m, s, -EBUSY);
    else if (is_usable(m))
        key_enter(m, KEY_RESERVING);
    else if (m->debt.causes == KEY_OWES_CRASH && l->key == m->debt.key &&
             key_is_listed(l, l->key))
        key_enter(m, KEY_REVIEWING);
    else
        key_enter(m, KEY_DRAINING);
}

/* A new key would pause every VM of the host. */
static void
reviewing(struct key_machine *m, const struct key_step *s)
{
    const struct key_path *p = NULL;

    if (!s->done) {
        act(m, KEY_DO_TAKE_TURN, 0);
        return;
    }
    if (!s->error && dead_paths_are_harmless(m) &&
        m->listing.total == paths_up(m)) {
        p = key_visit(m, KEY_LINK_UP, KEY_ANY);
        if (!p)
            key_settle(m, KEY_OWES_CRASH);
    }
    if (p) {
        key_ask(m, p->name, m->listing.key);
        return;
    }
    m->run.has_turn = false;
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
        finish(m, s, s->error == -EKEYREJECTED ? -EIO : s->error);
}

/* ---- taking a new key ---------------------------------------------------- */

/* An epoch whose key was never listed is an announcement already. */
static void
draining(struct key_machine *m, const struct key_step *s)
{
    const struct key_listing *l = &m->listing;
    bool may_be_in_use = key_stands(l, l->key) || l->key == m->key ||
                         (!m->key && m->run.readings == 1);

    if (!s->done) {
        if (m->registration == LUN_REGISTERED)
            m->registration = LUN_UNREGISTERED;
        act(m, KEY_DO_DRAIN,
            (l->key && may_be_in_use ? KEY_ANNOUNCE : 0) |
                (l->reserved && l->total == 0 ? KEY_GIVE_WAY : 0));
    } else if (s->error < 0) {
        finish(m, s, s->error);
    } else if (s->error) {
        key_enter(m, KEY_READING);
    } else {
        m->run.made = s->r->listing.key;
        key_enter(m, KEY_REGISTERING);
    }
}

/* The key that the paths most likely have; or 0. */
static uint64_t
predecessor(const struct key_machine *m)
{
    const struct key_listing *l = &m->listing;
    uint64_t key = 0;

    for (size_t i = 0; i < l->n; i++)
        if (l->keys[i] <= l->key)
            key = MAX(key, l->keys[i]);
    return key || l->n == 0 ? key : l->keys[0];
}

static void
register_path(struct key_machine *m, const struct key_path *p)
{
    key_command(m, KEY_DO_REGISTER, p->name,
                p->holds == KEY_HOLDS_NONE ? 0 : predecessor(m), m->run.made);
    if (m->listing.reserved && m->registration == LUN_FENCED &&
        key_is_listed(&m->listing, m->key))
        m->action.options = KEY_UNBLOCK;
}

static void
note_register(struct key_machine *m, const struct key_step *s)
{
    if (s->error > 0) {
        m->run.old = predecessor(m);
        strcpy(m->run.heir, s->path->name);
    }
    if (m->run.error)
        m->run.error = MIN(s->error, 0);
    s->path->holds = s->error >= 0                  ? KEY_HOLDS_KEY
                     : s->path->link == KEY_LINK_UP ? KEY_HOLDS_REFUSED
                                                    : KEY_HOLDS_UNKNOWN;
}

/* All hosts may do this at once, which must not look like an array that has lost
 * its keys (lun/keys/witness.h).  The last command proves that it has not, by
 * naming the key of a path that has had one throughout. */
static void
registering(struct key_machine *m, const struct key_step *s)
{
    bool sent = s->done == KEY_DO_REGISTER;
    const struct key_path *p;

    if (!s->done) {
        m->run.error = -ENOLINK;
        m->run.old = 0;
    } else if (sent) {
        note_register(m, s);
    }
    p = key_visit(m, KEY_LINK_UP, ~KEY_BIT(KEY_HOLDS_KEY));
    if (!p)
        p = key_visit(m, KEY_LINK_UP, KEY_ANY);

    if (sent && (s->error == -EBADE || s->error == -EOPNOTSUPP)) {
        finish(m, s, s->error);
    } else if (p && s->done != KEY_DO_INHERIT) {
        register_path(m, p);
    } else if (sent && s->error <= 0 && m->run.old) {
        key_ask(m, m->run.heir, m->run.made);
    } else if (s->done != KEY_DO_INHERIT && s->error >= 0 && m->run.old) {
        key_command(m, KEY_DO_INHERIT, "", m->run.old, m->run.made);
    } else if (m->run.error) {
        finish(m, s, m->run.error);
    } else {
        m->table.key = m->run.made;
        for (size_t i = 0; i < m->table.n; i++)
            if (!m->table.paths[i].visited || &m->table.paths[i] == p)
                m->table.paths[i].holds = KEY_HOLDS_UNKNOWN;
        key_enter(m, KEY_READING);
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

static size_t
paths_with_key(const struct key_machine *m)
{
    size_t n = 0;

    for (size_t i = 0; i < m->table.n; i++)
        n += m->table.paths[i].holds == KEY_HOLDS_KEY;
    return n;
}

/* A peer's fence between two REGISTERs leaves the key on only some of the paths.
 * The next check then asks them all. */
static void
adopt(struct key_machine *m)
{
    if (m->table.key != m->listing.key)
        assume_table(m);
    else if (m->key != m->listing.key &&
             m->listing.with_key < paths_with_key(m))
        for (size_t i = 0; i < m->table.n; i++)
            if (m->table.paths[i].holds == KEY_HOLDS_KEY)
                m->table.paths[i].holds = KEY_HOLDS_UNKNOWN;
    m->no += m->key != m->listing.key;
    m->key = m->listing.key;
    m->registration = LUN_REGISTERED;
    m->search = (struct key_search){.fail_again_ms = m->search.fail_again_ms};
    key_enter(m, KEY_FENCING);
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
    finish(m, s, -ENOKEY);
}

/* multipathd can reinstate a fenced path whose port is still starting.  That port
 * refuses even the question.  Its path is failed again, unless that has just been
 * done in vain. */
static void
verifying(struct key_machine *m, const struct key_step *s)
{
    bool refused = s->done == KEY_DO_CHANGE && s->error == -EIO;
    const struct key_path *p;

    if (refused && s->r->path_fence &&
        s->r->now_ms >= m->search.fail_again_ms) {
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
    if (is_usable(m)) /* an event may have spent the key since the reading */
        adopt(m);
    else
        key_enter(m, KEY_DRAINING);
}

/* ---- fencing the old keys ------------------------------------------------ */

/* Then a dead cable costs no LUN RESET at the next outage or crash. */
static bool
dead_paths_have_no_key(const struct key_machine *m)
{
    size_t registered = paths_with_key(m);

    return m->listing.reserved && m->listing.total == registered &&
           m->listing.with_key == registered && paths_up(m) < m->table.n;
}

static void
complete(struct key_machine *m, const struct key_step *s)
{
    key_settle(m, KEY_OWES_OLD_KEY);
    if (m->run.has_turn && m->record.begun == m->debt.begun)
        m->record.begun = 0; /* a peer has completed our fence */
    m->debt.begun = 0;
    m->debt.disks = m->table.n;
    if (dead_paths_have_no_key(m)) {
        m->debt.carriers = key_table_carriers(&m->table);
        if (m->run.has_turn && m->run.made == m->key)
            m->record.registered = m->debt.carriers;
    }
    finish(m, s, 0);
}

/* An abort on a path that has returned since the REGISTER would hit new requests.
 * That path takes the new key instead, unless this would leave the fence nothing
 * but a LUN RESET.
 *
 * returns: true if it has set an action */
static bool
spare_returned_path(struct key_machine *m)
{
    const struct key_listing *l = &m->listing;
    const struct key_path *p;

    if (m->record.begun || l->with_key >= MIN(l->total, paths_up(m)) ||
        !key_is_listed(l, m->debt.key) ||
        (!dead_paths_are_harmless(m) && l->total <= paths_up(m)))
        return false;
    p = key_visit(m, KEY_LINK_UP, KEY_BIT(KEY_HOLDS_UNKNOWN));
    if (p)
        key_command(m, KEY_DO_CHANGE, p->name, m->debt.key, m->key);
    return p != NULL;
}

/* Only the sender of an abort learns its result.  Any other process would find the
 * old key gone, and reset the LUN. */
static bool
another_will_resume(const struct key_machine *m, const struct key_step *s)
{
    return m->record.begun && m->record.late_ms &&
           s->r->real_ms - m->record.late_ms < RESUME_MS;
}

static void
fence(struct key_machine *m, const struct key_step *s)
{
    bool harmless = dead_paths_are_harmless(m);

    INVARIANT(m->key != m->debt.key);
    if (m->debt.begun) {
        act(m, KEY_DO_FENCE, KEY_RESUME);
    } else if (another_will_resume(m, s)) {
        m->run.has_turn = false;
        act(m, KEY_DO_WAIT, 0);
        m->action.deadline_ms = s->r->now_ms + RESUME_LOOK_MS;
        return;
    } else if (harmless && m->listing.with_key == m->listing.total) {
        complete(m, s);
        return;
    } else if (spare_returned_path(m)) {
        return;
    } else {
        act(m, KEY_DO_FENCE, harmless ? KEY_ACCOUNTED : 0);
        m->action.deadline_ms =
            MAX(m->deadline_ms, s->r->now_ms + FIRST_FENCE_MS);
    }
    m->debt.begun = m->record.begun = m->key;
    m->record.done = 0;
}

static void
fencing(struct key_machine *m, const struct key_step *s)
{
    bool owed = (m->debt.causes & KEY_OWES_OLD_KEY) && !s->r->unreserved;
    bool has_news =
        m->debt.begun || (m->run.made == m->key && dead_paths_have_no_key(m));

    if (s->done == KEY_DO_CHANGE && !s->error) {
        s->path->holds = KEY_HOLDS_KEY;
        m->listing.with_key++;
    }
    if (s->done == KEY_DO_FENCE)
        m->record.late_ms = s->error == -ETIMEDOUT ? s->r->real_ms : 0;
    if (s->done == KEY_DO_FENCE && !s->error) {
        m->listing = s->r->listing;
        m->record.done = m->key;
        key_settle(m, KEY_OWES_PATH);
    }
    if ((!s->done || s->done == KEY_DO_WAIT) && (owed || has_news)) {
        act(m, KEY_DO_TAKE_TURN, 0);
        if (!owed && !m->debt.begun)
            m->action.deadline_ms = 0;
    } else if (s->error && s->done != KEY_DO_CHANGE &&
               (owed || m->debt.begun)) {
        finish(m, s, s->error);
    } else if (!owed || m->record.done == m->key ||
               (m->debt.key < m->record.done && m->record.done < m->key)) {
        complete(m, s); /* a fence with any later key has ended the old one */
    } else {
        fence(m, s);
    }
}

void
key_step_register(struct key_machine *m, const struct key_step *s)
{
    static void (*const states[])(struct key_machine *,
                                  const struct key_step *) = {
        [KEY_READING] = reading,     [KEY_REVIEWING] = reviewing,
        [KEY_DRAINING] = draining,   [KEY_REGISTERING] = registering,
        [KEY_RESERVING] = reserving, [KEY_VERIFYING] = verifying,
        [KEY_FENCING] = fencing,
    };
    bool released =
        m->state == KEY_FENCING && m->registration != LUN_REGISTERED;

    if (m->state == KEY_REGISTERING || s->done == KEY_DO_FENCE ||
        (m->wish == KEY_WANTS_REGISTRATION && !released))
        states[m->state](m, s);
    else
        key_enter(m, KEY_IDLE);
}
