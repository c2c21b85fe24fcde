/* SPDX-License-Identifier: BSD-3-Clause */
/* What the configuration says although it has no mistakes: times, names,
 * folders, addresses. */
#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "common/listen.h"
#include "ctl/check/check.h"
#include "ctl/system/san.h"
#include "ctl/system/text.h"

/* ---- times --------------------------------------------------------------- */

/* From the last path's death to the second peer's answer, the first one
 * having swallowed the question; common/timers.h tells the terms. */
static unsigned
longest_switch_ms(const struct config_timers *t)
{
    unsigned lost = t->probe_interval + t->probe_timeout;

    if (t->io_timeout > lost)
        lost = t->io_timeout;
    return lost + 2 * t->open_timeout;
}

void
check_timers(struct check *k)
{
    for (size_t i = 0; i < k->nluns; i++) {
        const struct config_lun *l = k->luns[i].config;
        unsigned ms = longest_switch_ms(&l->timers);

        if (ms > CHECK_GUEST_MS)
            check_named(k, "long-timers", CHECK_UNSAVED, l->name,
                        "Lower open_timeout, io_timeout or probe_timeout. The "
                        "defaults give 11 s.",
                        "Failover to a second peer may take %u s. Some guests "
                        "time out after 30 s.",
                        ms / 1000);
        if (l->timers.link_timeout > CHECK_GUEST_MS)
            check_named(
                k, "long-timers", CHECK_UNSAVED, l->name, "Lower link_timeout.",
                "A dead peer is detected after %u s. Some guests time out "
                "after 30 s.",
                l->timers.link_timeout / 1000);
        if (l->timers.queue_limit && l->timers.queue_limit < CHECK_GUEST_MS)
            check_named(
                k, "queue-limit", CHECK_WARNING, l->name,
                "Set queue_limit to 0 (no limit), or above 30s.",
                "Guests get I/O errors after %u ms without access to the "
                "LUN, before their own timeout.",
                l->timers.queue_limit);
    }
    if (k->config->health.redirect_alarm == 0)
        check_add(k, CHECK_NOTE, "health", "Set redirect_alarm in [health].",
                  "redirect_alarm is 0, so /health never fails however long "
                  "I/O stays redirected.");
}

/* ---- names and hosts ----------------------------------------------------- */

/* Kernel names are given in the order of discovery. */
#define KERNEL_NAME "^/dev/(sd[a-z]|dm-[0-9]|nvme[0-9]|vd[a-z])"

static void
check_lun_layout(struct check *k, const struct config_lun *l)
{
    if (text_matches(KERNEL_NAME, l->device) && !l->wwid)
        check_named(
            k, "unstable-device-name", CHECK_RISK, l->name,
            "Use its name in /dev/mapper or /dev/disk/by-id, and set wwid.",
            "%s may be another disk after a reboot.", l->device);
    if (l->nhosts < 2)
        check_named(k, "no-peer", CHECK_RISK, l->name,
                    "List the hosts that share the LUN in its hosts key.",
                    "No other host shares this LUN, so it cannot fail over.");
}

/* ---- folders and addresses ----------------------------------------------- */

static void
check_folder(struct check *k, const char *key, const char *path)
{
    struct stat st;

    if (stat(path, &st) < 0)
        check_add(k, CHECK_PROBLEM, key,
                  "Create the directory. The packaged units do that.", "%s: %s",
                  path, strerror(errno));
    else if (!S_ISDIR(st.st_mode))
        check_add(k, CHECK_PROBLEM, key, "Name a directory.",
                  "%s is not a directory.", path);
    else if (st.st_mode & S_IWOTH)
        check_named(k, "directory-mode", CHECK_PROBLEM, key,
                    "Run chmod o-w on it.", "%s is writable by all users.",
                    path);
}

static void
check_local_disks(struct check *k)
{
    TEXT *state = san_disk_under(k->sysroot, k->config->statedir);
    TEXT *system = san_disk_under(k->sysroot, "/");

    if (state)
        check_named(k, "state-on-san", CHECK_PROBLEM, "statedir",
                    SAN_STATE_ADVICE, SAN_STATE_RISK, k->config->statedir,
                    state);
    else if (system)
        check_named(k, "root-on-san", CHECK_RISK, "system", SAN_STATE_ADVICE,
                    "The root file system is on the SAN (%s). When the paths "
                    "fail, QEMU and detour can hang on it.",
                    system);
    if (san_is_in_memory(k->sysroot, k->config->statedir))
        check_add(k, CHECK_NOTE, "statedir", "Keep statedir on a local disk.",
                  "%s is in memory. After a crash, this host would not know "
                  "which writes to fence, so a stale write is possible.",
                  k->config->statedir);
}

void
check_layout(struct check *k)
{
    const struct config *c = k->config;

    check_folder(k, "rundir", c->rundir);
    check_folder(k, "statedir", c->statedir);
    check_local_disks(k);
    for (size_t i = 0; i < c->self->naddresses; i++)
        if (!listen_is_ours(c->self->addresses[i]))
            check_named(
                k, "missing-address", CHECK_PROBLEM, c->self->name,
                "Correct host in [self], or the address in its [host] section.",
                "The address %s is not on any interface of this host.",
                c->self->addresses[i]);
    if (k->nluns == 0)
        check_named(k, "no-lun", CHECK_WARNING, "luns",
                    "Add the host to the hosts key of a [lun].",
                    "No LUN lists the host %s.", c->self->name);
    for (size_t i = 0; i < k->nluns; i++)
        check_lun_layout(k, k->luns[i].config);
}
