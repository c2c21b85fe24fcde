/* SPDX-License-Identifier: BSD-3-Clause */
/* What Linux's counters say about the traffic on one path, for all processes. */
#ifndef DETOUR_LUN_BLOCK_DISKS_TRAFFIC_H
#define DETOUR_LUN_BLOCK_DISKS_TRAFFIC_H

#include "lun/disk/nvme.h"

/* What cannot be read is 0. */
struct traffic {
    /* Of completed reads and writes.  The counts of commands would not do: they
     * also advance on a dead path, and with each failed dispatch of dm. */
    uint64_t sectors;
    uint64_t written;           /* those of the writes */
    uint64_t writes, writes_ms; /* such a count, and the sum of their times */
    bool uncounted;    /* queue/iostats is 0: those above stand still */
    uint64_t writing;  /* writes in flight; if uncounted, as commands */
    uint32_t errors;   /* SCSI: commands that the array has refused */
    uint64_t commands; /* in flight; on NVMe, 0 if uncounted */
    bool full;         /* they may have used up the queue */
    bool exhausted;    /* NVMe: they would fill it without other namespaces */
    bool refused;      /* the array has sent one back, so Linux sends no more */
};

/* traffic_of_disk - of a SCSI disk.
 * traffic_of_nvme - of one path of the namespace head.
 *
 * source:  Documentation/block/stat.rst
 */
struct traffic traffic_of_disk(const char *disk);
struct traffic traffic_of_nvme(const char *head, const struct nvme_path *p);

/* traffic_timeouts - how many commands of a SCSI disk have timed out. */
unsigned traffic_timeouts(const char *disk);

/* traffic_of_port, traffic_of_controller - a number that rises, modulo 2^32, when
 * a command succeeds on one of the first few LUNs behind the same port. */
uint32_t traffic_of_port(const char *disk);
uint32_t traffic_of_controller(const char *head, const struct nvme_path *p);

#endif
