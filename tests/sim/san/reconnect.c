/* SPDX-License-Identifier: BSD-3-Clause */
/* The TCP connections of software iSCSI, which a host closes to end its dropped
 * commands. */
#include "tests/sim/judge/judge.h"
#include "tests/sim/san/array.h"
#include "tests/sim/san/device.h"

/* lun/disk/connection.h, which older releases lack */
unsigned connection_port(const char *disk);
int connection_close(const char *disk, unsigned port);

REPLACE(unsigned, connection_port, const char *disk)
{
    struct node d;

    if (site.transport != SCSI || site_has_fc() || !blockdev_find(disk, &d) ||
        !d.path || d.path->state != PATH_RUNNING)
        return 0;
    return 32768 + d.path->connection;
}

REPLACE(int, connection_close, const char *disk, unsigned port)
{
    struct node d;

    if (port != __wrap_connection_port(disk) || !blockdev_find(disk, &d))
        return -ESTALE;
    result->reconnects++;
    d.path->broken = true;
    wake(d.path);
    return 0;
}
