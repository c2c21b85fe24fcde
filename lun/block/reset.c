/* SPDX-License-Identifier: BSD-3-Clause */
/* LUN RESETs over a kernel's disks, one for each LUN at a time. */
#include "lun/block/reset.h"

#include <errno.h>
#include <poll.h>

#include "common/clock.h"
#include "lun/disk/sg.h"
#include "lun/keys/hostlock.h"

#define ASK_EVERY_MS 500

/* By a command: sysfs calls a disk running for a moment after its session has
 * been dropped. */
static void
wait_for_path(int fd)
{
    uint64_t until_ms = clock_ms() + RESET_LOST_MS;
    uint8_t data[SG_INQUIRY_LEN];

    while (sg_inquire(fd, data) < 0 && clock_ms() < until_ms)
        poll(NULL, 0, ASK_EVERY_MS);
}

int
reset_in_turn(int fd, const struct reset_order *o, uint64_t deadline_ms)
{
    struct hostlock turn;
    int err = -ETIMEDOUT;

    /* no process has an @ in its name */
    if (hostlock_open(&turn, o->rundir, NULL, o->lun, "@reset") < 0)
        return sg_reset_lun(fd, false);
    (void)hostlock_exclusive(&turn, deadline_ms);
    if (*o->done == o->number) {
        err = 0;
    } else if (clock_ms() < deadline_ms) {
        uint64_t sent_ms = clock_ms();

        err = sg_reset_lun(fd, false);
        if (!err)
            *o->done = o->number;
        else if (o->may_wait && clock_ms() - sent_ms > RESET_SLOW_MS)
            wait_for_path(fd);
    }
    hostlock_drop(&turn);
    hostlock_close(&turn);
    return err;
}
