/* SPDX-License-Identifier: BSD-3-Clause */
/* The parts of a status answer that plugin and proxy have in common. */
#ifndef DETOUR_HEALTH_REPORT_H
#define DETOUR_HEALTH_REPORT_H

#include <jansson.h>

#include "common/config/config.h"
#include "lun/paths/monitor.h"

/* report_view - a host's view of a LUN of size bytes; NULL: out of memory. */
json_t *report_view(const struct lun_view *view, uint64_t size);

/* report_quiesce - lun_status.quiesce_ms; NULL if there is no such bound. */
json_t *report_quiesce(const struct lun_status *st);

/* report_lun - what is known of a LUN's own paths, as a JSON object:
 *
 *   {"id", "array": {"vendor", "product", "revision"}, "size", "block_size",
 *    "verdict": {"state", "reason", "since_s"},
 *    "paths": [{"name", "state", "since_s", "error", "detail"}],
 *    "map": {"name", "queueing", "age_s", "orders", "multipathd"},
 *    "probe": {"age_s", "us", "stuck", "recent_us", "usual_us"},
 *    "registration": {"state", "number", "key"},
 *    "reservation": {"state", "missing": [host], "held"},
 *    "inflight", "orphans", "orphan_reads"}
 *
 * Ages are seconds before now as numbers; a key is a string of 16 hex digits;
 * what is not known, or is not there, is null.
 *
 * errors:  NULL when there is no memory
 * owns:    a new reference
 */
json_t *report_lun(struct lun *l, const struct monitor_status *st);

/* report_configuration - {"digest": "..."} of what a process was started with,
 * by which detourctl check sees that its file has changed; l: as config_digest.
 */
json_t *report_configuration(const struct config *c,
                             const struct config_lun *l);

/* report_text - s as a JSON string; where it is no UTF-8, every byte that is no
 * ASCII becomes '?'.  Names and errors come from devices, targets and peers:
 * one of them must not cost the whole report.
 *
 * errors, owns: as report_lun
 */
json_t *report_text(const char *s);

/* report_age - seconds since then_ms, null for 0; errors, owns: as report_lun
 */
json_t *report_age(uint64_t then_ms, uint64_t now_ms);

/* report_read_array - the names in the field "array" of report_lun; empty if
 * it has none. */
struct lun_array report_read_array(const json_t *array);

#endif
