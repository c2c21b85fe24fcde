/* SPDX-License-Identifier: BSD-3-Clause */
/* multipathd's path checker: libmultipath/checkers/tur.c in multipath-tools. */
#include "tests/sim/host.h"

#define CHECKER_TIMEOUT (30 * SECOND)
#define TRIES           5
#define MAX_POLLING     4 /* intervals between the tests of a good path */

static struct checker {
    struct path *path;
    unsigned lun;
    uint64_t began; /* the test that is running; 0: none is */
} checkers[HOSTS_MAX][PATHS_MAX][LUNS];

static bool
is_overdue(const struct checker *c)
{
    return c->began && now > c->began + CHECKER_TIMEOUT;
}

static void *
run_test(void *checker)
{
    struct checker *c = checker;
    unsigned tries = TRIES;
    enum outcome o;

    do
        o = path_execute(
            c->path, &(struct command){OP_TEST, c->lun, .by_kernel = true}, 0);
    while (--tries && !is_overdue(c) && (o == DISRUPTED || is_attention(o)));
    if (!is_overdue(c) && o != IN_TRANSITION)
        multipath_set(c->path, c->lun, o != GOOD);
    c->began = 0;
    return NULL;
}

/* A blocked path stays as it is. */
static void
check(struct checker *c, bool is_due)
{
    struct path *p = c->path;

    /* Nothing in Linux does this: it is a part of the port's repair. */
    if (!p->silent_since && !p->faults[LOSE] && !p->faults[STALL])
        p->in_map[c->lun].offline = false;
    if (p->state == PATH_BLOCKED || p->state == PATH_ABSENT)
        return;
    if (path_is_offline(p, c->lun) || is_overdue(c)) {
        multipath_set(p, c->lun, true);
    } else if (!c->began && (is_due || p->in_map[c->lun].failed)) {
        c->began = now;
        spawn(current, run_test, c);
    }
}

void *
checker_run(void *path)
{
    struct path *p = path;
    struct checker *c = checkers[p->host->index][p->index];
    uint64_t lot = path_lot(p);

    EACH_LUN_OF(lun, p->side) {
        c[lun] = (struct checker){.path = p, .lun = lun};
    }
    sleep_for(dice_by(&lot, site.polling_s * SECOND));
    for (unsigned round = dice_by(&lot, MAX_POLLING);; round++) {
        EACH_LUN_OF(lun, p->side) {
            check(&c[lun], round % MAX_POLLING == 0);
        }
        sleep_for(site.polling_s * SECOND);
    }
    return NULL;
}
