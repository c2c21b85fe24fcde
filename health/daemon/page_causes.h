/* SPDX-License-Identifier: BSD-3-Clause */
/* The status page's list of what is wrong, with the next steps. */
#ifndef DETOUR_HEALTH_PAGE_CAUSES_H
#define DETOUR_HEALTH_PAGE_CAUSES_H

#include <jansson.h>
#include <stdio.h>

/* page_causes_write - the overview_causes of cluster, as HTML. */
void page_causes_write(FILE *f, const json_t *cluster);

#endif
