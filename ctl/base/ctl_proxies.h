/* SPDX-License-Identifier: BSD-3-Clause */
/* Asks other hosts' proxies, over mutual TLS, which writes they hold. */
#ifndef DETOUR_HEALTH_CTL_PROXIES_H
#define DETOUR_HEALTH_CTL_PROXIES_H

#include <jansson.h>
#include <stddef.h>
#include <stdint.h>

#include "common/config/config.h"
#include "common/link/query.h"

#define CTL_PROXIES_INVALID "the answer cannot be understood"

struct ctl_proxy {
    /* set by the caller */
    const struct config_host *host;
    unsigned timeout_ms; /* for a host that is expected to be off; or 0 */

    /* The answer, or NULL; the caller releases it.  It has the form of the
     * proxy's /status, with the fields of status_writes() in proxy/status.h.
     * If the proxy refuses the query, the LUN is {"lun", "refused": true}. */
    json_t *answer;
    char error[300];    /* why there is no answer */
    uint64_t failed_ms; /* as in struct query */
    enum query_failure failure; /* the same */

    /* Set by ctl_unreachable_ask. */
    bool timed_out;    /* at every address */
    bool only_accepts; /* its host is up, and TLS works with no host */
};

/* ctl_proxies_ask - ask n proxies at once, each at all its addresses.
 *
 * Every answer was made during the call, by the holder of a certificate of the
 * cluster's CA for that address.  With nluns = 0 only the handshake is made.
 */
void ctl_proxies_ask(const struct config *c, const char *const *luns,
                     size_t nluns, struct ctl_proxy *proxies, size_t n);

/* ctl_proxies_post - POST to this host's own proxy.
 *
 * returns: its reply, or NULL unless the status is 200
 * owns:    takes body; the reply is a new reference
 */
json_t *ctl_proxies_post(const struct config *c, const char *path,
                         json_t *body);

/* ctl_proxies_ask_own - the same with a query that peers get by query_ask. */
json_t *ctl_proxies_ask_own(const struct config *c,
                            const struct export_name *name);

#endif
