/* SPDX-License-Identifier: BSD-3-Clause */
/* Decides whether a write-protected local device counts as a route. */
#include "plugin/route/decide/protection.h"

#include "plugin/route/decide/wait.h"

void
protection_step(struct protection *p, const struct protection_sample *s,
                uint64_t now_ms)
{
    bool is_protected = s->local == VIEW_ACCESS_PROTECTED;

    if (s->local == VIEW_ACCESS_WRITABLE)
        p->found_protected = false;
    if (is_protected && s->writes_at_peer)
        p->found_protected = true;
    if (s->a_peer_can_write)
        p->peer_ms = now_ms;
    p->avoids_local = is_protected && p->found_protected &&
                      !s->all_peers_protected &&
                      now_ms < p->peer_ms + WAIT_BUDGET_MS;
}
