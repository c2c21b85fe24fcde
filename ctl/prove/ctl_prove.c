/* SPDX-License-Identifier: BSD-3-Clause */
/* detourctl prove: has an array prove itself, and prints what it found. */
#include "ctl/base/commands.h"

#include <inttypes.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include <jansson.h>

#include "common/log.h"
#include "ctl/prove/in_use.h"
#include "ctl/prove/prove.h"
#include "ctl/system/text.h"
#include "lun/disk/kept.h"

#define INITIATOR "iqn.2026-11.detour:prove"

static const char *const outcomes[] = {"pass", "note", "fail", "skip"};

struct report {
    const struct ctl *ctl;
    struct lun_array met;
    json_t *array, *rules;
    bool partial_abort, incomplete;
    unsigned seen;
    char untested[PROVE_TEXT]; /* the first such rule, and why */
    struct prove_advice next;
    unsigned count[sizeof(outcomes) / sizeof(outcomes[0])];
};

static bool
met(void *opaque, const struct prove_array *a, char why[PROVE_TEXT])
{
    const struct lun_array *names = &a->names;
    struct report *r = opaque;

    r->met = *names;
    if (!r->ctl->json)
        printf("%s %s, revision %s; %" PRIu64 " MiB, %zu path%s\n",
               names->vendor, names->product, names->revision, a->size >> 20,
               a->paths, a->paths == 1 ? "" : "s");
    r->array =
        json_pack("{s:s, s:s, s:s, s:I, s:I}", "vendor", names->vendor,
                  "product", names->product, "revision", names->revision,
                  "size", (json_int_t)a->size, "paths", (json_int_t)a->paths);
    return !in_use(r->ctl, r->ctl->args[0], a->id, why);
}

static void
found(void *opaque, const struct prove_finding *f)
{
    struct report *r = opaque;

    r->count[f->outcome]++;
    if (f->incomplete && !r->incomplete)
        snprintf(r->untested, PROVE_TEXT, "the rule %.20s was %.360s", f->rule,
                 f->text);
    r->incomplete = f->incomplete;
    r->seen = f->seen;
    r->partial_abort = f->partial_abort;
    if (r->ctl->json) {
        json_array_append_new(
            r->rules, json_pack("{s:s, s:s, s:s, s:s?, s:s?}", "rule", f->rule,
                                "result", outcomes[f->outcome], "text", f->text,
                                "detour", f->detour, "array", f->array));
        return;
    }
    printf("%s: %s: %s\n", outcomes[f->outcome], f->rule, f->text);
    if (f->detour)
        printf("    detour: %s\n", f->detour);
    if (f->array)
        printf("    array: %s\n", f->array);
    fflush(stdout);
}

/* ---- the end ------------------------------------------------------------- */

static int
print_end(struct report *r, bool done, const char *why)
{
    const char *word = r->count[PROVE_FAIL] > 0 ? "unfit"
                       : done                   ? "fit"
                                                : "unknown";
    TEXT *next =
        text_format("%s, then run: detourctl prove %s", r->next.first,
                    r->next.device[0] ? r->next.device : r->ctl->args[0]);

    if (r->ctl->json) {
        ctl_dump(stdout,
                 json_pack("{s:s, s:s?, s:o?, s:O?, s:O}", "verdict", word,
                           "reason", done ? NULL : why, "next",
                           done ? NULL : json_string(next), "array", r->array,
                           "rules", r->rules),
                 JSON_INDENT(2));
    } else {
        if (!done)
            printf("prove: %s\nprove: next: %s\n", why, next);
        printf("prove: %s: %u failed, %u note%s, %u passed\n", word,
               r->count[PROVE_FAIL], r->count[PROVE_NOTE],
               r->count[PROVE_NOTE] == 1 ? "" : "s", r->count[PROVE_PASS]);
    }
    if (!done)
        return CTL_CANNOT;
    return r->count[PROVE_FAIL] > 0 ? CTL_NOT_AS_WANTED : CTL_AS_WANTED;
}

/* For this host, and those that have a copy.  Returns false if the state
 * directory refuses it. */
static bool
keep(const struct ctl *c, const struct report *r)
{
    const char *dir = c->config ? c->config->statedir : NULL;
    enum kept_abort aborts =
        r->partial_abort ? KEPT_ABORT_PARTIAL : KEPT_ABORT_USUAL;
    int err = dir ? kept_write(dir, &r->met,
                               r->count[PROVE_FAIL] == 0 && !r->incomplete,
                               aborts | r->seen)
                  : 0;

    if (err)
        ctl_fail(c, "%s/" KEPT_FILE ": %s", dir, strerror(-err));
    else if (dir && !r->ctl->json)
        printf("prove: result saved in %s/" KEPT_FILE
               ": copy it to the other hosts%s\n",
               dir,
               r->partial_abort
                   ? " before they use this array, or they send no "
                     "LUN RESETs"
                   : "");
    if (r->partial_abort && (err || !dir))
        fputs("detourctl: prove: the result was not saved, so no host sends "
              "the LUN RESETs that this array needs; run the command as root "
              "on a host with detour.conf\n",
              stderr);
    return !err;
}

/* ---- the command --------------------------------------------------------- */

/* An array knows its hosts by name: ours is as the configuration has it. */
static bool
log_in_as(struct ctl *c, struct lun_options *opt)
{
    const struct config_lun *l = NULL;

    if (c->config_named || c->lun || access(c->config_file, F_OK) == 0 ||
        errno != ENOENT) {
        c->config = config_load_text(c->config_file, stderr);
        if (!c->config)
            return false;
    }
    for (size_t i = 0; c->config && i < c->config->nluns; i++)
        if (c->lun ? strcmp(c->config->luns[i].name, c->lun) == 0
                   : !l && c->config->luns[i].initiator)
            l = &c->config->luns[i];
    if (c->lun && !l) {
        ctl_fail(c, "%s has no LUN %s", c->config_file, c->lun);
        return false;
    }
    if (l) {
        opt->initiator = l->initiator;
        opt->chap_user = l->chap_user;
        opt->chap_secret_file = l->chap_secret_file;
    }
    if (!opt->initiator)
        opt->initiator = INITIATOR;
    return true;
}

int
ctl_prove(struct ctl *c)
{
    json_auto_t *rules = json_array();
    struct report r = {.ctl = c, .rules = rules};
    struct prove_options opt = {.lun = {.name = "prove", .device = c->args[0]},
                                .overwrite = c->overwrite,
                                .met = met,
                                .found = found,
                                .opaque = &r};
    char why[PROVE_TEXT] = "";
    bool done, kept, unproven;
    int result;

    log_init("detourctl", LOG_LEVEL_ERROR);
    if (!log_in_as(c, &opt.lun))
        return CTL_CANNOT;
    opt.stop_fd = signalfd(-1, ctl_hold_signals(), SFD_CLOEXEC | SFD_NONBLOCK);
    done = prove_run(&opt, why, &r.next) == 0;
    unproven = done && r.incomplete && r.count[PROVE_FAIL] == 0;
    if (unproven)
        memcpy(why, r.untested, sizeof why);
    /* A stale write is recorded in any case, because hosts must act on it. */
    kept = !done || (unproven && !r.partial_abort) || keep(c, &r);
    result = print_end(&r, done && !unproven, why);
    if (!kept && result == CTL_AS_WANTED)
        result = CTL_CANNOT;
    if (opt.stop_fd >= 0)
        close(opt.stop_fd);
    json_decref(r.array);
    return result;
}
