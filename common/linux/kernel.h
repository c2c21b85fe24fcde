/* SPDX-License-Identifier: BSD-3-Clause */
/* What this release knows about builds of Linux.  Pure functions of "uname -r".
 *
 * No probe can find these faults without triggering them.  A build counts as faulty
 * unless its name shows the fix. */
#ifndef DETOUR_KERNEL_H
#define DETOUR_KERNEL_H

#include <stdbool.h>

/* The newest series on which the release's tests have run. */
#define KERNEL_NEWEST_TESTED "7.3"

/* kernel_is_untested - is it of a later series? */
bool kernel_is_untested(const char *release);

/* kernel_exit_waits_for_rings - does an exiting process wait for the io_uring
 * requests of its threads?
 *
 * source: it has 044e5f30b3e0 */
bool kernel_exit_waits_for_rings(const char *release);

/* kernel_ublk_add_crashes - does it crash when a ublk device is created?
 *
 * source: it has 529d4d632788 without 011af85ccd87 */
bool kernel_ublk_add_crashes(const char *release);

/* kernel_ublk_lacks_only_growth - can its ublk driver do all that detour needs, except
 * for resizing a device? */
bool kernel_ublk_lacks_only_growth(const char *release);

/* kernel_ublk_has_threads - can several threads serve one ublk queue?  Only root may
 * ask the driver for UBLK_F_PER_IO_DAEMON. */
bool kernel_ublk_has_threads(const char *release);

/* kernel_ublk_threads_can_block - is a ublk device blocked until a reboot, if its
 * server dies when only some threads have attached?
 *
 * source: it lacks 0842186d2c4e */
bool kernel_ublk_threads_can_block(const char *release);

#endif
