/* SPDX-License-Identifier: BSD-3-Clause */
/* detourctl init: plans all changes, shows them, asks, and applies them. */
#include "ctl/init/init.h"

#include <errno.h>
#include <unistd.h>

#include "ctl/base/commands.h"
#include "ctl/system/cables.h"
#include "ctl/system/corosync.h"
#include "ctl/system/driver.h"
#include "ctl/system/san.h"
#include "health/judge/fields.h"

/* With --undo the arguments name LUNs, and none means all. */
static struct config *
load_for_undo(struct plan *p, const struct ctl *c, const char *file,
              json_t *undone)
{
    struct config *config = config_load_text(file, stderr);

    if (!config) {
        plan_fail(p, "--undo needs a valid %s", file);
        return NULL;
    }
    for (int i = 0; i < c->nargs; i++) {
        if (!config_lun(config, c->args[i]))
            plan_fail(p, "%s has no [lun %s]", file, c->args[i]);
        text_add(undone, "%s", c->args[i]);
    }
    for (size_t i = 0; c->nargs == 0 && i < config->nluns; i++)
        text_add(undone, "%s", config->luns[i].name);
    return config;
}

static void
note_certificate(struct plan *p, const struct config *config)
{
    TEXT *path = text_format("%s%s", p->root, config->cert ? config->cert : "");

    if (config->cert && access(path, F_OK) < 0)
        text_add(p->notes,
                 "%s is missing. Create this host's certificate with "
                 "detour-pki(8) before you start detour.",
                 config->cert);
}

static void
note_corosync(struct plan *p, const struct config *config)
{
    const char *address = corosync_shared_address(p->root, config);

    if (address)
        text_add(p->notes, COROSYNC_RISK " " COROSYNC_ADVICE, address);
}

static void
note_san(struct plan *p, const struct config *config)
{
    TEXT *disk = san_disk_under(p->root, config->statedir);

    if (disk)
        text_add(p->notes, SAN_STATE_RISK " " SAN_STATE_ADVICE,
                 config->statedir, disk);
    for (size_t i = 0; i < config->nluns; i++) {
        TEXT *ports = NULL;
        int shared;

        if (!config_lun_has(&config->luns[i], config->self))
            continue;
        shared = cables_shared(p->root, config, &config->luns[i], &ports);
        if (shared == CABLES_SHARED)
            text_add(p->notes, CABLES_RISK " " CABLES_ADVICE, ports);
        else if (shared == CABLES_UNKNOWN)
            text_add(p->notes, CABLES_UNKNOWN_RISK " " CABLES_UNKNOWN_ADVICE,
                     ports);
    }
}

static void
make_plan(struct plan *p, const struct ctl *c)
{
    TEXT *file =
        text_format("%s%s", c->config_named ? "" : p->root, c->config_file);
    json_auto_t *undone = json_array();
    TEXT *unread = NULL;
    TEXT *unread_for_notes = NULL;
    struct config *config =
        c->undo ? load_for_undo(p, c, file, undone) : init_config(p, c, file);

    if (!config)
        return;
    for (size_t i = 0; i < config->nluns; i++)
        if (config_lun_has(&config->luns[i], config->self) &&
            !text_has(undone, config->luns[i].name))
            init_check_lun(p, &config->luns[i], c->undo);
    if (!p->error)
        init_multipath(p, config, undone);
    if (!p->error)
        init_lvm(p, config, undone);
    if ((unread = text_take_failure()))
        plan_fail(p, "%s", unread);
    if (!c->undo) {
        note_certificate(p, config);
        note_corosync(p, config);
        note_san(p, config);
        if (driver_is_slower(p->root, config))
            text_add(p->notes, DRIVER_SLOWER " " DRIVER_ADVICE);
    }
    if ((unread_for_notes = text_take_failure()))
        text_add(p->notes, "Not everything was checked: %s.", unread_for_notes);
    config_destroy(config);
}

static int
print_json(struct plan *p, bool applied)
{
    JSON_EACH(file, p->files) {
        json_object_del(file, "text");
        json_object_del(file, "old");
    }
    return ctl_dump(stdout,
                    json_pack("{sb sb sO sO sO sO}", "changes", plan_changes(p),
                              "applied", applied, "files", p->files, "commands",
                              p->commands, "next", p->next, "notes", p->notes),
                    JSON_INDENT(2));
}

/* The tools read the new files.  Whatever is still to do has not taken effect.
 */
static bool
verify(struct plan *p, const struct ctl *c)
{
    struct plan again;

    if (plan_init(&again, p->root))
        make_plan(&again, c);
    if (again.error)
        plan_fail(p, "the changes were applied, but %s", again.error);
    else if (json_array_size(again.files) > 0)
        plan_fail(p, "the changes were applied, but %s needs further ones",
                  field_text(json_array_get(again.files, 0), "path"));
    else if (plan_changes(&again))
        plan_fail(p, "the changes were applied, but lvmdevices had no effect");
    plan_fini(&again);
    return !p->error;
}

static int
carry_out(struct plan *p, const struct ctl *c)
{
    bool wanted = plan_changes(p) && !c->dry_run, applied;

    if (!c->json)
        plan_show(p, stdout);
    if (wanted && !c->json && !c->yes)
        TEXT_EACH(note, p->notes)
            puts(note);
    fflush(stdout);
    applied = wanted && ctl_confirm(c, "Apply these changes?", "apply") &&
              plan_apply(p) && verify(p, c);
    if (p->error)
        plan_revert(p);
    if (p->error || (c->json && print_json(p, applied) < 0))
        return CTL_CANNOT;
    if (wanted && !applied)
        return CTL_NOT_AS_WANTED;
    if (!c->json) {
        puts(applied           ? "The changes were applied."
             : plan_changes(p) ? "Dry run: nothing was changed."
                               : "Nothing to change.");
        plan_show_rest(p, stdout);
    }
    return CTL_AS_WANTED;
}

int
ctl_init(struct ctl *c)
{
    int result = CTL_CANNOT;
    struct plan p;

    if (plan_init(&p, c->sysroot)) {
        if (c->yes && c->dry_run)
            plan_fail(&p, "--yes and --dry-run exclude each other");
        else if (*p.root && access(p.root, X_OK) < 0)
            plan_fail(&p, "--sysroot %s: %s", p.root, strerror(errno));
        else
            make_plan(&p, c);
    }
    if (!p.error)
        result = carry_out(&p, c);
    if (p.error)
        fprintf(stderr, "detourctl: init: %s\n", p.error);
    plan_fini(&p);
    return result;
}
