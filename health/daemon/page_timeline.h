/* SPDX-License-Identifier: BSD-3-Clause */
/* The status page's time line of each host's incidents. */
#ifndef DETOUR_HEALTH_PAGE_TIMELINE_H
#define DETOUR_HEALTH_PAGE_TIMELINE_H

#include <jansson.h>
#include <stdio.h>

/* page_timeline_write - the last day; cluster is as documents_cluster has it. */
void page_timeline_write(FILE *f, const json_t *cluster);

#endif
