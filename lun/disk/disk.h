/* SPDX-License-Identifier: BSD-3-Clause */
/* The commands on a LUN's kernel devices that need privileges.  The helper runs
 * them if this process has one.  All block as the device does. */
#ifndef DETOUR_LUN_DISK_H
#define DETOUR_LUN_DISK_H

#include "common/helper/message.h"
#include "lun/disk/device.h"
#include "lun/disk/dm.h"
#include "lun/disk/multipathd.h"
#include "lun/disk/nvme_command.h"
#include "lun/disk/sg.h"

/* Each has the arguments and the results of the function beside it. */
enum disk_command {
    DISK_READ_MAP,         /* dm_read */
    DISK_FAIL_QUEUED,      /* dm_fail_queued */
    DISK_FAIL_PATH,        /* dm_fail_path */
    DISK_DISABLE_QUEUEING, /* see disk_disable_queueing */
    DISK_RESCAN,           /* rescan_disk */
    DISK_RECONNECT,        /* connection_close */

    DISK_INQUIRE,   /* sg_inquire */
    DISK_IDENTIFY,  /* identity_of_disk */
    DISK_PROBE,     /* read the first block, and return no data */
    DISK_IS_SCSI,   /* sg_is_scsi */
    DISK_READ_KEYS, /* pr_block_read_both */
    DISK_CAN_RESET, /* sg_reset_lun, dry */
    DISK_EMPTY_WRITE, /* sg_empty_write */
    DISK_FLUSH,       /* sg_flush or nvme_command_flush */
    DISK_READ_CACHE,  /* sg_read_cache */
    DISK_TIMERS,      /* nvme_command_timers */

    DISK_REGISTER,      /* pr_block_register */
    DISK_REPLACE,       /* pr_block_replace */
    DISK_RESERVE,       /* pr_block_reserve */
    DISK_CLEAR,         /* pr_block_clear */
    DISK_PREEMPT,       /* pr_block_preempt */
    DISK_PREEMPT_ABORT, /* the same with abort */
    DISK_RESET,         /* sg_reset_lun */
    DISK_COMMANDS,

    DISK_FIRST_SENT = DISK_INQUIRE,     /* these go to the array */
    DISK_FIRST_FENCING = DISK_REGISTER, /* and these change something there */
};

#define DISK_WHY_MAX 200

union disk_data {
    struct dm_map map;
    char why[DISK_WHY_MAX];
    uint8_t inquiry[SG_INQUIRY_LEN];
    char id[LUN_ID_MAX];
    struct lun_keys keys;
    struct nvme_timers timers;
};

/* Where a command goes: a LUN's device, or a disk or map below it. */
struct disk {
    uint64_t lun; /* helper_name of the configured device */
    int lun_fd;   /* that device; -1: it is not open */
    dev_t dev;    /* 0: the LUN's device itself */
    int fd;       /* of disk_open, without a helper; or -1 */
    int locks[HELPER_FDS - HELPER_FD_LOCKS];
    size_t nlocks;
};

/* disk_at - the device with number dev below d, or d itself if dev is 0.
 * disk_at_path - the same for a configured device that is not open.
 *
 * owns:    d must outlive the result
 */
struct disk disk_at(const struct device *d, dev_t dev);
struct disk disk_at_path(const char *path, dev_t dev);

/* disk_open - direct *to at the disk with this kernel name, which dm may hold.
 *
 * mode: O_RDONLY wherever that will do.  Closing a disk that was open for
 * writing makes udev run its rules, and a write-protected one refuses it.
 *
 * errors:  -errno
 * owns:    disk_close follows, also after an error; SCOPED_DISK calls it
 */
int disk_open(struct disk *to, const char *name, int mode);
void disk_close(const struct disk *to);
#define SCOPED_DISK __attribute__((cleanup(disk_close))) struct disk

/* disk_hold - the locks of fd must outlast each fencing command and DISK_FAIL_PATH,
 * even if this process is killed.  A negative fd is ignored. */
void disk_hold(struct disk *to, int fd);

/* disk_command - run a command with up to two arguments.
 * disk_query - run one that fills data, which is its member of disk_data.
 *
 * errors:  those of the command, and of helper_call
 */
int disk_command(const struct disk *to, enum disk_command command,
                 uint64_t first, uint64_t second);
int disk_query(const struct disk *to, enum disk_command command, void *data);

/* disk_read_keys - disk_query for DISK_READ_KEYS, which has an argument. */
int disk_read_keys(const struct disk *to, struct lun_keys *keys, bool at_once);

/* disk_disable_queueing - multipathd_ask for that command, which needs root. */
int disk_disable_queueing(const struct disk *map, struct multipathd *m,
                          uint64_t deadline_ms);

/* disk_run - run the command of r in this process.  For the helper.
 * disk_data_len - the bytes of data that it fills. */
int disk_run(const struct disk *to, const struct helper_request *r, void *data);
size_t disk_data_len(enum disk_command command);

#endif
