/* SPDX-License-Identifier: BSD-3-Clause */
/* The command line that detour's daemons share. */
#ifndef DETOUR_COMMON_DAEMON_H
#define DETOUR_COMMON_DAEMON_H

#include <stdbool.h>

struct daemon_options {
    const char *config; /* set by the caller to its default; or from argv */
    bool debug, check;
};

/* daemon_open_stdio - open /dev/null on each of the descriptors 0 to 2 that is
 * closed.  Otherwise the next file, socket or LUN that the program opens gets
 * that number, and receives the program's output and log.
 *
 * errors:  exits with status 1 if /dev/null cannot be opened
 * threads: call it first in main(), before any file or thread is created
 */
void daemon_open_stdio(void);

/* daemon_options - read --config FILE, --debug, --check, --reload, --version, --help.
 * Calls daemon_open_stdio first.
 *
 * name:  of the program, for its messages
 * usage: printed for --help
 *
 * returns: -1 go on; else end with this exit status: 0 printed what was asked
 *          for, 2 wrong usage, which was told on stderr.  --reload has
 *          the process $MAINPID reload, and gives 0 if it did, or else 1.
 */
int daemon_options(int argc, char **argv, const char *name, const char *usage,
                   struct daemon_options *o);

/* daemon_reloaded - report a reload's result to the --reload that asked for it.
 *
 * shapes:  asker is the value that came with SIGHUP; 0: nobody waits
 */
void daemon_reloaded(int asker, bool applied);

/* daemon_notify - sd_notify(3), without the library.  Failures are logged. */
void daemon_notify(const char *state);

/* daemon_again - become a new process of the same program, number and
 * arguments.  Returns if that cannot be, errno tells why; files that are
 * O_CLOEXEC are closed, locks on them gone.  Signals that are blocked stay so,
 * and those that came meanwhile are not lost.
 */
void daemon_again(char **argv);

#endif
