/* SPDX-License-Identifier: BSD-3-Clause */
/* Whether the LUN given to detourctl prove is in use, as far as this host knows. */
#include "ctl/prove/in_use.h"

#include <unistd.h>

#include "ctl/system/disk.h"
#include "ctl/system/text.h"
#include "ctl/system/users.h"
#include "health/judge/fields.h"
#include "lun/disk/identity.h"
#include "lun/paths/recorded.h"

/* A partition's identity is that of its disk, a dot and its offset. */
static bool
lies_on(const char *part, const char *id)
{
    return *id && text_starts(part, id) &&
           (part[strlen(id)] == '\0' || part[strlen(id)] == '.');
}

static const char *
configured_as(const struct config *c, const char *device, const char *id)
{
    TEXT *disk = disk_name("", device);
    json_auto_t *parts = disk ? disk_parts("", disk) : NULL;

    for (const struct config_lun *l = c->luns; l < c->luns + c->nluns; l++) {
        TEXT *name = disk_name("", l->device);
        struct recorded r;

        recorded_init(&r, c, l, NULL);
        if (lies_on(r.id, id) || identity_is(l->device, id) ||
            strcmp(l->device, device) == 0 || (name && text_has(parts, name)))
            return l->name;
    }
    return NULL;
}

/* o is a plugin's answer, or one of the proxy's LUNs. */
static bool
has_open(const json_t *o, const char *id)
{
    return lies_on(field_text(json_object_get(o, "lun_status"), "id"), id);
}

/* A process keeps a LUN that has left the configuration until it is reloaded. */
static const char *
opened_as(const struct ctl *c, const char *id)
{
    for (size_t i = 0; i < c->n; i++) {
        if (has_open(c->calls[i].reply, id))
            return field_text(c->calls[i].reply, "lun");
        JSON_EACH(share, json_object_get(c->calls[i].reply, "luns"))
            if (has_open(share, id))
                return field_text(share, "lun");
    }
    return NULL;
}

static bool
used_by_detour(const struct ctl *c, const char *device, const char *id,
               char why[PROVE_TEXT])
{
    const char *lun = configured_as(c->config, device, id), *served;
    struct ctl ask = {
        .config = c->config, .rundir = c->config->rundir, .lun = lun};
    int err = access(ask.rundir, F_OK) == 0 ? ctl_gather(&ask, true, true) : 0;
    bool used = true;

    /* A process that does not respond counts too. */
    served = lun && ask.n > 0 ? lun : opened_as(&ask, id);
    if (served)
        snprintf(why, PROVE_TEXT,
                 "this host serves the LUN as %s; use a spare LUN", served);
    else if (lun && c->overwrite)
        snprintf(why, PROVE_TEXT,
                 "the LUN is %s in %s, so hosts may be using it; use a spare "
                 "LUN",
                 lun, c->config_file);
    else if (err < 0)
        snprintf(why, PROVE_TEXT,
                 "cannot ask whether this host serves the LUN: %s",
                 strerror(-err));
    else
        used = false;
    ctl_forget(&ask);
    return used;
}

static bool
used_directly(const char *device, char why[PROVE_TEXT])
{
    struct users *u = users_create("");
    json_auto_t *users = users_of(u, device);
    TEXT *names = NULL;

    users_destroy(u);
    if (json_array_size(users) == 0)
        return false;
    names = text_join(users, 3);
    field_print(why, PROVE_TEXT, "the LUN is in use by %s; use a spare LUN",
                names);
    return true;
}

bool
in_use(const struct ctl *c, const char *device, const char *id,
       char why[PROVE_TEXT])
{
    return (c->config && used_by_detour(c, device, id, why)) ||
           used_directly(device, why);
}
