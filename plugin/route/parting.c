/* SPDX-License-Identifier: BSD-3-Clause */
/* The last flush on a session that is left in good order. */
#include "plugin/route/parting.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <time.h>

#include "common/rules.h"
#include "lun/course.h"
#include "lun/flushes.h"
#include "plugin/route/peers.h"

struct parting {
    struct link_call call; /* the first: the link hands it back */
    struct session *session;
    struct flushes *flushes;
    atomic_bool ended;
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
    p->flushes->running--;
    p->ended = true;
}

void
parting_begin(struct parting **list, struct session *s, struct flushes *f)
{
    struct parting *p = malloc(sizeof *p);

    if (!p) {
        session_close(s);
        return;
    }
    *p = (struct parting){.call = {.command.op = LUN_FLUSH, .done = flushed},
                          .session = s,
                          .flushes = f,
                          .next = *list};
    *list = p;
    flushes_doubt(f);
    f->running++;
    session_start(s, &p->call);
}

void
parting_tend(struct parting **list)
{
    while (*list) {
        struct parting *p = *list;

        if (!p->ended) {
            list = &p->next;
            continue;
        }
        *list = p->next;
        session_close(p->session);
        free(p);
    }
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
