/* SPDX-License-Identifier: BSD-3-Clause */
/* What the proxy answers on its control socket. */
#ifndef DETOUR_PROXY_STATUS_H
#define DETOUR_PROXY_STATUS_H

#include <jansson.h>

#include "proxy/server.h"

/* status_init - from now on, an answer fails if memory runs out while it is made.
 * detourctl gone would read one that lacks a part as fewer writes.
 *
 * threads: call it once, before there are others
 */
void status_init(void);

/* status_handle - a control_handler; opaque is the struct server.
 *
 *   GET /status            everything, below
 *   POST /drain, /undrain  body empty, or {"lun": NAME}
 *   POST /ask              {"export": NAME}, answered like status_query
 *   POST /starts           {LUN: the peer that a start waits for, or ""}
 *
 *   {"process": "proxy", "pid", "version", "host", "uptime_s", "draining",
 *    "connections", "refused", "tls_errors",
 *    "luns": [{"lun", "state", "reason", "since_s", "draining", "fences",
 *              "fences_failed", "lun_status": see lun/paths/report.h,
 *              "sessions": [{"host", "client", "generation", "age_s",
 *                            "unfinished_writes",
 *                            "connections": [{"address", "age_s", "inflight",
 *                              "requests", "bytes_read",
 *                              "bytes_written"}]}],
 *              "clients": [{"host", "client", "requests", "bytes_read",
 *                           "bytes_written"}]}]}
 *
 * client and generation are null for a plain NBD client; clients has all that
 * there have been.  A LUN can also have "absent": {HOST: true}, for the members that
 * have stopped in order or have no key, and have not been heard lately.  Its
 * "stopped_plugin" names a plugin that does not run, and has left a write, and
 * "forced" a peer of common/file/forced.h.
 */
unsigned status_handle(void *opaque, const char *method, const char *path,
                       const json_t *body, json_t **reply);

/* status_writes - the part of /status that says which writes a LUN may still
 * hold, for a peer that asks over TLS (detourctl gone):
 *
 *   {"host", "luns": [{"lun", "state", "reason", "settled", "register_failed",
 *                      "inherited", "unfenced", "idle_s", "quiesce_ms" on NVMe,
 *                      "lun_status": {"orphans"} or null,
 *                      "sessions": [{"host", "unfinished_writes", "silent_s",
 *                                    "connections": a count}]}]}
 *
 * Here and in /status, a LUN also has the fields of share_carried_report.
 * Sessions are summed by host.  luns is empty if the LUN is not served here.
 * If the text does not fit, sessions is missing, which no reader takes for
 * none.  The LUN also has "shutting_down": true while this host does, and
 * "pending": {"client", "age_s"} while a plugin has a write, or may have one.  Before
 * the first reservation, "unkeyed" says why a path may lack this host's key.
 *
 * shapes:  text has room for EXPORT_NAME_MAX + 1 bytes; it is left empty if
 *          memory runs out
 * threads: any
 */
void status_writes(struct server *s, const char *lun, char *text);

/* status_query - the answer to any other ask=, for a member of the LUN; text as
 * above. */
void status_query(struct server *s, const struct config_host *asker,
                  const struct export_name *name, char *text);

#endif
