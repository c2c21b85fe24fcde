/* SPDX-License-Identifier: BSD-3-Clause */
/* LUN RESETs over a kernel's disks, one for each LUN at a time. */
#include "lun/block/key/reset.h"

#include <errno.h>
#include <poll.h>

#include "common/clock.h"
#include "lun/block/disks/disks.h"
#include "lun/keys/notice.h"

#define ASK_EVERY_MS 500

/* By a command: sysfs calls a disk running for a moment after its session has
 * been dropped. */
static void
wait_for_path(const struct disk *disk)
{
    uint64_t until_ms = clock_ms() + RESET_LOST_MS;
    uint8_t data[SG_INQUIRY_LEN];

    while (disk_query(disk, DISK_INQUIRE, data) < 0 && clock_ms() < until_ms)
        poll(NULL, 0, ASK_EVERY_MS);
}

static int
send_reset(const struct disk *disk, const struct reset_order *o)
{
    struct hostlock pause = pause_begin(o->rundir, o->disk);
    uint64_t sent_ms = clock_real_ms();
    int err = disk_command(disk, DISK_RESET, 0, 0);

    if (!err)
        notice_post(o->rundir, o->lun, NOTICE_RESET, o->host, sent_ms);
    hostlock_close(&pause);
    return err;
}

int
reset_in_turn(struct disk disk, const struct reset_order *o,
              uint64_t deadline_ms)
{
    struct hostlock turn;
    int err = -ETIMEDOUT;

    /* no process has an @ in its name */
    if (hostlock_open(&turn, o->rundir, NULL, o->lun, "@reset") < 0)
        return send_reset(&disk, o);
    (void)hostlock_exclusive(&turn, deadline_ms);
    disk_hold(&disk, turn.fds[0]);
    if (*o->done == o->number) {
        err = 0;
    } else if (clock_ms() < deadline_ms) {
        uint64_t sent_ms = clock_ms();

        err = send_reset(&disk, o);
        if (!err)
            *o->done = o->number;
        else if (o->may_wait && clock_ms() - sent_ms > RESET_SLOW_MS)
            wait_for_path(&disk);
    }
    hostlock_drop(&turn);
    hostlock_close(&turn);
    return err;
}
