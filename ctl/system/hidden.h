/* SPDX-License-Identifier: BSD-3-Clause */
/* What a host hides of a LUN's own device, and must hide of detour's too.
 *
 * A LUN can be a guest's disk.  Sites keep the host away from its contents with
 * LVM's filter or multipath's skip_kpartx.  Neither covers detour's device. */
#ifndef DETOUR_CTL_SYSTEM_HIDDEN_H
#define DETOUR_CTL_SYSTEM_HIDDEN_H

#include "ctl/system/lvm.h"

/* Written by init.  It sorts after the rules that probe a device, and before
 * those of md, btrfs and LVM. */
#define HIDDEN_RULES_FILE "/etc/udev/rules.d/61-detour-hidden.rules"

/* How init's patterns for such parts begin in LVM's filter. */
#define HIDDEN_PATTERN "r|^(/dev/detour/"

struct hidden_part {
    char *regex;     /* matches its links in /dev/detour */
    char *rule;      /* the line for HIDDEN_RULES_FILE */
    bool unmapped;   /* by skip_kpartx; otherwise only LVM ignores it */
    json_t *escapes; /* paths by which it passes the site's filter; or NULL */
    bool has_rule;   /* that file has the line */
    bool doubtful;   /* the host may depend on it by now, so it must stay */
};

struct hidden {
    struct hidden_part *at;
    size_t n;
};

/* What is known of the host. */
struct hidden_host {
    const char *root;
    const json_t *links;     /* of disk_links */
    const json_t *multipath; /* of multipath_files; or NULL */
    const struct lvm *lvm;   /* or NULL; init's own patterns are ignored */
};

/* hidden_init - the parts of l to hide.  detour's device need not exist.
 *
 * A part that the host has mounted, or that LVM was told to use on detour's
 * device, is left out.
 *
 * adopted: init has pointed LVM to this LUN before
 * owns:    hidden_fini
 */
void hidden_init(struct hidden *h, const struct hidden_host *host,
                 const struct config_lun *l, const struct lvm_volumes *v,
                 bool adopted);
void hidden_fini(struct hidden *h);

/* hidden_find - the part with that link in /dev/detour, or NULL. */
const struct hidden_part *hidden_find(const struct hidden *h, const char *path);

/* hidden_advice - how to settle whose that link of lun is; the caller frees it.
 */
char *hidden_advice(const char *lun, const char *path);

#endif
