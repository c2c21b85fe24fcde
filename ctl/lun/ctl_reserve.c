/* SPDX-License-Identifier: BSD-3-Clause */
/* detourctl reserve, unreserve and prune.  They talk to the LUN directly; the
 * processes of all hosts see the result when they next read the keys. */
#include "ctl/lun/ctl_reserve.h"

#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/log.h"
#include "lun/paths/configured.h"
#include "ctl/base/ctl_proxies.h"
#include "ctl/lun/release.h"
#include "ctl/system/text.h"
#include "ctl/system/users.h"
#include "health/judge/fields.h"
#include "lun/keys/key.h"
#include "lun/keys/reserve_rule.h"
#include "lun/error_text.h"

/* For logging in, registering and reserving. */
#define LUN_MS 30000
/* A host without reserve = never restores the reservation within this time. */
#define RESTORED_S  3
#define USERS_NAMED 8

/* For hosts that have just started or reloaded to register their paths. */
constexpr unsigned REGISTER_MS = 5000;

struct task {
    struct ctl *ctl;
    struct lun_options opt;
    struct lun *lun;
    struct lun_keys keys;
    bool reserved;
    uint64_t end_ms;
};

int
ctl_reserve_look(struct lun *lun, bool *reserved, struct lun_keys *keys,
                 uint64_t end_ms)
{
    int err = lun_look(lun, reserved, end_ms);

    while (err == -ENOLINK && clock_ms() < end_ms) {
        usleep(50000);
        err = lun_look(lun, reserved, end_ms);
    }
    if (!err)
        lun_get_keys(lun, keys);
    return err;
}

static int
refuse(const struct ctl *c, int result, const char *why)
{
    ctl_fail(c, "%s: %s", c->lun, why);
    return result;
}

static int
fail(const struct ctl *c, int err)
{
    const char *why = lun_error_text(err);

    if (err == -EOPNOTSUPP)
        why = "the device does not support persistent reservations";
    else if (err == -EBUSY)
        why = "it has a reservation of a type that detour cannot use";
    else if (err == -ENOLINK)
        why = "this host has no path to it; run the command on another host";
    return refuse(c, CTL_CANNOT, why);
}

static void
print_hosts(const struct lun_options *opt, uint32_t set)
{
    const char *separator = "";

    for (size_t i = 0; i < opt->nmembers; i++)
        if (set >> i & 1) {
            printf("%s%s", separator, opt->members[i].name);
            separator = ", ";
        }
    printf("\n");
}

static bool
has_direct_users(const struct task *t)
{
    struct users *all = users_create("");
    json_auto_t *users = users_of(all, t->opt.device);
    TEXT *names = text_join(users, USERS_NAMED);

    users_destroy(all);
    if (json_array_size(users) > 0)
        printf("%s: not reserved: in use without detour by %s\nTheir writes "
               "could fail. Move them to detour, or use --force.\n",
               t->opt.name, names);
    return json_array_size(users) > 0;
}

/* returns: a line for each host that has not stopped in order, and may have a path
 * without its key. */
static json_t *
find_unkeyed_hosts(const struct task *t)
{
    const struct config *c = t->ctl->config;
    const struct config_lun *l = config_lun(c, t->ctl->lun);
    struct ctl_proxy proxies[CONFIG_HOSTS_MAX] = {};
    json_t *lines = text_need(json_array());
    size_t n = 0;

    for (size_t i = 0; i < l->nhosts; i++)
        if (key_may_write(t->keys.keys, t->keys.n, t->opt.cluster_number,
                          l->hosts[i]->number))
            proxies[n++].host = l->hosts[i];
    ctl_proxies_ask(c, &t->opt.name, 1, proxies, n);
    for (const struct ctl_proxy *p = proxies; p < proxies + n; p++) {
        json_auto_t *answer = p->answer;
        const json_t *lun = json_array_get(json_object_get(answer, "luns"), 0);
        const char *why = json_string_value(json_object_get(lun, "unkeyed"));

        if (!answer)
            why = "its proxy does not respond";
        else if (!lun || field_true(lun, "refused"))
            why = "its proxy does not serve this LUN";
        if (why)
            json_array_append_new(
                lines, text_need(json_sprintf("%s: %s", p->host->name, why)));
    }
    return lines;
}

static bool
has_unkeyed_paths(const struct task *t)
{
    uint64_t end_ms = clock_ms() + REGISTER_MS;
    json_auto_t *lines = find_unkeyed_hosts(t);

    while (json_array_size(lines) > 0 && clock_ms() < end_ms && ctl_pause(1)) {
        json_decref(lines);
        lines = find_unkeyed_hosts(t);
    }
    if (json_array_size(lines) == 0)
        return false;
    printf("%s: not reserved: a fence could miss a write on a path that has "
           "no key\n",
           t->opt.name);
    for (size_t i = 0; i < json_array_size(lines); i++)
        printf("  %s\n", json_string_value(json_array_get(lines, i)));
    printf("Restore these paths and proxies. If they have been down for ten "
           "minutes, you can use --force.\n");
    return true;
}

static int
reserve(struct task *t)
{
    const char *name = t->opt.name;
    uint32_t missing = reserve_rule_missing(&t->opt, &t->keys);
    struct lun_status st;
    int err;

    if (t->reserved && !release_foreign(&t->keys, t->opt.cluster_number)) {
        printf("%s: already reserved\n", name);
        return CTL_AS_WANTED;
    }
    if (missing && !t->ctl->force) {
        printf("%s: not reserved: these hosts have not registered: ", name);
        print_hosts(&t->opt, missing);
        printf("Start detour there. If they have been down, or have not "
               "written to the LUN, for ten minutes, use --force.\n");
        return CTL_NOT_AS_WANTED;
    }
    if (!t->ctl->force && (has_direct_users(t) || has_unkeyed_paths(t)))
        return CTL_NOT_AS_WANTED;
    err = lun_register(t->lun, clock_ms() + LUN_MS);
    if (err)
        return fail(t->ctl, err);
    lun_get_status(t->lun, &st);
    if (lun_lacks_reservation(&st))
        return refuse(t->ctl, CTL_CANNOT,
                      "its target cannot fence: set fence = drain");
    printf("%s: reserved\n", name);
    if (missing) {
        printf("These hosts cannot write to it until detour runs there: ");
        print_hosts(&t->opt, missing);
    }
    return CTL_AS_WANTED;
}

/* Hosts that have just reloaded may still be registering. */
static int
wait_for_keys(struct task *t)
{
    int err = 0;

    for (unsigned left_s = t->ctl->wait_s; !err && left_s > 0; left_s--) {
        if (!t->reserved || !reserve_rule_missing(&t->opt, &t->keys) ||
            !ctl_pause(1))
            break;
        t->end_ms = clock_ms() + LUN_MS;
        err = ctl_reserve_look(t->lun, &t->reserved, &t->keys, t->end_ms);
    }
    return err;
}

/* CLEAR removes the keys as well; running processes register again. */
static int
unreserve(struct task *t)
{
    int err = wait_for_keys(t);
    uint32_t missing = reserve_rule_missing(&t->opt, &t->keys);

    if (err)
        return fail(t->ctl, err);
    /* A fenced host registers again only when its abandoned writes have ended.
     * Until then nothing but the reservation keeps them off the LUN. */
    if (t->reserved && missing) {
        printf("%s: still reserved: these hosts have no key, and may hold "
               "stale writes: ",
               t->opt.name);
        print_hosts(&t->opt, missing);
        printf("Restore their paths and start detour there, or remove them "
               "from the LUN's hosts if they are powered off.\n");
        return CTL_NOT_AS_WANTED;
    }
    if (t->reserved && release_foreign(&t->keys, t->opt.cluster_number))
        return refuse(t->ctl, CTL_CANNOT,
                      "it has a key of another cluster or program, which "
                      "would be removed as well");
    if (t->reserved) {
        err = lun_register(t->lun, t->end_ms);
        if (err)
            return fail(t->ctl, err);
        err = lun_clear(t->lun, t->end_ms);
        if (err && err != -EBUSY)
            return fail(t->ctl, err);
        lun_release(t->lun); /* this host cannot register again until then */
        ctl_pause(RESTORED_S);
        err = ctl_reserve_look(t->lun, &t->reserved, &t->keys,
                               clock_ms() + LUN_MS);
    }
    if (err)
        return fail(t->ctl, err);
    if (t->reserved)
        return refuse(t->ctl, CTL_NOT_AS_WANTED,
                      "a process has reserved it again: set reserve = never "
                      "on all hosts, and reload their plugins and proxies");
    printf("%s: not reserved: every initiator can write to it\n", t->opt.name);
    return CTL_AS_WANTED;
}

static int
report_reservation(struct task *t)
{
    printf("%s: %s\n", t->opt.name, t->reserved ? "reserved" : "not reserved");
    return t->reserved ? CTL_NOT_AS_WANTED : CTL_AS_WANTED;
}

/* The lowest host number above after that has a key of this cluster, but is not
 * one of the LUN's hosts; or 0. */
static unsigned
next_former_host(const struct task *t, unsigned after)
{
    while ((after = release_next_host(&t->keys, after))) {
        bool member = false;

        for (size_t i = 0; i < t->opt.nmembers; i++)
            member |= t->opt.members[i].number == after;
        if (!member &&
            key_newest(t->keys.keys, t->keys.n, t->opt.cluster_number, after))
            break;
    }
    return after;
}

static int
prune(struct task *t)
{
    unsigned host = next_former_host(t, 0);
    int err;

    if (!host)
        return CTL_AS_WANTED;
    if (!t->reserved)
        return refuse(t->ctl, CTL_NOT_AS_WANTED,
                      "a removed host has a key, but only a reserved LUN can "
                      "fence it: run this again after detourctl reserve");
    err = lun_register(t->lun, t->end_ms);
    for (; !err && host; host = next_former_host(t, host)) {
        err = lun_fence(t->lun, host, clock_ms() + LUN_MS);
        if (!err)
            printf("%s: removed the keys of host number %u\n", t->opt.name,
                   host);
    }
    if (!err) {
        sleep(RESTORED_S);
        err = ctl_reserve_look(t->lun, &t->reserved, &t->keys,
                               clock_ms() + LUN_MS);
    }
    if (err)
        return fail(t->ctl, err);
    if (next_former_host(t, 0))
        return refuse(t->ctl, CTL_NOT_AS_WANTED,
                      "a host that detour.conf does not list has registered "
                      "again: stop detour there, or add the host to the file");
    return CTL_AS_WANTED;
}

static int
run(struct ctl *c, enum lun_reserve mode, int (*act)(struct task *t))
{
    struct task t = {.ctl = c, .end_ms = clock_ms() + LUN_MS};
    const struct config_lun *l;
    int result;

    log_init("detourctl", LOG_LEVEL_ERROR);
    c->config = config_load(c->config_file, stderr);
    if (!c->config)
        return CTL_CANNOT;
    l = config_lun(c->config, c->lun);
    if (!l || !config_lun_has(l, c->config->self))
        return refuse(c, CTL_CANNOT, "this host has no such LUN");
    if (l->fence != CONFIG_FENCE_PR)
        return refuse(c, CTL_CANNOT, "this command needs fence = pr");
    if (mode == LUN_RESERVE_NOW && l->reserve == CONFIG_RESERVE_NEVER)
        return refuse(c, CTL_CANNOT,
                      "it has reserve = never; set auto or manual first");
    if (mode == LUN_RESERVE_NEVER && l->reserve != CONFIG_RESERVE_NEVER)
        return refuse(c, CTL_NOT_AS_WANTED,
                      "first set reserve = never on all hosts, and reload "
                      "their plugins and proxies");
    /* No client's name has an '@'. */
    t.opt = configured_lun(c->config, l, "@reserve");
    t.opt.reserve = mode;
    t.opt.brief = true;
    t.lun = lun_create(&t.opt);
    if (!t.lun)
        return fail(c, -errno);
    result = ctl_reserve_look(t.lun, &t.reserved, &t.keys, t.end_ms);
    result = result ? fail(c, result) : act(&t);
    lun_destroy(t.lun, clock_ms() + 1000);
    return result;
}

int
ctl_reserve(struct ctl *c)
{
    return run(c, LUN_RESERVE_NOW, reserve);
}

int
ctl_unreserve(struct ctl *c)
{
    if (c->dry_run)
        return run(c, LUN_RESERVE_MANUAL, report_reservation);
    return run(c, LUN_RESERVE_NEVER, unreserve);
}

int
ctl_prune(struct ctl *c)
{
    return run(c, LUN_RESERVE_MANUAL, prune);
}
