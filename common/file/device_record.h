/* SPDX-License-Identifier: BSD-3-Clause */
/* The state of each /dev/detour/NAME, for detourctl and detour-health.
 *
 * detour-device writes RUNDIR/device-NAME.json and keeps it locked while it
 * runs.  It has no control socket, because the device outlives the process and
 * because the process may block in the kernel. */
#ifndef DETOUR_COMMON_DEVICE_RECORD_H
#define DETOUR_COMMON_DEVICE_RECORD_H

#include <jansson.h>
#include <stdint.h>
#include <sys/types.h>

/* The device works. */
#define DEVICE_SERVING "serving"
/* The plugin or the kernel driver is not available.
 * I/O blocks, or the device does not exist yet. */
#define DEVICE_WAITING "waiting"
/* The device was disconnected while in use.  Its users get I/O errors until
 * they close it. */
#define DEVICE_DISCONNECTED "disconnected"
/* The device exists but detour-device does not run, or cannot use the driver.
 * I/O will block at the next restart of the plugin. */
#define DEVICE_UNATTENDED "unattended"

/* How the dm UUID of a claim begins (device/claims.h).  It carries no I/O. */
#define DEVICE_CLAIM_UUID "DETOUR-"

struct device_record {
    const char *name;   /* of /dev/detour/NAME */
    const char *driver; /* "nbd" or "ublk" */
    const char *disk;   /* "nbd1000"; "": there is none yet */
    const char *state;  /* DEVICE_* */
    const char *reason; /* what happened and what to do; "" while serving */
    pid_t server;       /* the plugin that serves the device; or 0 */
    /* The clock_real_ms since which a device has no known server; or 0. */
    uint64_t unserved_ms;
};

/* device_record_write - replace the record atomically.
 *
 * errors:  -errno; the old record and *held stay
 * owns:    *held is the descriptor that holds the lock, -1 at first; it is
 *          replaced, and stays open until the process exits
 */
int device_record_write(const char *rundir, const struct device_record *r,
                        int *held);

/* device_record_remove - the device no longer exists. */
void device_record_remove(const char *rundir, const char *name);

/* device_record_list - an array with an object for each device, sorted by name.
 * Each object has the strings of struct device_record, and "blocked": the device
 * has had no server for longer than a plugin's restart explains.
 *
 * Untrusted records are left out, and so are those whose process and device
 * are both gone.  sysroot is put before /sys and /run: "" outside of tests.
 *
 * errors:  NULL without memory
 * owns:    the caller releases the array
 */
json_t *device_record_list(const char *rundir, const char *sysroot);

#endif
