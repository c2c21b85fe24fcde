/* SPDX-License-Identifier: BSD-3-Clause */
/* The key's state machine: no ordinary key before the old writes are over.
 *
 * The process has the host's lock exclusively, so Linux has returned every write.
 * One that has failed, or whose process or boot has ended, is in doubt.  Only
 * these findings end the doubt:
 *
 * - Each path that had the key is logged in.  A Fibre Channel path that may have the
 *   write can return with its old login, so it does not count.  Nor does a login on
 *   an array that keeps the old session.
 * - Each registration of the key belongs to a path that is logged in.
 * - A peer has completed a fence of this host.
 * - Our abort of the key has ended with GOOD.
 * - A LUN RESET has completed that began after the key was gone.
 *
 * For the last two, the working paths first take a temporary key.  If the one that
 * sends the abort is in doubt itself, another one aborts that key in a second round.
 * Time ends only the waits for a peer and for a path. */
#include <errno.h>
#include <sys/param.h>

#include "lun/block/machine/machine_impl.h"
#include "lun/fence/aborts.h"

/* Between questions to a peer.  It gets so many to read the same keys as we. */
#define ASK_AGAIN_MS   100
#define MISMATCHES_MAX 12

/* An array that has restarted lets its paths log in at about the same time. */
#define LOGIN_MS 2000
/* multipathd reinstates them within its polling_interval, by default 5 s. */
#define REINSTATE_MS 6000

/* ---- evidence ------------------------------------------------------------ */

static bool
all_disks_are_logged_in(const struct key_machine *m)
{
    struct ledger_paths all = key_table_ports(&m->table);

    return key_table_has_logins(&m->table, &all);
}

/* NVMe has one registration for all paths, so a host can do no more there. */
bool
key_paths_are_logged_in(const struct key_machine *m, const struct key_step *s,
                        uint64_t key)
{
    if (s->r->keeps_sessions)
        return false;
    if (s->r->nvme || !key)
        return all_disks_are_logged_in(m);
    return ledger_has_paths_of(&m->ledger, key) &&
           key_table_has_logins(&m->table, &m->ledger.paths);
}

/* An abort takes a key from all paths at once. */
bool
key_is_whole(const struct key_machine *m, uint64_t key)
{
    return ledger_has_paths_of(&m->ledger, key) || all_disks_are_logged_in(m);
}

/* A process that has just started knows only the listing. */
static bool
takes_keyless_writes(const struct key_machine *m, const struct key_step *s)
{
    return !s->r->nvme && (s->r->unreserved || !m->listing.reserved);
}

/* The ledger also names the paths whose REGISTER has failed. */
static bool
has_had_key(const struct key_machine *m, const struct key_path *p, uint64_t key)
{
    const struct ledger_paths *keyed = &m->ledger.paths;
    size_t listed = m->listing.with_key;

    return ledger_has_paths_of(&m->ledger, key) &&
           key_among(keyed->ports, keyed->n, p->ports) &&
           (listed == 0 || listed >= keyed->n);
}

bool
key_misses_a_path(const struct key_machine *m, const struct key_step *s,
                  uint64_t key, uint64_t disks)
{
    uint64_t removed = disks == WRITER_ANY_DISK ? 0 : disks;

    if (!takes_keyless_writes(m, s))
        return false;
    for (size_t i = 0; i < m->table.n; i++) {
        const struct key_path *p = &m->table.paths[i];

        removed &= ~path_bit(p->name);
        if ((!p->logged_in || s->r->keeps_sessions) &&
            (disks & path_bit(p->name)) && !has_had_key(m, p, key))
            return true;
    }
    return removed != 0;
}

/* An earlier boot may have had a path that this one has not found. */
static bool
may_escape_abort(const struct key_machine *m, const struct key_step *s)
{
    const struct writer_doubt *d = &m->run.doubt;

    if (d->earlier_boot && key_is_listed(&m->listing, d->newest))
        return takes_keyless_writes(m, s);
    return key_misses_a_path(m, s, d->newest, d->disks);
}

static bool
doubted_paths_are_logged_in(const struct key_machine *m,
                            const struct key_step *s)
{
    return !may_escape_abort(m, s) &&
           key_paths_are_logged_in(m, s, m->run.doubt.oldest) &&
           key_paths_are_logged_in(m, s, m->run.doubt.newest);
}

static void
pause_briefly(struct key_machine *m, const struct key_step *s)
{
    m->action = (struct key_action){.what = KEY_DO_WAIT,
                                    .deadline_ms = s->r->now_ms + ASK_AGAIN_MS};
}

/* ---- ASSESSING ----------------------------------------------------------- */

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

/* A single path that is in doubt could end its own commands only by a LUN RESET. */
static bool
awaits_second_path(const struct key_machine *m, const struct key_step *s)
{
    uint64_t began_ms = m->run.patience_ms - ABORTS_WAIT_MS;
    size_t running = 0;

    for (size_t i = 0; i < s->r->paths.n; i++)
        running += s->r->paths.paths[i].logged_in;
    return key_table_clear(&m->table) == 0 &&
           key_table_count(&m->table, KEY_LINK_UP) == 1 &&
           key_is_listed(&m->listing, m->run.doubt.newest) &&
           s->r->now_ms < began_ms + (running > 1 ? REINSTATE_MS : LOGIN_MS);
}

static void
judge_doubt(struct key_machine *m, const struct key_step *s)
{
    const struct writer_doubt *d = &m->run.doubt;
    bool logged_in;

    m->run.doubt = s->r->doubt;
    m->ledger = s->r->ledger;
    key_follow_paths(m, s->r);
    if (d->any)
        m->listing = s->r->listing;
    logged_in = doubted_paths_are_logged_in(m, s);
    if (!d->any || s->r->unfenced ||
        (logged_in && (m->listing.total == 0 || s->r->nvme))) {
        key_replace_by(m, KEY_ORDINARY, predecessor(m));
        return;
    }
    if (!m->run.clearing)
        m->run.patience_ms = s->r->now_ms + ABORTS_WAIT_MS;
    m->run.clearing = true;
    m->run.may_reset = may_escape_abort(m, s);
    if (awaits_second_path(m, s))
        pause_briefly(m, s);
    else if (logged_in || m->run.may_reset ||
             (key_is_listed(&m->listing, d->oldest) &&
              key_is_listed(&m->listing, d->newest)))
        key_replace_by(m, KEY_TEMPORARY, predecessor(m));
    else
        key_act(m, s, KEY_DO_ASK_PEERS, 0);
}

static void
hear_peers(struct key_machine *m, const struct key_step *s)
{
    m->run.mismatches += s->error == -EAGAIN;
    if (!s->error) {
        key_replace_by(m, KEY_ORDINARY, 0);
    } else if (s->error != -ENOENT && m->run.mismatches < MISMATCHES_MAX &&
               s->r->now_ms < m->run.patience_ms) {
        pause_briefly(m, s);
    } else if (!m->run.login_ms && m->listing.total == 0 &&
               !all_disks_are_logged_in(m)) {
        m->run.login_ms = s->r->now_ms + LOGIN_MS;
        pause_briefly(m, s);
    } else {
        m->run.may_reset = true;
        key_replace_by(m, KEY_TEMPORARY, predecessor(m));
    }
}

void
key_assessing(struct key_machine *m, const struct key_step *s)
{
    if (s->done == KEY_DO_ASK_PEERS) {
        hear_peers(m, s);
    } else if (s->done == KEY_DO_WAIT && s->r->now_ms < m->run.login_ms &&
               !doubted_paths_are_logged_in(m, s)) {
        pause_briefly(m, s);
    } else if (s->done != KEY_DO_ASSESS) {
        m->run.may_reset = false;
        m->run.sender = 0;
        key_act(m, s, KEY_DO_ASSESS, 0);
    } else if (s->error) {
        key_finish(m, s, s->error);
    } else {
        judge_doubt(m, s);
    }
}

/* ---- ABORTING ------------------------------------------------------------ */

/* A path that has replaced the key is logged in. */
static void
begin_abort(struct key_machine *m, const struct key_step *s)
{
    const struct key_run *run = &m->run;
    uint64_t key = run->doubt.oldest;
    bool listed = key_is_listed(&m->listing, run->doubt.newest) &&
                  !may_escape_abort(m, s);
    bool over = doubted_paths_are_logged_in(m, s) ||
                (listed && run->old == key && key_is_whole(m, key) &&
                 run->replaced == m->listing.with_key);

    over &= !run->doubtful;
    if (over && run->replaced == m->listing.total) {
        key_replace_by(m, KEY_ORDINARY, run->made);
        return;
    }
    key_act(m, s, KEY_DO_FENCE, run->made);
    m->action.from[0] = listed ? key : 0;
    m->action.options =
        (over ? KEY_ALL_OVER : 0) | (run->may_reset ? KEY_MAY_RESET : 0);
}

/* The abort has ended the old commands of all paths but its sender. */
static void
begin_second_round(struct key_machine *m, const struct key_step *s)
{
    if (m->run.sender) { /* no other path has worked, so the old key is gone */
        key_enter(m, KEY_ASSESSING);
        return;
    }
    m->run.sender = m->run.made;
    m->run.doubt.disks = m->run.doubtful;
    key_follow_paths(m, s->r);
    key_replace_by(m, KEY_TEMPORARY, 0);
}

static void
abort_sender(struct key_machine *m, const struct key_step *s)
{
    key_act(m, s, KEY_DO_FENCE, m->run.made);
    m->action.from[0] = m->run.sender;
}

/* -EIDRM: something else has taken the old key, so the peers are asked.
 * -EAGAIN: readings have piled up behind our reset, whose result must not be lost. */
void
key_aborting(struct key_machine *m, const struct key_step *s)
{
    bool patient = s->r->now_ms < m->run.patience_ms;

    if (!s->done) {
        m->run.patience_ms = s->r->now_ms + 2 * (uint64_t)ABORTS_WAIT_MS;
        if (m->run.sender)
            abort_sender(m, s);
        else
            begin_abort(m, s);
    } else if (s->done == KEY_DO_WAIT || (s->error == -ETIMEDOUT && patient)) {
        key_act(m, s, KEY_DO_FENCE, m->run.made);
        m->action.options = KEY_RESUME;
    } else if (!s->error && m->run.doubtful) {
        begin_second_round(m, s);
    } else if (s->error >= 0) {
        key_replace_by(m, KEY_ORDINARY, m->run.made);
    } else if (s->error == -EAGAIN && patient) {
        pause_briefly(m, s);
    } else if (s->error == -EIDRM && !m->run.may_reset &&
               m->run.mismatches++ < MISMATCHES_MAX) {
        key_enter(m, KEY_ASSESSING);
    } else {
        key_finish(m, s, s->error);
    }
}
