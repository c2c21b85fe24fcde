/* SPDX-License-Identifier: BSD-3-Clause */
/* Asks other hosts' proxies, over mutual TLS, how their plugins reach a LUN. */
#include "ctl/base/ctl_routes.h"

#include "common/link/query.h"
#include "ctl/system/text.h"
#include "health/judge/fields.h"

static struct export_name
question(const char *lun)
{
    struct export_name name = {.ask = EXPORT_ASK_ROUTES};

    snprintf(name.lun, sizeof name.lun, "%s", lun);
    return name;
}

static json_t *
answer(const struct query *q, size_t i)
{
    json_auto_t *routes = query_json(q, i);

    if (!field_is(routes, "lun", q->names[i].lun) ||
        !json_is_array(json_object_get(routes, "plugins")))
        return nullptr;
    return json_incref(routes);
}

json_t *
ctl_routes_of_host(const struct config *c, const struct config_host *host,
                   const json_t *luns)
{
    size_t n = json_array_size(luns);
    FREED struct export_name *names = text_array(n, sizeof *names);
    struct query q = {.host = host, .names = names, .nnames = n};
    json_t *answers;

    for (size_t i = 0; i < n; i++)
        names[i] = question(text_at(luns, i));
    query_ask(c, &q, 1);
    answers = q.texts ? text_need(json_array()) : nullptr;
    for (size_t i = 0; answers && i < n; i++)
        json_array_append_new(answers, answer(&q, i));
    json_decref(q.texts);
    return answers;
}

json_t *
ctl_routes_of_lun(const struct config *c, const struct config_lun *l)
{
    const struct export_name name = question(l->name);
    FREED struct query *all = text_array(l->nhosts, sizeof *all);
    json_t *answers = text_need(json_object());
    size_t n = 0;

    for (size_t i = 0; i < l->nhosts; i++)
        if (l->hosts[i] != c->self)
            all[n++] = (struct query){
                .host = l->hosts[i], .names = &name, .nnames = 1};
    query_ask(c, all, n);
    for (size_t i = 0; i < n; i++) {
        json_object_set_new(answers, all[i].host->name, answer(&all[i], 0));
        json_decref(all[i].texts);
    }
    return answers;
}
