/* SPDX-License-Identifier: BSD-3-Clause */
/* array: an iSCSI array that says what a test tells it to.
 *
 *   array --control SOCKET --port HOST:PORT[,TARGET]... FILE...
 *   array --say SOCKET WORD...
 *
 * The first serves files as volumes, the first as LUN 1, the second as LUN 2
 * and so on; each --port is a target port of its own.  What stands in a file is
 * what a read returns.  Options come first; --target NAME is for ports that
 * name none.
 *
 * By itself it does what the standards say.  The second tells it something
 * else, prints the answer, and fails when it was refused:
 *
 *   rule WORD...             answer some commands otherwise: tests/array/rule.h
 *   forget RULE|all          no longer
 *   unfired                  rules that no command has met
 *   held [RULE [LBA]]        how many commands a rule holds now
 *   release [RULE [LBA]]     let them go on
 *   durable LBA              the first 16 bytes that a cache loss would leave on
 *                            volume 1, however that is mapped
 *   attention ASC/ASCQ [LUN] a unit attention for every initiator
 *   map LUN VOLUME [ASC/ASCQ]   another volume behind a LUN (0: none), and the
 *                            unit attention that tells it
 *   grow [LUN]               to its file's new size, with a unit attention
 *   lose attentions [INITIATOR]   those of a glob, or else of initiators that
 *                            are not logged in
 *   lose cache               what was written to LUN 1 and not flushed
 *   lose keys [KEY]          registrations of LUN 1, without a word
 *   port N STATE             asymmetric access: 0 optimized, 1 not, 2 standby,
 *                            3 unavailable, f in transition
 *   reboot PORT              it drops its commands, and then reports a reset
 *   retire INITIATOR         a glob; no login reinstates its present sessions
 *   keys [LUN]               registrations, with "holds" at the reservation's
 *   log [FROM]               commands: NUMBER INITIATOR PORT LUN CDB ANSWER
 *   preempts                 those that removed a key: NUMBER INITIATOR KEY
 *   set vendor|product|revision TEXT
 *   set id VOLUME DIGITS     32 of them: its NAA designator
 *   set cached VOLUME on|off has it a volatile cache?  (on)
 *   set transfer VOLUME BLOCKS   the longest read or write that it announces
 *   set tas|readonly on|off  as the mode pages have it (off)
 *   set power-on on|off      new sessions get 29/01 instead of 29/00 (off)
 *   set by-port on|off       one key for each initiator port (name and ISID),
 *                            over whichever target ports it comes
 *   set by-hba on|off        one key for each initiator name
 *   set no-aptpl on|off      refuse APTPL, like tgt
 *   set serial on|off        all commands of a LUN wait while a PERSISTENT
 *                            RESERVE OUT is held, like SCST
 *   set lun-names on|off     each LUN has its own product name, like SCST
 *   set skips-replace on|off PRGENERATION ignores a replaced key, like SPDK
 *
 * An abort that waits for a write is "rule op=pr-out sa=5 abort=none hold=after".
 * With "do=yes sense=b/00/00" it then fails, like SPDK's.
 */
#include <errno.h>
#include <getopt.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/array/array.h"
#include "tests/array/say.h"

static volatile sig_atomic_t stop;

static void
on_signal(int number)
{
    (void)number;
    stop = 1;
}

static int
usage(void)
{
    fprintf(stderr,
            "usage: array --control SOCKET --port HOST:PORT[,TARGET]... "
            "[--target NAME] FILE...\n"
            "       array --say SOCKET WORD...\n");
    return 2;
}

static int
say(const char *socket, char **words, int n)
{
    static char answer[16u << 20]; /* the log may be long */
    char line[1024] = "";
    size_t len = 0;
    int r;

    for (int i = 0; i < n && len < sizeof(line); i++)
        len += (size_t)snprintf(line + len, sizeof(line) - len, "%s%s",
                                i > 0 ? " " : "", words[i]);
    r = len < sizeof(line) ? array_say(socket, line, answer, sizeof(answer))
                           : -E2BIG;
    if (r < 0)
        fprintf(stderr, "array: %s: %s\n", socket, strerror(-r));
    else
        fprintf(r > 0 ? stderr : stdout, "%s%s", r > 0 ? "array: " : "",
                answer);
    return r != 0;
}

/* ---- serving ------------------------------------------------------------ */

static int
serve(const struct array_options *opt)
{
    static struct array array;
    struct sigaction action = {.sa_handler = on_signal};
    sigset_t ours;
    int err;

    sigemptyset(&ours);
    sigaddset(&ours, SIGTERM);
    sigaddset(&ours, SIGINT);
    sigprocmask(SIG_BLOCK, &ours, NULL);
    sigaction(SIGTERM, &action, NULL);
    sigaction(SIGINT, &action, NULL);
    if (array_open(&array, opt) < 0)
        return 1;
    err = array_run(&array, &stop);
    array_close(&array);
    return err < 0;
}

int
main(int argc, char **argv)
{
    static const struct option options[] = {{"control", 1, NULL, 'c'},
                                            {"port", 1, NULL, 'p'},
                                            {"say", 1, NULL, 's'},
                                            {"target", 1, NULL, 't'},
                                            {NULL, 0, NULL, 0}};
    const char *ports[ARRAY_PORTS];
    struct array_options opt = {.target = "iqn.2026-11.test.array:san",
                                .ports = ports};
    int o;

    while ((o = getopt_long(argc, argv, "+", options, NULL)) != -1) {
        if (o == 's')
            return optind < argc ? say(optarg, argv + optind, argc - optind)
                                 : usage();
        if (o == 'c')
            opt.control = optarg;
        else if (o == 't')
            opt.target = optarg;
        else if (o == 'p' && opt.nports < ARRAY_PORTS)
            ports[opt.nports++] = optarg;
        else
            return usage();
    }
    opt.volumes = (const char *const *)argv + optind;
    opt.nvolumes = (size_t)(argc - optind);
    return opt.control && opt.nports > 0 && opt.nvolumes > 0 ? serve(&opt)
                                                             : usage();
}
