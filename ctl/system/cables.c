/* SPDX-License-Identifier: BSD-3-Clause */
/* Compares the network ports of a LUN's paths with those that lead to peers. */
#include "ctl/system/cables.h"

#include "common/interfaces.h"
#include "common/iscsi_url.h"
#include "ctl/system/disk.h"
#include "ctl/system/text.h"

struct ports {
    const char *root;
    json_t *names;
    json_t *opaque; /* the interfaces whose hardware is not visible */
    int error;      /* of a route that is unknown; or 0 */
};

/* An interface without a port below it, such as one of Open vSwitch or a
 * tunnel, can use any of the host's ports.  A container has none to share. */
static bool
hides_hardware(const char *root, const char *name)
{
    TEXT *path = text_format("/sys/class/net/%s", name);

    return text_exists(root, path) &&
           text_exists(root, "/sys/class/net/*/device");
}

/* A bridge also has the VMs' interfaces below it, which have no device.  An
 * interface without any hardware below it stands for itself. */
static void
add_interface(struct ports *p, const char *name)
{
    json_auto_t *below = json_array();
    bool found = false;

    text_add(below, "%s", name);
    TEXT_EACH(interface, below) {
        json_auto_t *links =
            text_glob(p->root, "/sys/class/net/%s/lower_*", interface);
        TEXT *device = text_format("/sys/class/net/%s/device", interface);

        TEXT_EACH(link, links)
            text_add(below, "%s", strrchr(link, '/') + strlen("/lower_"));
        if (text_exists(p->root, device)) {
            text_add(p->names, "%s", interface);
            found = true;
        }
    }
    if (found)
        return;
    text_add(p->names, "%s", name);
    if (hides_hardware(p->root, name))
        text_add(p->opaque, "%s", name);
}

static void
add_route(struct ports *p, const char *address)
{
    char name[IF_NAMESIZE];
    int err = interfaces_route(address, name);

    if (err < 0)
        p->error = err;
    else if (strcmp(name, "lo") != 0)
        add_interface(p, name);
}

/* While a SAN interface is down, the default route would stand in for it. */
static void
add_portal(struct ports *p, const char *address)
{
    struct interfaces near;

    interfaces_near(address, &near);
    for (size_t i = 0; i < near.n; i++)
        if (strcmp(near.names[i], "lo") != 0)
            add_interface(p, near.names[i]);
    if (near.n == 0)
        add_route(p, address);
}

/* An iSCSI HBA has ports of its own, of which the routes know nothing. */
static void
add_session(struct ports *p, const char *host, const char *session)
{
    TEXT *driver =
        text_line("%s/sys/class/scsi_host/%s/proc_name", p->root, host);
    TEXT *bound = text_line("%s/sys/class/iscsi_host/%s/netdev", p->root, host);
    const char *number = session + strlen("session");
    TEXT *address =
        text_line("%s/sys/class/iscsi_connection/connection%s:0/address",
                  p->root, number);

    if (text_matches("^[[:alnum:]]", bound) && strcmp(bound, "default") != 0)
        add_interface(p, bound);
    else if (text_matches("^iscsi_(tcp|iser)$", driver))
        add_portal(p, address);
}

/* Its address is "traddr=ADDRESS,trsvcid=PORT[,host_iface=NAME]...". */
static void
add_controller(struct ports *p, const char *name)
{
    TEXT *transport =
        text_line("%s/sys/class/nvme/%s/transport", p->root, name);
    TEXT *address = text_line("%s/sys/class/nvme/%s/address", p->root, name);
    char *bound = strstr(address, "host_iface="),
         *value = bound ? bound : address;

    strsep(&value, "=");
    if (!value || !text_matches("^(tcp|rdma)$", transport))
        return;
    value[strcspn(value, ",")] = '\0';
    if (bound)
        add_interface(p, value);
    else
        add_portal(p, value);
}

static void
add_paths(struct ports *p, const char *device)
{
    TEXT *disk = disk_name(p->root, device);
    json_auto_t *disks = disk ? disk_below(p->root, disk) : NULL;
    struct iscsi_url_parts url;
    char why[200];

    if (iscsi_url_parse(device, &url, why, sizeof why) == 0)
        for (size_t i = 0; i < url.nportals; i++)
            add_portal(p, url.portals[i]);
    TEXT_EACH(path, disks) {
        json_auto_t *parents = json_array();
        const char *host = "";

        if (text_starts(path, "dm-"))
            continue;
        disk_add_parents(parents, p->root, path);
        TEXT_EACH(name, parents)
            if (text_starts(name, "host"))
                host = name;
            else if (text_starts(name, "session"))
                add_session(p, host, name);
            else if (text_starts(name, "nvme"))
                add_controller(p, name);
    }
}

static bool
has_other_port(const struct ports *peers, const struct ports *san,
               const json_t *leave_out)
{
    TEXT_EACH(port, peers->names)
        if (!text_has(san->names, port) && !text_has(leave_out, port))
            return true;
    return false;
}

int
cables_shared(const char *root, const struct config *c,
              const struct config_lun *l, char **names)
{
    json_auto_t *to_san = json_array(), *to_peers = json_array();
    json_auto_t *opaque = json_array();
    struct ports san = {root, to_san, opaque, 0};
    struct ports peers = {root, to_peers, opaque, 0};
    bool san_is_known;

    add_paths(&san, l->device);
    if (json_array_size(to_san) == 0)
        return san.error;
    san_is_known = json_array_size(opaque) == 0;
    for (const struct config_host *h = c->hosts; h < c->hosts + c->nhosts;
         h++) {
        if (h == c->self || !config_lun_has(l, h))
            continue;
        for (size_t i = 0; i < h->naddresses; i++)
            add_route(&peers, h->addresses[i]);
        if (san_is_known && has_other_port(&peers, &san, opaque))
            return san.error;
    }
    if (json_array_size(to_peers) == 0)
        return peers.error;
    if (has_other_port(&peers, &san, NULL)) {
        *names = text_join(opaque, INTERFACES_MAX);
        return CABLES_UNKNOWN;
    }
    *names = text_join(to_peers, INTERFACES_MAX);
    return CABLES_SHARED;
}
