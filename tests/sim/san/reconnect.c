/* SPDX-License-Identifier: BSD-3-Clause */
/* What a host uses to end its dropped commands: its disks' counters, and the TCP
 * connections of software iSCSI. */
#include "tests/sim/judge/judge.h"
#include "tests/sim/san/array.h"
#include "tests/sim/san/device.h"

/* lun/disk/connection.h, which older releases lack */
unsigned connection_port(const char *disk);
int connection_close(const char *disk, unsigned port);

static uint64_t spent[HOSTS_MAX][PATHS_MAX];

void
counters_add(const struct task *t)
{
    if (t->command.lun == DETOUR && t->command.id && task_is_connected(t))
        spent[t->path->host->index][t->path->index] += now - t->sent;
}

/* sdev_show_device_busy() counts all commands; part_stat_show() leaves out those of
 * ioctls.  A task management function is neither. */
const char *
counters_read(const struct path *p, const char *name)
{
    static char texts[HOSTS_MAX][PATHS_MAX][2][64];
    bool is_stat = strcmp(name, "stat") == 0;
    char *text = texts[p->host->index][p->index][is_stat];
    unsigned n = 0;
    struct task *t;

    if (!is_stat && strcmp(name, "device/device_busy") != 0)
        return NULL;
    TAILQ_FOREACH(t, &tasks, entry)
        n += t->path == p && task_is_connected(t) &&
             (is_stat ? t->command.id != 0 : t->command.op != OP_RESET);
    if (is_stat)
        sprintf(text, "0 0 0 0 0 0 0 0 %u 0 %u", n,
                (unsigned)(spent[p->host->index][p->index] / MS));
    else
        sprintf(text, "%u", n);
    return text;
}

REPLACE(unsigned, connection_port, const char *disk)
{
    struct path *p;

    if (site.transport != SCSI || site_has_fc() || !blockdev_find(disk, &p) ||
        !p || p->state != PATH_RUNNING)
        return 0;
    return 32768 + p->connection;
}

REPLACE(int, connection_close, const char *disk, unsigned port)
{
    struct path *p;

    if (port != __wrap_connection_port(disk) || !blockdev_find(disk, &p))
        return -ESTALE;
    result->reconnects++;
    p->broken = true;
    wake(p);
    return 0;
}
