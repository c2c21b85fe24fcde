/* SPDX-License-Identifier: BSD-3-Clause */
/* Finds one path's signs of life in samples of its counters.  No I/O or clock.
 *
 * A full queue cannot be recognised by its depth, because LUNs share the tags and
 * the session's window.  But a read that leaves the host adds to the disk's commands
 * in flight.  While their number does not grow, Linux holds the read back.
 *
 * A path without counters is not taken for idle.  Its full queue is assumed to move.
 * A SCSI disk then shows prompt writes by holding no command.  An NVMe path shows
 * none; it works while probes complete, and may be full while one waits. */
#ifndef DETOUR_LUN_BLOCK_DISKS_LIFE_H
#define DETOUR_LUN_BLOCK_DISKS_LIFE_H

#include "lun/block/disks/traffic.h"

/* Starts zeroed, but for the name. */
struct life {
    char name[SYSFS_NAME_MAX];
    struct lun_life signs;
    uint64_t sampled_ms;
    uint64_t quiet_ms; /* the sample since which nothing has completed */

    /* private */
    uint64_t sectors, written, writes, writes_ms;
    uint32_t errors;
    uint64_t commands; /* the fewest since quiet_ms */
    bool has_sent;     /* their number has grown since then */
    bool knows_port;
    uint32_t port;
};

/* life_note_read - a read on this path has succeeded at that time. */
void life_note_read(struct life *l, uint64_t done_ms);

/* life_sample_disk - take a sample of a SCSI disk, before sending it the next read.
 * life_sample_nvme - of an NVMe path, which cannot be read by itself.
 *
 * read_ms:  when its newest unfinished read was started; 0: there is none
 * probe_ms: when the oldest probe in flight was sent, on any path; or 0
 * returns:  true if the path has no room; life_sample_port should then follow
 */
bool life_sample_disk(struct life *l, const struct traffic *t, uint64_t read_ms,
                      uint64_t now_ms);
bool life_sample_nvme(struct life *l, const struct traffic *t,
                      uint64_t probe_ms, uint64_t now_ms);

/* life_sample_port - add the result of traffic_of_port to the last sample. */
void life_sample_port(struct life *l, uint32_t port);

/* life_of_all - the signs that n paths have in common; none if n is 0. */
struct lun_life life_of_all(struct life *const *paths, size_t n);

/* life_of_writes - the writes on n paths, whether they are in use or not. */
struct lun_writes life_of_writes(struct life *const *paths, size_t n);

#endif
