/* SPDX-License-Identifier: BSD-3-Clause */
/* Finds a disk's iSCSI connection in /sys. */
#include "lun/disk/connection.h"

#include <arpa/inet.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "lun/disk/sysfs.h"
#include "lun/disk/tcp_close.h"

#define TEXT_MAX 64

/* A disk's device is hostH/sessionS/targetH:0:0/H:0:0:L. */
#define SESSION "device/../.."
#define HOST    SESSION "/.."

struct search {
    const char *prefix;
    char found[SYSFS_NAME_MAX];
};

static void
match(const char *entry, void *opaque)
{
    struct search *s = opaque;

    if (strncmp(entry, s->prefix, strlen(s->prefix)) == 0)
        strcpy(s->found, entry);
}

/* These two return text, which is "" if the attribute is missing. */
static const char *
read_host(const char *disk, const char *directory, const char *attribute,
          char text[TEXT_MAX])
{
    struct search s = {.prefix = "host"};
    char path[256];

    sysfs_each(disk, directory, match, &s);
    snprintf(path, sizeof path, "%s/%s/%s", directory, s.found, attribute);
    sysfs_read(disk, path, text, TEXT_MAX);
    return text;
}

static const char *
read_connection(const char *disk, const char *attribute, char text[TEXT_MAX])
{
    struct search s = {.prefix = "connection"};
    char path[256];

    sysfs_each(disk, SESSION, match, &s);
    snprintf(path, sizeof path, SESSION "/%s/iscsi_connection/%s/%s", s.found,
             s.found, attribute);
    sysfs_read(disk, path, text, TEXT_MAX);
    return text;
}

static uint16_t
read_port(const char *disk, const char *attribute)
{
    char text[TEXT_MAX];

    return (uint16_t)strtoul(read_connection(disk, attribute, text), NULL, 10);
}

bool
connection_is_tcp(const char *disk)
{
    char driver[TEXT_MAX];

    read_host(disk, HOST "/scsi_host", "proc_name", driver);
    return strcmp(driver, "iscsi_tcp") == 0;
}

unsigned
connection_port(const char *disk)
{
    char state[TEXT_MAX];

    if (!connection_is_tcp(disk))
        return 0;
    sysfs_read(disk, "device/state", state, sizeof state);
    return strcmp(state, "running") == 0 ? read_port(disk, "local_port") : 0;
}

int
connection_close(const char *disk, unsigned port)
{
    struct tcp_ends ends = {.local_port = (uint16_t)port,
                            .remote_port = read_port(disk, "port")};
    char local[TEXT_MAX], remote[TEXT_MAX];

    read_host(disk, HOST "/iscsi_host", "ipaddress", local);
    read_connection(disk, "address", remote);
    ends.family = strchr(remote, ':') ? AF_INET6 : AF_INET;
    if (port == 0 || port != connection_port(disk) ||
        inet_pton(ends.family, local, ends.local) != 1 ||
        inet_pton(ends.family, remote, ends.remote) != 1)
        return -ESTALE;
    return tcp_close(&ends, "iscsid");
}
