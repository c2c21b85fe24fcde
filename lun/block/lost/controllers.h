/* SPDX-License-Identifier: BSD-3-Clause */
/* Notices the loss of a device's NVMe controllers.
 *
 * Linux repeats a lost controller's writes at once, and sends no event.  But it
 * changes the controller's state first (nvme_tcp_error_recovery()), so a look after a
 * write's completion shows whether that write may have been repeated.  A controller
 * that returns between two looks is known by the event of its connection.
 *
 * threads: one at a time */
#ifndef DETOUR_LUN_BLOCK_LOST_CONTROLLERS_H
#define DETOUR_LUN_BLOCK_LOST_CONTROLLERS_H

#include "lun/block/base/path_set.h"

/* Starts zeroed. */
struct controllers {
    size_t n;
    struct controller {
        char name[SYSFS_NAME_MAX];
        int state_fd;
        bool live;
        bool has_path; /* to the disk, when it was listed */
        bool connects; /* its next connection follows a loss that is known */
    } list[LUN_PATH_MAX];

    /* of the last complete listing */
    bool listed;
    uint64_t kato_ms;      /* the longest; CLOCK_NEVER: one has no keep alive */
    uint64_t reconnect_ms; /* no lost controller returns sooner */

    struct uevents *events; /* nullptr: there are none */
};

/* controllers_look - read the states, with one system call for each controller.
 *
 * returns: whether a controller has been lost since the last call
 */
bool controllers_look(struct controllers *c);

/* controllers_take_events - returns: the same, for controllers that have returned
 * since.  Clears c->listed if the controllers may have changed. */
bool controllers_take_events(struct controllers *c);

/* controllers_list - find the fabrics controllers of these disks' subsystems, also
 * those that have no path to the disk yet.  Sets c->listed unless sysfs fails.
 *
 * returns: whether one has gone, or has been lost since it was added
 */
bool controllers_list(struct controllers *c, const struct block_slaves *disks);

/* controllers_live - how many are live.
 * controllers_digest - of their names, to compare with another process. */
size_t controllers_live(const struct controllers *c);
uint16_t controllers_digest(const struct controllers *c);

void controllers_fini(struct controllers *c);

#endif
