/* SPDX-License-Identifier: BSD-3-Clause */
/* Which devices LVM uses, according to LVM's own tools.
 *
 * A physical volume on a LUN shows twice: on the LUN's own device, and on
 * /dev/detour/LUN.  LVM has to use the second and ignore the first. */
#ifndef DETOUR_CTL_SYSTEM_LVM_H
#define DETOUR_CTL_SYSTEM_LVM_H

#include <jansson.h>
#include <stdbool.h>

#include "common/config/config.h"

struct lvm {
    json_t *settings; /* those of devices { } that the files set, merged */
    json_t *all;      /* the same with LVM's defaults */
    char *devices;    /* the devices file; NULL: none is in use */
    json_t *scan;     /* kernel name: volume group; NULL without lvm_scan */
};

/* One of the two devices that show a physical volume. */
struct lvm_side {
    char *name;     /* the kernel's; NULL: the device is missing */
    char *path;     /* the one to show and to give to LVM */
    json_t *paths;  /* all that lead to it */
    char *id;       /* its device-mapper UUID, or "" */
    json_t *active; /* volume groups with volumes that are active on it */
};

struct lvm_volume {
    struct lvm_side direct, detour;
};

struct lvm_volumes {
    struct lvm_volume *at;
    size_t n;
};

/* lvm_init - read the configuration in dir through "lvm config".
 *
 * errors:  those of tool_run, and *why is one line, which the caller frees
 * owns:    lvm_fini in any case
 */
int lvm_init(struct lvm *l, const char *dir, char **why);
void lvm_fini(struct lvm *l);

/* lvm_scan - ask "lvm pvs" about this host's devices, without taking a lock.
 *
 * If that fails or hangs, lvm_uses goes on judging by the configuration.
 */
void lvm_scan(struct lvm *l);

/* lvm_filter - the patterns of "filter" or "global_filter", as a new list. */
json_t *lvm_filter(const struct lvm *l, const char *key);

/* lvm_passes - does a device with these paths pass a list of patterns?
 *
 * source:  lvm.conf(5), devices/filter: it passes if any of its paths first
 *          matches an "a" pattern, or if none first matches an "r" pattern
 */
bool lvm_passes(const json_t *patterns, const json_t *paths);

/* lvm_uses - does LVM see the physical volume on that side? */
bool lvm_uses(const struct lvm *l, const struct lvm_side *s);

/* lvm_volumes_init - the physical volumes that udev has found on
 * /dev/detour/LUN and its partitions; none while that device is missing.
 *
 * links is the result of disk_links(root).
 */
void lvm_volumes_init(struct lvm_volumes *v, const char *root,
                      const json_t *links, const struct config_lun *lun);
void lvm_volumes_fini(struct lvm_volumes *v);

/* lvm_initramfs_command - what rebuilds the initramfs with its copy of
 * /etc/lvm, as an argv; NULL if this host has no such initramfs. */
const char *const *lvm_initramfs_command(const char *root);

/* lvm_initramfs_activates_all - does dracut activate every volume group that it
 * finds?  It ignores the devices file.
 *
 * source:  dracut.cmdline(7): rd.auto, rd.lvm, rd.lvm.vg, rd.lvm.lv
 */
bool lvm_initramfs_activates_all(const char *root);

#define LVM_RD_AUTO_RISK                                                       \
    "With rd.auto, the initramfs activates volume groups on the multipath "    \
    "device, without failover."
#define LVM_RD_AUTO_ADVICE                                                     \
    "Add rd.lvm.vg=GROUP for this host's own volume group to the kernel's "    \
    "command line, or rd.lvm=0 if it has none."

#endif
