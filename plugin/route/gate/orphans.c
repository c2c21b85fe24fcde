/* SPDX-License-Identifier: BSD-3-Clause */
/* A list: there are as many orphans as requests were under way, at most. */
#include "plugin/route/gate/orphans.h"

#include <stdlib.h>

#include "plugin/route/decide/route.h"

struct orphan *
orphan_create_untallied(void)
{
    return calloc(1, sizeof(struct orphan));
}

struct orphan *
orphan_create(void)
{
    struct orphan *o = orphan_create_untallied();

    if (!o)
        return NULL;
    o->tally = lun_tally_create();
    if (!o->tally) {
        free(o);
        return NULL;
    }
    return o;
}

void
orphan_destroy(struct orphan *o)
{
    if (!o)
        return;
    lun_tally_put(o->tally);
    free(o);
}

void
orphans_add(struct orphans *set, struct orphan *o)
{
    o->next = set->first;
    set->first = o;
    set->n++;
}

bool
orphans_overlap(const struct orphans *set, uint64_t offset, uint64_t count)
{
    for (const struct orphan *o = set->first; o; o = o->next) {
        if (o->offset < offset + count && offset < o->offset + o->count)
            return true;
    }
    return false;
}

static bool
has_ended(const struct orphan *o, uint64_t serial)
{
    return o->serial <= serial || (o->carrier == ROUTE_SELF && o->tally &&
                                   lun_tally_count(o->tally) == 0);
}

unsigned
orphans_clear(struct orphans *set, int carrier, uint64_t serial)
{
    unsigned n = 0;

    for (struct orphan **at = &set->first; *at;) {
        struct orphan *o = *at;

        if (o->carrier != carrier || !has_ended(o, serial)) {
            at = &o->next;
            continue;
        }
        *at = o->next;
        orphan_destroy(o);
        n++;
    }
    set->n -= n;
    return n;
}

unsigned
orphans_count(const struct orphans *set, int carrier)
{
    unsigned n = 0;

    for (const struct orphan *o = set->first; o; o = o->next)
        n += o->carrier == carrier;
    return n;
}

void
orphans_fini(struct orphans *set)
{
    while (set->first)
        orphans_clear(set, set->first->carrier, UINT64_MAX);
}
