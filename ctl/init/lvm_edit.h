/* SPDX-License-Identifier: BSD-3-Clause */
/* Adds settings to LVM's configuration files, and takes them out again.
 *
 * LVM has no drop-ins, and a second global_filter would hide the first.  So the
 * patterns go into the administrator's own list.  They add no line there, since
 * other tools replace or comment out that list's line, and are recognised by
 * their form.  Any other setting is one marked line.  The files are not parsed:
 * each likely place is tried on a copy, and "lvm config" says which one has the
 * wanted effect and no other. */
#ifndef DETOUR_CTL_INIT_LVM_EDIT_H
#define DETOUR_CTL_INIT_LVM_EDIT_H

#include "ctl/init/plan.h"
#include "ctl/system/lvm.h"

enum {
    LVM_EDIT_MAIN,  /* lvm.conf */
    LVM_EDIT_LOCAL, /* lvmlocal.conf */
    LVM_EDIT_FILES
};

struct lvm_edit {
    struct plan *p;
    char *texts[LVM_EDIT_FILES];  /* as they will be */
    bool created[LVM_EDIT_FILES]; /* it did not exist before init */
    char *removed;                /* what an earlier run had added */
    struct lvm lvm;               /* what LVM makes of texts */
};

/* lvm_edit_init - begin with the host's files, less what init added.
 *
 * errors:  false after plan_fail
 * owns:    lvm_edit_fini in any case
 */
bool lvm_edit_init(struct lvm_edit *e, struct plan *p);
void lvm_edit_fini(struct lvm_edit *e);

/* lvm_edit_prepend - put patterns first in "global_filter" or "filter".
 * lvm_edit_set - give a key of the devices section a value, written as in JSON.
 *
 * errors:  false after plan_fail, which says what to write by hand
 */
bool lvm_edit_prepend(struct lvm_edit *e, const char *key,
                      const json_t *patterns);
bool lvm_edit_set(struct lvm_edit *e, const char *key, const char *value);

/* lvm_edit_plan - add the files to the plan; returns whether any changes. */
bool lvm_edit_plan(struct lvm_edit *e);

#endif
