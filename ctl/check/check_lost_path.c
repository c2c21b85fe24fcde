/* SPDX-License-Identifier: BSD-3-Clause */
/* What path_fence needs of the transports, and what it costs on an array. */
#include <string.h>

#include "ctl/base/lost_path.h"
#include "ctl/check/check.h"
#include "ctl/system/disk.h"
#include "ctl/system/text.h"
#include "lun/disk/quirk.h"

/* ---- timers -------------------------------------------------------------- */

static bool
is_zero(const struct check *k, const char *path)
{
    TEXT *value = text_line("%s%s", k->sysroot, path);

    return strcmp(value, "0") == 0;
}

static void
check_scsi_timer(struct check *k, const char *path, const char *advice)
{
    if (is_zero(k, path))
        check_add(
            k, CHECK_WARNING, "transport", advice,
            "%s is 0: Linux repeats a lost path's writes at once, so "
            "detour must read the paths' state after each write, which is slow.",
            path);
}

static void
check_scsi_timers(struct check *k, const char *parent)
{
    TEXT *iscsi =
        text_format("/sys/class/iscsi_session/%s/recovery_tmo", parent);
    TEXT *fc =
        text_format("/sys/class/fc_remote_ports/%s/fast_io_fail_tmo", parent);

    check_scsi_timer(k, iscsi,
                     "Set fast_io_fail_tmo in multipath.conf, or "
                     "node.session.timeo.replacement_timeout in iscsid.conf, "
                     "to 5.");
    check_scsi_timer(k, fc, "Set fast_io_fail_tmo in multipath.conf to 5.");
}

/* The packages set it, but lpfc reads its parameters only when it is loaded. */
static void
check_abort_wait(struct check *k, const char *parent)
{
    TEXT *path =
        text_format("/sys/class/scsi_host/%s/lpfc_fcp_wait_abts_rsp", parent);

    if (is_zero(k, path))
        check_named(k, "lpfc-abort", CHECK_WARNING, "transport",
                    "Reboot this host. If this warning stays, copy detour.conf "
                    "from lib/modprobe.d to /etc/modprobe.d, and rebuild the "
                    "initramfs.",
                    "%s is 0: if a link loses frames, Linux can repeat a write "
                    "that the array still holds.",
                    path);
}

/* A PCIe controller has no keep alive timer, and no connection to lose. */
static void
check_keep_alive(struct check *k, const char *parent)
{
    TEXT *path = text_format("/sys/class/nvme/%s/kato", parent);
    TEXT *transport =
        text_line("%s/sys/class/nvme/%s/transport", k->sysroot, parent);

    if (is_zero(k, path) && strcmp(transport, "pcie") != 0)
        check_add(k, CHECK_PROBLEM, "transport",
                  "Connect the controller again with nvme connect "
                  "--keep-alive-tmo=5.",
                  "%s is 0: without a keep alive timeout, the target can keep "
                  "a lost controller's writes indefinitely.",
                  path);
}

/* nvme connect refuses 0, but sysfs of older kernels accepts it. */
static void
check_reconnect_delay(struct check *k, const char *parent)
{
    TEXT *path = text_format("/sys/class/nvme/%s/reconnect_delay", parent);

    if (is_zero(k, path))
        check_add(k, CHECK_PROBLEM, "transport",
                  "Write 10 to that file, and correct the udev rule or script "
                  "that changed it.",
                  "%s is 0: a lost controller can return before detour notices "
                  "that Linux has repeated its writes.",
                  path);
}

void
check_lost_path_timers(struct check *k)
{
    for (size_t i = 0; i < k->nluns; i++) {
        const struct config_lun *l = k->luns[i].config;
        TEXT *top = disk_name(k->sysroot, l->device);
        json_auto_t *parents = json_array();

        if (top && l->path_fence)
            disk_add_parents(parents, k->sysroot, top);
        TEXT_EACH(parent, parents) {
            check_keep_alive(k, parent);
            check_reconnect_delay(k, parent);
            check_abort_wait(k, parent);
            if (l->fence == CONFIG_FENCE_PR)
                check_scsi_timers(k, parent);
        }
    }
}

/* ---- cost ---------------------------------------------------------------- */

static struct lost_path_facts
scsi_facts(const struct check *k, const struct lun_array *a, bool partial_abort)
{
    struct kept_proof proof = kept_read(k->config->statedir, a);
    bool answers_only_resets = proof.drops_nothing && !proof.aborts_answered;

    return (struct lost_path_facts){
        .resets = partial_abort || proof.plain_preempt || answers_only_resets ||
                  quirk_is_tgt(a),
        .drops = quirk_aborts(a, &proof) == QUIRK_ABORTS_DROPPED,
        .serial = quirk_is_scst(a->vendor),
    };
}

void
check_lost_path_cost(struct check *k, const struct config_lun *l,
                     const struct lun_array *a, bool partial_abort)
{
    bool nvme = strcmp(a->vendor, "NVMe") == 0;
    bool fences = l->fence == CONFIG_FENCE_PR;
    const char *cost = nullptr;

    if (!l->path_fence)
        return;
    if (nvme && (!fences || l->nhosts < 2 || quirk_nvme_no_abort(a)))
        cost = lost_path_cost((struct lost_path_facts){.nvme = true});
    else if (!nvme && fences)
        cost = lost_path_cost(scsi_facts(k, a, partial_abort));
    if (cost)
        check_add(k, CHECK_NOTE, l->name, LOST_PATH_OFF ".", "%s, %s.",
                  nvme ? "As no peer can fence this host" : "On this target",
                  cost);
}
