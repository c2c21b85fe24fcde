/* SPDX-License-Identifier: BSD-3-Clause */
/* How often a LUN has told any process of this host that it lost cached writes.
 *
 * The array says so once, to whichever process asks first.  The count is the length
 * of a file in rundir, so it ends with the host's VMs.
 *
 * threads: any */
#ifndef DETOUR_LUN_LOSSES_H
#define DETOUR_LUN_LOSSES_H

#include <stdbool.h>
#include <stdint.h>

/* The file, given rundir and the LUN. */
#define LOSSES_FILE "%s/%s@.losses"

/* losses_count - 0 if there is no such file. */
uint64_t losses_count(const char *path);

/* losses_add - count one more.
 *
 * returns: false: it cannot be recorded, which is logged */
bool losses_add(const char *path);

#endif
