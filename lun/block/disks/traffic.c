/* SPDX-License-Identifier: BSD-3-Clause */
/* Reads the counters of SCSI disks and of NVMe paths. */
#include "lun/block/disks/traffic.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#define ATTRIBUTE_MAX (2 * SYSFS_NAME_MAX + 32)

/* Only active namespaces share the tags, and each processor has its own queue.
 * Linux shows neither, so this only bounds the commands that can fill a queue. */
#define ACTIVE_NAMESPACES_MAX 8

/* A stalled port holds all its LUNs.  If each plugin then read the counters of
 * every other LUN, a large host would spend several processors on that. */
#define SUMMED_LUNS_MAX 8

static struct traffic
read_stat(const char *name, const char *attribute)
{
    enum {
        SECTORS_READ = 2,
        WRITES = 4,
        SECTORS_WRITTEN = 6,
        WRITE_TICKS = 7,
        IN_FLIGHT = 8,
        FIELDS
    };
    uint64_t fields[FIELDS];
    char text[512];
    char *rest = text;

    sysfs_read(name, attribute, text, sizeof text);
    for (int i = 0; i < FIELDS; i++)
        fields[i] = strtoull(rest, &rest, 10);
    return (struct traffic){.sectors =
                                fields[SECTORS_READ] + fields[SECTORS_WRITTEN],
                            .written = fields[SECTORS_WRITTEN],
                            .writes = fields[WRITES],
                            .writes_ms = fields[WRITE_TICKS],
                            .commands = fields[IN_FLIGHT]};
}

/* The attribute has the reads in flight, and then the writes. */
static uint64_t
read_writing(const char *name, const char *attribute)
{
    char text[64];
    char *rest;

    sysfs_read(name, attribute, text, sizeof text);
    (void)strtoull(text, &rest, 10);
    return strtoull(rest, NULL, 10);
}

static bool
is_off(const char *name, const char *attribute)
{
    char text[8];

    return sysfs_read(name, attribute, text, sizeof text) == 0 &&
           text[0] == '0';
}

static uint32_t
read_hex(const char *disk, const char *attribute)
{
    char text[32];

    sysfs_read(disk, attribute, text, sizeof text);
    return (uint32_t)strtoul(text, NULL, 16);
}

struct traffic
traffic_of_disk(const char *disk)
{
    struct sysfs_load load = sysfs_load(disk);
    struct traffic t = read_stat(disk, "stat");

    t.uncounted = is_off(disk, "queue/iostats");
    t.writing = t.uncounted ? load.commands : read_writing(disk, "inflight");
    t.errors = read_hex(disk, "device/ioerr_cnt");
    t.commands = load.commands;
    t.full = load.full;
    /* Unlike load.refused, also while the disk is empty. */
    t.refused = sysfs_read_number(disk, "device/device_blocked") > 0;
    return t;
}

unsigned
traffic_timeouts(const char *disk)
{
    return read_hex(disk, "device/iotmo_cnt");
}

static struct traffic
read_nvme_stat(const char *head, const char *controller, const char *path)
{
    char attribute[ATTRIBUTE_MAX];

    snprintf(attribute, sizeof attribute, "device/%s/%s/stat", controller,
             path);
    return read_stat(head, attribute);
}

struct traffic
traffic_of_nvme(const char *head, const struct nvme_path *p)
{
    struct traffic t = read_nvme_stat(head, p->controller, p->name);
    unsigned sharers = MIN(p->namespaces, ACTIVE_NAMESPACES_MAX);
    char attribute[ATTRIBUTE_MAX];
    uint64_t tags;

    snprintf(attribute, sizeof attribute, "device/%s/%s/inflight",
             p->controller, p->name);
    t.writing = read_writing(head, attribute);
    snprintf(attribute, sizeof attribute, "device/%s/%s/queue/iostats",
             p->controller, p->name);
    t.uncounted = is_off(head, attribute);
    snprintf(attribute, sizeof attribute, "device/%s/sqsize", p->controller);
    tags = sysfs_read_number(head, attribute);
    /* A fabric reserves one tag for its Connect command. */
    t.full = tags > 1 && t.commands * sharers >= tags - 1;
    t.exhausted = tags > 1 && t.commands >= tags - 1;
    return t;
}

struct sum {
    const char *name, *controller;
    uint32_t total;
    unsigned luns;
};

static uint32_t
read_count(const char *disk, const char *address, const char *counter)
{
    char attribute[ATTRIBUTE_MAX];

    snprintf(attribute, sizeof attribute, "device/../%s/%s", address, counter);
    return read_hex(disk, attribute);
}

static void
add_disk(const char *entry, void *opaque)
{
    struct sum *s = opaque;

    if (!strchr(entry, ':') || s->luns == SUMMED_LUNS_MAX)
        return;
    s->luns++;
    s->total += read_count(s->name, entry, "iodone_cnt");
    s->total -= read_count(s->name, entry, "ioerr_cnt");
    s->total -= read_count(s->name, entry, "iotmo_cnt");
}

uint32_t
traffic_of_port(const char *disk)
{
    struct sum s = {.name = disk};

    sysfs_each(disk, "device/..", add_disk, &s);
    return s.total;
}

static void
add_namespace(const char *entry, void *opaque)
{
    struct sum *s = opaque;

    if (strncmp(entry, "nvme", 4) != 0 || s->luns == SUMMED_LUNS_MAX)
        return;
    s->luns++;
    s->total += (uint32_t)read_nvme_stat(s->name, s->controller, entry).sectors;
}

uint32_t
traffic_of_controller(const char *head, const struct nvme_path *p)
{
    struct sum s = {.name = head, .controller = p->controller};
    char directory[ATTRIBUTE_MAX];

    snprintf(directory, sizeof directory, "device/%s", p->controller);
    sysfs_each(head, directory, add_namespace, &s);
    return s.total;
}
