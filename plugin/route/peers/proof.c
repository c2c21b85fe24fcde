/* SPDX-License-Identifier: BSD-3-Clause */
/* Judges by reservation keys whether a peer has the same LUN. */
#include "plugin/route/peers/proof.h"

#include "lun/keys/key.h"

static bool
is_on_ours(const struct proof_view *v, uint64_t key)
{
    return v->keys && key_among(v->keys->keys, v->keys->n, key);
}

/* Is one of the keys in common? */
static bool
shares_key(const struct proof_claim *c, const struct proof_view *v)
{
    return is_on_ours(v, c->key) || is_on_ours(v, c->ours) ||
           (c->ours && c->ours == v->own);
}

static void
hear(struct proof *p, uint64_t key, uint64_t now_ms)
{
    if (key == p->key)
        return;
    p->key = key;
    p->told_ms = now_ms;
    p->misses = 0;
    if (p->state != PROOF_OTHER)
        p->state = PROOF_NONE;
}

/* Was the key there before we looked, and again since it was last missed? */
static bool
is_missed(const struct proof *p, const struct proof_claim *c,
          const struct proof_view *v)
{
    return c->key && v->keys && c->since_ms < v->keys->asked_ms &&
           (p->misses == 0 || c->until_ms > p->missed_ms);
}

/* No key is in common, as far as we know those of our LUN. */
static enum proof_state
judge_missing(struct proof *p, const struct proof_claim *c,
              const struct proof_view *v, uint64_t now_ms)
{
    if (is_missed(p, c, v)) {
        p->misses++;
        p->missed_ms = now_ms;
    }
    if (p->misses >= PROOF_MISSES)
        return PROOF_OTHER;
    if (p->state == PROOF_SAME)
        return PROOF_SAME;
    if (p->misses > 0) /* one that tells no key any more is soon forgiven */
        return c->key || now_ms < p->missed_ms + PROOF_SOON_MS ? PROOF_SOON
                                                               : PROOF_NONE;
    return v->soon && now_ms < p->told_ms + PROOF_SOON_MS ? PROOF_SOON
                                                          : PROOF_NONE;
}

void
proof_step(struct proof *p, const struct proof_claim *c,
           const struct proof_view *v, uint64_t now_ms)
{
    if (!c->tells) {
        *p = (struct proof){.state = PROOF_NONE};
        return;
    }
    if (c->key)
        hear(p, c->key, now_ms);
    if (shares_key(c, v)) {
        p->state = PROOF_SAME;
        p->misses = 0;
    } else if (p->state != PROOF_OTHER) {
        p->state = judge_missing(p, c, v, now_ms);
    }
}

const char *
proof_problem(const struct proof *p)
{
    switch (p->state) {
    case PROOF_OTHER:
        return "has a different LUN with the same identity: its reservation "
               "keys are not on the local LUN; correct device on one of the "
               "two hosts";
    case PROOF_SOON:
        return "checking whether it has the same LUN";
    default:
        return NULL;
    }
}

const char *
proof_name(enum proof_state s)
{
    static const char *const names[] = {
        [PROOF_NONE] = "unproven",
        [PROOF_SOON] = "looking",
        [PROOF_SAME] = "proven",
        [PROOF_OTHER] = "another",
    };

    return names[s];
}
