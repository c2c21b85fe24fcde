/* SPDX-License-Identifier: BSD-3-Clause */
/* What one lost path costs on an array, in the words of prove and check. */
#ifndef DETOUR_CTL_LOST_PATH_H
#define DETOUR_CTL_LOST_PATH_H

#define LOST_PATH_OFF                                                          \
    "path_fence = no avoids the cost, but risks a stale write, as plain "      \
    "multipath does"

struct lost_path_facts {
    bool nvme;
    bool resets; /* each fence needs a LUN RESET */
    bool drops;  /* the array does not answer the commands that it aborts */
    bool serial; /* the I/O of all hosts waits while a key changes */
};

/* lost_path_cost - what it costs to end the writes that a lost path may hold.
 *
 * returns: a static text without a capital or a full stop at its ends; nullptr
 *          if the host's own abort does it, and pauses no other host
 */
const char *lost_path_cost(struct lost_path_facts facts);

#endif
