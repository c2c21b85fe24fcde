/* SPDX-License-Identifier: BSD-3-Clause */
/* The cluster on one screen: a folded matrix of LUNs and hosts.
 *
 * Both functions take a documents_cluster, in which any value may be of any
 * type.  Without memory, parts of the result are missing. */
#ifndef DETOUR_HEALTH_OVERVIEW_H
#define DETOUR_HEALTH_OVERVIEW_H

#include <jansson.h>

/* Up to so many, each LUN has its own row and each host its own column. */
#define OVERVIEW_ROWS    8
#define OVERVIEW_COLUMNS 6

/* overview_carried - the hosts whose I/O passes through host, an entry of hosts,
 * by its own word or by theirs.
 *
 * returns: text, which has room for NAMES_TEXT_MAX bytes; "": none
 */
const char *overview_carried(const json_t *cluster, const json_t *host,
                             char *text);

/* overview_matrix - LUNs by hosts, as a new object:
 *
 *   {"columns": [{"names", "members": entries of hosts}],
 *    "rows": [{"names", "members": entries of luns, "cells": one per column}]}
 *
 * A cell is {"status", "states": names, "peers": names, "first": the first of
 * the cells that it stands for, "count": their number}.  In a larger cluster,
 * LUNs with the same faults share a row and hosts with the same faults share a
 * column, and those with faults come first.
 */
json_t *overview_matrix(const json_t *cluster);

#endif
