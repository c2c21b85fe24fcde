/* SPDX-License-Identifier: BSD-3-Clause */
/* detourctl accept-paths: the paths that a LUN has now are all that it needs. */
#include "ctl/base/commands.h"

#include "common/clock.h"
#include "ctl/system/text.h"
#include "health/judge/fields.h"
#include "health/judge/judge.h"
#include "lun/paths/path_count.h"

/* A process that lacks paths reads the count every 5 s. */
#define OUTCOME_MS 15000

/* o is a plugin's answer, or one of the proxy's LUNs. */
static void
add_if_short(const struct ctl *c, json_t *luns, const json_t *o)
{
    const char *lun = field_text(o, "lun");

    if (field_has(judge_verdict(o), "paths_removed") &&
        config_lun(c->config, lun) && (!c->lun || strcmp(c->lun, lun) == 0))
        json_object_set(luns, lun, json_object_get(o, "lun_status"));
}

/* Fills luns with the lun_status of each LUN that lacks paths. */
static bool
find_short(struct ctl *c, json_t *luns)
{
    json_object_clear(luns);
    if (ctl_gather(c, true, true) < 0)
        return false;
    for (size_t i = 0; i < c->n; i++) {
        add_if_short(c, luns, c->calls[i].reply);
        JSON_EACH(share, json_object_get(c->calls[i].reply, "luns"))
            add_if_short(c, luns, share);
    }
    return true;
}

static int
await(struct ctl *c, json_t *luns)
{
    uint64_t end_ms = clock_ms() + OUTCOME_MS;

    while (json_object_size(luns) > 0)
        if (clock_ms() >= end_ms || !ctl_pause(1) || !find_short(c, luns)) {
            ctl_fail(c, "not all processes have taken the new number: see "
                        "detourctl paths");
            return CTL_NOT_AS_WANTED;
        }
    for (size_t i = 0; i < c->n; i++)
        if (c->calls[i].status != 200)
            ctl_fail(c, "%s: %s", c->calls[i].socket_path, c->calls[i].error);
    return ctl_conclude(c);
}

int
ctl_accept_paths(struct ctl *c)
{
    json_auto_t *luns = json_object();
    const char *lun;
    json_t *status;

    c->config = config_load_text(c->config_file, stderr);
    if (!c->config)
        return CTL_CANNOT;
    c->rundir = text_format("%s", c->config->rundir);
    if (!find_short(c, luns))
        return CTL_CANNOT;
    if (c->n == 0)
        return ctl_none_found(c, "process");
    if (json_object_size(luns) == 0)
        puts("no process reports a removed path");
    json_object_foreach(luns, lun, status) {
        unsigned n =
            (unsigned)json_array_size(json_object_get(status, "paths"));
        int err = path_count_store(c->config->statedir, lun,
                                   field_text(status, "id"), n);

        if (err)
            return ctl_fail(c, "%s: %s", c->config->statedir, strerror(-err));
        printf("%s: %u path%s expected from now on\n", lun, n,
               n == 1 ? "" : "s");
    }
    return await(c, luns);
}
