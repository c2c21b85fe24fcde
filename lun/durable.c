/* SPDX-License-Identifier: BSD-3-Clause */
/* Decides which requests need the array's word that data is durable. */
#include "lun/durable.h"

enum view_cache
durable_learn(struct durable_memory *m, enum view_cache seen)
{
    if (seen == VIEW_CACHE_VOLATILE)
        m->was_volatile = true;
    if (seen == VIEW_CACHE_NONE && m->was_volatile)
        return VIEW_CACHE_UNKNOWN;
    return seen;
}

struct durable_need
durable_need(enum lun_op op, unsigned flags, enum view_cache own,
             struct durable_origin origin)
{
    enum view_cache theirs =
        origin.client == DURABLE_OWN_HOST ? own : origin.cache;
    bool known = own == VIEW_CACHE_VOLATILE || theirs == VIEW_CACHE_VOLATILE;
    bool excluded = own == VIEW_CACHE_NONE && theirs == VIEW_CACHE_NONE;
    struct durable_need need = {.fua = lun_op_writes(op) && (flags & LUN_FUA)};

    /* Nothing that a proxy has carried depends on a later flush, whose error
     * could be lost with that process or connection. */
    if (known && origin.client == DURABLE_PLUGIN &&
        (op == LUN_WRITE || op == LUN_ZERO))
        need.fua = true;
    if (excluded || !(need.fua || op == LUN_FLUSH))
        need.cache = VIEW_CACHE_NONE;
    else
        need.cache = known ? VIEW_CACHE_VOLATILE : VIEW_CACHE_UNKNOWN;
    return need;
}
