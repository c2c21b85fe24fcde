/* SPDX-License-Identifier: BSD-3-Clause */
/* Lets a process exit while its requests hang in io_uring.
 *
 * From Linux 7.4, an exiting process waits for the requests of all threads that it
 * still has: io_uring_cancel_generic() in io_uring/cancel.c.  Meanwhile it keeps its
 * ublk device and its sockets, and systemd starts no successor.  Nobody waits for
 * the requests of a thread that has exited alone, so these threads exit first.
 *
 * On such a kernel, a crash does the same.  It first stops every other thread, so that
 * none sends or acknowledges a request afterwards.
 *
 * Safety does not depend on this: lun/block/base/locks.h. */
#ifndef DETOUR_SUBMITTERS_H
#define DETOUR_SUBMITTERS_H

#include <signal.h>
#include <sys/types.h>

/* submitters_join - the calling thread may submit a request that hangs.  Only its
 * first call costs time. */
void submitters_join(void);

/* submitters_exit - _exit, after those threads have been ended wherever they are, as
 * by a kill.  That takes a fraction of a second at most.  exit(3) ends them too.
 *
 * threads: any, also in a signal handler
 */
_Noreturn void submitters_exit(int status);

/* submitters_kill - SIGKILL for this or another process, even a stopped one.  Where the
 * kernel needs it, the process first gets a second to end those threads. */
void submitters_kill(pid_t pid);

/* submitters_unmask - remove the signals from a thread's mask that all this needs. */
void submitters_unmask(sigset_t *mask);

#endif
