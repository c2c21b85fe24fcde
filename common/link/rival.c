/* SPDX-License-Identifier: BSD-3-Clause */
/* Reads "rival" in the answers of proxy/share_fence.h.  Older proxies lack it. */
#include "common/link/rival.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/link/query.h"

/* VMs are waiting, and a missed answer only costs the reset. */
#define TIMEOUT_MS 500

static struct rival
parse(const struct query *q)
{
    json_auto_t *answer = query_json(q, 0);
    json_int_t generation, sum;
    int running;

    if (json_unpack(answer, "{s:[{s:{s:b, s:I, s:I}}]}", "hosts", "rival",
                    "running", &running, "generation", &generation, "sum",
                    &sum) < 0)
        return (struct rival){0};
    return (struct rival){q->host->number, running, (uint32_t)generation,
                          (uint64_t)sum};
}

void
rival_ask(const struct config *c, const struct config_lun *l, unsigned victim,
          struct rival *r)
{
    struct query *queries = calloc(l->nhosts, sizeof *queries);
    struct export_name name = {.ask = EXPORT_ASK_FENCED, .nfence = 1};
    size_t n = 0;

    snprintf(name.lun, sizeof name.lun, "%s", l->name);
    for (size_t i = 0; queries && i < l->nhosts; i++) {
        const struct config_host *h = l->hosts[i];

        if (h->number == victim)
            snprintf(name.fence[0], sizeof name.fence[0], "%u:%s", victim,
                     h->name);
        else if (h != c->self && (!r->number || r->number == h->number))
            queries[n++] = (struct query){.host = h,
                                          .names = &name,
                                          .nnames = 1,
                                          .timeout_ms = TIMEOUT_MS};
    }
    *r = (struct rival){0};
    if (!name.fence[0][0])
        n = 0; /* it is no member */
    query_ask(c, queries, n);
    for (size_t i = 0; i < n; i++) {
        struct rival found = parse(&queries[i]);

        if (found.number && (!r->number || r->running))
            *r = found;
        json_decref(queries[i].texts);
    }
    free(queries);
}
