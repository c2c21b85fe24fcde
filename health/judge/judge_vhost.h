/* SPDX-License-Identifier: BSD-3-Clause */
/* The checks of vhost-user disks. */
#ifndef DETOUR_HEALTH_JUDGE_JUDGE_VHOST_H
#define DETOUR_HEALTH_JUDGE_JUDGE_VHOST_H

#include "health/judge/bench.h"

/* The aspect of checks that need the other hosts' answers. */
#define JUDGE_VHOST_HOSTS "vhost_hosts"

/* judge_vhost - add a check for each fault of this host's disks.  They are
 * compared with each other, and with those of the hosts in the picture. */
void judge_vhost(struct bench *b);

/* judge_vhost_needs_hosts - can judge_vhost's result depend on p's hosts? */
bool judge_vhost_needs_hosts(const struct picture *p);

/* judge_vhost_summary - what other hosts need of a plugin's "vhost".
 * returns: a new object; NULL if vhost is NULL, or without memory */
json_t *judge_vhost_summary(const json_t *vhost);

#endif
