/* SPDX-License-Identifier: BSD-3-Clause */
/* The settings of dm-multipath, as its own tools print them.
 *
 * multipath.conf and its drop-ins are never read here.  The tools merge them
 * with the built-in entries for arrays, and print the result in one fixed form.
 */
#ifndef DETOUR_CTL_SYSTEM_MULTIPATH_H
#define DETOUR_CTL_SYSTEM_MULTIPATH_H

#include <jansson.h>
#include <stdbool.h>

#include "common/config/config.h"

/* What selects the sections that apply to a device; NULL: not known. */
struct multipath_device {
    char *disk; /* the kernel's name of the multipath device */
    char *wwid, *alias;
    char *vendor, *product, *revision;
};

struct multipath_setting {
    const char *value;   /* "": not set; lives as long as the configuration */
    const char *section; /* "defaults", "devices", "overrides", "multipaths" */
};

/* multipath_files - what the files below root say (multipath -t).
 * multipath_daemon - what the running multipathd uses (multipathd show config).
 *
 * errors:  NULL, and *why is one line
 * owns:    the caller owns the result and *why
 */
json_t *multipath_files(const char *root, char **why);
json_t *multipath_daemon(char **why);

/* multipath_device_init - describe the device of l.
 *
 * A device that is missing is judged by its path.
 *
 * returns: false: it is no multipath device, and d needs no fini
 */
bool multipath_device_init(struct multipath_device *d, const char *root,
                           const struct config_lun *l);
void multipath_device_fini(struct multipath_device *d);

/* multipath_get - the value of key for d, and the section that it comes from.
 *
 * source:  multipath.conf(5): multipaths, then overrides, devices, defaults
 */
struct multipath_setting multipath_get(const json_t *config,
                                       const struct multipath_device *d,
                                       const char *key);

#endif
