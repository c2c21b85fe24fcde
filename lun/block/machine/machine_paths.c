/* SPDX-License-Identifier: BSD-3-Clause */
/* The key's state machine: a path returns while writes continue.
 *
 * CHECKING asks it for the key, before a write conflicts there.  One that has merely
 * got another name still has it. */
#include <errno.h>

#include "lun/block/machine/machine_impl.h"

#define RETURNED     "a path has returned without this host's key"
#define MAY_LACK_KEY (KEY_BIT(KEY_HOLDS_UNKNOWN) | KEY_BIT(KEY_HOLDS_NONE))

bool
key_path_has_returned(const struct key_machine *m)
{
    if (m->registration != LUN_REGISTERED || m->listing.with_key >= m->table.n)
        return false;
    for (size_t i = 0; i < m->table.n; i++)
        if (m->table.paths[i].link == KEY_LINK_UP &&
            (KEY_BIT(m->table.paths[i].holds) & MAY_LACK_KEY))
            return true;
    return false;
}

/* After another error the next check asks again: a port that is starting would
 * refuse a new key too. */
void
key_checking(struct key_machine *m, const struct key_step *s)
{
    const struct key_path *p = NULL;

    if (s->done && !s->error) {
        s->path->holds = KEY_HOLDS_KEY;
    } else if (s->error == -EBADE) {
        s->path->holds = KEY_HOLDS_NONE;
        key_lose(m, RETURNED);
    }
    if (key_path_has_returned(m))
        p = key_visit(m, KEY_LINK_UP, MAY_LACK_KEY);
    if (p && p->holds == KEY_HOLDS_NONE) {
        key_lose(m, RETURNED);
    } else if (p) {
        key_ask(m, p->name, m->key);
        return;
    }
    m->check_due = false;
    key_enter(m, KEY_IDLE);
}
