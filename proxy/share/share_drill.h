/* SPDX-License-Identifier: BSD-3-Clause */
/* Answers the questions of another host's detourctl drill. */
#ifndef DETOUR_PROXY_SHARE_DRILL_H
#define DETOUR_PROXY_SHARE_DRILL_H

#include <jansson.h>

#include "proxy/share/share.h"

/* share_drill_running - {"drill": whether this host drills the LUN}; without
 * that field if it is unknown. */
json_t *share_drill_running(const struct share *s, const char *rundir);

/* share_drill_writable - {"writable": the result of lun_test_write}; without
 * that field if it is unknown.  Blocks for up to two seconds. */
json_t *share_drill_writable(struct share *s);

#endif
