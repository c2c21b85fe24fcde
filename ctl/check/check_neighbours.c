/* SPDX-License-Identifier: BSD-3-Clause */
/* Does the host's other software see what it saw without detour? */
#include "ctl/check/check.h"
#include "ctl/system/hidden.h"
#include "ctl/system/multipath.h"
#include "ctl/system/pools.h"
#include "ctl/system/text.h"

void
check_pools(struct check *k, const char *lun, const struct lvm_side *own)
{
    json_auto_t *pools = pools_naming(k->sysroot, own->name);

    TEXT_EACH(pool, pools) {
        TEXT *advice = text_format("Run: " POOLS_REMEDY " '%s'", pool);

        check_named(k, "libvirt-pool", CHECK_RISK, lun, advice, POOLS_RISK,
                    pool, own->path);
    }
}

static bool
lvm_sees(const struct lvm *lvm, const struct lvm_volumes *v, const char *path)
{
    for (size_t i = 0; lvm && v->labelled && i < v->n; i++)
        if (strcmp(v->at[i].detour.path, path) == 0)
            return lvm_uses(lvm, &v->at[i].detour);
    return false;
}

/* Without init, rejecting the LUN's own device is how LVM is moved to detour. */
static bool
is_exposed(const struct check *k, const struct hidden_part *part, bool to_lvm)
{
    if (part->unmapped)
        return to_lvm || !part->has_rule;
    return to_lvm &&
           text_exists(k->sysroot, "/etc/{multipath/conf.d,udev/rules.d}/"
                                   "*detour{.conf,-hidden.rules}");
}

json_t *
check_hidden(struct check *k, const struct config_lun *l, const struct lvm *lvm,
             const struct lvm_volumes *v, const json_t *links)
{
    json_auto_t *paths =
        text_glob(k->sysroot, "/dev/detour/%s{,-part*}", l->name);
    bool adopted = lvm_rules_have(k->sysroot, l->name);
    TEXT *why = NULL; /* check_multipath reports it */
    json_auto_t *multipath =
        json_array_size(paths) > 1 ? multipath_files(k->sysroot, &why) : NULL;
    json_t *judged = json_array();
    struct hidden h;

    hidden_init(&h, &(struct hidden_host){k->sysroot, links, multipath, lvm}, l,
                v, adopted);
    TEXT_EACH(path, paths) {
        const struct hidden_part *part = hidden_find(&h, path);
        TEXT *advice = hidden_advice(l->name, path);
        bool exposed = part && is_exposed(k, part, lvm_sees(lvm, v, path));

        if (exposed)
            check_named(k, "guest-disk-exposed", CHECK_RISK, l->name, advice,
                        "%s hides the contents of %s on the LUN's own device "
                        "only. This host can activate a guest's volumes there.",
                        part->unmapped ? "multipath's skip_kpartx"
                                       : "LVM's filter",
                        path);
        if (part && (part->has_rule || (part->unmapped && !adopted)))
            text_add(judged, "%s", path);
    }
    hidden_fini(&h);
    return judged;
}
