/* SPDX-License-Identifier: BSD-3-Clause */
/* The cluster network: TCP connections to each host's proxy.  Buffers have no
 * limit, and data arrives at once unless the network is down. */
#ifndef DETOUR_TESTS_SIM_NET_TCP_H
#define DETOUR_TESTS_SIM_NET_TCP_H

#include <sys/socket.h>

#include "tests/sim/os/file.h"

/* Host N has the address ADDRESS_PREFIX N.  No real socket is ever made. */
#define ADDRESS_PREFIX "127.0.69."

/* tcp_start - start the thread that retransmits and times out. */
void tcp_start(void);

/* tcp_reaches - do packets pass between these hosts? */
bool tcp_reaches(const struct host *a, const struct host *b);

/* tcp_block - add 1 or -1 to the faults between two hosts. */
void tcp_block(const struct host *a, const struct host *b, int change);

/* tcp_reset_all - reset each connection of the host, at both ends. */
void tcp_reset_all(const struct host *h);

/* tcp_delay_all - the host's present connections carry nothing until then.
 * What was sent still arrives, even if its sender has given up. */
void tcp_delay_all(const struct host *h, uint64_t until);

/* tcp_listen, tcp_accept - for the proxy.  Neither blocks. */
int tcp_listen(void);
int tcp_accept(int listener, struct sockaddr_storage *from);

/* tcp_host_at - the host with this address.
 * tcp_connect - a socket that is connecting to its proxy.
 * tcp_remote - the host at the other end. */
struct host *tcp_host_at(const char *address);
int tcp_connect(struct host *to);
struct host *tcp_remote(int fd);

/* tcp_send - as send().
 * tcp_peek - as recv(), but lends all that has arrived until tcp_skip. */
ssize_t tcp_send(int fd, const void *from, size_t size);
ssize_t tcp_peek(int fd, const uint8_t **data);
void tcp_skip(int fd, size_t size);

#endif
