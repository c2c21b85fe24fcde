/* SPDX-License-Identifier: BSD-3-Clause */
/* What will hurt one day: collects the findings of all parts. */
#include "ctl/check/check.h"

#include <stdlib.h>
#include <string.h>

#include "common/log.h"
#include "ctl/base/commands.h"
#include "ctl/base/ctl.h"
#include "ctl/base/ctl_print.h"
#include "ctl/check/accepted.h"
#include "ctl/system/text.h"
#include "ctl/system/users.h"
#include "health/judge/fields.h"
#include "lun/disk/sysfs.h"

/* ---- the configuration --------------------------------------------------- */

typedef struct config *load(const char *file, FILE *errors);

/* A saved finding leaves the host, so it has only the "FILE:LINE" of message. */
static void
add_saved_mistake(struct check *k, const char *file, const char *message)
{
    const char *rest = text_starts(message, file) ? message + strlen(file) : "";
    size_t digits = *rest == ':' ? strspn(rest + 1, "0123456789") : 0;

    check_add(k, CHECK_PROBLEM, "configuration",
              "Run detourctl check on that host. Correct the file, or no "
              "program of detour starts.",
              "%s%.*s has an error.", file, digits ? (int)digits + 1 : 0, rest);
}

/* Each mistake is a finding. */
static struct config *
load_with(struct check *k, load *loader, const char *file)
{
    TEXT *text = NULL;
    char *rest, *line;
    size_t len = 0;
    FILE *errors = text_need(open_memstream(&text, &len));
    struct config *c = loader(file, errors);

    fclose(errors);
    rest = text;
    while ((line = strsep(&rest, "\n")))
        if (*line && !c && k->to_save)
            add_saved_mistake(k, file, line);
        else if (*line)
            check_add(k, c ? CHECK_WARNING : CHECK_PROBLEM, "configuration",
                      c ? "The programs start despite this. See detour.conf(5)."
                        : "Correct the file, or no program of detour starts. "
                          "See detour.conf(5).",
                      "%s", line);
    return c;
}

/* One with mistakes in its files only is good enough to go on: detour-health
 * does not look at those of [self], nor the others at those of [health]. */
static struct config *
load_config(struct check *k, const char *file)
{
    struct config *c = load_with(k, config_load, file);
    struct config *health = load_with(k, config_load_health, file);

    if (!c)
        return health;
    config_destroy(health);
    return c;
}

static const struct part {
    const char *name;
    void (*run)(struct check *k);
    bool before_start; /* it needs no service, certificate or setting of init */
} parts[] = {
    {"layout", check_layout, true},
    {"timers", check_timers, true},
    {"certs", check_certs, false},
    {"multipath", check_multipath, false},
    {"host", check_host, true},
    {"parts", check_parts, false},
    {"units", check_units, false},
    {"networks", check_networks, true},
    {"firewall", check_firewall, false},
    {"devices", check_devices, true},
    {"processes", check_processes, false},
    {"lvm", check_lvm, true},
    {"users", check_users, false},
    {"disks", check_disks, false},
    {"peers", check_peers, false},
};

static void
run_part(struct check *k, const struct part *part)
{
    TEXT *name = text_format("%s-unchecked", part->name);
    TEXT *failure = NULL;
    unsigned failures = sysfs_failures();

    k->part = part->name;
    part->run(k);
    failure = text_take_failure();
    if (!failure && sysfs_failures() != failures)
        failure = text_format("cannot read the block devices in /sys");
    if (!failure)
        return;
    check_incomplete(k);
    check_named(k, name, CHECK_RISK, "check",
                "Run the check as root, and make that path readable.",
                "The check is incomplete: %s.", failure);
}

/* The caller frees the result, which is k->config, and k->luns. */
static struct config *
run_parts(struct check *k, const char *file)
{
    json_auto_t *accepted = NULL;
    TEXT *why = NULL;
    struct config *config;

    k->part = "configuration";
    config = k->dry_run ? load_with(k, config_load_text, file)
                        : load_config(k, file);
    /* /etc/pve is empty while Proxmox VE's cluster file system is stopped. */
    k->blind = !config || (text_exists(k->sysroot, "/etc/pve") &&
                           !text_exists(k->sysroot, "/etc/pve/*"));
    log_init("detourctl", LOG_LEVEL_ERROR);
    if (!config)
        return NULL;
    k->config = config;
    k->luns = text_array(k->config->nluns, sizeof *k->luns);
    for (size_t i = 0; i < k->config->nluns; i++)
        if (config_lun_has(&k->config->luns[i], k->config->self))
            k->luns[k->nluns++].config = &k->config->luns[i];
    k->accepted = accepted = accepted_load(file, &why);
    if (!accepted)
        check_add(k, CHECK_RISK, "configuration", ACCEPTED_ADVICE, "%s", why);
    if (!k->dry_run)
        check_reader(k, file);
    for (size_t i = 0; i < sizeof parts / sizeof *parts; i++)
        if (!k->dry_run || parts[i].before_start)
            run_part(k, &parts[i]);
    k->accepted = NULL;
    return config;
}

/* What is not about one LUN counts as soon as it does for any. */
static enum check_stage
stage_of(const struct check *k, const char *about)
{
    enum check_stage furthest = k->config ? CHECK_ADOPTING : CHECK_ADOPTED;

    for (size_t i = 0; i < k->nluns; i++) {
        if (strcmp(k->luns[i].config->name, about) == 0)
            return k->luns[i].stage;
        if (k->luns[i].stage > furthest)
            furthest = k->luns[i].stage;
    }
    return furthest;
}

json_t *
check_once(const char *config_file, const char *sysroot, const json_t *before)
{
    json_auto_t *incomplete = json_array();
    json_auto_t *to_save = json_array(), *seen = json_object();
    struct check k = {.sysroot = sysroot,
                      .seen = seen,
                      .to_save = to_save,
                      .incomplete = incomplete};
    struct config *config = run_parts(&k, config_file);
    json_t *findings = json_array();

    JSON_EACH(pair, to_save) {
        json_int_t level = json_integer_value(json_array_get(pair, 0));
        json_t *finding = json_array_get(pair, 1);

        if (stage_of(&k, field_text(finding, "about")) >=
            (level == CHECK_BYPASS ? CHECK_ADOPTED : CHECK_SERVED))
            json_array_append(findings, finding);
    }
    /* The configuration is checked in every run. */
    JSON_EACH(old, before)
        if ((k.blind || text_has(incomplete, field_text(old, "part"))) &&
            !field_is(old, "part", "configuration") &&
            !check_has(findings, old))
            json_array_append(findings, old);
    free(k.luns);
    config_destroy(config);
    return findings;
}

json_t *
check_all(const char *config_file, const char *sysroot)
{
    json_auto_t *seen = json_object();
    struct check k = {
        .sysroot = sysroot, .findings = json_array(), .seen = seen};

    config_destroy(run_parts(&k, config_file));
    free(k.luns);
    return k.findings;
}

/* What a set-up has yet to do for each LUN. */
static void
describe_luns(struct check *k)
{
    static const char *const proofs[] = {[KEPT_NEVER] = "untested",
                                         [KEPT_CHANGED] = "changed",
                                         [KEPT_FIT] = "fit",
                                         [KEPT_UNFIT] = "unfit"};
    static const char *const aborts[] = {[QUIRK_ABORTS_UNKNOWN] = "unknown",
                                         [QUIRK_ABORTS_DROPPED] = "dropped",
                                         [QUIRK_ABORTS_ANSWERED] = "answered"};
    struct users *users = users_create(k->sysroot);

    k->described = json_array();
    for (const struct check_lun *l = k->luns; l < k->luns + k->nluns; l++)
        json_array_append_new(k->described,
                              json_pack("{ss ss ss so}", "lun", l->config->name,
                                        "array", proofs[l->proof], "aborts",
                                        aborts[l->aborts], "users",
                                        users_of(users, l->config->device)));
    users_destroy(users);
}

int
ctl_check(struct ctl *c)
{
    json_auto_t *findings = json_array(), *seen = json_object();
    struct check k = {.sysroot = c->sysroot,
                      .dry_run = c->dry_run,
                      .findings = findings,
                      .seen = seen};

    if (c->save && c->dry_run)
        return ctl_fail(c, "--save and --dry-run exclude each other");
    if (c->save)
        return check_save(c);
    c->config = run_parts(&k, c->config_file);
    if (c->dry_run && c->json)
        run_part(&k, &(struct part){"users", describe_luns, true});
    if (c->json)
        ctl_dump(stdout,
                 json_pack("{s:O, s:i, s:i, s:o*}", "findings", findings,
                           "problems", (int)k.problems, "warnings",
                           (int)k.warnings, "luns", k.described),
                 JSON_INDENT(2));
    else
        check_report(&k, stdout);
    free(k.luns);
    return k.problems + k.warnings > 0 ? CTL_NOT_AS_WANTED : CTL_AS_WANTED;
}
