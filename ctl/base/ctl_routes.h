/* SPDX-License-Identifier: BSD-3-Clause */
/* Asks other hosts' proxies, over mutual TLS, how their plugins reach a LUN.
 *
 * An answer is that of routes_report() in proxy/routes.h.  There is none from a
 * host whose proxy is down. */
#ifndef DETOUR_CTL_ROUTES_H
#define DETOUR_CTL_ROUTES_H

#include <jansson.h>

#include "common/config/config.h"

/* ctl_routes_of_host - ask one host about the LUNs in the array luns.
 *
 * returns: a new array of the answers; nullptr if the proxy does not respond */
json_t *ctl_routes_of_host(const struct config *c,
                           const struct config_host *host, const json_t *luns);

/* ctl_routes_of_lun - ask the LUN's other hosts at once.
 *
 * returns: a new object with the answers, by the names of the hosts */
json_t *ctl_routes_of_lun(const struct config *c, const struct config_lun *l);

#endif
