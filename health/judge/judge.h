/* SPDX-License-Identifier: BSD-3-Clause */
/* What is wrong on this host, from what its processes last said. */
#ifndef DETOUR_HEALTH_JUDGE_H
#define DETOUR_HEALTH_JUDGE_H

#include <jansson.h>
#include <stdbool.h>

#include "common/level.h"
#include "common/stall.h"
#include "health/judge/picture.h"

/* Lost paths that no failover has followed by then leave the LUN without a
 * route. */
#define JUDGE_STUCK_MS 1000
/* A peer that has restarted is connected again sooner. */
#define JUDGE_LINK_WARN_S 5
/* After an error was returned to a VM.  QEMU pauses a VM at the first ENOSPC,
 * so the error must stay visible although no further one follows. */
#define JUDGE_ERROR_FAIL_S 30
#define JUDGE_ERROR_WARN_S 900
/* A plugin that systemd starts anew is back sooner. */
#define JUDGE_UNIT_MISSING_MS 10000
/* A verdict whose probe is older than this says little. */
#define JUDGE_PROBE_WARN_S 5

/* The supported size.  Fewer hosts may have more LUNs, and the reverse. */
#define JUDGE_HOSTS_MAX 32
#define JUDGE_LUNS_MAX  256
#define JUDGE_SIZE_MAX  ((size_t)JUDGE_HOSTS_MAX * JUDGE_LUNS_MAX)

/* judge - hold every fact against what it should be.
 *
 * returns: an array of
 *            {"lun": name or null, "source": process or file, "aspect",
 *             "status": "pass", "warn" or "fail", "value", "unit",
 *             "reason", "advice", "later", "since_s", "age_s"}
 *          where value, unit, reason, advice and since_s may be null; later:
 *          all works now, and something else would have to fail, or be started
 *          again, before somebody feels it; age_s is that of the answer it was
 *          read from.  A check of events also has "past": true, and is for
 *          later.  A process that is silent has only
 *          its "process" check.
 * errors:  NULL when there is no memory
 */
json_t *judge(const struct picture *p, const struct moment *now);

/* judge_as_wanted - do all those checks pass that are not for later?
 *
 * Of lun, and of what is no LUN's; NULL: of all. */
bool judge_as_wanted(const json_t *checks, const char *lun);

/* judge_vms - the worst among the checks of one plugin that tell what VMs feel,
 * or would without its paths; judge_is_felt: is it one?  outlook.h has a
 * sentence for them. */
enum level judge_vms(const json_t *checks, const char *source);
bool judge_is_felt(const json_t *check);

/* judge_worst - the worst status among the checks of lun; NULL: of all. */
enum level judge_worst(const json_t *checks, const char *lun);

/* judge_luns - one entry for each LUN of the configuration that this host is
 * a member of, and whatever else its processes speak of:
 *
 *   {"lun", "status", "state", "reason", "since_s", "peer", "source"}
 *
 * status leaves out past checks: another host's drill waits for it to pass.
 * state is that of the plugin process that is worst off, or, when none runs,
 * what the proxy does for peers; "unknown" when that process is silent, "off"
 * when there is none.
 */
json_t *judge_luns(const struct picture *p, const json_t *checks,
                   const struct moment *now);

/* judge_lun_of - the LUN that a plugin's source serves, also when it never
 * said so; NULL when that cannot be told, and for a proxy. */
const char *judge_lun_of(const struct picture *p,
                         const struct picture_source *s);

/* judge_lun_by_name - the LUN of a process "plugin-LUN-CLIENT", or NULL.  Both
 * parts may contain '-', so it is the longest configured name that fits. */
const char *judge_lun_by_name(const struct config *c, const char *process);

/* judge_verdict - the path state in a plugin's answer or a LUN of the proxy's. */
const json_t *judge_verdict(const json_t *o);

/* judge_stall_ms - the longest that a request of this plugin has now made no
 * progress.  stall_level() judges it. */
double judge_stall_ms(const json_t *plugin);

/* judge_is_stuck - does this plugin's route stay on local paths that are lost?
 * It does when no peer is better off.  A failover that is about to begin does
 * not count. */
bool judge_is_stuck(const json_t *plugin);

/* judge_peer_responds - is this entry of a plugin's peers connected, whether or
 * not it would serve? */
bool judge_peer_responds(const json_t *peer);

/* judge_too_large - does the cluster, with so many plugins on this host, exceed
 * the supported size?  If so, why names the size and the limit. */
bool judge_too_large(const struct config *c, size_t plugins, char *why,
                     size_t room);

/* judge_carried - the hosts whose I/O passes through the proxy with this
 * status, for lun or (NULL) for any LUN.
 *
 * returns: a new list of names (names.h); NULL without memory
 */
json_t *judge_carried(const json_t *proxy, const char *lun);

#endif
