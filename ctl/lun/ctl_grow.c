/* SPDX-License-Identifier: BSD-3-Clause */
/* detourctl grow: has every host rescan a LUN, and waits for the new size.
 *
 * Answers are those of proxy/share/share_size.h, in an object by host name. */
#include <sys/param.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/link/query.h"
#include "common/printable.h"
#include "ctl/base/commands.h"
#include "ctl/base/ctl_proxies.h"
#include "ctl/system/text.h"
#include "health/judge/fields.h"

#define WAIT_S 120 /* detour-device looks for growth every 20 s */
#define MIB    1048576.0

static void
add_answer(json_t *answers, const char *host, json_t *answer, const char *error)
{
    TEXT *why = text_format("no answer from its proxy: %s", error);

    json_object_set_new(
        answers, host,
        answer ? answer
               : json_pack("{so}", "unable", json_string_nocheck(why)));
}

static json_t *
ask_hosts(const struct config *c, const struct config_lun *l, bool rescan)
{
    struct export_name name = {.ask = rescan ? EXPORT_ASK_RESCAN
                                             : EXPORT_ASK_SIZE};
    FREED struct query *queries = text_array(c->nhosts, sizeof *queries);
    json_t *answers = json_object();
    size_t n = 0;

    snprintf(name.lun, sizeof name.lun, "%s", l->name);
    for (const struct config_host *h = c->hosts; h < c->hosts + c->nhosts; h++)
        if (h != c->self && config_lun_has(l, h))
            queries[n++] =
                (struct query){.host = h, .names = &name, .nnames = 1};
    add_answer(answers, c->self->name, ctl_proxies_ask_own(c, &name),
               "see detourctl status");
    if (n > 0)
        query_ask(c, queries, n);
    for (struct query *q = queries; q < queries + n; q++) {
        add_answer(answers, q->host->name, query_json(q, 0),
                   q->texts ? "its release is too old" : q->error);
        json_decref(q->texts);
    }
    return answers;
}

static double
largest(json_t *answers)
{
    const char *host;
    double size = 0;
    json_t *a;

    json_object_foreach(answers, host, a) {
        size = MAX(size, field_number(a, "size", 0));
        size = MAX(size, field_number(a, "kernel", 0));
    }
    return size;
}

/* Linux resizes an NVMe namespace by itself, so some sizes may be new already. */
static double
smallest(json_t *answers, double size)
{
    const char *host;
    json_t *a;

    json_object_foreach(answers, host, a) {
        double lun = field_number(a, "size", 0);
        double device = field_number(a, "device", 0);

        size = MIN(size, lun > 0 ? lun : size);
        size = MIN(size, device > 0 ? device : size);
    }
    return size;
}

/* What a host still lacks for that size, or "". */
static const char *
lag(const json_t *answer, double size)
{
    double device = field_number(answer, "device", 0);

    if (!field_has(answer, "size"))
        return "no answer from its proxy";
    if (field_true(answer, "rescanning"))
        return "the rescan has not completed: see detourctl paths there";
    if (field_number(answer, "size", 0) < size)
        return "the LUN has its old size there: check the array";
    if (device > 0 && device < size)
        return "detour's block device has its old size: the host is "
               "redirected, or its driver cannot resize a device";
    return "";
}

/* Adds the hosts whose answer has a text under key, unless they are listed. */
static void
add_failures(json_t *failed, json_t *answers, const char *key)
{
    const char *host;
    json_t *a;

    json_object_foreach(answers, host, a)
        if (*field_text(a, key) && !field_has(failed, host))
            json_object_set(failed, host, json_object_get(a, key));
}

static void
print_failures(json_t *failed)
{
    const char *host;
    json_t *why;

    json_object_foreach(failed, host, why) {
        TEXT *line = text_format("%s: %s", host, json_string_value(why));

        printable_make(line);
        puts(line);
    }
}

/* Returns the LUN's size, when each host has it or is in failed. */
static double
await_hosts(const struct ctl *c, const struct config_lun *l, json_t *failed)
{
    uint64_t end_ms = clock_ms() + 1000ULL * (c->wait_s ? c->wait_s : WAIT_S);

    for (;;) {
        json_auto_t *answers = ask_hosts(c->config, l, false);
        json_auto_t *late = json_object();
        double size = largest(answers);
        const char *host;
        json_t *a;

        add_failures(failed, answers, "error");
        json_object_foreach(answers, host, a)
            if (*lag(a, size) && !field_has(failed, host))
                json_object_set_new(late, host, json_string(lag(a, size)));
        if (json_object_size(late) == 0 || clock_ms() >= end_ms) {
            json_object_update(failed, late);
            return size;
        }
        sleep(1);
    }
}

int
ctl_grow(struct ctl *c)
{
    json_auto_t *before = NULL, *started = NULL, *failed = json_object();
    const struct config_lun *l;
    double size;

    if (!(c->config = config_load(c->config_file, stderr)))
        return CTL_CANNOT;
    l = config_lun(c->config, c->lun);
    if (!l || !config_lun_has(l, c->config->self))
        return ctl_fail(c, "this host has no LUN %s", c->lun);
    before = ask_hosts(c->config, l, false);
    if (!c->force)
        add_failures(failed, before, "unable");
    if (json_object_size(failed) > 0) {
        print_failures(failed);
        printf("%s: not rescanned, because a host with the old size cannot "
               "serve the others. Correct that, or use --force.\n",
               l->name);
        return CTL_NOT_AS_WANTED;
    }
    started = ask_hosts(c->config, l, true);
    add_failures(failed, started, "unable");
    size = await_hosts(c, l, failed);
    print_failures(failed);
    if (json_object_size(failed) > 0) {
        printf("%s: do not use any new space yet. Correct that, and run this "
               "command again.\n",
               l->name);
        return CTL_NOT_AS_WANTED;
    }
    if (smallest(before, size) < size)
        printf("%s: %.0f MiB on all hosts (before: %.0f MiB)\n", l->name,
               size / MIB, smallest(before, size) / MIB);
    else
        printf("%s: %.0f MiB on all hosts (they had this size already)\n",
               l->name, size / MIB);
    return CTL_AS_WANTED;
}
