/* SPDX-License-Identifier: BSD-3-Clause */
/* Two ways that are one: addresses that the routes lead to over the same
 * network interface although the host has another one there. */
#include <string.h>

#include "common/interfaces.h"
#include "common/iscsi_url.h"
#include "ctl/check/check.h"
#include "ctl/system/cables.h"
#include "ctl/system/corosync.h"
#include "ctl/system/text.h"

/* How many of them are in one network with several interfaces of ours, which
 * *near names, and the first of them, *first. */
static size_t
together(const char *const *addresses, size_t n, struct interfaces *near,
         const char **first)
{
    struct interfaces other;
    size_t count = 0;

    for (size_t i = 0; i < n; i++) {
        interfaces_near(addresses[i], &other);
        if (other.n < 2 ||
            (count > 0 && strcmp(other.names[0], near->names[0]) != 0))
            continue;
        if (count++ == 0) {
            *near = other;
            *first = addresses[i];
        }
    }
    return count;
}

/* ---- iscsi:// ------------------------------------------------------------ */

static void
check_portals(struct check *k, const struct config_lun *l)
{
    const char *portals[ISCSI_URL_PORTALS_MAX], *first, *lack;
    struct iscsi_url_parts url;
    struct interfaces near;
    char err[200], advice[300];

    if (iscsi_url_parse(l->device, &url, err, sizeof err) < 0)
        return;
    for (size_t i = 0; i < url.nportals; i++)
        portals[i] = url.portals[i];
    if (together(portals, url.nportals, &near, &first) < 2)
        return;
    lack = interfaces_lack(k->sysroot, first, &near);
    if (!lack)
        return; /* each path has an interface of its own */
    snprintf(advice, sizeof advice,
             "Run sysctl -w %s, and add that to /etc/sysctl.d. Then restart "
             "detour, so that each path uses its own interface.",
             lack);
    check_named(
        k, "paths-on-one-cable", CHECK_WARNING, l->name, advice,
        "%s and %s are in the same network as its portals. All paths use "
        "one interface, and fail with its cable.",
        near.names[0], near.names[1]);
}

/* ---- the kernel's own sessions ------------------------------------------- */

/* Of a connection's folder, ".../connection3:0": its session carries a LUN, is
 * bound to no interface, and there are several. */
static bool
left_to_routes(const struct check *k, const json_t *parents,
               const char *connection, struct interfaces *near)
{
    TEXT *address = text_line("%s%s/address", k->sysroot, connection);
    TEXT *iface = NULL;
    TEXT *name = NULL;
    unsigned session;

    if (sscanf(basename(connection), "connection%u:", &session) != 1)
        return false;
    name = text_format("session%u", session);
    if (!text_has(parents, name))
        return false;
    iface =
        text_line("%s/sys/class/iscsi_session/%s/ifacename", k->sysroot, name);
    interfaces_near(address, near);
    return strcmp(iface, "default") == 0 && near->n >= 2;
}

static void
check_sessions(struct check *k)
{
    json_auto_t *parents = check_parents(k);
    json_auto_t *connections =
        text_glob(k->sysroot, "/sys/class/iscsi_connection/*");
    struct interfaces near;

    TEXT_EACH(connection, connections)
        if (left_to_routes(k, parents, connection, &near))
            check_named(
                k, "paths-on-one-cable", CHECK_WARNING, "transport",
                "Create an iface for each with iscsiadm -m iface, and "
                "log in through them.",
                "%s and %s are in the same network, and iSCSI sessions "
                "are bound to neither. All paths use one interface, and "
                "fail with its cable.",
                near.names[0], near.names[1]);
}

/* ---- between hosts ------------------------------------------------------- */

static void
check_host_addresses(struct check *k, const struct config_host *h)
{
    struct interfaces near;
    const char *first;

    if (together((const char *const *)h->addresses, h->naddresses, &near,
                 &first) >= 2)
        check_named(
            k, "peers-on-one-cable", CHECK_WARNING, h->name,
            "Put the host's addresses in separate networks, or bond the "
            "interfaces.",
            "%s and %s are in the same network as its addresses. All "
            "connections use one interface, and fail with its cable.",
            near.names[0], near.names[1]);
}

static void
check_cables(struct check *k, const struct config_lun *l)
{
    TEXT *ports = NULL;
    int shared = cables_shared(k->sysroot, k->config, l, &ports);

    if (shared == CABLES_SHARED)
        check_named(k, "peers-on-san", CHECK_RISK, "network", CABLES_ADVICE,
                    CABLES_RISK, ports);
    else if (shared == CABLES_UNKNOWN)
        check_named(k, "ports-unknown", CHECK_WARNING, "network",
                    CABLES_UNKNOWN_ADVICE, CABLES_UNKNOWN_RISK, ports);
    else if (shared < 0) /* status reports the path or peer without a route */
        check_incomplete(k);
}

void
check_networks(struct check *k)
{
    const struct config *c = k->config;
    const char *shared = corosync_shared_address(k->sysroot, c);

    if (shared)
        check_named(k, "corosync-network", CHECK_WARNING, "network",
                    COROSYNC_ADVICE, COROSYNC_RISK, shared);
    for (size_t i = 0; i < k->nluns; i++) {
        check_portals(k, k->luns[i].config);
        check_cables(k, k->luns[i].config);
    }
    check_sessions(k);
    for (size_t i = 0; i < c->nhosts; i++)
        if (&c->hosts[i] != c->self)
            check_host_addresses(k, &c->hosts[i]);
}
