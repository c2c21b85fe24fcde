/* SPDX-License-Identifier: BSD-3-Clause */
/* The daemons' options. */
#include "common/daemon.h"

#include <errno.h>
#include <fcntl.h>
#include <getopt.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <unistd.h>

void
daemon_open_stdio(void)
{
    for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++) {
        if (fcntl(fd, F_GETFD) >= 0 || errno != EBADF)
            continue;
        /* open() returns the lowest free number, which is fd.  Child processes
         * need it too, so it is not O_CLOEXEC. */
        if (open("/dev/null", O_RDWR) != fd) {
            perror("cannot open /dev/null for a closed standard descriptor");
            exit(EXIT_FAILURE);
        }
    }
}

int
daemon_options(int argc, char **argv, const char *name, const char *usage,
               struct daemon_options *o)
{
    static const struct option longs[] = {
        {"config", required_argument, NULL, 'c'},
        {"debug", no_argument, NULL, 'd'},
        {"check", no_argument, NULL, 'n'},
        {"version", no_argument, NULL, 'V'},
        {"help", no_argument, NULL, 'h'},
        {0},
    };
    int opt;

    daemon_open_stdio();
    /* After daemon_again the kernel has named the process "exe". */
    prctl(PR_SET_NAME, name);
    while ((opt = getopt_long(argc, argv, "", longs, NULL)) != -1) {
        switch (opt) {
        case 'c':
            o->config = optarg;
            break;
        case 'd':
            o->debug = true;
            break;
        case 'n':
            o->check = true;
            break;
        case 'V':
            printf("%s %s\n", name, DETOUR_VERSION);
            return 0;
        case 'h':
            fputs(usage, stdout);
            return 0;
        default:
            fprintf(stderr, "Try %s --help.\n", name);
            return 2;
        }
    }
    if (optind < argc) {
        fprintf(stderr, "%s: unexpected argument: %s\n", name, argv[optind]);
        return 2;
    }
    return -1;
}

void
daemon_again(char **argv)
{
    sigset_t alarms;

    alarm(0);
    /* blocked in its handler; the others wait for the new process */
    sigemptyset(&alarms);
    sigaddset(&alarms, SIGALRM);
    sigprocmask(SIG_UNBLOCK, &alarms, NULL);
    /* this version's program, also when another one was installed meanwhile */
    execv("/proc/self/exe", argv);
}
