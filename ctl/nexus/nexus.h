/* SPDX-License-Identifier: BSD-3-Clause */
/* One way to a LUN, an I_T nexus, for commands of one's own: nothing is sent
 * again, judged or sent elsewhere.  For those who want to know what an array
 * does; VMs' data have lun.h.
 *
 * One thread uses all nexuses of a process.
 */
#ifndef DETOUR_LUN_NEXUS_H
#define DETOUR_LUN_NEXUS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lun/iscsi/iscsi_receive.h"
#include "lun/lun.h"

#define NEXUS_MAX    LUN_PATH_MAX       /* ways that a device string names */
#define NEXUS_POLL   (LUN_PATH_MAX + 8) /* nexuses at once */
#define NEXUS_ORDERS 64                 /* commands at once, on each */

/* The first member of each kind's own; fixed after nexus_open. */
struct nexus {
    const struct nexus_kind *kind;
    bool renews; /* closing and opening makes another nexus of it */
    bool nvme; /* its commands are translated to NVMe, which has no LUN RESET */
};

/* A SCSI command, or a LOGICAL UNIT RESET.  It and its data stay where they are
 * until it is done or its nexus is closed. */
struct nexus_command {
    /* set by the caller; the rest is 0 */
    uint8_t cdb[16];
    size_t cdb_len; /* 0: a LOGICAL UNIT RESET */
    void *data;
    size_t len;
    bool writes; /* data goes to the LUN */
    /* A SCSI disk of the kernel's gets PERSISTENT RESERVE OUT through the calls
     * that detour makes (lun/disk/pr_block.h), unless this is set. */
    bool verbatim;

    /* the answer */
    bool done;
    int error; /* 0: it was answered, by a status; -ENOLINK: it never will be;
                  -EOPNOTSUPP: a reset that is refused, or cannot be sent */
    uint8_t status;
    uint8_t key;   /* the sense key; 0: no sense data */
    uint16_t code; /* ASC and ASCQ */
    size_t got;    /* bytes of data that came */

    void *task; /* the library's own */
    struct iscsi_reply reply;
};

/* nexus_paths - the ways to what the device string names; name them.
 *
 * returns: how many; -EINVAL and, in why, what is wrong
 * owns:    claim is a descriptor, the caller's to close: until then nothing
 * else on this host mounts a kernel device, or makes it a part of something.
 *          -1: iscsi://, or an error
 */
int nexus_paths(const char *device, char names[NEXUS_MAX][LUN_ID_MAX],
                int *claim, char why[200]);

/* nexus_url - the iscsi:// device for one of those names; "" if it is no disk of
 * open-iscsi. */
#define NEXUS_URL_MAX 320
void nexus_url(const char *path, char url[NEXUS_URL_MAX]);

/* nexus_open - over the path of that number, from 0.
 *
 * opt tells the device (a SCSI disk of the kernel's, or a multipath map of
 * them) and, for iscsi://, how to log in: initiator, chap_user,
 * chap_secret_file.  Over iscsi:// each one is a session of its own.
 *
 * errors:  NULL and, in why, the reason
 * owns:    ended with nexus_close; opt and all it points at must live as long
 */
struct nexus *nexus_open(const struct lun_options *opt, size_t path,
                         char why[200]);

/* nexus_close - what is under way is never answered; NULL is fine. */
void nexus_close(struct nexus *n);

/* nexus_send - begin; it may be done at once. */
void nexus_send(struct nexus *n, struct nexus_command *c);

/* nexus_poll - let answers come in until something happens, or fd is readable
 * (-1: none), or the deadline has come. */
void nexus_poll(struct nexus *const *all, size_t n, int fd,
                uint64_t deadline_ms);

#endif
