/* SPDX-License-Identifier: BSD-3-Clause */
/* detourctl release: gives a LUN back, so that it can be written to without
 * detour.
 *
 * The keys stay on the LUN when detour's processes end, and with them the
 * reservation: whatever is still under way of a host must find that its key is
 * gone.  So each host that has one is fenced first, and then all is cleared.
 */
#include "ctl/base/commands.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/clock.h"
#include "common/log.h"
#include "ctl/system/text.h"
#include "lun/paths/configured.h"
#include "ctl/show/ctl_cluster.h"
#include "ctl/lun/ctl_reserve.h"
#include "ctl/base/ctl_proxies.h"
#include "ctl/base/ctl_routes.h"
#include "health/judge/fields.h"
#include "health/judge/judge.h"
#include "ctl/lun/release.h"
#include "lun/keys/epoch.h"
#include "common/file/hostlock.h"
#include "lun/keys/reserve_file.h"
#include "lun/lun.h"
#include "lun/error_text.h"

/* A process that has just ended is told as running for so long: picture.h. */
#define USERS_S 10
/* Logging in, and waiting for what a killed process has left. */
#define LUN_MS 30000
/* Somebody who was not seen registers anew at once. */
#define AGAIN_S 3

struct leave {
    struct ctl *ctl;
    const struct config_lun *lun;
    bool off[CONFIG_HOSTS_MAX]; /* as the configuration's hosts */
};

/* ---- who uses it --------------------------------------------------------- */

/* This host's are asked themselves: its detour-health may be off as well. */
static int
own_users(struct leave *l)
{
    struct ctl *c = l->ctl;

    if (ctl_gather(c, true, true) < 0)
        return -1;
    for (size_t i = 0; i < c->n; i++)
        printf("%s: %s is running here%s\n", c->config->self->name,
               basename(c->calls[i].socket_path),
               c->calls[i].status == 200 ? ": stop and disable it"
                                         : ", or was killed: stop and disable "
                                           "it, and remove that socket");
    return (int)c->n;
}

/* Returns whether no proxy serves the LUN. */
static bool
no_proxy_serves(const struct leave *l)
{
    const struct config *c = l->ctl->config;
    struct ctl_proxy proxies[CONFIG_HOSTS_MAX] = {0};
    const char *name = l->lun->name;
    size_t n = 0;
    bool none = true;

    for (size_t i = 0; i < l->lun->nhosts; i++)
        if (l->lun->hosts[i] != c->self)
            proxies[n++].host = l->lun->hosts[i];
    ctl_proxies_ask(c, &name, 1, proxies, n);
    for (size_t i = 0; i < n; i++) {
        const json_t *luns = json_object_get(proxies[i].answer, "luns");

        if (json_array_size(luns) > 0) {
            printf("%s: its proxy serves the LUN: stop and disable it there\n",
                   proxies[i].host->name);
            none = false;
        }
        json_decref(proxies[i].answer);
    }
    return none;
}

/* Returns whether there is nobody. */
static bool
is_unused(struct leave *l)
{
    const struct config *c = l->ctl->config;
    json_auto_t *users = NULL;
    uint64_t end_ms = clock_ms() + USERS_S * UINT64_C(1000);
    char why[200];
    int own = own_users(l);

    ctl_hold_signals();
    if (judge_too_large(c, 0, why, sizeof why))
        own = ctl_fail(l->ctl, "%s", why);
    if (own != 0 || !no_proxy_serves(l))
        return false;
    do {
        json_auto_t *cluster = ctl_cluster_ask(c, NULL);
        json_auto_t *routes = ctl_routes_of_lun(c, l->lun);

        json_decref(users);
        users = release_users(c, l->lun, routes, cluster, l->off);
    } while (json_array_size(users) > 0 && clock_ms() < end_ms && ctl_pause(1));
    JSON_EACH(user, users)
        printf("%s: %s: %s\n", field_text(user, "host"),
               field_text(user, "reason"), field_text(user, "advice"));
    return json_array_size(users) == 0;
}

/* ---- the LUN ------------------------------------------------------------- */

/* With a new key: the last one may be of sessions that are gone. */
static int
register_anew(const struct leave *l, struct lun *lun, uint64_t end_ms)
{
    const char *name = l->lun->name;
    bool held = false;
    int err;

    if (!epoch_next(l->ctl->config->statedir, name))
        return -errno;
    err = lun_register(lun, end_ms);
    if (err == -ETIMEDOUT)
        hostlock_held(l->ctl->config->rundir, &name, 1, &held);
    return held ? -EINPROGRESS : err;
}

static int
fence_others(const struct leave *l, struct lun *lun, const struct lun_keys *k,
             uint64_t end_ms)
{
    unsigned own = l->ctl->config->self->number, host = 0;
    int err = 0;

    while (!err && (host = release_next_host(k, host)))
        if (host != own)
            err = lun_fence(lun, host, end_ms);
    return err;
}

static int
clear(const struct leave *l, struct lun *lun, struct lun_keys *keys)
{
    uint64_t end_ms = clock_ms() + LUN_MS;
    bool reserved;
    int err = ctl_reserve_look(lun, &reserved, keys, end_ms);

    if (err == -EOPNOTSUPP) /* no device for reservations: there is none */
        return 0;
    if (err || (keys->n == 0 && !reserved))
        return err;
    if (release_foreign(keys, l->ctl->config->cluster_number))
        return -EEXIST;
    err = register_anew(l, lun, end_ms);
    if (err)
        return err;
    err = reserved ? fence_others(l, lun, keys, end_ms) : 0;
    /* LIO blocks a session whose predecessor's key was removed.  The registration
     * after a conflict ends that: KEY_UNBLOCK. */
    if (err == -EBADE)
        err = register_anew(l, lun, end_ms)
                  ?: fence_others(l, lun, keys, end_ms);
    if (!err || err == -EPERM) /* the target cannot fence */
        err = lun_clear(lun, end_ms);
    return err == -EBUSY ? -ENOTEMPTY : err;
}

static int
give_back(const struct leave *l, struct lun *lun)
{
    const struct ctl *c = l->ctl;
    struct lun_keys keys = {0};
    int err = clear(l, lun, &keys);
    bool reserved = false;

    if (!err && keys.n > 0) {
        ctl_pause(AGAIN_S);
        err = ctl_reserve_look(lun, &reserved, &keys, clock_ms() + LUN_MS);
        if (!err && (keys.n > 0 || reserved))
            err = -ENOTEMPTY;
    }
    if (err == -EEXIST)
        return ctl_fail(
            c,
            "%s: the key %016" PRIx64
            " belongs to another cluster or initiator, which would lose "
            "its registration",
            c->lun, release_foreign(&keys, c->config->cluster_number));
    if (err == -EBUSY)
        return ctl_fail(c, "%s: another initiator holds the reservation",
                        c->lun);
    if (err == -EAGAIN)
        return ctl_fail(c, "%s: cannot register or fence just now: try again",
                        c->lun);
    if (err == -ENOTEMPTY)
        return ctl_fail(c,
                        "%s: host %u has registered again; stop detour there",
                        c->lun, release_next_host(&keys, 0));
    if (err == -EINPROGRESS)
        return ctl_fail(c,
                        "%s: a process of this host has exited with writes in "
                        "flight; restore the paths and try again",
                        c->lun);
    if (err)
        return ctl_fail(c, "%s: %s", c->lun, lun_error_text(err));
    printf("%s: released; it has no keys and no reservation, and is "
           "writable without detour\n",
           c->lun);
    return CTL_AS_WANTED;
}

static int
list_keys(const struct ctl *c, struct lun *lun)
{
    struct lun_keys keys = {0};
    bool reserved = false;
    int err = ctl_reserve_look(lun, &reserved, &keys, clock_ms() + LUN_MS);

    if (err && err != -EOPNOTSUPP) /* without reservations there are none */
        return ctl_fail(c, "%s: %s", c->lun, lun_error_text(err));
    printf("%s: %s\n", c->lun, reserved ? "reserved" : "not reserved");
    for (size_t i = 0; i < keys.n; i++)
        printf("%s: key %016" PRIx64 "\n", c->lun, keys.keys[i]);
    return reserved || keys.n > 0 ? CTL_NOT_AS_WANTED : CTL_AS_WANTED;
}

static int
leave(struct leave *l)
{
    const bool dry_run = l->ctl->dry_run;
    struct lun_options opt = configured_lun(l->ctl->config, l->lun, "release");
    struct lun *lun;
    int result;

    if (!dry_run && !is_unused(l)) {
        printf("%s: not released\n", l->lun->name);
        return CTL_NOT_AS_WANTED;
    }
    opt.brief = true;
    opt.fence = LUN_FENCE_PR; /* there may be keys of an earlier time */
    /* Others may write to a LUN that is not reserved: it must stay so. */
    opt.reserve = LUN_RESERVE_MANUAL;
    if (!dry_run)
        (void)reserve_file_remove(opt.statedir, opt.name);
    lun = lun_create(&opt);
    if (!lun)
        return ctl_fail(l->ctl, "%s: %s", l->lun->name, strerror(errno));
    result = dry_run ? list_keys(l->ctl, lun) : give_back(l, lun);
    lun_destroy(lun, clock_ms() + 1000);
    if (dry_run || result != CTL_AS_WANTED)
        return result;
    (void)reserve_file_remove(opt.statedir, opt.name);
    if (l->lun->nhosts > 1)
        printf("Before detour starts again on other hosts, remove "
               "%s/%s@.reserved there.\n",
               opt.statedir, opt.name);
    return result;
}

/* ---- the command --------------------------------------------------------- */

int
ctl_release(struct ctl *c)
{
    struct leave l = {.ctl = c};

    log_init("detourctl", LOG_LEVEL_ERROR);
    c->config = config_load(c->config_file, stderr);
    if (!c->config)
        return CTL_CANNOT;
    c->rundir = text_format("%s", c->config->rundir);
    l.lun = config_lun(c->config, c->lun);
    if (!l.lun || !config_lun_has(l.lun, c->config->self))
        return ctl_fail(c, "%s: not a LUN of this host", c->lun);
    for (int i = 1; i < c->nargs; i++) {
        const struct config_host *h = config_host(c->config, c->args[i]);

        if (!h || h == c->config->self)
            return ctl_fail(c, "%s: not another host of the configuration",
                            c->args[i]);
        l.off[h - c->config->hosts] = true;
    }
    return leave(&l);
}
