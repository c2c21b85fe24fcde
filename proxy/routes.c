/* SPDX-License-Identifier: BSD-3-Clause */
/* Tells another host how this host's plugins reach a LUN. */
#include "proxy/routes.h"

#include <string.h>

#include "common/file/hostlock.h"
#include "proxy/plugins.h"

static bool
has_text(const json_t *o, const char *key, const char *text)
{
    const char *value = json_string_value(json_object_get(o, key));

    return value && strcmp(value, text) == 0;
}

static json_t *
ready_peers(const json_t *peers)
{
    json_auto_t *ready = json_array();

    for (size_t i = 0; i < json_array_size(peers); i++) {
        const json_t *peer = json_array_get(peers, i);

        if (has_text(peer, "state", "ready") &&
            json_array_append_new(ready,
                                  json_pack("{sO ss}", "host",
                                            json_object_get(peer, "host"),
                                            "state", "ready")) < 0)
            return nullptr;
    }
    return json_incref(ready);
}

static bool
add_plugin(json_t *plugins, const json_t *status)
{
    const json_t *lun = json_object_get(status, "lun_status");
    const json_t *verdict = json_object_get(lun, "verdict");
    json_auto_t *plugin =
        json_pack("{s{sO?} s{sO? s{sO?}} so}", "route", "phase",
                  json_object_get(json_object_get(status, "route"), "phase"),
                  "lun_status", "id", json_object_get(lun, "id"), "verdict",
                  "state", json_object_get(verdict, "state"), "peers",
                  ready_peers(json_object_get(status, "peers")));

    for (size_t i = 0; i < json_array_size(plugins); i++)
        if (json_equal(json_array_get(plugins, i), plugin))
            return true;
    return json_array_append(plugins, plugin) == 0;
}

json_t *
routes_report(const char *rundir, const char *lun)
{
    json_auto_t *all = plugins_status(rundir, lun);
    json_auto_t *plugins = json_array();
    bool locked = false;
    int silent = 0;

    if (!all)
        return nullptr;
    for (size_t i = 0; i < json_array_size(all); i++) {
        const json_t *status = json_array_get(all, i);

        if (json_is_null(status))
            silent++;
        else if (has_text(status, "lun", lun) && !add_plugin(plugins, status))
            return nullptr;
    }
    if (hostlock_held(rundir, &lun, 1, &locked) < 0)
        locked = true;
    return json_pack("{ss si sb sO}", "lun", lun, "silent", silent, "locked",
                     locked, "plugins", plugins);
}
