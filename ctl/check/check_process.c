/* SPDX-License-Identifier: BSD-3-Clause */
/* The processes of detour on this host: what they say of themselves. */
#include <string.h>
#include <unistd.h>

#include "ctl/base/ctl.h"
#include "ctl/check/check.h"
#include "ctl/system/lvm.h"
#include "ctl/system/text.h"
#include "health/judge/fields.h"
#include "health/judge/picture.h"
#include "lun/disk/identity.h"
#include "lun/disk/quirk.h"
#include "lun/paths/report.h"

/* Of whom a finding is, and of which LUN. */
struct speaker {
    struct check *k;
    const char *process, *lun;
};

static enum check_stage
stage_by_status(const struct check *k, const char *lun, const json_t *st)
{
    const json_t *r = json_object_get(st, "reservation");

    if (field_has(r, "state"))
        return field_is(r, "state", "reserved") ? CHECK_ADOPTED
                                                : CHECK_ADOPTING;
    return lvm_rules_have(k->sysroot, lun) ? CHECK_ADOPTED : CHECK_SERVED;
}

static struct check_lun *
learn(struct check *k, const char *name, const json_t *st)
{
    for (size_t i = 0; i < k->nluns; i++) {
        struct check_lun *l = &k->luns[i];

        if (strcmp(l->config->name, name) != 0)
            continue;
        if (!l->id[0] && *field_text(st, "id")) {
            field_print(l->id, sizeof l->id, "%s", field_text(st, "id"));
            l->size = (uint64_t)field_number(st, "size", 0);
        }
        if (l->stage == CHECK_ADOPTING)
            l->stage = stage_by_status(k, name, st);
        return l;
    }
    return NULL;
}

static void
judge_identity(const struct speaker *s, const struct check_lun *l,
               const json_t *st)
{
    const char *id = field_text(st, "id");

    if (*id && strcmp(id, l->id) != 0)
        check_add(s->k, CHECK_PROBLEM, s->lun,
                  "The device has become another LUN since the process "
                  "started. Find out why, then restart the process.",
                  "%s uses %s, but the device is %s.", s->process, id, l->id);
    else if (*id && l->config->wwid && !identity_is(l->config->wwid, id))
        check_add(s->k, CHECK_PROBLEM, s->lun, "Correct device or wwid.",
                  "%s has found %s, but wwid is set to %s.", s->process, id,
                  l->config->wwid);
}

/* Over iscsi:// only: check_devices asks a kernel device itself. */
static void
judge_array(const struct speaker *s, const struct check_lun *l,
            const json_t *array)
{
    struct lun_array a = report_read_array(array);

    if (config_lun_is_kernel(l->config) || l->config->fence != CONFIG_FENCE_PR)
        return;
    if (quirk_is_lio(a.vendor, l->id))
        check_add(s->k, CHECK_PROBLEM, s->lun, QUIRK_LIO_ADVICE,
                  QUIRK_LIO_UNFIT);
    else
        check_proof(s->k, l->config, &a);
}

static struct check_lun *
look_at_lun(const struct speaker *s, const json_t *st)
{
    struct check_lun *l = learn(s->k, s->lun, st);

    if (l) {
        judge_identity(s, l, st);
        judge_array(s, l, json_object_get(st, "array"));
    } else {
        check_named(s->k, "removed-lun", CHECK_RISK, s->lun,
                    "Restart the process, or restore the LUN's section.",
                    "%s serves this LUN, but the configuration no longer lists "
                    "it for this host.",
                    s->process);
    }
    return l;
}

/* One finding for each LUN, however many peers and plugins it has. */
static void
judge_peers(const struct speaker *s, struct check_lun *l, const json_t *peers)
{
    bool drain = l->config->fence == CONFIG_FENCE_DRAIN;

    JSON_EACH(peer, peers) {
        l->has_standby |= field_is(peer, "state", "ready");
        if (field_is(peer, "same_lun", "unproven") &&
            field_is(peer, "state", "ready"))
            check_add(
                s->k, CHECK_NOTE, s->lun,
                drain ? "Make sure that no other LUN has this WWID. Some "
                        "arrays give every first LUN the same one."
                      : "Upgrade all hosts to one version. A host verifies "
                        "this by itself once it has a path.",
                "Only the WWID %s shows that the peers have the same LUN.",
                l->id);
    }
}

static void
judge_host(struct check *k, const char *process, const json_t *answer)
{
    if (!field_is(answer, "host", k->config->self->name))
        check_add(k, CHECK_PROBLEM, process, "Restart the process.",
                  "was started as host %s, but this host is %s.",
                  field_text(answer, "host"), k->config->self->name);
}

static void
judge_vhost_disk(const struct speaker *s, const json_t *vhost)
{
    double block_size = field_number(vhost, "block_size", 0);

    if (block_size > 512)
        check_add(s->k, CHECK_NOTE, s->lun,
                  "Attach such an image through the block device.",
                  "Guests see %.0f-byte sectors on this LUN's vhost-user "
                  "disks. An image with 512-byte sectors does not boot.",
                  block_size);
}

static void
look_at(struct check *k, const char *process, const json_t *answer)
{
    const struct speaker plugin = {k, process, field_text(answer, "lun")};
    struct check_lun *l;

    judge_host(k, process, answer);
    if (field_is(answer, "process", "plugin")) {
        l = look_at_lun(&plugin, json_object_get(answer, "lun_status"));
        if (l)
            judge_peers(&plugin, l, json_object_get(answer, "peers"));
        check_partition_filter(k, process, answer);
        judge_vhost_disk(&plugin, json_object_get(answer, "vhost"));
    }
    JSON_EACH(one, json_object_get(answer, "luns")) {
        const struct speaker s = {k, process, field_text(one, "lun")};

        look_at_lun(&s, json_object_get(one, "lun_status"));
    }
}

/* ---- what everybody else is told too ------------------------------------- */

/* One finding for each LUN, so that programs can select by name; check_report
 * joins them again. */
static void
add_causes(struct check *k, const json_t *causes)
{
    json_auto_t *earlier = json_copy(k->findings);

    json_array_clear(k->findings); /* the causes come first */
    JSON_EACH(cause, causes) {
        const json_t *about = json_object_get(cause, "about");

        for (size_t i = 0; field_is(cause, "cause", "bypass") && i < k->nluns;
             i++)
            k->luns[i].bypassed |= text_has(about, k->luns[i].config->name);
        if (field_true(cause, "past"))
            continue;
        /* The other parts find these again. */
        if (text_matches("^(setup|bypass|certificate)$",
                         field_text(cause, "cause")))
            continue;
        JSON_EACH(name, about)
            check_add(k,
                      field_is(cause, "status", "fail") ? CHECK_UNSAVED
                                                        : CHECK_WARNING,
                      json_string_value(name), field_text(cause, "advice"),
                      "%s", field_text(cause, "text"));
    }
    json_array_extend(k->findings, earlier);
}

void
check_processes(struct check *k)
{
    struct ctl c = {.rundir = k->config->rundir, .sysroot = k->sysroot};
    json_auto_t *diagnosis = NULL;

    /* that it is missing was told by check_layout */
    if (access(c.rundir, F_OK) == 0 && ctl_gather(&c, true, true) == 0)
        diagnosis = ctl_diagnose(&c, k->config);
    add_causes(k, json_object_get(diagnosis, "causes"));
    k->blind |= !diagnosis;
    for (size_t i = 0; diagnosis && i < c.n; i++) {
        TEXT *name = picture_name(c.calls[i].socket_path);

        if (name && c.calls[i].status == 200)
            look_at(k, name, c.calls[i].reply);
        else
            k->blind = true;
    }
    ctl_forget(&c);
}
