/* SPDX-License-Identifier: BSD-3-Clause */
/* The last flush on a session that is left in good order. */
#include "plugin/route/peers/parting.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <time.h>

#include "common/clock.h"
#include "common/rules.h"
#include "lun/course.h"
#include "lun/flushes.h"
#include "plugin/route/peers/peers.h"
#include "plugin/route/decide/route.h"

struct parting {
    struct link_call call; /* the first: the link hands it back */
    struct session *session;
    int peer;
    struct flushes *flushes;
    uint64_t until_ms;
    atomic_bool ended;
    bool failed;   /* set before ended */
    bool repeated; /* this is the second flush */
    struct parting *next;
};

/* A flush that is lost with its session is repeated by the VM's next one, as
 * multipath repeats a flush that is lost with its path. */
static void
flushed(struct link_call *call, int error, bool sent)
{
    struct parting *p = (struct parting *)call;

    (void)sent;
    if (!course_flush_lost(error) || !rule_kept(RULE_LAST_FLUSH))
        error = 0;
    flushes_judge(p->flushes, error);
    flushes_run(p->flushes, -1);
    p->failed = error != 0;
    p->ended = true;
}

static void
flush(struct parting *p)
{
    p->call = (struct link_call){.command.op = LUN_FLUSH, .done = flushed};
    p->ended = false;
    flushes_doubt(p->flushes);
    flushes_run(p->flushes, 1);
    session_start(p->session, &p->call);
}

void
parting_begin(struct parting **list, struct session *s, int peer,
              struct flushes *f)
{
    struct parting *p = malloc(sizeof *p);

    if (!p) {
        session_close(s);
        return;
    }
    *p = (struct parting){.session = s,
                          .peer = peer,
                          .flushes = f,
                          .until_ms = clock_ms() + FLUSHES_END_MS,
                          .next = *list};
    *list = p;
    flush(p);
}

void
parting_tend(struct parting **list)
{
    while (*list) {
        struct parting *p = *list;
        bool ended = p->ended;
        char why[256];

        /* The proxy keeps an error until the client flushes again, which shows
         * that the error has arrived.  Our next session would get it too. */
        if (ended && p->failed && !p->repeated) {
            p->repeated = true;
            flush(p);
            continue;
        }
        if (!ended) {
            if (clock_ms() >= p->until_ms ||
                session_broken(p->session, why, sizeof why))
                session_break(p->session);
            list = &p->next;
            continue;
        }
        *list = p->next;
        session_close(p->session);
        free(p);
    }
}

uint64_t
parting_peers(const struct parting *list)
{
    uint64_t peers = 0;

    for (; list; list = list->next)
        peers |= route_bit(list->peer);
    return peers;
}

void
parting_end(struct parting **list)
{
    static const struct timespec moment = {.tv_nsec = 2000000};

    for (parting_tend(list); *list; parting_tend(list)) {
        session_break((*list)->session);
        nanosleep(&moment, NULL);
    }
}
