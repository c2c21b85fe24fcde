/* SPDX-License-Identifier: BSD-3-Clause */
/* This host's network interfaces, where several of them are in one network.
 *
 * Then the routes alone send everything over one of them, whatever address it
 * is for.  Who wants to use them all has to bind each socket to one. */
#ifndef DETOUR_COMMON_INTERFACES_H
#define DETOUR_COMMON_INTERFACES_H

#include <net/if.h>
#include <stdbool.h>
#include <stddef.h>

#define INTERFACES_MAX 8

struct interfaces {
    size_t n;
    char names[INTERFACES_MAX][IF_NAMESIZE]; /* in the kernel's order */
};

/* interfaces_near - those that are in the network of an address.
 *
 * address is "1.2.3.4", "[v6]" or "v6", perhaps with ":port" behind the first
 * two.  One of this host's own, or a link-local one, has none.
 *
 * errors:  found->n is 0 when nothing can be learnt
 */
void interfaces_near(const char *address, struct interfaces *found);

/* interfaces_route - the one that the routes choose for such an address.  No
 * packet is sent.
 *
 * errors:  -EINVAL it is no address; -ENETUNREACH; -errno
 */
int interfaces_route(const char *address, char name[IF_NAMESIZE]);

/* interfaces_lack - the settings without which a socket that is bound to one of
 * them may get no answer; they stand in /proc/sys below sysroot ("").
 *
 * An IPv4 host answers for all of its addresses on each interface, and drops,
 * with a strict rp_filter, what comes in where it would not send the answer.
 *
 * returns: "net.ipv4.conf.all.arp_ignore=1 ...", as sysctl takes it; NULL:
 *          nothing is missing, or it is IPv6, which needs none
 * source:  Documentation/networking/ip-sysctl.rst of Linux: the larger one of
 *          "all" and the interface's counts
 */
const char *interfaces_lack(const char *sysroot, const char *address,
                            const struct interfaces *near);

#endif
