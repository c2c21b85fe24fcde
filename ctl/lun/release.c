/* SPDX-License-Identifier: BSD-3-Clause */
/* May a LUN be given back? */
#include "ctl/lun/release.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "ctl/base/ctl_print.h"
#include "ctl/system/text.h"
#include "health/judge/fields.h"
#include "health/judge/judge.h"
#include "lun/paths/report.h"
#include "lun/keys/key.h"

#define SILENT_ADVICE                                                          \
    "make sure that the host is powered off, or that detour has stopped "      \
    "there, and add its name to the command"
#define BLIND_ADVICE "give it read access to that directory"
#define LEFT_ADVICE                                                            \
    "restore its paths, or power the host off and add its name to the command"
#define USES_ADVICE "stop and disable it there: systemctl disable --now"

static void __attribute__((format(printf, 4, 5)))
add_user(json_t *users, const char *host, const char *advice, const char *fmt,
         ...)
{
    char text[400];
    va_list ap;

    va_start(ap, fmt);
    vsnprintf(text, sizeof text, fmt, ap);
    va_end(ap);
    json_array_append_new(
        users, text_need(json_pack("{s:s, s:o, s:s}", "host", host, "reason",
                                   report_text(text), "advice", advice)));
}

/* A process that never answered is known only by its name. */
static bool
may_use(const struct config *c, const json_t *process, const char *lun)
{
    const json_t *answer = json_object_get(process, "answer");
    const char *name = field_text(process, "name");
    const char *by_name = judge_lun_by_name(c, name);

    if (field_true(process, "answers") || *field_text(answer, "lun"))
        return ctl_serves(answer, lun, NULL);
    return strcmp(name, "proxy") == 0 || (by_name && strcmp(by_name, lun) == 0);
}

/* Of what a host's detour-health has seen itself, and not well; lun NULL: of
 * the host.  NULL: nothing. */
static const char *
complaint(const json_t *status, const char *aspect, const char *lun)
{
    JSON_EACH(check, json_object_get(status, "checks")) {
        if (field_is(check, "aspect", aspect) &&
            !field_is(check, "status", "pass") &&
            (!lun || (field_is(check, "lun", lun) &&
                      field_is(check, "source", "detour-health"))))
            return field_text(check, "reason");
    }
    return NULL;
}

static void
judge_health(const struct config *c, json_t *users, const char *host,
             const char *lun, const json_t *word)
{
    const json_t *status = json_object_get(word, "answer");
    const char *blind = complaint(status, "sockets", NULL);
    const char *left = complaint(status, "orphans", lun);

    if (!field_true(word, "answers"))
        return;
    if (blind)
        add_user(users, host, BLIND_ADVICE,
                 "its detour-health cannot list the processes: %s", blind);
    if (left)
        add_user(users, host, LEFT_ADVICE, "%s", left);
    JSON_EACH(process, json_object_get(status, "processes"))
        if (may_use(c, process, lun))
            add_user(users, host, USES_ADVICE, "%s runs there%s",
                     field_text(process, "name"),
                     field_true(process, "answers") ? "" : ", or was killed");
}

static void
judge_routes(json_t *users, const char *host, const json_t *routes)
{
    if (json_array_size(json_object_get(routes, "plugins")) > 0)
        add_user(users, host, USES_ADVICE, "a plugin runs there");
    else if (field_number(routes, "silent", 1) > 0)
        add_user(users, host, USES_ADVICE,
                 "a plugin runs there, or was killed");
    else if (field_true(routes, "locked"))
        add_user(users, host, LEFT_ADVICE,
                 "a process has the LUN open, or has left writes in flight");
}

json_t *
release_users(const struct config *c, const struct config_lun *l,
              const json_t *routes, const json_t *cluster, const bool *off)
{
    const json_t *hosts = json_object_get(cluster, "hosts");
    json_t *users = json_array();

    for (size_t i = 0; i < c->nhosts; i++) {
        const char *name = c->hosts[i].name;
        size_t before = json_array_size(users);

        if (&c->hosts[i] == c->self || !config_lun_has(l, &c->hosts[i]))
            continue;
        if (field_has(routes, name)) {
            judge_routes(users, name, json_object_get(routes, name));
            continue;
        }
        judge_health(c, users, name, l->name, field_find(hosts, "host", name));
        if (!off[i] && json_array_size(users) == before)
            add_user(users, name, SILENT_ADVICE,
                     "no proxy there confirms that the LUN is unused");
    }
    return users;
}

/* ---- keys ---------------------------------------------------------------- */

uint64_t
release_foreign(const struct lun_keys *k, unsigned cluster_number)
{
    for (size_t i = 0; i < k->n; i++) {
        struct key key;

        if (!key_unpack(k->keys[i], &key) || key.cluster != cluster_number)
            return k->keys[i];
    }
    return 0;
}

unsigned
release_next_host(const struct lun_keys *k, unsigned after)
{
    unsigned next = 0;

    for (size_t i = 0; i < k->n; i++) {
        struct key key;

        if (key_unpack(k->keys[i], &key) && key.host > after &&
            (next == 0 || key.host < next))
            next = key.host;
    }
    return next;
}
