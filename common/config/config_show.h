/* SPDX-License-Identifier: BSD-3-Clause */
/* A configuration as text again. */
#ifndef DETOUR_CONFIG_SHOW_H
#define DETOUR_CONFIG_SHOW_H

#include <stdint.h>
#include <stdio.h>

#include "common/config/config_parts.h"

/* config_show - write every value of c, defaults too, as a configuration file.
 *
 * Behind each stands its line in text, which c was read from. */
void config_show(const struct config *c, const struct config_file *text,
                 FILE *f);

/* config_digest - equal for configurations that say the same of this host's
 * LUNs (l: of that one), whatever their text; [health] is left out.
 *
 * Releases that know other keys have other digests.  0: no memory. */
uint64_t config_digest(const struct config *c, const struct config_lun *l);

#endif
