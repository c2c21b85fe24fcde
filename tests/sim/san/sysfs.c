/* SPDX-License-Identifier: BSD-3-Clause */
/* The attributes and directories of /sys that detour reads. */
#include <unistd.h>

#include "tests/sim/san/array.h"
#include "tests/sim/san/device.h"

#define BLOCK      "/sys/class/block/"
#define PORTS      "device/../../"
#define CONTROLLER "device/nvme"

struct attribute {
    struct file file;
    const char *text;
    size_t size;
};

static ssize_t
read_attribute(struct file *f, void *to, size_t size, off_t at)
{
    const struct attribute *a = (struct attribute *)f;

    size = at ? 0 : MIN(size, a->size);
    memcpy(to, a->text, size);
    return (ssize_t)size;
}

static int
open_bytes(const char *text, size_t size)
{
    static const struct file_type type = {.read = read_attribute};
    struct attribute *a = NEW(struct attribute);

    a->text = text;
    a->size = size;
    return file_install(&a->file, &type);
}

#define ATTRIBUTE(wanted, value)                                               \
    if (strcmp(name, wanted) == 0)                                             \
    return value

static const char *
of_disk(const struct path *p, const char *name)
{
    static const char *const states[] = {"", "running", "blocked",
                                         "transport-offline"};
    static const char *const numbers[] = {"8:0", "8:16", "8:32", "8:48"};

    ATTRIBUTE("device/state",
              p->in_map[DETOUR].offline ? "offline" : states[p->state]);
    ATTRIBUTE("device/wwid", "naa." WWID);
    ATTRIBUTE("dev", numbers[p->index]);
    if (strncmp(name, PORTS, strlen(PORTS)) == 0)
        return p->name; /* any name of its ports */
    ATTRIBUTE("device/access_state",
              site.alua == ALUA_NONE  ? NULL
              : p->faults[TRANSITION] ? "transitioning"
              : array_is_optimized(p) ? "active/optimized"
              : array_is_standby(p)   ? "standby"
                                      : "active/non-optimized");
    return counters_read(p, name);
}

static const char *
of_controller(const struct path *p, const char *name)
{
    ATTRIBUTE("state", p->state == PATH_RUNNING ? "live" : "connecting");
    ATTRIBUTE("transport", "tcp");
    ATTRIBUTE("ana_state", p->faults[TRANSITION]   ? "change"
                           : array_is_optimized(p) ? "optimized"
                           : array_is_standby(p)   ? "inaccessible"
                                                   : "non-optimized");
    return NULL;
}

static struct path *
controller_in(const char *name)
{
    if (strncmp(name, CONTROLLER, strlen(CONTROLLER)) != 0)
        return NULL;
    return &current->host->paths[name[strlen(CONTROLLER)] - '0'];
}

static const char *
of_map(const char *name)
{
    ATTRIBUTE("dev", "254:0");
    ATTRIBUTE("size", "134217728");
    ATTRIBUTE("queue/physical_block_size", "512");
    ATTRIBUTE("queue/discard_granularity", "512");
    ATTRIBUTE("queue/discard_max_bytes", "1048576");
    ATTRIBUTE("queue/write_zeroes_max_bytes", "1048576");
    ATTRIBUTE("queue/write_cache", site.cache ? "write back" : "write through");
    ATTRIBUTE("queue/fua", "1");
    ATTRIBUTE("queue/nr_requests", "256");
    if (site.transport == SCSI) {
        ATTRIBUTE("dm/uuid", "mpath-3" WWID);
        ATTRIBUTE("dm/name", "mpatha");
        return NULL;
    }
    ATTRIBUTE("wwid", "eui." WWID);
    ATTRIBUTE("nsid", "1");
    ATTRIBUTE("device/iopolicy",
              site.selector == ROUND_ROBIN ? "round-robin" : "numa");
    ATTRIBUTE("device/model", site.spdk ? "SPDK" : "ARRAY");
    ATTRIBUTE("device/firmware_rev", "0001");
    return controller_in(name)
               ? of_controller(controller_in(name), strrchr(name, '/') + 1)
               : NULL;
}

/* returns: the part after the device's directory, or NULL */
static const char *
below_device(const char *path, struct path **p)
{
    if (strncmp(path, BLOCK, strlen(BLOCK)) != 0 ||
        !blockdev_find(path + strlen(BLOCK), p))
        return NULL;
    path = strchr(path + strlen(BLOCK), '/');
    return path ? path + 1 : NULL;
}

int
sysfs_open(const char *path)
{
    struct path *p;
    const char *name = below_device(path, &p), *text;

    if (!name)
        return fail_with(ENOENT);
    if (p) {
        ATTRIBUTE("device/vpd_pg83", open_bytes(VPD_83, sizeof VPD_83 - 1));
        ATTRIBUTE("device/inquiry",
                  open_bytes(INQUIRY_DATA, sizeof INQUIRY_DATA - 1));
    }
    text = p ? of_disk(p, name) : of_map(name);
    return text ? open_bytes(text, strlen(text)) : fail_with(ENOENT);
}

void
sysfs_list(const char *path, struct listing *l)
{
    struct path *disk;
    const char *name = below_device(path, &disk);

    if (!name)
        return;
    if (disk && strcmp(name, "holders") == 0)
        listing_add(l, "%s", map_name());
    if (disk && strcmp(name, "device/scsi_device") == 0)
        listing_add(l, "%u:0:0:1", disk->index);
    if (disk &&
        strstr(name, site.initiator == INITIATOR_FC ? "/../fc_"
                                                    : "/../iscsi_session"))
        listing_add(l, "session%u", disk->index);
    EACH_PATH(p, current->host) {
        if (disk || p->state == PATH_ABSENT)
            continue;
        if (site.transport == SCSI ? strcmp(name, "slaves") == 0
                                   : controller_in(name) == p)
            listing_add(l, "%s", p->name);
        if (site.transport == NVME && strcmp(name, "device") == 0)
            listing_add(l, "nvme%u", p->index);
    }
}

REPLACE(ssize_t, readlink, const char *path, char *to, size_t size UNUSED)
{
    static const char disks[] = "/sys/dev/block/8:";
    const char *name = "";
    struct path *p;

    if (strcmp(path, "/sys/dev/block/254:0") == 0)
        name = map_name();
    if (strncmp(path, disks, strlen(disks)) == 0)
        name = current->host->paths[atoi(path + strlen(disks)) / 16].name;
    return blockdev_find(name, &p) ? stpcpy(to, name) - to : fail_with(ENOENT);
}
