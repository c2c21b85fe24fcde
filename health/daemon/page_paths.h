/* SPDX-License-Identifier: BSD-3-Clause */
/* The status page's table of this host's paths. */
#ifndef DETOUR_HEALTH_PAGE_PATHS_H
#define DETOUR_HEALTH_PAGE_PATHS_H

#include <jansson.h>
#include <stdio.h>

/* page_paths_write - each path of each LUN; status is as documents_status has
 * it.  Beyond a few LUNs, the rest is folded away, the faultless ones first. */
void page_paths_write(FILE *f, const json_t *status);

#endif
