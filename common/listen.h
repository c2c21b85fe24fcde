/* SPDX-License-Identifier: BSD-3-Clause */
/* TCP sockets that listen on configured addresses. */
#ifndef DETOUR_LISTEN_H
#define DETOUR_LISTEN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>

#include "common/config/config.h"

/* listen_open - one socket for each address of h, on its port.
 *
 * An address that the host does not have yet is fine (IP_FREEBIND): peers
 * reach it as soon as it is there.
 *
 * returns: an array of h->naddresses descriptors, non-blocking
 * errors:  NULL, said with log_error
 * owns:    the caller ends it with listen_close
 */
int *listen_open(const struct config_host *h);

/* listen_try - one such socket, or -errno; it logs nothing. */
int listen_try(const char *address, uint16_t port);

/* listen_close - those of the n fds that are not negative, and the array. */
void listen_close(int *fds, size_t n);

/* listen_address - a literal IP address with a port, for bind() and connect().
 *
 * returns: the length; 0: it is none */
socklen_t listen_address(const char *address, uint16_t port,
                         struct sockaddr_storage *to);

/* listen_is_ours - has this host that address now?  Only such a one can be
 * bound.  true also when that cannot be told. */
bool listen_is_ours(const char *address);

#endif
