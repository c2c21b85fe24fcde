/* SPDX-License-Identifier: BSD-3-Clause */
/* Keeps the state files of the controllers open, and reads them. */
#include "lun/block/lost/controllers.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/file/slots.h"
#include "lun/disk/nvme.h"
#include "lun/disk/uevent.h"

/* For attributes that a kernel lacks: NVME_DEFAULT_KATO, and the least delay. */
constexpr unsigned USUAL_KATO_S = 5;
constexpr unsigned LEAST_RECONNECT_S = 1;

/* The file of a removed controller gives an error. */
static bool
is_live(int state_fd)
{
    char text[4];

    return pread(state_fd, text, sizeof text, 0) == sizeof text &&
           memcmp(text, "live", sizeof text) == 0;
}

bool
controllers_look(struct controllers *c)
{
    bool lost = false;

    for (struct controller *each = c->list; each < c->list + c->n; each++) {
        bool live = is_live(each->state_fd);

        lost |= each->live && !live;
        each->connects |= !live;
        each->live = live;
    }
    return lost;
}

static struct controller *
find(struct controllers *c, const char *name)
{
    for (size_t i = 0; i < c->n; i++)
        if (strcmp(c->list[i].name, name) == 0)
            return &c->list[i];
    return nullptr;
}

bool
controllers_take_events(struct controllers *c)
{
    bool lost = false;
    struct uevent ev;
    int got;

    c->listed &= c->events != nullptr;
    while (c->events && (got = uevents_next(c->events, &ev)) != 0) {
        struct controller *named =
            got > 0 && ev.connected ? find(c, ev.name) : nullptr;

        lost |= got < 0 || (named && !named->connects);
        if (named) {
            named->connects = false;
            named->live = true; /* it may be lost again before the next look */
        }
        if (got < 0 || ev.kind == UEVENT_NVME)
            c->listed = false;
    }
    return lost;
}

/* ---- listing ------------------------------------------------------------- */

/* folder: the controller's, below the disk's */
static uint64_t
read_seconds(const char *disk, const char *folder, const char *name,
             uint64_t otherwise)
{
    char attribute[2 * SYSFS_NAME_MAX];
    char text[32];
    unsigned seconds = 0;

    snprintf(attribute, sizeof attribute, "%s/%s", folder, name);
    sysfs_read(disk, attribute, text, sizeof text);
    return sscanf(text, "%u", &seconds) == 1 ? seconds : otherwise;
}

static void
add(struct controllers *c, const char *disk, const char *folder,
    const struct nvme_path *path)
{
    uint64_t kato_s = read_seconds(disk, folder, "kato", USUAL_KATO_S);
    uint64_t reconnect_s =
        read_seconds(disk, folder, "reconnect_delay", LEAST_RECONNECT_S);
    char attribute[2 * SYSFS_NAME_MAX];
    char transport[16];
    struct controller *added = &c->list[c->n];

    snprintf(attribute, sizeof attribute, "%s/transport", folder);
    sysfs_read(disk, attribute, transport, sizeof transport);
    /* Linux disables a PCI controller before it repeats a command. */
    if (c->n == LUN_PATH_MAX || strcmp(transport, "pcie") == 0)
        return;
    snprintf(attribute, sizeof attribute, "%s/state", folder);
    added->state_fd = sysfs_open(disk, attribute);
    if (added->state_fd < 0)
        return;
    snprintf(added->name, sizeof added->name, "%s", path->controller);
    added->has_path = path->name[0] != '\0';
    added->live = is_live(added->state_fd);
    added->connects = !added->live;
    c->kato_ms = MAX(c->kato_ms, kato_s ? kato_s * 1000 : CLOCK_NEVER);
    c->reconnect_ms = MIN(c->reconnect_ms, reconnect_s * 1000);
    c->n++;
}

/* A namespace without native multipath is named after its controller. */
static void
add_disk(struct controllers *c, const char *disk)
{
    struct nvme_path paths[LUN_PATH_MAX];
    char text[SYSFS_NAME_MAX + 8];

    if (!nvme_is_head(disk)) {
        snprintf(paths->name, sizeof paths->name, "%s", disk);
        snprintf(paths->controller, sizeof paths->controller, "%.*s",
                 (int)strcspn(disk + 1, "n") + 1, disk);
        add(c, disk, "device", paths);
        return;
    }
    size_t n = MIN(nvme_controllers(disk, paths, LUN_PATH_MAX), LUN_PATH_MAX);

    for (size_t i = 0; i < n; i++) {
        snprintf(text, sizeof text, "device/%s", paths[i].controller);
        add(c, disk, text, &paths[i]);
    }
}

static void
close_files(struct controllers *c)
{
    while (c->n > 0)
        close(c->list[--c->n].state_fd);
}

bool
controllers_list(struct controllers *c, const struct block_slaves *disks)
{
    struct controllers now = {.reconnect_ms = CLOCK_NEVER};
    unsigned failures = sysfs_failures();
    bool lost = false;

    c->events = c->events ?: uevents_open();
    for (size_t i = 0; i < disks->n; i++)
        add_disk(&now, disks->names[i]);
    if (sysfs_failures() != failures) {
        close_files(&now);
        return false;
    }
    for (struct controller *each = now.list; each < now.list + now.n; each++) {
        const struct controller *old = find(c, each->name);

        /* A new one without a path is still making its first connection. */
        lost |= !each->live && (old ? old->live : c->n > 0 && each->has_path);
        each->connects |= old && old->connects;
    }
    for (const struct controller *old = c->list; old < c->list + c->n; old++)
        lost |= old->live && !find(&now, old->name);
    lost |=
        controllers_look(c); /* a new controller can have an old one's name */
    now.listed = true;
    now.events = c->events;
    close_files(c);
    *c = now;
    return lost;
}

size_t
controllers_live(const struct controllers *c)
{
    size_t n = 0;

    for (size_t i = 0; i < c->n; i++)
        n += c->list[i].live;
    return n;
}

uint16_t
controllers_digest(const struct controllers *c)
{
    uint64_t sum = 0;

    for (size_t i = 0; i < c->n; i++)
        sum += c->list[i].live ? slots_sum(c->list[i].name) : 0;
    return (uint16_t)sum;
}

void
controllers_fini(struct controllers *c)
{
    close_files(c);
    uevents_close(c->events);
}
