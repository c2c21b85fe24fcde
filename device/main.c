/* SPDX-License-Identifier: BSD-3-Clause */
/* detour-device: what a plugin serves as /dev/detour/NAME, a block device that
 * stays when the plugin ends and goes on with the next one.
 *
 * It has a process of its own, since nobody may wait for a device that only he
 * himself can serve: a plugin that opened it, or had the kernel do so, could
 * not even be killed.  This process carries no I/O.
 */
#include <errno.h>
#include <fcntl.h>
#include <getopt.h>
#include <libgen.h>
#include <limits.h>
#include <linux/sockios.h>
#include <poll.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/config/config.h"
#include "common/config/config_value.h"
#include "common/daemon.h"
#include "common/file/device_record.h"
#include "common/linux/kernel.h"
#include "common/log.h"
#include "common/memory.h"
#include "common/control/shutdown.h"
#include "common/control/unix_socket.h"
#include "device/child.h"
#include "device/dirty.h"
#include "device/driver.h"
#include "device/probe.h"
#include "device/protection.h"
#include "device/served.h"
#include "device/through.h"
#include "device/watch.h"

#define RETRY_MS   100   /* between two tries to reach the plugin */
#define TELL_MS    5000  /* it was not reached for so long */
#define TEND_MS    1000  /* between two looks at the device */
#define LOOK_MS    20000 /* how often the plugin is asked for the LUN's size */
#define LOOK_RO_MS 2000  /* the same while the LUN is write-protected */
#define LEAVE_MS   2000  /* for the device to go, unless it is in use */
#define END_MS     5000  /* for the driver to end a device */

/* How long the LUN may be silent while the host's VMs stop or migrate: an array's
 * controller failover must not take their disks. */
#define VMS_SILENT_MS 180000

constexpr uint64_t CONSOLE_MS = 60000; /* between two lines there */

static const char usage[] =
    "Usage: detour-device [--config FILE] [--driver DRIVER] [--socket PATH] "
    "NAME\n"
    "       detour-device --end NAME | --sync NAME\n"
    "       detour-device --version | --help\n"
    "\n"
    "Provides the plugin's export at /run/detour/NAME.nbd as the block device\n"
    "/dev/detour/NAME, and reconnects the device when the plugin restarts.\n"
    "\n"
    "  --config FILE    default " CONFIG_DEFAULT_FILE "\n"
    "  --driver DRIVER  auto, nbd or ublk; overrides the key in [lun NAME].\n"
    "                   An existing device keeps its driver.\n"
    "  --socket PATH    the plugin's NBD socket\n"
    "  --end            remove the device even if it is in use, then exit\n"
    "  --sync           wait until the device has no unwritten data, then "
    "exit\n"
    "  --version        print the version, then exit\n"
    "  --help           print this help, then exit\n";

struct device {
    const char *name;
    struct served_by by;
    enum config_driver wanted; /* for a new device */
    const struct driver *driver;
    char mark[80]; /* the driver's; udev makes its link of it */
    int number;    /* the driver's; -ENOENT: none; other -errno: unknown */
    bool told_nbd; /* why the device that it tries to create is not ublk */
    bool told;     /* that the driver cannot tell of growth */
    bool through;  /* the device has or gets the mark, by the last look */
    /* the kernel's socket is served's; not so when another process made the
     * device, until that socket has ended */
    bool knows;
    struct served served;
    uint64_t unserved_ms; /* since when no plugin is known to serve; or 0 */
    /* A device that was disconnected and is still open somewhere. */
    const struct driver *dead_driver; /* NULL: there is none */
    int dead_number;
    /* The state file: common/file/device_record.h. */
    char rundir[PATH_MAX];
    int record_fd;
    char recorded[600]; /* its content, to notice changes */
    bool record_failed;
};

static bool
asked_to_stop(const struct device *d, int within_ms)
{
    struct pollfd stop = {.fd = d->by.stop, .events = POLLIN};

    return poll(&stop, 1, within_ms) > 0;
}

/* Sets d->driver and d->number to the existing device of either driver.  A failed
 * look-up leaves a known device in place.
 * errors:  as find in driver.h */
static int
locate(struct device *d)
{
    const struct driver *other =
        d->driver == &driver_nbd ? &driver_ublk : &driver_nbd;
    int n = d->driver->find(d->mark);
    int elsewhere = n >= 0 ? -ENOENT : other->find(d->mark);

    if (n < 0 && n != -ENOENT && d->number >= 0)
        return n;
    if (elsewhere >= 0 || (n == -ENOENT && elsewhere != -ENOENT)) {
        d->driver = other;
        n = elsewhere;
    }
    d->number = n;
    return n < 0 ? n : 0;
}

/* ---- the state, for detourctl and detour-health -------------------------- */

static void
publish(struct device *d, const char *state, const char *reason)
{
    char disk[32] = "", advice[300], all[sizeof d->recorded];
    struct device_record r = {
        .name = d->name,
        .driver = d->driver->name,
        .disk = disk,
        .state = state,
        .reason = reason,
        .server = d->unserved_ms ? 0 : d->served.pid,
        .unserved_ms = d->number == -ENOENT ? 0 : d->unserved_ms,
    };
    int e;

    if (d->number >= 0)
        snprintf(disk, sizeof disk, "%s%d", d->driver->disk, d->number);
    if (d->dead_driver && !d->dead_driver->lingers(d->dead_number, d->mark))
        d->dead_driver = NULL;
    if (d->dead_driver) {
        snprintf(advice, sizeof advice,
                 "/dev/%s%d was disconnected while in use, so its users get "
                 "I/O errors. Stop the VMs, mounts and volume groups on it. "
                 "The device is then available again.",
                 d->dead_driver->disk, d->dead_number);
        r.state = DEVICE_DISCONNECTED;
        r.reason = advice;
    }
    snprintf(all, sizeof all, "%s %s %d %llu %s %s", r.driver, disk, r.server,
             (unsigned long long)r.unserved_ms, r.state, r.reason);
    if (strcmp(all, d->recorded) == 0)
        return;
    e = device_record_write(d->rundir, &r, &d->record_fd);
    if (e == 0)
        memcpy(d->recorded, all, sizeof all);
    else if (!d->record_failed)
        log_warning("%s: cannot write the device's state to %s: %s", d->name,
                    d->rundir, strerror(-e));
    d->record_failed = e < 0;
}

/* ---- attached, and again --------------------------------------------------
 */

static int
renew(struct device *d)
{
    int e = d->driver->renew(d->number, d->mark, &d->served);

    if (e == -ENODEV && d->driver->lingers(d->number, d->mark)) {
        if (!d->dead_driver)
            log_error("/dev/%s: /dev/%s%d was disconnected while in use. Its "
                      "users get I/O errors until they close it.",
                      d->mark, d->driver->disk, d->number);
        d->dead_driver = d->driver;
        d->dead_number = d->number;
    }
    return e;
}

static const char *
driver_error(const struct device *d, int e)
{
    if (e == -EPERM && d->driver == &driver_ublk)
        return "not permitted: set kernel.io_uring_disabled to 0";
    return e == -EUSERS
               ? "too many devices: raise ublks_max of the module ublk_drv"
               : strerror(-e);
}

/* returns: why driver = auto must not take ublk, or NULL */
static const char *
why_not_ublk(void)
{
    struct utsname system = {0};

    uname(&system);
    if (kernel_ublk_add_crashes(system.release))
        return "this kernel can crash when it creates such a device";
    if (!driver_ublk_is_complete())
        return "it is not loaded, is too old, or lacks io_uring";
    return NULL;
}

/* Returns the new device's number, or -errno. */
static int
create(struct device *d)
{
    bool automatic = d->wanted == CONFIG_DRIVER_AUTO;
    const char *why_nbd = automatic ? why_not_ublk() : NULL;
    int n;

    if (automatic ? !why_nbd : d->wanted == CONFIG_DRIVER_UBLK) {
        int fd = d->served.fd;

        d->driver = &driver_ublk;
        n = d->driver->attach(d->mark, &d->served);
        /* A server that is still there has refused, as one with a filter does.
         * One that has exited says nothing about its successor. */
        if (n >= 0 || n == -EINTR || !automatic || !served_is_alive(&d->served))
            return n;
        why_nbd = driver_error(d, n);
        if (d->served.fd != fd) /* this connection was not opened for nbd */
            d->served.through = false;
    }
    if (why_nbd && !d->told_nbd)
        log_info("%s: cannot use the ublk driver: %s. Using nbd.", d->name,
                 why_nbd);
    d->driver = &driver_nbd;
    n = d->driver->attach(d->mark, &d->served);
    d->told_nbd = n < 0;
    return n;
}

/* Give our socket to the kernel: to the device that is there, or a new one.
 *
 * The plugin must know of the mark "write through" before it serves a write.
 * errors:  -ESTALE the socket was opened for another d->through */
static int
hand_over(struct device *d)
{
    int n = locate(d);

    if (n < 0 && n != -ENOENT)
        return n;
    d->through =
        n == 0 ? through_is_set(d->driver, d->number) : d->served.no_cache;
    if (d->through != d->served.through)
        return -ESTALE;
    if (n == 0)
        return renew(d);
    n = create(d);
    if (n < 0)
        return n;
    if (d->dead_driver == d->driver && d->dead_number == n)
        d->dead_driver = NULL;
    d->number = n;
    d->knows = true;
    d->told = false;
    log_info("/dev/%s is /dev/%s%d, %llu bytes", d->mark, d->driver->disk, n,
             (unsigned long long)d->served.size);
    return 0;
}

/* serves: whether the plugin has accepted the connection */
static int
connect_and_hand_over(struct device *d, bool *serves)
{
    const char *export = d->through ? THROUGH_EXPORT : TOPOLOGY_DEVICE_EXPORT;
    int e = served_open(&d->by, export, false, &d->served);

    *serves = e == 0;
    if (*serves)
        e = hand_over(d);
    if (e < 0)
        served_close(&d->served);
    return e;
}

/* One attempt; false, and the reason in why. */
static bool
try_to_attach(struct device *d, bool *serves, char *why, size_t len)
{
    int e = connect_and_hand_over(d, serves);

    if (e == -ESTALE)
        e = connect_and_hand_over(d, serves);
    if (e == 0)
        return true;
    if (!*serves) {
        snprintf(why, len, "waiting for %.120s: %s", d->by.path,
                 d->served.error);
        return false;
    }
    if (e == -ENOENT)
        snprintf(why, len,
                 "waiting for the kernel's %s driver, which is not loaded: "
                 "run modprobe %s",
                 d->driver->name, d->driver->module);
    else
        snprintf(why, len, "waiting for the kernel's %s driver: %s",
                 d->driver->name, driver_error(d, e));
    return false;
}

/* Until the plugin serves and the device is there; false: asked to stop. */
static bool
attach(struct device *d)
{
    uint64_t begun_ms = clock_ms();
    bool told = false;

    while (!asked_to_stop(d, 0)) {
        char why[450];
        bool serves;

        if (try_to_attach(d, &serves, why, sizeof why)) {
            if (told)
                log_info("%s: the device is connected", d->name);
            watch_device(d->driver, d->number);
            d->unserved_ms = 0;
            publish(d, DEVICE_SERVING, "");
            return true;
        }
        if (!told && clock_ms() - begun_ms > TELL_MS) {
            log_warning("%s: %s", d->name, why);
            told = true;
        }
        if (told || d->dead_driver)
            publish(d, DEVICE_WAITING, why);
        /* Each try may be a line in the plugin's log. */
        if (asked_to_stop(d, told && serves ? TELL_MS : RETRY_MS))
            break;
    }
    return false;
}

/* Of whole sectors, as the kernel counts. */
static bool
same_size(uint64_t a, uint64_t b)
{
    return a / 512 == b / 512;
}

/* The plugin can still read the requests that are queued in a socket that was
 * shut down.  It orders overlapping writes as it receives them, so it must have
 * read or dropped all of them before the kernel can send it newer ones. */
static void
retire_socket(const struct device *d)
{
    int unread;

    shutdown(d->served.fd, SHUT_RDWR);
    while (ioctl(d->served.fd, SIOCOUTQ, &unread) == 0 && unread > 0 &&
           !asked_to_stop(d, RETRY_MS))
        ;
}

/* nbdkit tells a client size and write protection when it connects, and keeps
 * to them: so a change takes a new connection.  The kernel sends again what has
 * no answer then.  A plugin's own socket needs none, and is therefore taken as
 * soon as it appears: a successor could not replace the kernel's. */
static void
look_at_lun(struct device *d)
{
    struct served now;

    if (served_look(&d->served, false, &now) < 0)
        return;
    if (d->driver->over_socket && d->knows && !d->served.follows &&
        (now.follows || !same_size(now.size, d->served.size) ||
         (d->served.readonly && !now.readonly)))
        retire_socket(d);
    d->served.size = now.size;
    d->served.readonly = now.readonly;
}

/* Waits for that, as long as the plugin lives and nobody asks us to stop. */
static bool
lun_answers(const struct device *d)
{
    struct served now;

    return served_look(&d->served, true, &now) == 0;
}

/* The kernel may see the end of its socket later than we do, or have one of
 * which we do not know; it does not tell.  So ours is offered again and again,
 * and what comes of the size waits for the second time: resize in driver.h. */
static int
tend(struct device *d)
{
    int e = renew(d);

    if (e < 0 || d->told ||
        same_size(driver_size(d->driver, d->number), d->served.size) ||
        !lun_answers(d))
        return e;
    if (d->driver->over_socket && !d->knows && !d->served.follows) {
        log_warning("/dev/%s: the LUN has grown to %llu bytes. Restart the "
                    "plugin to resize the device.",
                    d->mark, (unsigned long long)d->served.size);
        d->told = true;
        return 0;
    }
    e = d->driver->resize(d->number, d->mark, d->served.size);
    if (e == 0)
        log_info("/dev/%s was resized to %llu bytes", d->mark,
                 (unsigned long long)d->served.size);
    if (e != -EOPNOTSUPP)
        return e;
    log_warning("/dev/%s: the LUN has grown to %llu bytes, but this kernel's "
                "%s driver cannot resize a device. Restart detour-device when "
                "the device is not in use.",
                d->mark, (unsigned long long)d->served.size, d->driver->name);
    d->told = true;
    return 0;
}

/* A driver that cannot be asked keeps its server.
 * returns: false: the device must be attached again */
static bool
is_attached(struct device *d)
{
    char why[300];
    int e;

    if (tend(d) == 0) {
        publish(d, DEVICE_SERVING, "");
        return true;
    }
    e = d->driver->find(d->mark);
    if (e >= 0 || e == -ENOENT)
        return false;
    snprintf(why, sizeof why,
             "I/O will block when the plugin restarts, because the kernel's %s "
             "driver cannot be used: %s",
             d->driver->name, driver_error(d, e));
    publish(d, DEVICE_UNATTENDED, why);
    return true;
}

/* While the plugin lives: our copy of the kernel's socket tells of its end.
 * false: asked to stop. */
static bool
stay(struct device *d)
{
    struct pollfd fds[2] = {{.fd = d->by.stop, .events = POLLIN},
                            {.fd = d->served.fd}};
    uint64_t looked_ms = clock_ms();

    for (;;) {
        protection_follow(d->driver, d->number, d->rundir, d->served.readonly);
        through_follow(d->driver, d->number, d->rundir, &d->served);
        if (poll(fds, 2, TEND_MS) < 0)
            continue;
        if (fds[0].revents)
            return false;
        if (fds[1].revents || !is_attached(d))
            break;
        if (clock_ms() - looked_ms >=
            (d->served.readonly ? LOOK_RO_MS : LOOK_MS)) {
            look_at_lun(d);
            looked_ms = clock_ms();
        }
    }
    d->knows = true;
    d->told = false;
    return true;
}

/* ---- the end ---------------------------------------------------------------
 */

static int
open_and_close(const void *opaque)
{
    const struct device *d = opaque;
    char path[32];
    int fd;

    snprintf(path, sizeof path, "/dev/%s%d", d->driver->disk, d->number);
    fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    return fd < 0 ? -errno : close(fd);
}

static int
end_device(const void *opaque)
{
    const struct device *d = opaque;

    return d->driver->end(d->number, &d->by);
}

static void
note_removal(const struct device *d)
{
    if (d->driver == &driver_nbd) {
        dirty_unlimit(d->number);
        protection_follow(d->driver, d->number, d->rundir, false);
        /* Since Linux 6.11, the number's next user would inherit the mark. */
        (void)through_set(d->driver, d->number, false);
    }
    log_info("%s: /dev/%s was removed", d->name, d->mark);
}

/* The driver itself knows whether anybody has it open, and lets nobody in
 * between the question and the end. */
static void
leave(struct device *d)
{
    int e;

    if (d->number < 0)
        return;
    e = d->driver->leave(d->number, d->mark, &d->by);
    if (e == -EBUSY)
        log_warning("%s: /dev/%s is in use and was not removed. The next start "
                    "of this service takes it over.",
                    d->name, d->mark);
    else if (e < 0)
        log_error("%s: cannot remove /dev/%s: %s", d->name, d->mark,
                  strerror(-e));
    else if (child_try(LEAVE_MS, open_and_close, d) != -ETIMEDOUT &&
             d->driver->find(d->mark) == -ENOENT)
        note_removal(d);
    else
        log_warning("%s: /dev/%s is in use. It will be removed when its last "
                    "user closes it.",
                    d->name, d->mark);
}

/* The driver may wait for a plugin that takes no more requests, and whoever
 * would end the device for the driver: our copy of its socket, if we have one,
 * ends both. */
static int
take(struct device *d, int answer)
{
    int e;

    if (answer == -ETIMEDOUT)
        log_error("%s: the LUN is not responding: writes to /dev/%s that are "
                  "still in the page cache are lost",
                  d->name, d->mark);
    if (d->served.fd >= 0)
        shutdown(d->served.fd, SHUT_RDWR);
    e = child_try(END_MS, end_device, d);
    if (e < 0)
        log_error("%s: cannot remove /dev/%s: %s", d->name, d->mark,
                  e == -ETIMEDOUT ? "stop its plugin first" : strerror(-e));
    else
        log_warning(
            "%s: /dev/%s was removed by force. Its users get I/O errors.",
            d->name, d->mark);
    return e < 0 ? 1 : 0;
}

static int
end(struct device *d)
{
    int e = locate(d);

    if (e == 0)
        return take(d, probe_syncs() ? 0 : -ETIMEDOUT);
    if (e == -ENOENT)
        return 0;
    log_error("%s: cannot look for /dev/%s: %s", d->name, d->mark,
              driver_error(d, e));
    return 1;
}

/* Our read can wait behind a long writeback, so completed writes count too. */
static bool
responds(const struct device *d)
{
    unsigned long long before = probe_completed_writes(d->driver, d->number);

    return probe_reads(d->driver, d->number) ||
           probe_completed_writes(d->driver, d->number) != before;
}

/* systemd starts no plugin during a shutdown, so without one no route can come. */
static bool
plugin_runs(const struct device *d)
{
    int fd;

    if (served_is_alive(&d->served))
        return true;
    fd = unix_socket_connect(d->by.path);
    if (fd >= 0)
        close(fd);
    return fd != -ECONNREFUSED && fd != -ENOENT;
}

/* The first sync may be an old one, which has missed newer pages. */
static bool
has_unwritten_data(const struct device *d)
{
    for (int i = 0; i < 2; i++)
        if (probe_writes_in_flight(d->driver, d->number) > 0 || !probe_syncs())
            return true;
    return false;
}

/* The unit copies standard output to the console. */
static void
wait_for_route(struct device *d)
{
    static uint64_t due_ms;
    char why[450];
    bool serves;

    if (clock_ms() >= due_ms) {
        printf("%s: the shutdown waits for a route, because /dev/%s has "
               "unwritten data. Restore a path or a peer.\n",
               d->name, d->mark);
        fflush(stdout);
        due_ms = clock_ms() + CONSOLE_MS;
    }
    if (!served_is_alive(&d->served)) {
        served_close(&d->served);
        try_to_attach(d, &serves, why, sizeof why);
    }
}

/* By udev's link, because asking the ublk driver needs CAP_SYS_ADMIN. */
static bool
follow_link(struct device *d)
{
    const struct driver *drivers[] = {&driver_nbd, &driver_ublk};
    char link[sizeof d->mark + 8];
    char target[64] = "";

    snprintf(link, sizeof link, "/dev/%s", d->mark);
    if (readlink(link, target, sizeof target - 1) < 0)
        return false;
    for (size_t i = 0; i < 2; i++) {
        const char *disk = strstr(target, drivers[i]->disk);

        if (disk) {
            d->driver = drivers[i];
            d->number = (int)strtol(disk + strlen(d->driver->disk), NULL, 10);
            return true;
        }
    }
    return false;
}

/* A sync that hangs beside an idle, working device waits for something else. */
static int
await_writes(struct device *d)
{
    while (follow_link(d)) {
        unsigned long long before =
            probe_completed_writes(d->driver, d->number);
        bool synced = probe_syncs();
        bool writes = probe_completed_writes(d->driver, d->number) != before;

        if (synced && probe_writes_in_flight(d->driver, d->number) == 0)
            break;
        if (responds(d) ? synced || !writes : !plugin_runs(d))
            break;
    }
    return 0;
}

/* The shutdown waits for the device's users, which may wait for the LUN.  A LUN
 * that stops responding only now gets the time for a failover.  Unwritten data waits
 * until systemd's limit for the whole shutdown. */
static void
go_down(struct device *d)
{
    uint64_t heard_ms = clock_ms();
    bool heard = false;

    while (locate(d) != -ENOENT && d->number >= 0 &&
           !asked_to_stop(d, TEND_MS)) {
        bool answers = responds(d);
        bool patient;

        if (!answers && has_unwritten_data(d) && plugin_runs(d)) {
            wait_for_route(d);
            continue;
        }
        /* A route may have come during the sync. */
        if (answers || responds(d)) {
            heard_ms = clock_ms();
            heard = true;
            continue;
        }
        patient = heard || shutdown_phase(d->rundir) == SHUTDOWN_VMS;
        if (!patient || clock_ms() - heard_ms >= VMS_SILENT_MS) {
            take(d, -ETIMEDOUT);
            d->number = -ENOENT;
            return;
        }
    }
}

static int
run(struct device *d, const char *config)
{
    struct signalfd_siginfo why;
    sigset_t set;

    memory_keep();
    signal(SIGPIPE, SIG_IGN);
    sigemptyset(&set);
    sigaddset(&set, SIGTERM);
    sigaddset(&set, SIGINT);
    sigaddset(&set, SIGUSR1);
    sigprocmask(SIG_BLOCK, &set, NULL);
    d->by.stop = signalfd(-1, &set, SFD_CLOEXEC);
    if (d->by.stop < 0) {
        log_error("signalfd: %s", strerror(errno));
        return 1;
    }
    locate(d);
    watch_start(d->name, config, d->by.path);
    watch_device(d->driver, d->number);
    d->unserved_ms = clock_real_ms();
    if (d->number < 0)
        publish(d, DEVICE_WAITING, "waiting for the plugin to serve the LUN");
    else
        publish(d, DEVICE_SERVING, "");
    while (attach(d) && stay(d)) {
        served_close(&d->served);
        d->unserved_ms = clock_real_ms();
        /* At once, because the next attempt may block. */
        publish(d, DEVICE_WAITING,
                "waiting for the plugin to serve the device again");
    }
    if (read(d->by.stop, &why, sizeof why) == sizeof why &&
        why.ssi_signo == SIGUSR1)
        go_down(d);
    leave(d);
    if (d->driver->find(d->mark) == -ENOENT)
        device_record_remove(d->rundir, d->name);
    return 0;
}

/* ---- the command line ------------------------------------------------------
 */

static int
misused(const char *why)
{
    fprintf(stderr, "detour-device: %s\n%s", why, usage);
    return 2;
}

/* A mistake in the configuration must not keep an existing device from being
 * reconnected, so it is only logged.  Without a usable file the state goes next
 * to the socket, where the plugin's units have their run directory.
 *
 * file: NULL: the default, which need not exist */
static void
configure(struct device *d, const char *file, bool has_driver)
{
    const struct config_lun *lun = NULL;
    struct config *c = NULL;
    char socket[PATH_MAX];

    if (file || access(CONFIG_DEFAULT_FILE, F_OK) == 0) {
        c = config_load_text(file ? file : CONFIG_DEFAULT_FILE, stderr);
        if (!c && !has_driver)
            log_warning("%s: the configuration has errors. A new device will "
                        "use the nbd driver.",
                        d->name);
    }
    if (c)
        lun = config_lun(c, d->name);
    if (lun && !has_driver)
        d->wanted = lun->driver;
    driver_ublk_set_deep(lun && lun->ublk_deep);
    snprintf(socket, sizeof socket, "%s", d->by.path);
    snprintf(d->rundir, sizeof d->rundir, "%s",
             c ? c->rundir : dirname(socket));
    config_destroy(c);
}

int
main(int argc, char **argv)
{
    static const struct option options[] = {
        {"config", required_argument, NULL, 'c'},
        {"driver", required_argument, NULL, 'd'},
        {"socket", required_argument, NULL, 's'},
        {"end", no_argument, NULL, 'e'},
        {"sync", no_argument, NULL, 'y'},
        {"version", no_argument, NULL, 'v'},
        {"help", no_argument, NULL, 'h'},
        {NULL, 0, NULL, 0},
    };
    struct device d = {.wanted = CONFIG_DRIVER_NBD,
                       .number = -ENOENT,
                       .record_fd = -1,
                       .by.stop = -1,
                       .served = {.fd = -1}};
    static char socket[128];
    const char *config = NULL;
    int (*command)(struct device *d) = nullptr;
    bool has_driver = false;
    int c;

    daemon_open_stdio();
    while ((c = getopt_long(argc, argv, "", options, NULL)) != -1) {
        switch (c) {
        case 'c':
            config = optarg;
            break;
        case 'd':
            has_driver = config_driver_parse(optarg, &d.wanted);
            if (!has_driver)
                return misused("--driver: auto, nbd or ublk");
            break;
        case 's':
            d.by.path = optarg;
            break;
        case 'e':
            command = end;
            break;
        case 'y':
            command = await_writes;
            break;
        case 'v':
            puts("detour-device " DETOUR_VERSION);
            return 0;
        case 'h':
            fputs(usage, stdout);
            return 0;
        default:
            return 2;
        }
    }
    if (argc - optind != 1)
        return misused("exactly one LUN name is required");
    d.name = argv[optind];
    if (!config_value_is_name(d.name))
        return misused("NAME: a letter or digit, then up to 62 letters, "
                       "digits, '.', '_' and '-'");
    log_init("detour-device", LOG_LEVEL_INFO);
    snprintf(d.mark, sizeof d.mark, "detour/%s", d.name);
    snprintf(socket, sizeof socket, "/run/detour/%s.nbd", d.name);
    if (!d.by.path)
        d.by.path = socket;
    if (!command)
        configure(&d, config, has_driver);
    d.driver = d.wanted == CONFIG_DRIVER_UBLK ? &driver_ublk : &driver_nbd;
    return command ? command(&d)
                   : run(&d, config ? config : CONFIG_DEFAULT_FILE);
}
