/* SPDX-License-Identifier: BSD-3-Clause */
/* Which hosts have no route but through this host's proxy? */
#include "ctl/route/ctl_stranded.h"

#include "common/daemon.h"
#include "ctl/base/ctl_routes.h"
#include "ctl/system/text.h"
#include "health/judge/fields.h"
#include "health/judge/judge.h"
#include "health/judge/names.h"
#include "health/judge/outlook.h"

/* A long TimeoutStopSec= would also delay the restart of a hung proxy. */
void
ctl_stranded_extend_stop(const struct ctl *c)
{
    if (c->wait_s > 0)
        daemon_notify("EXTEND_TIMEOUT_USEC=90000000");
}

static bool
sees_ready_peer(const json_t *plugin, const char *except)
{
    JSON_EACH(peer, json_object_get(plugin, "peers"))
        if (field_is(peer, "state", "ready") && !field_is(peer, "host", except))
            return true;
    return false;
}

/* By a host's routes; if no plugin of the LUN answers there, by those here. */
static bool
has_other_route(const struct ctl *here, const json_t *routes, const char *lun,
                const char *self)
{
    bool found = false;

    JSON_EACH(plugin,
              json_object_get(field_find(routes, "lun", lun), "plugins")) {
        if (field_is(json_object_get(plugin, "route"), "phase", "queueing") ||
            !(outlook_has_paths(plugin) || sees_ready_peer(plugin, self)))
            return false;
        found = true;
    }
    for (size_t i = 0; !found && i < here->n; i++)
        found = field_is(here->calls[i].reply, "lun", lun) &&
                sees_ready_peer(here->calls[i].reply, self);
    return found;
}

/* About the LUNs for which the proxy carries that host. */
static json_t *
ask_routes(const struct ctl *c, const json_t *proxy, const char *name,
           json_t *silent)
{
    const struct config_host *host =
        c->config ? config_host(c->config, name) : NULL;
    json_auto_t *luns = json_array();
    json_t *routes = NULL;

    JSON_EACH(share, json_object_get(proxy, "luns"))
        if ((!c->lun || field_is(share, "lun", c->lun)) &&
            field_find(json_object_get(share, "sessions"), "host", name))
            text_add(luns, "%s", field_text(share, "lun"));
    if (host && !text_has(silent, name))
        routes = ctl_routes_of_host(c->config, host, luns);
    if (!routes)
        text_add(silent, "%s", name);
    return routes;
}

json_t *
ctl_stranded(const struct ctl *c, const json_t *proxy, json_t *silent)
{
    struct ctl here = {.rundir = c->rundir};
    json_auto_t *hosts = judge_carried(proxy, c->lun);
    json_t *stranded = json_array();

    if (json_array_size(hosts) > 0)
        ctl_gather(&here, true, false);
    TEXT_EACH(host, hosts) {
        json_auto_t *routes = ask_routes(c, proxy, host, silent);

        ctl_stranded_extend_stop(c);
        JSON_EACH(share, json_object_get(proxy, "luns")) {
            const char *lun = field_text(share, "lun");

            /* A plain NBD client has no generation, and cannot fail over. */
            JSON_EACH(session, json_object_get(share, "sessions"))
                if ((!c->lun || strcmp(c->lun, lun) == 0) &&
                    field_is(session, "host", host) &&
                    (!field_has(session, "generation") ||
                     !has_other_route(&here, routes, lun,
                                      field_text(proxy, "host"))))
                    names_add(stranded, host);
        }
    }
    ctl_forget(&here);
    return stranded;
}
