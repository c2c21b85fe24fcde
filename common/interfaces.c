/* SPDX-License-Identifier: BSD-3-Clause */
/* This host's network interfaces, where several of them are in one network. */
#include "common/interfaces.h"

#include <arpa/inet.h>
#include <errno.h>
#include <ifaddrs.h>
#include <limits.h>
#include <linux/rtnetlink.h>
#include <netinet/in.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include "common/scoped.h"

struct address {
    int family; /* AF_UNSPEC: none */
    size_t len;
    uint8_t bytes[16];
};

static struct address
parse(const char *text)
{
    struct address a = {.family = AF_UNSPEC};
    char host[INET6_ADDRSTRLEN] = "";
    bool bracket = text[0] == '[';
    size_t len = strcspn(text += bracket, "]");

    if (!bracket && strchr(text, ':') == strrchr(text, ':'))
        len = strcspn(text, ":");
    if (len >= sizeof host)
        return a;
    memcpy(host, text, len);
    if (inet_pton(AF_INET, host, a.bytes) == 1) {
        a.family = AF_INET;
        a.len = 4;
    } else if (inet_pton(AF_INET6, host, a.bytes) == 1) {
        a.family = AF_INET6;
        a.len = 16;
    }
    return a;
}

static const uint8_t *
bytes_of(const struct sockaddr *sa)
{
    return sa->sa_family == AF_INET
               ? (const void *)&((const struct sockaddr_in *)sa)->sin_addr
               : (const void *)&((const struct sockaddr_in6 *)sa)->sin6_addr;
}

static bool
same_network(const struct ifaddrs *i, const struct address *a)
{
    const uint8_t *ours = bytes_of(i->ifa_addr);
    const uint8_t *mask = bytes_of(i->ifa_netmask);

    for (size_t b = 0; b < a->len; b++)
        if ((ours[b] ^ a->bytes[b]) & mask[b])
            return false;
    return true;
}

static void
add(struct interfaces *found, const char *name)
{
    for (size_t i = 0; i < found->n; i++)
        if (strcmp(found->names[i], name) == 0)
            return;
    if (found->n < INTERFACES_MAX)
        snprintf(found->names[found->n++], IF_NAMESIZE, "%s", name);
}

void
interfaces_near(const char *address, struct interfaces *found)
{
    static const uint8_t link_local[] = {0xfe, 0x80};
    struct address a = parse(address);
    struct ifaddrs *all;

    found->n = 0;
    if (a.family == AF_UNSPEC || memcmp(a.bytes, link_local, 2) == 0 ||
        getifaddrs(&all) < 0)
        return;
    for (struct ifaddrs *i = all; i; i = i->ifa_next) {
        if (!i->ifa_addr || !i->ifa_netmask ||
            i->ifa_addr->sa_family != a.family || !same_network(i, &a))
            continue;
        if (memcmp(bytes_of(i->ifa_addr), a.bytes, a.len) == 0) {
            found->n = 0; /* our own: the way there is lo */
            break;
        }
        add(found, i->ifa_name);
    }
    freeifaddrs(all);
}

int
interfaces_route(const char *address, char name[IF_NAMESIZE])
{
    struct address a = parse(address);
    struct {
        struct nlmsghdr head;
        struct rtmsg route;
        struct rtattr first;
        uint8_t data[1024];
    } m = {
        .head = {.nlmsg_len =
                     (uint32_t)NLMSG_LENGTH(sizeof m.route + RTA_LENGTH(a.len)),
                 .nlmsg_type = RTM_GETROUTE,
                 .nlmsg_flags = NLM_F_REQUEST},
        .route.rtm_family = (uint8_t)a.family,
        .first = {(uint16_t)RTA_LENGTH(a.len), RTA_DST},
    };
    SCOPED_FD fd = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK,
                          NETLINK_ROUTE);
    ssize_t left;

    if (a.family == AF_UNSPEC)
        return -EINVAL;
    memcpy(m.data, a.bytes, a.len);
    if (fd < 0 || write(fd, &m, m.head.nlmsg_len) < 0 ||
        (left = read(fd, &m, sizeof m)) < 0)
        return -errno;
    if (m.head.nlmsg_type != RTM_NEWROUTE)
        return -ENETUNREACH;
    left -= (ssize_t)NLMSG_LENGTH(sizeof m.route);
    for (struct rtattr *at = &m.first; RTA_OK(at, left);
         at = RTA_NEXT(at, left))
        if (at->rta_type == RTA_OIF) {
            unsigned index;

            memcpy(&index, RTA_DATA(at), sizeof index);
            return if_indextoname(index, name) ? 0 : -errno;
        }
    return -ENETUNREACH;
}

/* -1: it cannot be read */
static int
setting(const char *sysroot, const char *interface, const char *name)
{
    char path[PATH_MAX];
    SCOPED_FILE *f = NULL;
    int value;

    snprintf(path, sizeof path, "%s/proc/sys/net/ipv4/conf/%s/%s", sysroot,
             interface, name);
    f = fopen(path, "re");
    return f && fscanf(f, "%d", &value) == 1 ? value : -1;
}

static int
in_force(const char *sysroot, const char *interface, const char *name)
{
    int all = setting(sysroot, "all", name);
    int own = setting(sysroot, interface, name);

    return all > own ? all : own;
}

const char *
interfaces_lack(const char *sysroot, const char *address,
                const struct interfaces *near)
{
    bool arp = false, strict = false;

    for (size_t i = 0; parse(address).family == AF_INET && i < near->n; i++) {
        arp |= in_force(sysroot, near->names[i], "arp_ignore") < 1 ||
               in_force(sysroot, near->names[i], "arp_announce") < 2;
        strict |= in_force(sysroot, near->names[i], "rp_filter") == 1;
    }
    if (arp && strict)
        return "net.ipv4.conf.all.arp_ignore=1 "
               "net.ipv4.conf.all.arp_announce=2 "
               "net.ipv4.conf.all.rp_filter=2";
    return arp      ? "net.ipv4.conf.all.arp_ignore=1 "
                      "net.ipv4.conf.all.arp_announce=2"
           : strict ? "net.ipv4.conf.all.rp_filter=2"
                    : NULL;
}
