/* SPDX-License-Identifier: BSD-3-Clause */
/* The cluster as its detour-health processes see it, for people. */
#ifndef DETOUR_HEALTH_CTL_CLUSTER_H
#define DETOUR_HEALTH_CTL_CLUSTER_H

#include <jansson.h>
#include <stdbool.h>
#include <stdio.h>

#include "common/config/config.h"

/* ctl_cluster_ask - /cluster of this host's detour-health, or else of the
 * first member that has one; why others have none is told on errors, which may be
 * NULL.  Anybody can forge the answer, so it must permit nothing.
 *
 * returns: NULL when nobody answers
 * owns:    a new reference
 */
json_t *ctl_cluster_ask(const struct config *c, FILE *errors);

/* ctl_cluster_print - the matrix of LUNs and hosts, one message for each cause,
 * and a line for each LUN and host with a fault.  brief omits the lines that a
 * cause explains.
 *
 * Control characters in strings are replaced in cluster. */
void ctl_cluster_print(FILE *f, json_t *cluster, bool brief);

/* ctl_cluster_as_wanted - does every host pass, except for past events? */
bool ctl_cluster_as_wanted(const json_t *cluster);

#endif
