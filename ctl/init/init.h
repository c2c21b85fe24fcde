/* SPDX-License-Identifier: BSD-3-Clause */
/* detourctl init: writes a host's configuration for detour, multipath and LVM.
 */
#ifndef DETOUR_CTL_INIT_INIT_H
#define DETOUR_CTL_INIT_INIT_H

#include "common/config/config.h"
#include "ctl/base/ctl.h"
#include "ctl/init/plan.h"
#include "ctl/system/lvm.h"

/* init_config - plan file, with sections for those hosts and devices among the
 * arguments of c that it lacks.  What it has is never changed.
 *
 * returns: the configuration as it will be, which the caller destroys
 * errors:  NULL after plan_fail
 */
struct config *init_config(struct plan *p, const struct ctl *c,
                           const char *file);

/* init_is_this_host - is that this host's name, apart from the domain? */
bool init_is_this_host(const char *host);

/* init_addresses - add the addresses of that name to list; there may be none.
 */
void init_addresses(json_t *list, const char *host);

/* init_own_addresses - the same for this host, whose own name can lead to
 * loopback (Debian) or to every address that it has (nss-myhostname).
 *
 * Only addresses on the routes to peers, a list of addresses, are added.
 */
void init_own_addresses(struct plan *p, json_t *list, const char *host,
                        const json_t *peers);

/* init_check_disk - plan_fail unless device, whose kernel name is disk, can be
 * a LUN: not a single path, detour's own device or a directory. */
bool init_check_disk(struct plan *p, const char *device, const char *disk);

/* init_check_lun - plan_fail if the device of l is missing.  Unless other LUNs
 * are being undone, also as init_check_disk, and if its name is not stable. */
void init_check_lun(struct plan *p, const struct config_lun *l, bool undoing);

/* init_check_mounts - plan_fail if this host needs disk to boot.
 *
 * returns: a new list, as users_mounts */
json_t *init_check_mounts(struct plan *p, const char *device, const char *disk);

/* init_multipath, init_lvm - plan the settings for the LUNs of this host, and
 * the removal of those for the LUNs named in the list undone. */
void init_multipath(struct plan *p, const struct config *c,
                    const json_t *undone);
void init_lvm(struct plan *p, const struct config *c, const json_t *undone);

/* init_udev_add - append the rules for the physical volumes of l to *rules.
 *
 * uuids lists them; NULL keeps those of the last run. */
void init_udev_add(const struct plan *p, char **rules,
                   const struct config_lun *l, const json_t *uuids);

/* init_udev_plan - plan the file with those rules; NULL plans its removal.
 * Returns whether the file changes. */
bool init_udev_plan(struct plan *p, const char *rules);

/* init_udev_plan_hidden - the same for HIDDEN_RULES_FILE. */
void init_udev_plan_hidden(struct plan *p, const char *rules);

/* init_check_return - can LVM use the physical volume v without detour?
 *
 * lvm has the settings as they will be.
 *
 * errors:  plan_fail if it cannot and has active volumes; else only a note
 */
void init_check_return(struct plan *p, const struct lvm *lvm,
                       const struct lvm_volume *v);

/* init_check_direct - may active volumes move from detour to lun's own device?
 *
 * Asks the LUN's plugins.  One that does not respond only adds a note, so that
 * a broken installation can still be left.
 *
 * errors:  plan_fail if a plugin's route is not local
 */
void init_check_direct(struct plan *p, const struct config *c, const char *lun);

#endif
