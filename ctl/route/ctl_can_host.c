/* SPDX-License-Identifier: BSD-3-Clause */
/* detourctl can-host: would a VM lose its route to a shutdown that has begun?
 *
 * A refused migration makes Pacemaker stop the VM.  So whatever is unknown, or
 * may pass by itself, is no reason to refuse.  Only a LUN without local paths
 * costs a query to a peer. */
#include "common/control/shutdown.h"
#include "ctl/base/commands.h"
#include "ctl/base/ctl_proxies.h"
#include "ctl/base/ctl_routes.h"
#include "ctl/system/text.h"
#include "health/judge/fields.h"
#include "health/judge/outlook.h"

/* The status of each plugin of that host that responds. */
static json_t *
ask_plugins(struct ctl *c, const struct config_host *host)
{
    json_t *answers = json_array();
    json_auto_t *luns = json_array();
    json_auto_t *routes = NULL;

    if (host == c->config->self) {
        ctl_gather(c, true, false);
        for (size_t i = 0; i < c->n; i++)
            json_array_append(answers, c->calls[i].reply);
        return answers;
    }
    for (size_t i = 0; i < c->config->nluns; i++)
        if (!c->lun || strcmp(c->lun, c->config->luns[i].name) == 0)
            text_add(luns, "%s", c->config->luns[i].name);
    routes = ctl_routes_of_host(c->config, host, luns);
    JSON_EACH(lun, routes)
        JSON_EACH(plugin, json_object_get(lun, "plugins")) {
            json_object_set(plugin, "lun", json_object_get(lun, "lun"));
            json_array_append(answers, plugin);
        }
    return answers;
}

static bool
is_shutting_down(const struct config *c, const char *peer, const char *lun)
{
    struct ctl_proxy proxy = {.host = config_host(c, peer)};
    json_auto_t *answer = NULL;

    if (proxy.host == c->self)
        return shutdown_phase(c->rundir) != SHUTDOWN_NONE;
    if (proxy.host)
        ctl_proxies_ask(c, &lun, 1, &proxy, 1);
    answer = proxy.answer;
    return field_true(json_array_get(json_object_get(answer, "luns"), 0),
                      "shutting_down");
}

/* A peer that is shutting down, if all of the plugin's routes are; else NULL.
 * staying collects the other peers, so that each is asked once. */
static const char *
leaving_route(const struct config *c, const json_t *plugin, json_t *staying)
{
    const char *leaving = NULL;

    if (outlook_has_paths(plugin))
        return NULL;
    JSON_EACH(peer, json_object_get(plugin, "peers")) {
        if (!field_is(peer, "state", "ready"))
            continue;
        leaving = field_text(peer, "host");
        if (text_has(staying, leaving) ||
            !is_shutting_down(c, leaving, field_text(plugin, "lun"))) {
            text_add(staying, "%s", leaving);
            return NULL;
        }
    }
    return leaving;
}

/* Why VMs would stall there, or NULL.  The caller frees it. */
static char *
find_stall(const struct ctl *c, const struct config_host *host,
           const json_t *answers)
{
    json_auto_t *staying = json_array();

    JSON_EACH(plugin, answers) {
        const struct config_lun *l =
            config_lun(c->config, field_text(plugin, "lun"));
        const char *peer = l && (!c->lun || strcmp(c->lun, l->name) == 0)
                               ? leaving_route(c->config, plugin, staying)
                               : NULL;

        if (peer)
            return text_format(
                "VMs would stall on %s: its last route to LUN %s "
                "is through %s, which is shutting down",
                host->name, l->name, peer);
    }
    return NULL;
}

static int
print_json(const json_t *answers, const char *stall)
{
    json_t *plugins = json_array();

    JSON_EACH(plugin, answers)
        json_array_append_new(
            plugins,
            json_pack("{s:s, s:s, s:s}", "lun", field_text(plugin, "lun"), "id",
                      field_text(json_object_get(plugin, "lun_status"), "id"),
                      "phase",
                      field_text(json_object_get(plugin, "route"), "phase")));
    return ctl_dump(
        stdout, json_pack("{s:s?, s:o}", "reason", stall, "plugins", plugins),
        JSON_INDENT(2));
}

int
ctl_can_host(struct ctl *c)
{
    json_auto_t *answers = NULL;
    const char *name = c->nargs > 0 ? c->args[0] : NULL;
    const struct config_host *host;

    if (!c->config)
        return ctl_fail(c, "it needs the configuration");
    host = name ? config_host(c->config, name) : c->config->self;
    if (!host)
        return ctl_fail(c, "%s: no such host in the configuration", name);
    if (c->lun && !config_lun(c->config, c->lun))
        return ctl_fail(c, "%s: no such LUN in the configuration", c->lun);
    answers = ask_plugins(c, host);
    if (json_array_size(answers) == 0)
        return ctl_fail(c, "no status of %s", host->name);
    TEXT *stall = find_stall(c, host, answers);

    if (c->json && print_json(answers, stall) < 0)
        return CTL_CANNOT;
    if (!c->json && stall)
        puts(stall);
    return stall ? CTL_NOT_AS_WANTED : CTL_AS_WANTED;
}
