/* SPDX-License-Identifier: BSD-3-Clause */
/* The daemons' options. */
#include "common/daemon.h"

#include <errno.h>
#include <fcntl.h>
#include <getopt.h>
#include <limits.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "common/log.h"
#include "common/scoped.h"

#define RELOAD_S 20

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

/* The daemon may have become another user.  With that real user ID, signals pass
 * both ways without CAP_KILL. */
static void
join_user_of(long pid)
{
    char path[32];
    struct stat st;

    snprintf(path, sizeof path, "/proc/%ld", pid);
    if (geteuid() == 0 && stat(path, &st) == 0 && st.st_uid != 0)
        (void)!setresuid(st.st_uid, (uid_t)-1, (uid_t)-1);
}

/* SIGHUP carries the PID that waits for the result.  The reply is SIGURG, which
 * cannot harm a later process with that PID. */
static int
ask_to_reload(const char *name)
{
    const struct timespec limit = {.tv_sec = RELOAD_S};
    const char *text = getenv("MAINPID");
    long pid = text ? strtol(text, NULL, 10) : 0;
    siginfo_t reply;
    sigset_t set;

    if (pid <= 0 || pid > INT_MAX) {
        fprintf(stderr, "%s: MAINPID is not set: run systemctl reload %s\n",
                name, name);
        return 2;
    }
    join_user_of(pid);
    sigemptyset(&set);
    sigaddset(&set, SIGURG);
    sigprocmask(SIG_BLOCK, &set, NULL);
    if (sigqueue((pid_t)pid, SIGHUP, (union sigval){.sival_int = getpid()}) < 0)
        fprintf(stderr, "%s: process %ld: %s\n", name, pid, strerror(errno));
    else if (sigtimedwait(&set, &reply, &limit) < 0)
        fprintf(stderr, "%s: the reload was not confirmed within %d s\n", name,
                RELOAD_S);
    else if (!reply.si_value.sival_int)
        fprintf(
            stderr,
            "%s: the reload was refused; the reason is in journalctl -u %s\n",
            name, name);
    else
        return 0;
    return 1;
}

void
daemon_reloaded(int asker, bool applied)
{
    if (asker > 0)
        sigqueue(asker, SIGURG, (union sigval){.sival_int = applied});
}

int
daemon_options(int argc, char **argv, const char *name, const char *usage,
               struct daemon_options *o)
{
    static const struct option longs[] = {
        {"config", required_argument, NULL, 'c'},
        {"debug", no_argument, NULL, 'd'},
        {"check", no_argument, NULL, 'n'},
        {"reload", no_argument, NULL, 'r'},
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
        case 'r':
            return ask_to_reload(name);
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
daemon_notify(const char *state)
{
    const char *path = getenv("NOTIFY_SOCKET");
    struct sockaddr_un to = {.sun_family = AF_UNIX};
    socklen_t len;
    SCOPED_FD fd = -1;

    if (!path || (path[0] != '/' && path[0] != '@') ||
        strlen(path) >= sizeof to.sun_path)
        return;
    strcpy(to.sun_path, path);
    len = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + strlen(path));
    if (path[0] == '@')
        to.sun_path[0] = '\0';
    fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0 || sendto(fd, state, strlen(state), MSG_NOSIGNAL,
                         (struct sockaddr *)&to, len) < 0)
        log_warning("cannot notify systemd: %s", strerror(errno));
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
