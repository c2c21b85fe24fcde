/* SPDX-License-Identifier: BSD-3-Clause */
/* What a drill asks the other hosts before it moves any I/O.
 *
 * A drill takes its host's lock before it asks for the other hosts' locks.  Of
 * two drills, at least one therefore sees the other.  If both do, the host with
 * the lower number waits for the other one to give up. */
#include "ctl/route/drill_peers.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/file/shared.h"
#include "common/link/query.h"
#include "ctl/system/text.h"
#include "health/judge/fields.h"
#include "common/file/hostlock.h"

#define LOCK_MS  200 /* the proxy holds the lock while it tests it */
#define TRIES    3
#define RETRY_MS 500

static struct export_name
question(const struct config_lun *l, enum export_ask ask)
{
    struct export_name name = {.ask = ask};

    snprintf(name.lun, sizeof name.lun, "%s", l->name);
    return name;
}

static char *
objection(const struct query *q)
{
    json_auto_t *answer = query_json(q, 0);

    if (field_true(answer, "drill"))
        return text_format("a drill is running on %s", q->host->name);
    if (field_has(answer, "drill"))
        return NULL;
    return text_format("cannot tell whether a drill is running on %s: %s",
                       q->host->name,
                       q->texts ? "run detourctl check there" : q->error);
}

/* Sets *yields if an objection comes from a host with a lower number. */
static char *
ask_all(const struct config *c, const struct config_lun *l, bool *yields)
{
    const struct export_name name = question(l, EXPORT_ASK_DRILL);
    FREED struct query *all = text_array(c->nhosts, sizeof *all);
    char *why = NULL;
    size_t n = 0;

    for (const struct config_host *h = c->hosts; h < c->hosts + c->nhosts; h++)
        if (h != c->self && config_lun_has(l, h))
            all[n++] = (struct query){.host = h, .names = &name, .nnames = 1};
    query_ask(c, all, n);
    for (size_t i = 0; i < n; i++) {
        char *one = objection(&all[i]);

        if (one) {
            free(why);
            why = one;
            *yields |= all[i].host->number < c->self->number;
        }
        json_decref(all[i].texts);
    }
    return why;
}

char *
drill_peers_take_turn(const struct config *c, const struct config_lun *l,
                      int *lock)
{
    TEXT *path = text_format(EXPORT_DRILL_LOCK, c->rundir, l->name);
    bool yields = false;
    int err;

    *lock = shared_open(path, O_RDWR | O_CREAT, 0600);
    err = *lock < 0 ? -errno
                    : hostlock_exclusive(&(struct hostlock){{*lock, -1}},
                                         clock_ms() + LOCK_MS);
    if (err == -ETIMEDOUT)
        return text_format("a drill is running on this host");
    if (err < 0)
        return text_format("cannot lock %s: %s", path, strerror(-err));
    for (int tries = 1;; tries++) {
        char *why = ask_all(c, l, &yields);

        if (!why || yields || tries == TRIES)
            return why;
        free(why);
        usleep(RETRY_MS * 1000);
    }
}

int
drill_peers_test_write(const struct config *c, const struct config_lun *l,
                       const char *peer)
{
    const struct export_name name = question(l, EXPORT_ASK_WRITABLE);
    struct query q = {
        .host = config_host(c, peer), .names = &name, .nnames = 1};
    json_auto_t *answer = NULL;

    query_ask(c, &q, 1);
    answer = query_json(&q, 0);
    json_decref(q.texts);
    if (!field_has(answer, "writable"))
        return -ENODATA;
    return field_true(answer, "writable") ? 0 : -EROFS;
}
