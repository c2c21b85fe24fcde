/* SPDX-License-Identifier: BSD-3-Clause */
/* What will hurt one day: collects the findings of all parts. */
#include "ctl/check/check.h"

#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "common/log.h"
#include "ctl/commands.h"
#include "ctl/ctl.h"
#include "ctl/ctl_print.h"
#include "ctl/system/text.h"
#include "health/judge/fields.h"

#define TEXT_MAX 700

static const char *const level_names[] = {
    [CHECK_NOTE] = "note",       [CHECK_WARNING] = "warning",
    [CHECK_RISK] = "warning",    [CHECK_BYPASS] = "warning",
    [CHECK_PROBLEM] = "problem", [CHECK_UNSAVED] = "problem",
};

/* ---- findings ------------------------------------------------------------ */

void
check_add(struct check *k, enum check_level level, const char *about,
          const char *advice, const char *fmt, ...)
{
    char text[TEXT_MAX], whole[TEXT_MAX];
    json_auto_t *finding = NULL;
    TEXT *key = NULL;
    va_list ap;

    va_start(ap, fmt);
    vsnprintf(text, sizeof text, fmt, ap);
    va_end(ap);
    field_print(whole, sizeof whole, "%s", text);
    finding = json_pack("{s:s, s:s, s:s, s:s}", "level", level_names[level],
                        "about", about, "text", whole, "advice", advice);
    ctl_scrub(finding);
    key = text_need(json_dumps(finding, JSON_COMPACT));
    if (json_object_get(k->seen, key))
        return;
    json_object_set_new(k->seen, key, json_true());
    json_array_append(k->findings, finding);
    k->problems += field_is(finding, "level", "problem");
    k->warnings += field_is(finding, "level", "warning");
    if (level == CHECK_RISK || level == CHECK_BYPASS || level == CHECK_PROBLEM)
        json_array_append_new(k->to_save, json_pack("[iO]", level, finding));
}

/* ---- the configuration --------------------------------------------------- */

typedef struct config *load(const char *file, FILE *errors);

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
        if (*line)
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

/* The caller frees the result, which is k->config, and k->luns. */
static struct config *
run_parts(struct check *k, const char *file)
{
    struct config *config = load_config(k, file);

    log_init("detourctl", LOG_LEVEL_ERROR);
    if (!config)
        return NULL;
    k->config = config;
    k->luns = text_array(k->config->nluns, sizeof *k->luns);
    for (size_t i = 0; i < k->config->nluns; i++)
        if (config_lun_has(&k->config->luns[i], k->config->self))
            k->luns[k->nluns++].config = &k->config->luns[i];
    check_layout(k);
    check_reader(k, file);
    check_timers(k);
    check_certs(k);
    check_multipath(k);
    check_host(k);
    check_parts(k);
    check_units(k);
    check_networks(k);
    check_firewall(k);
    check_devices(k);
    check_processes(k);
    check_lvm(k);
    check_users(k);
    check_disks(k);
    check_peers(k);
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
check_once(const char *config_file, const char *sysroot)
{
    json_auto_t *to_save = json_array(), *seen = json_object();
    struct check k = {.sysroot = sysroot, .seen = seen, .to_save = to_save};
    struct config *config = run_parts(&k, config_file);
    json_t *findings = json_array();

    JSON_EACH(pair, to_save) {
        json_int_t level = json_integer_value(json_array_get(pair, 0));
        json_t *finding = json_array_get(pair, 1);

        if (stage_of(&k, field_text(finding, "about")) >=
            (level == CHECK_BYPASS ? CHECK_ADOPTED : CHECK_SERVED))
            json_array_append(findings, finding);
    }
    free(k.luns);
    config_destroy(config);
    return findings;
}

int
ctl_check(struct ctl *c)
{
    json_auto_t *findings = json_array(), *seen = json_object();
    struct check k = {
        .sysroot = c->sysroot, .findings = findings, .seen = seen};

    if (c->save)
        return check_save(c);
    c->config = run_parts(&k, c->config_file);
    if (c->json)
        ctl_dump(stdout,
                 json_pack("{s:O, s:i, s:i}", "findings", findings, "problems",
                           (int)k.problems, "warnings", (int)k.warnings),
                 JSON_INDENT(2));
    else
        check_report(&k, stdout);
    free(k.luns);
    return k.problems + k.warnings > 0 ? CTL_NOT_AS_WANTED : CTL_AS_WANTED;
}
