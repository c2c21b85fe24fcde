/* SPDX-License-Identifier: BSD-3-Clause */
/* Waits for uevents and mounts, and then updates partitions and claims. */
#include "device/watch.h"

#include <fcntl.h>
#include <limits.h>
#include <linux/netlink.h>
#include <poll.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>

#include "common/config/config.h"
#include "common/log.h"
#include "common/scoped.h"
#include "common/thread.h"
#include "device/claims.h"
#include "device/partitions.h"

#define AGAIN_MS 500   /* dm drops an old table only after its uevent */
#define QUIET_MS 20000 /* for changes without an event, and after a failure */

struct disk {
    const struct driver *driver;
    int number;
};

static struct {
    /* fixed after watch_start */
    const char *lun, *config, *socket;
    int bell, uevents;
    pthread_mutex_t lock;
    struct disk announced; /* guarded by lock */
    /* the thread's own */
    struct disk disk;
    char name[32];       /* of disk; "": there is none */
    char path[PATH_MAX]; /* the LUN's own device, or "" */
    uint64_t scan_ms;    /* when the partitions are due */
    pid_t scanner;       /* 0: none runs */
    int scan_error;      /* the last one's errno */
} w = {.lock = PTHREAD_MUTEX_INITIALIZER, .scan_ms = CLOCK_NEVER};

/* ---- partitions ---------------------------------------------------------- */

/* Only a child opens the device: see main.c.  During an outage it waits on the
 * socket, where it can be killed. */
static _Noreturn void
scan(void)
{
    struct served s;
    int e;

    prctl(PR_SET_PDEATHSIG, (long)SIGKILL);
    closefrom(STDERR_FILENO + 1);
    e = served_open(&(struct served_by){w.socket, -1}, "", true, &s);
    served_close(&s);
    _exit(e < 0 ? EAGAIN : -partitions_update(w.disk.number));
}

static void
end_scan(int error)
{
    if (error && error != EAGAIN && error != w.scan_error)
        log_error("%s: cannot add the partitions of /dev/%s: %s. See "
                  "detour-device(8).",
                  w.lun, w.name, strerror(error));
    if (error && w.scan_ms == CLOCK_NEVER)
        w.scan_ms = clock_ms() + QUIET_MS;
    w.scan_error = error;
    w.scanner = 0;
}

static bool
kernel_scans(void)
{
    char flag[4];

    return w.disk.driver != &driver_ublk ||
           (driver_read(&driver_ublk, w.disk.number, "partscan", flag,
                        sizeof flag) &&
            flag[0] == '1');
}

static void
follow_partitions(void)
{
    int status = 0;

    if (w.scanner && waitpid(w.scanner, &status, WNOHANG) != 0)
        end_scan(WIFEXITED(status) ? WEXITSTATUS(status) : EINTR);
    if (w.scanner || clock_ms() < w.scan_ms)
        return;
    w.scan_ms = CLOCK_NEVER;
    if (!*w.name || kernel_scans())
        return;
    w.scanner = fork();
    if (w.scanner == 0)
        scan();
    if (w.scanner < 0)
        end_scan(errno);
}

/* ---- events -------------------------------------------------------------- */

static void
take_announcement(void)
{
    struct config *c = config_load_text(w.config, NULL);
    const struct config_lun *l = c ? config_lun(c, w.lun) : NULL;

    if (l)
        snprintf(w.path, sizeof w.path, "%s", l->device);
    config_destroy(c);
    w.disk = LOCKED(&w.lock, w.announced);
    *w.name = '\0';
    if (w.disk.number >= 0)
        snprintf(w.name, sizeof w.name, "%s%d", w.disk.driver->disk,
                 w.disk.number);
    w.scan_ms = 0;
}

/* A uevent begins with the string ACTION@PATH.  udev sends one for our disk
 * when a writer such as fdisk closes it.  The many events of paths are ignored.
 * returns: whether a holder may have changed */
static bool
read_uevents(void)
{
    static const char of_path[] = "DM_ACTION=PATH_";
    bool changed = false;
    char text[4096];
    ssize_t n;

    while ((n = recv(w.uevents, text, sizeof text - 1, 0)) > 0) {
        text[n] = '\0';
        if (strcmp(basename(text), w.name) == 0 && !strstr(text, "remove@"))
            w.scan_ms = 0;
        changed |= strstr(text, "/virtual/block/") &&
                   !memmem(text, (size_t)n, of_path, strlen(of_path));
    }
    if (n < 0 && errno == ENOBUFS)
        w.scan_ms = 0;
    return changed || w.scan_ms == 0;
}

static void *
watch(void *unused)
{
    struct pollfd fds[] = {
        {open(CLAIMS_MOUNTS, O_RDONLY | O_CLOEXEC), POLLPRI, 0},
        {w.bell, POLLIN, 0},
        {w.uevents, POLLIN, 0}};
    uint64_t due_ms = CLOCK_NEVER;

    for (;;) {
        bool changed;

        poll(fds, 3, clock_left_ms(due_ms, clock_ms()));
        if (eventfd_read(w.bell, &(eventfd_t){0}) == 0)
            take_announcement();
        changed = read_uevents() || fds[0].revents;
        if (!changed && clock_ms() < due_ms)
            continue;
        follow_partitions();
        claims_update(w.lun, w.path, w.name);
        due_ms = clock_ms() + (changed || w.scanner ? AGAIN_MS : QUIET_MS);
    }
    return unused;
}

void
watch_start(const char *lun, const char *config, const char *socket_path)
{
    const struct sockaddr_nl kernel = {.nl_family = AF_NETLINK, .nl_groups = 1};
    int e;

    w.lun = lun;
    w.config = config;
    w.socket = socket_path;
    w.bell = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    w.uevents = socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK,
                       NETLINK_KOBJECT_UEVENT);
    if (w.bell < 0 || w.uevents < 0 ||
        bind(w.uevents, (const struct sockaddr *)&kernel, sizeof kernel) < 0)
        e = -errno;
    else
        e = thread_start(NULL, watch, NULL);
    if (e < 0)
        log_error("%s: cannot watch the device: %s. It may lack partitions.",
                  lun, strerror(-e));
}

void
watch_device(const struct driver *d, int n)
{
    LOCKED(&w.lock, w.announced = (struct disk){d, n});
    eventfd_write(w.bell, 1);
}
