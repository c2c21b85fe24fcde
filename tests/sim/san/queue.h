/* SPDX-License-Identifier: BSD-3-Clause */
/* The queue of a SCSI disk or of a namespace's path: its limits and its counters.
 * A path's LUNs share their adapter's tags. */
#ifndef DETOUR_TESTS_SIM_SAN_QUEUE_H
#define DETOUR_TESTS_SIM_SAN_QUEUE_H

#include "tests/sim/host.h"

#define NVME_TAGS 127

/* queue_boot - the path's disks are new. */
void queue_boot(const struct path *p);

/* queue_has_room - would Linux send the disk one more command?
 * queue_news - the address that is woken when that may have changed. */
bool queue_has_room(const struct path *p, unsigned lun);
const void *queue_news(const struct host *h, unsigned lun);

/* queue_enter, queue_leave - a command is sent, and comes back. */
void queue_enter(const struct path *p, unsigned lun);
void queue_leave(const struct path *p, const struct command *c, enum outcome o);

/* counters_add - the task has completed.
 * counters_read - the disk's attribute of that name, until the next call; or NULL. */
void counters_add(const struct task *t);
const char *counters_read(const struct path *p, unsigned lun, const char *name);

/* counters_hold_back - has a request got a unit attention, while the disk has other
 * commands of which none has completed since?  p is woken when one does. */
bool counters_hold_back(const struct path *p, unsigned lun);

/* counters_add_error - the driver has ended a command of a lost connection, which
 * scsi_complete() counts. */
void counters_add_error(const struct path *p, unsigned lun);

#endif
