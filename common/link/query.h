/* SPDX-License-Identifier: BSD-3-Clause */
/* Sends NBD_OPT_INFO queries to other hosts' proxies, over mutual TLS. */
#ifndef DETOUR_COMMON_QUERY_H
#define DETOUR_COMMON_QUERY_H

#include <jansson.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "common/config/config.h"
#include "common/link/export.h"

/* For the connection with its handshake, and for each answer. */
#define QUERY_TIMEOUT_MS 3000

/* Why there is no answer.  Of a host's addresses, the last in this list counts. */
enum query_failure {
    QUERY_FAILED,      /* a timeout, or an error of the network or of TLS */
    QUERY_PORT_CLOSED, /* the host has refused the connection, so it is up */
    QUERY_REJECTED,    /* its proxy runs, and ends the TLS session */
    /* This process has lacked a resource or a file, or was paused.  That says
     * nothing about the other host. */
    QUERY_NOT_ASKED,
};

/* Starts zeroed, but for the first four fields. */
struct query {
    const struct config_host *host;
    const struct export_name *names;
    size_t nnames;       /* 0: only the handshake is made */
    unsigned timeout_ms; /* 0: QUERY_TIMEOUT_MS */

    /* For each name its export description, or null if the proxy refused it.
     * NULL: no answer.  The caller releases it. */
    json_t *texts;
    char error[300];      /* why there is no answer */
    uint64_t failed_ms;   /* and when the first address failed */
    enum query_failure failure;
    atomic_bool answered; /* private */
};

/* query_ask - ask n proxies at once, each at all its addresses.
 *
 * Every answer was made during the call, by the holder of a certificate of the
 * cluster's CA for that address.  A proxy may receive a query once per address.
 */
void query_ask(const struct config *c, struct query *queries, size_t n);

/* query_json - the description for names[i] as JSON, or NULL.
 *
 * owns:    a new reference */
json_t *query_json(const struct query *q, size_t i);

#endif
