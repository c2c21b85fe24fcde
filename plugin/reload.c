/* SPDX-License-Identifier: BSD-3-Clause */
/* A changed configuration is taken over while VMs are connected. */
#include "plugin/reload.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/config/config_change.h"
#include "common/config/config_last.h"
#include "common/link/certs.h"
#include "common/log.h"
#include "common/linux/submitters.h"
#include "plugin/ending.h"
#include "plugin/front/clients.h"
#include "plugin/front/door.h"
#include "plugin/front/front.h"
#include "plugin/front/through.h"
#include "plugin/io/request.h"

/* Requests that work take far less.  A guest's SCSI disk forgives 30 s. */
#define LEAVE_MS 1000

/* A start that goes well takes far less, also where the array is slow. */
#define HOME_MS 4000

/* ---- may it change? ------------------------------------------------------ */

static int
refuse(char *err, size_t len, const char *file, const char *why)
{
    snprintf(err, len, "%s is not applied: %s", file, why);
    log_error("%s", err);
    config_last_refuse(why);
    return -EINVAL;
}

/* What VMs were told when they connected stays true for them. */
static const char *
broken_promise(const struct config_lun *now, const struct config_lun *next,
               const struct config *c)
{
    if (!next)
        return "this LUN's section is missing: restore it, or stop this plugin";
    if (!config_lun_has(next, c->self))
        return "this host is no longer one of this LUN's hosts: stop this "
               "plugin";
    if (next->readonly != now->readonly)
        return "readonly has changed, and connected VMs cannot be notified: "
               "restart this plugin";
    return NULL;
}

/* 1: next is to be taken over; 0: nothing has changed; or -errno. */
static int
look(const struct parameters *p, struct config **next, char *err, size_t len)
{
    const char *file = p->config->file, *broken;
    char why[600];
    enum config_change change;

    *next = config_load(file, stderr);
    if (!*next)
        return refuse(err, len, file, "it has errors: run detourctl check");
    change = config_change(p->config, *next, why, sizeof why);
    broken = broken_promise(p->lun, config_lun(*next, p->lun->name), *next);
    if (change == CONFIG_REFUSED || broken)
        return refuse(err, len, file, broken ? broken : why);
    if (change == CONFIG_APPLIES &&
        !certs_usable(*next, false, why, sizeof why))
        return refuse(err, len, file, why);
    return change == CONFIG_APPLIES;
}

/* ---- one router after the other ------------------------------------------ */

static void
take(struct parameters *p, struct config *c)
{
    p->lun = config_lun(c, p->lun_name);
    p->config = c;
}

static struct router *
start(const struct parameters *p)
{
    const struct router_options opt = {p->config, p->lun, p->client};
    char err[512];
    struct router *r = router_start(&opt, err, sizeof err);

    if (!r)
        log_error("%s", err);
    return r;
}

/* What only the LUN finds wrong, as a secret or a wwid, must not cost VMs the
 * own paths that they had: on a detour, or held, no other reload is taken. */
static bool
comes_home(struct router *r)
{
    static const struct timespec moment = {.tv_nsec = 5000000};
    uint64_t until_ms = clock_ms() + HOME_MS;

    while (router_must_stay(r)) {
        if (clock_ms() >= until_ms)
            return false;
        nanosleep(&moment, NULL);
    }
    return true;
}

/* Behind a shut door.  Returns false when the old configuration is back. */
static bool
replace(struct parameters *p, struct config **next, struct router **r)
{
    struct config *old = p->config;
    bool good;

    /* The peer that was left last may be about to tell of a failed flush. */
    flushes_settle(lun_flushes(router_own_lun(*r)));
    request_reset(NULL);
    clients_leave_lun();
    router_stop(*r);
    take(p, *next);
    *r = start(p);
    good = *r && comes_home(*r);
    if (!good) {
        router_stop(*r);
        take(p, old);
        *r = start(p);
    }
    if (!*r) {
        log_error("lun %s: cannot serve the LUN after the reload: exiting, to "
                  "be restarted",
                  p->lun_name);
        submitters_exit(EXIT_FAILURE);
    }
    request_reset(*r);
    clients_join_lun(lun_flushes(router_own_lun(*r)));
    through_join_lun(lun_flushes(router_own_lun(*r)));
    if (good)
        *next = old;
    return good;
}

/* NULL: done; "": the new configuration does not do; else why not now. */
static const char *
change(struct parameters *p, struct config **next)
{
    struct router *r = door_router();
    const char *why = router_must_stay(r);

    if (why)
        return why;
    if (!ending_hold())
        return "the plugin is stopping";
    if (fronts_leave_lun(LEAVE_MS) && door_shut(LEAVE_MS)) {
        why = router_must_stay(r); /* its route may have moved meanwhile */
        if (!why) {
            log_info("lun %s: %s has changed: reloading", p->lun_name,
                     p->config->file);
            why = replace(p, next, &r) ? NULL : "";
        }
        door_open(r);
    } else {
        why = "requests are in flight or queued: reload again when they have "
              "completed";
    }
    fronts_join_lun(r, p->lun);
    ending_go_on();
    return why;
}

int
reload(struct parameters *p, char *err, size_t len)
{
    struct config *next;
    const char *why;
    int e = look(p, &next, err, len);

    if (e > 0) {
        why = change(p, &next);
        e = !why ? 0 : *why ? -EBUSY : -EINVAL;
        if (e < 0)
            refuse(err, len, p->config->file,
                   *why ? why
                        : "the local paths are not usable with it: see the "
                          "plugin's log");
    }
    if (e == 0) {
        config_last_save(p->config);
        config_last_refuse("");
    }
    config_destroy(next);
    return e;
}
