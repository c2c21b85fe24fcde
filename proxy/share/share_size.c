/* SPDX-License-Identifier: BSD-3-Clause */
/* Reports a LUN's sizes on this host, and rescans it, for detourctl grow.
 *
 * A rescan can hang in the kernel.  So each has a thread that nobody joins, and
 * a record that lives as long as the process. */
#include "proxy/share/share_size.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "common/log.h"
#include "common/thread.h"
#include "lun/disk/disk.h"
#include "lun/disk/sysfs.h"

struct record {
    /* fixed */
    struct record *next;
    char disk[SYSFS_NAME_MAX];
    /* guarded by lock */
    bool running;
    struct disk to; /* fixed while running */
    char error[DISK_WHY_MAX];
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct record *records; /* guarded by lock */

static void *
run(void *record)
{
    struct record *r = record;
    char why[sizeof r->error] = "";
    int err = disk_query(&r->to, DISK_RESCAN, why);

    if (err && !*why)
        snprintf(why, sizeof why, "cannot rescan %s: %s", r->disk,
                 strerror(-err));
    pthread_mutex_lock(&lock);
    memcpy(r->error, why, sizeof why);
    r->running = false;
    pthread_mutex_unlock(&lock);
    return NULL;
}

static struct record *
find_locked(const char *disk)
{
    struct record *r = records;

    while (r && strcmp(r->disk, disk) != 0)
        r = r->next;
    if (!r && (r = calloc(1, sizeof *r))) {
        snprintf(r->disk, sizeof r->disk, "%s", disk);
        r->next = records;
        records = r;
    }
    return r;
}

static void
start_locked(struct record *r, const struct config_lun *l)
{
    int err;

    r->to = disk_at_path(l->device, sysfs_dev(r->disk));
    err = thread_start(NULL, run, r);
    log_info("lun %s: rescanning %s for detourctl grow", l->name, r->disk);
    r->running = err == 0;
    snprintf(r->error, sizeof r->error, "%s", err ? strerror(-err) : "");
}

/* The kernel's name of the block device at path, or "". */
static void
find_disk(const char *path, char disk[SYSFS_NAME_MAX])
{
    struct stat st;

    /* A file may be on a file system that hangs. */
    if (strncmp(path, "/dev/", strlen("/dev/")) != 0 || stat(path, &st) < 0 ||
        !S_ISBLK(st.st_mode) || sysfs_name(st.st_rdev, disk) < 0)
        *disk = '\0';
}

static json_int_t
size_of(const char *disk)
{
    return *disk ? (json_int_t)sysfs_read_number(disk, "size") * 512 : 0;
}

/* Linux sets the size of a disk to 0 when its rescan fails. */
static const char *
obstacle(const struct lun_status *st)
{
    if (!st->known || st->wrong_id)
        return "the LUN is not open there";
    return st->paths_good < st->paths_known ? "a path is down" : "";
}

json_t *
share_size_ask(struct share *s, bool rescan)
{
    const struct config_lun *l = share_config(s);
    char link[sizeof "/dev/detour/" + CONFIG_NAME_MAX];
    char disk[SYSFS_NAME_MAX], device[SYSFS_NAME_MAX];
    struct lun_status st = {0};
    struct share_status share;
    struct record *r, now;

    share_get_status(s, &share);
    if (share.open)
        lun_get_status(share_lun(s), &st);
    snprintf(link, sizeof link, "/dev/detour/%s", l->name);
    find_disk(link, device);
    find_disk(l->device, disk);

    pthread_mutex_lock(&lock);
    r = find_locked(disk);
    if (r && rescan && *disk && !r->running && !*obstacle(&st))
        start_locked(r, l);
    now = r ? *r : (struct record){.error = "out of memory"};
    pthread_mutex_unlock(&lock);

    return json_pack("{sI sI sI sb ss ss}", "size", (json_int_t)st.size,
                     "kernel", size_of(disk), "device", size_of(device),
                     "rescanning", (int)now.running, "error", now.error,
                     "unable", obstacle(&st));
}
