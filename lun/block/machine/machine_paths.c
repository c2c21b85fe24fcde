/* SPDX-License-Identifier: BSD-3-Clause */
/* The key's state machine: single paths, while writes continue.
 *
 * CHECKING asks a path that has returned for the key, before a write conflicts
 * there.  One that has merely got another name still has it.
 *
 * The other states fence failed paths, in this order: TO_TWIN, ABORTING_KEY,
 * FROM_TWIN, ABORTING_TWIN.  The working paths are registered throughout.  After
 * an error only FROM_TWIN follows, and the fence is repeated later.  It never
 * sends a LUN RESET. */
#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "common/clock.h"
#include "lun/block/machine/machine_impl.h"

#define RETRY_MS      400
#define RETRY_MOST_MS 30000
#define TURN_MS       1000 /* a registration or a stop waits for this */

#define MAY_LACK_KEY (KEY_BIT(KEY_HOLDS_UNKNOWN) | KEY_BIT(KEY_HOLDS_NONE))
#define NOT_ABORTED  (KEY_BIT(KEY_HOLDS_KEY) | KEY_BIT(KEY_HOLDS_NONE))

/* ---- a path returns ------------------------------------------------------ */

/* While another process fences a path, no path that is up has the key. */
bool
key_path_has_returned(const struct key_machine *m)
{
    if (m->registration != LUN_REGISTERED ||
        m->listing.with_key >= m->table.n ||
        key_is_listed(&m->listing, key_twin(m->key)))
        return false;
    for (size_t i = 0; i < m->table.n; i++)
        if (m->table.paths[i].link == KEY_LINK_UP &&
            (KEY_BIT(m->table.paths[i].holds) & MAY_LACK_KEY))
            return true;
    return false;
}

/* After another error the next check asks again: a port that is starting would
 * refuse a new key too. */
static void
checking(struct key_machine *m, const struct key_step *s)
{
    const struct key_path *p = NULL;

    if (s->done && !s->error) {
        s->path->holds = KEY_HOLDS_KEY;
        m->debt.carriers.key = 0;
    } else if (s->error == -EBADE) {
        s->path->holds = KEY_HOLDS_NONE;
        key_lose(m, "a path has returned without this host's key");
    }
    if (key_path_has_returned(m))
        p = key_visit(m, KEY_LINK_UP, MAY_LACK_KEY);
    if (p) {
        key_ask(m, p->name, m->key);
        return;
    }
    m->check_due = false;
    key_enter(m, KEY_IDLE);
}

/* ---- a path fails -------------------------------------------------------- */

/* A disk that Linux has removed shows only by its registration.
 *
 * A fence is repeated only while a failed path is registered, and under the
 * host's lock, without which another process can change the keys. */
void
key_tend_path_debt(struct key_machine *m, uint64_t now_ms)
{
    const struct key_listing *l = &m->listing;
    const struct key_retry *retry = &m->debt.path;
    size_t working = key_table_unfailed(&m->table);
    bool possible = l->key == m->key &&
                    (!retry->failures ||
                     (m->registration == LUN_REGISTERED && l->total > working));

    if (l->total == 0)
        key_give_up_path_fence(m);
    else if (!l->reserved || working >= MAX(m->table.n, l->total))
        key_settle(m, KEY_OWES_PATH);
    else if (possible && now_ms >= retry->again_ms)
        key_enter(m, KEY_TO_TWIN);
    else
        m->action = (struct key_action){
            .what = KEY_DO_WAIT,
            .deadline_ms = possible ? retry->again_ms : CLOCK_NEVER};
}

/* The debt is settled only in TO_TWIN, by the record and the paths as they are
 * then, because another path may have failed during the fence. */
static void
end_fence(struct key_machine *m, const struct key_step *s, int error)
{
    struct key_retry *retry = &m->debt.path;

    m->path_fences++;
    m->spared.n = 0;
    for (size_t i = 0; i < m->table.n; i++)
        if (KEY_BIT(m->table.paths[i].holds) & NOT_ABORTED)
            strcpy(m->spared.names[m->spared.n++], m->table.paths[i].name);
    if (error && m->run.has_turn && !m->run.in_doubt)
        m->record.carriers.key = 0; /* no abort is unfinished */
    if (!error) {
        m->record.carriers = key_table_carriers(&m->table);
        m->debt.carriers = m->record.carriers;
        *retry = (struct key_retry){.overdue = retry->overdue};
    } else if (m->debt.causes & KEY_OWES_PATH) {
        retry->error = error;
        retry->again_ms =
            s->r->now_ms +
            clock_patience_ms(RETRY_MS, retry->failures++, RETRY_MOST_MS);
    }
    key_enter(m, KEY_IDLE);
}

/* The keys that a path can have, but for the twin.  returns: how many */
static size_t
list_victims(const struct key_machine *m, uint64_t *keys)
{
    size_t n = 0;

    keys[n++] = m->key;
    for (size_t i = 0; i < m->listing.n; i++)
        if (m->listing.keys[i] != m->key &&
            m->listing.keys[i] != key_twin(m->key))
            keys[n++] = m->listing.keys[i];
    return n;
}

/* One fence serves all processes of the host.
 *
 * returns: false if it has left the state */
static bool
begin_fence(struct key_machine *m, const struct key_step *s)
{
    struct key_carriers *c = &m->record.carriers;
    bool done = key_table_covers(&m->table, &m->debt.carriers, m->key,
                                 KEY_LINK_BLOCKED) &&
                !m->debt.path.failures;

    if (!s->error && key_table_covers(&m->table, c, m->key, KEY_LINK_BLOCKED)) {
        m->debt.carriers = *c;
        done = true;
    }
    if (done)
        key_settle(m, KEY_OWES_PATH);
    if (done || s->error == -ETIMEDOUT) {
        key_enter(m, KEY_IDLE);
        return false;
    }
    if (s->error) {
        end_fence(m, s, s->error);
        return false;
    }
    m->run.in_doubt = c->key == m->key && c->paths.n == 0;
    *c = (struct key_carriers){.key = m->key};
    for (size_t i = 0; i < m->table.n; i++)
        if (m->table.paths[i].link == KEY_LINK_DOWN)
            m->table.paths[i].holds = KEY_HOLDS_UNKNOWN;
    return true;
}

/* A path that has failed meanwhile is fenced with the others. */
static void
note_change(struct key_machine *m, const struct key_step *s,
            enum key_holding holds)
{
    s->path->holds = s->error ? KEY_HOLDS_UNKNOWN : holds;
    if (s->error && s->path->link != KEY_LINK_DOWN && !s->path->given_up)
        m->run.error = s->error;
}

static void
to_twin(struct key_machine *m, const struct key_step *s)
{
    struct key_action *a = &m->action;
    const struct key_path *p;

    if (!s->done) {
        *a = (struct key_action){.what = KEY_DO_TAKE_TURN,
                                 .deadline_ms = s->r->now_ms + TURN_MS};
        return;
    }
    if (s->done == KEY_DO_TAKE_TURN && !begin_fence(m, s))
        return;
    if (s->done == KEY_DO_CHANGE && s->error == -EBADE)
        s->path->holds = KEY_HOLDS_NONE; /* so it carries no write */
    else if (s->done == KEY_DO_CHANGE)
        note_change(m, s, KEY_HOLDS_TWIN);
    p = m->run.error ? NULL : key_visit(m, KEY_LINK_BLOCKED, KEY_ANY);
    if (!p) {
        key_enter(m, KEY_ABORTING_KEY);
        return;
    }
    key_command(m, KEY_DO_CHANGE, p->name, 0, key_twin(m->key));
    a->nfrom = list_victims(m, a->from);
    a->from[a->nfrom++] = a->key;
}

/* A conflict means that no path has the victim, or that the host is fenced. */
static void
note_abort(struct key_machine *m, const struct key_step *s)
{
    if (s->done && s->error != -EBADE) {
        m->run.error = s->error;
        m->run.in_doubt = s->error != 0;
    }
}

/* Each repetition of the fence tries another path.
 *
 * returns: false if no path can send it */
static bool
send_abort(struct key_machine *m, enum key_holding as, uint64_t victim)
{
    for (size_t i = 0; i < m->table.n && !m->run.error; i++) {
        const struct key_path *p =
            &m->table.paths[(i + m->debt.path.failures) % m->table.n];

        if (p->holds == as && p->link != KEY_LINK_DOWN) {
            key_command(m, KEY_DO_ABORT, p->name, victim,
                        as == KEY_HOLDS_TWIN ? key_twin(m->key) : m->key);
            return true;
        }
    }
    if (!m->run.error)
        m->run.error = -EBADE;
    return false;
}

static void
aborting_key(struct key_machine *m, const struct key_step *s)
{
    uint64_t victims[LUN_PATH_MAX + 1];

    note_abort(m, s);
    if (m->run.victim >= list_victims(m, victims) ||
        !send_abort(m, KEY_HOLDS_TWIN, victims[m->run.victim++]))
        key_enter(m, KEY_FROM_TWIN);
}

static void
from_twin(struct key_machine *m, const struct key_step *s)
{
    const struct key_path *p;

    if (s->done)
        note_change(m, s, KEY_HOLDS_KEY);
    p = key_visit(m, KEY_LINK_DOWN, KEY_BIT(KEY_HOLDS_TWIN));
    if (p)
        key_command(m, KEY_DO_CHANGE, p->name, key_twin(m->key), m->key);
    else
        key_enter(m, KEY_ABORTING_TWIN);
}

static void
aborting_twin(struct key_machine *m, const struct key_step *s)
{
    if (!s->done && send_abort(m, KEY_HOLDS_KEY, key_twin(m->key)))
        return;
    note_abort(m, s);
    end_fence(m, s,
              !m->run.error && m->run.in_doubt ? -ECANCELED : m->run.error);
}

void
key_step_paths(struct key_machine *m, const struct key_step *s)
{
    static void (*const states[])(struct key_machine *,
                                  const struct key_step *) = {
        [KEY_CHECKING] = checking,           [KEY_TO_TWIN] = to_twin,
        [KEY_ABORTING_KEY] = aborting_key,   [KEY_FROM_TWIN] = from_twin,
        [KEY_ABORTING_TWIN] = aborting_twin,
    };

    states[m->state](m, s);
}
