/* SPDX-License-Identifier: BSD-3-Clause */
/* What a host uses to end its dropped commands: its disks' counters, and the TCP
 * connections of software iSCSI. */
#include "tests/sim/judge/judge.h"
#include "tests/sim/san/array.h"
#include "tests/sim/san/device.h"

/* lun/disk/connection.h, which older releases lack */
unsigned connection_port(const char *disk);
int connection_close(const char *disk, unsigned port);

static struct counters {
    uint64_t spent;
    unsigned answers;
    bool refused;
    char texts[3][64]; /* one for each attribute, while its file is open */
} counters[HOSTS_MAX][PATHS_MAX];

static struct counters *
counters_of(const struct path *p)
{
    return &counters[p->host->index][p->index];
}

/* sdev_show_device_busy() counts all commands; part_stat_show() leaves out those of
 * ioctls.  A task management function is neither. */
static unsigned
in_flight(const struct path *p, bool only_requests)
{
    unsigned n = 0;
    struct task *t;

    TAILQ_FOREACH(t, &tasks, entry)
        n += t->path == p && task_is_connected(t) &&
             (only_requests ? t->command.id != 0 : t->command.op != OP_RESET);
    return n;
}

void
counters_add(const struct task *t)
{
    struct counters *c = counters_of(t->path);

    if (t->command.lun != DETOUR || !task_is_connected(t))
        return;
    c->answers++;
    c->spent += t->command.id ? now - t->sent : 0;
    if (c->refused)
        wake(t->path);
    c->refused = t->command.id && is_attention(t->outcome);
}

bool
counters_hold_back(const struct path *p, unsigned lun)
{
    struct counters *c = counters_of(p);

    c->refused = c->refused && in_flight(p, false) > 0;
    return lun == DETOUR && c->refused;
}

const char *
counters_read(const struct path *p, const char *name)
{
    struct counters *c = counters_of(p);
    char *text = NULL;

    if (strcmp(name, "device/device_blocked") == 0)
        return c->refused ? "3" : "0";
    if (strcmp(name, "stat") == 0)
        sprintf(text = c->texts[0], "0 0 0 0 0 0 0 0 %u 0 %u",
                in_flight(p, true), (unsigned)(c->spent / MS));
    if (strcmp(name, "device/device_busy") == 0)
        sprintf(text = c->texts[1], "%u", in_flight(p, false));
    if (strcmp(name, "device/iodone_cnt") == 0)
        sprintf(text = c->texts[2], "%#x", c->answers);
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
    control_disturb(p);
    p->broken = true;
    wake(p);
    return 0;
}
