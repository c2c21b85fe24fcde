/* SPDX-License-Identifier: BSD-3-Clause */
/* Closes a TCP connection of another process. */
#ifndef DETOUR_LUN_TCP_CLOSE_H
#define DETOUR_LUN_TCP_CLOSE_H

#include <stdint.h>

struct tcp_ends {
    uint8_t family;
    uint32_t local[4], remote[4];     /* from inet_pton; the rest is zero */
    uint16_t local_port, remote_port; /* in host order */
};

/* tcp_close - close the established connection with exactly these ends.
 *
 * SOCK_DESTROY needs CAP_NET_ADMIN.  If the kernel lacks CONFIG_INET_DIAG_DESTROY, the
 * socket is borrowed from a process named owner.  That needs CAP_SYS_PTRACE and the
 * system call pidfd_getfd.
 *
 * errors:  -ESTALE there is no such connection; -EPERM no CAP_NET_ADMIN;
 *          -EOPNOTSUPP neither way is possible; -errno
 * source:  sock_diag(7); tcp_abort() in net/ipv4/tcp.c
 */
int tcp_close(const struct tcp_ends *ends, const char *owner);

#endif
