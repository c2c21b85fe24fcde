/* SPDX-License-Identifier: BSD-3-Clause */
/* Decides whether "detourctl init --undo" may move volumes off detour. */
#include <unistd.h>

#include "ctl/init/init.h"
#include "ctl/system/disk.h"
#include "health/judge/fields.h"

static void
judge_plugin(struct plan *p, const json_t *status, const char *lun)
{
    const char *phase = field_text(json_object_get(status, "route"), "phase");
    const json_t *reservation =
        json_object_get(json_object_get(status, "lun_status"), "reservation");

    if (strcmp(phase, "local") != 0)
        plan_fail(p,
                  "LUN %s: the route is %s, so its active volumes would get "
                  "I/O errors without detour: wait until detourctl status "
                  "shows local",
                  lun, phase);
    /* With reserve = never, only "held" shows what the array still has. */
    if (field_is(reservation, "state", "reserved") ||
        field_true(reservation, "held"))
        text_add(p->notes,
                 "LUN %s is reserved, so direct writes can fail. Remove the "
                 "reservation before you move its volumes: see unreserve in "
                 "detourctl(8).",
                 lun);
}

void
init_check_direct(struct plan *p, const struct config *c, const char *lun)
{
    TEXT *rundir = text_format("%s%s", p->root, c->rundir);
    struct ctl plugins = {.rundir = rundir, .lun = lun};
    size_t answers = 0;

    if (access(rundir, F_OK) == 0 && ctl_gather(&plugins, true, false) == 0)
        for (size_t i = 0; i < plugins.n; i++) {
            if (!field_has(plugins.calls[i].reply, "route"))
                continue;
            judge_plugin(p, plugins.calls[i].reply, lun);
            answers++;
        }
    if (answers == 0 || answers < plugins.n)
        text_add(p->notes,
                 "A plugin of LUN %s does not respond. Before you move its "
                 "volumes, check that this host's paths are up and that no "
                 "peer still has its writes in flight.",
                 lun);
    ctl_forget(&plugins);
}

static unsigned long long
sectors_of(const char *root, const char *disk)
{
    TEXT *size = disk_attribute(root, disk, "size");

    return strtoull(size, NULL, 10);
}

/* Why the LUN's own device cannot take over, or NULL. */
static const char *
obstacle(const char *root, const struct lvm *lvm, const struct lvm_volume *v)
{
    const char *own = v->direct.name;
    TEXT *node = own ? text_format("%s/dev/%s", root, own) : NULL;
    json_auto_t *paths = json_copy(v->direct.paths);
    char uuid[LVM_UUID_SIZE];

    /* This link returns to the LUN's own device. */
    text_add(paths, "/dev/disk/by-id/lvm-pv-uuid-%s", v->uuid);
    if (!own || lvm_label_read(node, uuid) < 0)
        return "cannot be read: check its paths";
    if (strcmp(uuid, v->uuid) != 0)
        return "does not hold that physical volume: check the device in "
               "detour.conf, and map its partitions with kpartx";
    if (sectors_of(root, own) < sectors_of(root, v->detour.name))
        return "is smaller: resize it with multipathd or kpartx -u";
    if (!lvm->devices && !lvm_accepts(lvm, paths))
        return "is rejected by LVM's filter: accept it there";
    return NULL;
}

void
init_check_return(struct plan *p, const struct lvm *lvm,
                  const struct lvm_volume *v)
{
    const char *why = *v->uuid && !p->error ? obstacle(p->root, lvm, v) : NULL;

    if (why && json_array_size(v->detour.active) > 0)
        plan_fail(p, "the active volumes on %s cannot move, because %s %s",
                  v->detour.path, v->direct.path, why);
    else if (why)
        text_add(p->notes,
                 "Without detour, LVM will not find the volumes of %s. That is "
                 "right for a guest's disk. %s %s if the host needs them.",
                 v->detour.path, v->direct.path, why);
}
