/* SPDX-License-Identifier: BSD-3-Clause */
/* Decides whether lost commands are a path's fault.  No I/O, lock or clock.
 *
 * On some arrays, the fence of one host or its LUN RESET drops the commands of all
 * hosts.  Linux then times them out on healthy paths.  Every host can see such a
 * fence, because it removes that host's keys.
 *
 * Linux also fails a path again and again while its port refuses commands, as on
 * standby.  So failures count only until a test of the paths finds no fault. */
#ifndef DETOUR_LUN_PATHS_BLAME_H
#define DETOUR_LUN_PATHS_BLAME_H

#include "lun/lun.h"

/* How long a fence explains timeouts.  That of a disk is 30 or 60 s. */
constexpr unsigned BLAME_FENCE_MS = 75000;

/* Starts zeroed. */
struct blame {
    uint64_t fence_ms; /* when another host's fence was last seen; 0: never */
    bool by_failure; /* the newest blame is for a failure, not for a timeout */

    /* private */
    struct lun_keys keys; /* the last reading */
    uint64_t judged_ms;   /* the newest loss that was judged */
    uint64_t blamed_ms;   /* the newest one that no fence explains; or 0 */
    char path[128];       /* which had that one */
};

/* blame_note_keys - the keys were read.
 *
 * own_key: any key of this host.  Its own fence explains nothing, because lost
 *          commands may have caused it. */
void blame_note_keys(struct blame *b, const struct lun_keys *keys,
                     uint64_t own_key);

/* blame_note_test - a test that began then has found no fault; 0: none has. */
void blame_note_test(struct blame *b, uint64_t began_ms);

/* blame_path - is the lossy_path of struct lun_status at fault? */
[[nodiscard]] bool blame_path(struct blame *b, const struct lun_path *path,
                              uint64_t now_ms);

#endif
