/* SPDX-License-Identifier: BSD-3-Clause */
/* Writes and reads the state files of the block devices. */
#include "common/file/device_record.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/file/draft.h"
#include "common/file/shared.h"
#include "common/scoped.h"

#define RECORD_PATH "%s/device-%s.json"
#define RECORD_MAX  4096 /* bytes */
#define RESTART_MS  5000 /* a new plugin takes a device over sooner */

static json_t *
to_json(const struct device_record *r)
{
    /* The reason may quote a path that is not UTF-8. */
    json_t *reason = json_string(r->reason);

    return json_pack("{ss ss ss ss so}", "name", r->name, "driver", r->driver,
                     "disk", r->disk, "state", r->state, "reason",
                     reason ? reason : json_string("see detour-device's log"));
}

int
device_record_write(const char *rundir, const struct device_record *r,
                    int *held)
{
    /* A process lock: a child that hangs in the kernel does not inherit it. */
    struct flock lock = {.l_type = F_WRLCK};
    char path[PATH_MAX];
    struct draft d;
    json_auto_t *record = to_json(r);
    int e, fd;

    if (json_object_update_new(
            record, json_pack("{si sI}", "server", (int)r->server,
                              "unserved_ms", (json_int_t)r->unserved_ms)) < 0)
        return -ENOMEM;
    snprintf(path, sizeof path, RECORD_PATH, rundir, r->name);
    e = draft_begin(&d, path, 0644);
    fd = d.fd;
    if (e == 0 &&
        (fcntl(fd, F_SETLK, &lock) < 0 || json_dumpfd(record, fd, 0) < 0))
        e = -errno;
    e = draft_end(&d, e, DRAFT_KEEP_OPEN);
    if (e == 0) {
        int old = *held;

        *held = fd;
        fd = old;
    }
    if (fd >= 0)
        close(fd);
    return e;
}

void
device_record_remove(const char *rundir, const char *name)
{
    char path[PATH_MAX];

    snprintf(path, sizeof path, RECORD_PATH, rundir, name);
    unlink(path);
}

/* The nbd driver stores the device's name; for ublk it is in udev's file. */
static bool
still_exists(const char *sysroot, const struct device_record *r)
{
    char path[PATH_MAX], line[128] = "";
    const char *slash;
    SCOPED_FILE *f = NULL;

    snprintf(path, sizeof path, "%s/sys/block/%s", sysroot, r->disk);
    if (!r->disk[0] || (access(path, F_OK) < 0 && errno == ENOENT))
        return false;
    if (strcmp(r->driver, "nbd") == 0)
        snprintf(path, sizeof path, "%s/sys/block/%s/backend", sysroot,
                 r->disk);
    else
        snprintf(path, sizeof path, "%s/run/detour/%s", sysroot, r->disk);
    f = shared_fopen(path);
    if (!f && errno != ENOENT)
        return true;
    if (f && !fgets(line, sizeof line, f))
        line[0] = '\0';
    line[strcspn(line, "\n")] = '\0';
    slash = strrchr(line, '/');
    return slash && strcmp(slash + 1, r->name) == 0;
}

/* The writer unlocks a file only after it has replaced it. */
static bool
has_writer(int fd)
{
    struct flock lock = {.l_type = F_RDLCK};
    struct stat st;

    return fcntl(fd, F_GETLK, &lock) < 0 || lock.l_type != F_UNLCK ||
           fstat(fd, &st) < 0 || st.st_nlink == 0;
}

/* A detour-device that is stopped or hangs cannot record its plugin's exit. */
static bool
is_blocked(const json_t *file)
{
    json_int_t server = json_integer_value(json_object_get(file, "server"));
    json_int_t since_ms =
        json_integer_value(json_object_get(file, "unserved_ms"));

    if (since_ms > 0)
        return clock_real_ms() > (uint64_t)since_ms + RESTART_MS;
    return server > 0 && kill((pid_t)server, 0) < 0 && errno == ESRCH;
}

static json_t *
read_record(int fd, const char *sysroot)
{
    char text[RECORD_MAX], advice[200];
    ssize_t n = read(fd, text, sizeof text);
    json_auto_t *file = n > 0 ? json_loadb(text, (size_t)n, 0, NULL) : NULL;
    bool blocked = is_blocked(file);
    struct device_record r;
    json_t *listed;

    if (json_unpack(file, "{ss ss ss ss ss}", "name", &r.name, "driver",
                    &r.driver, "disk", &r.disk, "state", &r.state, "reason",
                    &r.reason) < 0)
        return NULL;
    if (!has_writer(fd)) {
        if (!still_exists(sysroot, &r))
            return NULL;
        snprintf(advice, sizeof advice,
                 "detour-device is not running, so I/O %s. Start "
                 "detour-device@%s.",
                 blocked ? "is blocked" : "will block when the plugin restarts",
                 r.name);
        if (strcmp(r.state, DEVICE_DISCONNECTED) != 0) {
            r.state = DEVICE_UNATTENDED;
            r.reason = advice;
        }
    }
    if (blocked && strcmp(r.state, DEVICE_SERVING) == 0) {
        r.state = DEVICE_WAITING;
        r.reason = "detour-device has not connected it to a running plugin";
    }
    listed = to_json(&r);
    json_object_set_new(listed, "blocked", json_boolean(blocked));
    return listed;
}

static json_t *
unreadable(char *file, int error)
{
    char reason[100];

    *strrchr(file, '.') = '\0';
    snprintf(reason, sizeof reason, "its state is unknown: %s",
             strerror(error));
    return to_json(&(struct device_record){.name = strchr(file, '-') + 1,
                                           .driver = "",
                                           .disk = "",
                                           .state = DEVICE_UNATTENDED,
                                           .reason = reason});
}

static int
is_record(const struct dirent *entry)
{
    return fnmatch("device-?*.json", entry->d_name, 0) == 0;
}

json_t *
device_record_list(const char *rundir, const char *sysroot)
{
    json_t *list = json_array();
    struct dirent **entries = NULL;
    int n = list ? scandir(rundir, &entries, is_record, alphasort) : 0;

    if (n < 0 && errno != ENOENT)
        json_array_append_new(list,
                              unreadable((char[]){"device-*.json"}, errno));
    for (int i = 0; i < n; i++) {
        char path[PATH_MAX];
        SCOPED_FD fd = -1;

        snprintf(path, sizeof path, "%s/%s", rundir, entries[i]->d_name);
        fd = shared_open_trusted(path);
        if (fd >= 0) /* a NULL is not appended */
            json_array_append_new(list, read_record(fd, sysroot));
        else if (errno != ENOENT && errno != EPERM && errno != ELOOP)
            json_array_append_new(list, unreadable(entries[i]->d_name, errno));
        free(entries[i]);
    }
    free(entries);
    return list;
}
