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
#include "ctl/system/lvm_label.h"

/* Written by init.  It sorts after the rules that probe a device, and before
 * 69-lvm.rules. */
#define LVM_RULES_FILE "/etc/udev/rules.d/68-detour-lvm.rules"

/* The end of a udev rule that keeps a device from LVM's autoactivation. */
#define LVM_RULE_IS_PV "ENV{ID_FS_TYPE}==\"LVM2_member\", "
#define LVM_RULE_HIDE  LVM_RULE_IS_PV "ENV{ID_FS_TYPE}=\"detour_member\"\n"

struct lvm {
    json_t *settings; /* those of devices { } that the files set, merged */
    json_t *all;      /* the same with LVM's defaults */
    char *devices;    /* the devices file; NULL: none is in use */
    json_t *scan;     /* a result of lvm_scan for lvm_uses; or NULL */
};

/* One of the two devices that show a physical volume. */
struct lvm_side {
    char *name;     /* the kernel's; NULL: the device is missing */
    char *path;     /* the one to show and to give to LVM */
    json_t *paths;  /* all that lead to it */
    char *id;       /* its device-mapper UUID, or "" */
    json_t *active; /* volume groups with volumes that are active on it */
    bool labelled;  /* it is a physical volume already */
};

struct lvm_volume {
    struct lvm_side direct, detour;
    char uuid[LVM_UUID_SIZE]; /* "": not a physical volume yet */
};

struct lvm_volumes {
    struct lvm_volume *at;
    size_t n;
    bool labelled; /* all of them are physical volumes; else none is */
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
 * dir holds the configuration; NULL is the host's own.
 *
 * returns: a new object with {pv_name, pv_uuid, vg_name} for the kernel name of
 *          each physical volume; NULL if LVM fails or hangs
 */
json_t *lvm_scan(const char *dir);

/* lvm_filter - the patterns of "filter" or "global_filter", as a new list. */
json_t *lvm_filter(const struct lvm *l, const char *key);

/* lvm_passes - does a device with these paths pass a list of patterns?
 *
 * source:  lvm.conf(5), devices/filter: it passes if any of its paths first
 *          matches an "a" pattern, or if none first matches an "r" pattern
 */
bool lvm_passes(const json_t *patterns, const json_t *paths);

/* lvm_searched - those of the paths that are in the directories of
 * devices/scan, as a new list.  LVM knows a device by no other. */
json_t *lvm_searched(const struct lvm *l, const json_t *paths);

/* lvm_accepts - does LVM find a device with these paths, and do both filters
 * pass it? */
bool lvm_accepts(const struct lvm *l, const json_t *paths);

/* lvm_uses - does LVM see a physical volume on that side, or would it? */
bool lvm_uses(const struct lvm *l, const struct lvm_side *s);

/* lvm_volumes_init - the physical volumes on /dev/detour/LUN and its
 * partitions.  If there is none, all of these devices, since each can become
 * one.  Nothing while the device is missing.
 *
 * links is the result of disk_links(root).
 *
 * errors:  those of lvm_label_read; v is then as without a physical volume
 * owns:    lvm_volumes_fini in any case
 */
int lvm_volumes_init(struct lvm_volumes *v, const char *root,
                     const json_t *links, const struct config_lun *lun);
void lvm_volumes_fini(struct lvm_volumes *v);

/* lvm_rules_have - has init moved LVM to /dev/detour/LUN, by LVM_RULES_FILE? */
bool lvm_rules_have(const char *root, const char *lun);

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
