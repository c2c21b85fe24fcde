/* SPDX-License-Identifier: BSD-3-Clause */
/* Which hosts have no route but through this host's proxy? */
#include "ctl/route/ctl_stranded.h"

#include "common/daemon.h"
#include "ctl/show/ctl_cluster.h"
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

/* By a host's /status; if no plugin of the LUN answers there, by those here. */
static bool
has_other_route(const struct ctl *here, const json_t *status, const char *lun,
                const char *self)
{
    bool found = false;

    JSON_EACH(process, json_object_get(status, "processes")) {
        const json_t *plugin = json_object_get(process, "answer");

        if (!field_true(process, "answers") || !field_is(plugin, "lun", lun))
            continue;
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

static json_t *
ask_health(const struct ctl *c, const char *name, json_t *silent)
{
    const struct config_host *host =
        c->config ? config_host(c->config, name) : NULL;
    json_t *status =
        host && !text_has(silent, name)
            ? ctl_cluster_ask_host(c->config, host, "/status", NULL)
            : NULL;

    if (!status)
        text_add(silent, "%s", name);
    return status;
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
        json_auto_t *status = ask_health(c, host, silent);

        ctl_stranded_extend_stop(c);
        JSON_EACH(share, json_object_get(proxy, "luns")) {
            const char *lun = field_text(share, "lun");

            /* A plain NBD client has no generation, and cannot fail over. */
            JSON_EACH(session, json_object_get(share, "sessions"))
                if ((!c->lun || strcmp(c->lun, lun) == 0) &&
                    field_is(session, "host", host) &&
                    (!field_has(session, "generation") ||
                     !has_other_route(&here, status, lun,
                                      field_text(proxy, "host"))))
                    names_add(stranded, host);
        }
    }
    ctl_forget(&here);
    return stranded;
}
