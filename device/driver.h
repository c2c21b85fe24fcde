/* SPDX-License-Identifier: BSD-3-Clause */
/* A driver of the kernel's that makes a block device of what a plugin serves.
 *
 * A device carries a mark, which its owner chose: by it his successor finds the
 * device, and udev names it.
 *
 * All of it needs CAP_SYS_ADMIN.  Errors are -errno; the kernel's log tells
 * more. */
#ifndef DETOUR_DEVICE_DRIVER_H
#define DETOUR_DEVICE_DRIVER_H

#include <stdbool.h>
#include <stdint.h>

#include "device/served.h"

struct driver {
    const char *name;   /* for people */
    const char *module; /* where it is missing */
    const char *disk;   /* its devices are /dev/diskN */
    /* Requests take the way of s->fd: a LUN that has grown needs another one.
     */
    bool over_socket;

    /* find - the number N of the device with this mark.
     *
     * errors:  -ENOENT there is none; after any other, there may be one */
    int (*find)(const char *mark);

    /* lingers - does a program still have device n open, for which renew has
     * returned -ENODEV?  true, too, if that is unknown. */
    bool (*lingers)(int n, const char *mark);

    /* attach - make a device of s, with a free number.
     *
     * When s ends, requests wait for a renew, and those that it has not
     * answered are sent again then.
     *
     * returns: the number
     * errors:  -ENOENT the kernel has no such driver, or it is not loaded;
     *          -EOPNOTSUPP it is too old; -EUSERS it allows no more devices
     * owns:    s stays the caller's; it may be another connection to the same
     *          server afterwards */
    int (*attach)(const char *mark, struct served *s);

    /* renew - go on with s, if the server before has ended; if not, nothing
     * happens.  s as in attach.
     *
     * errors:  -ENODEV the device was disconnected, and cannot be revived */
    int (*renew)(int n, const char *mark, struct served *s);

    /* resize - tell the users of device n that it has size bytes now.
     *
     * Only while it is served and the LUN answers: newer kernels wait for what
     * is under way, and take no other server meanwhile.
     *
     * errors:  -EOPNOTSUPP users hear of it when the device is made anew */
    int (*resize)(int n, const char *mark, uint64_t size);

    /* leave - device n goes when its last user has closed it; perhaps not
     * before somebody closes it.  renew takes that back.
     *
     * errors:  -EBUSY it is in use, and stays until end */
    int (*leave)(int n, const char *mark, const struct served_by *by);

    /* end - device n goes now: what waits, and all that its users ask from now
     * on, is an I/O error to them.  by: who may be serving it. */
    int (*end)(int n, const struct served_by *by);
};

extern const struct driver driver_nbd, driver_ublk;

/* driver_ublk_is_complete - can this kernel's ublk driver do all that its nbd
 * driver does for us: keep requests for the next plugin, and grow a device?
 * false, too, if the module is not loaded or io_uring is disabled. */
bool driver_ublk_is_complete(void);

/* driver_ublk_set_deep - whether attach creates deep devices: common/linux/ublk.h. */
void driver_ublk_set_deep(bool wanted);

/* driver_search - find for a driver that lists device N as directory/prefixN.
 *
 * has_mark returns 1, 0, or -errno if that is unknown. */
int driver_search(const char *directory, const char *prefix, const char *mark,
                  int (*has_mark)(int n, const char *mark));

/* driver_size - what the users of d's device n see, in bytes; 0: not known. */
uint64_t driver_size(const struct driver *d, int n);

/* driver_read - the first line of a file in /sys/block/diskN; false and errno:
 * it cannot be read, or is empty (ENODATA). */
bool driver_read(const struct driver *d, int n, const char *file, char *line,
                 int len);

/* driver_write - change a file in /sys/block/diskN. */
int driver_write(const struct driver *d, int n, const char *file,
                 const char *line);

/* How long a driver takes to see that its server has died with all of its
 * requests, in ms; 30 s by default.  It harms no server that is only slow. */
#define DRIVER_NOTICE_MS "1000"

#endif
