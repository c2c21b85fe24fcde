/* SPDX-License-Identifier: BSD-3-Clause */
/* Decides whether the plugin can run without root, and arranges that. */
#ifndef DETOUR_PLUGIN_PRIVILEGES_H
#define DETOUR_PLUGIN_PRIVILEGES_H

#include "plugin/parameters.h"

/* privileges_drop - call separate (lun/helper/separate.h), or log why not.
 *
 * sockets: up to two that the plugin has yet to create, besides vhost=; or NULL
 * errors:  false, which is logged; the plugin must exit
 */
bool privileges_drop(const struct parameters *p, const char *const sockets[2]);

#endif
