/* SPDX-License-Identifier: BSD-3-Clause */
/* The watchdog: a thread looks at the loops, and a process looks for a stop. */
#include "common/control/watchdog.h"

#include <fcntl.h>
#include <glob.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/log.h"
#include "common/scoped.h"
#include "common/span.h"
#include "common/thread.h"

#define LOOK_MS 1000

/* fixed after watchdog_start */
static unsigned most_looks;
static pid_t watched;
static bool (*loops_have_run)(void);

/* The state's letter in /proc/PID/stat, or 0: proc_pid_stat(5). */
static int
state_of(int fd)
{
    char text[64] = "";
    const char *end =
        pread(fd, text, sizeof text - 3, 0) > 0 ? strrchr(text, ')') : NULL;

    return end ? end[2] : 0;
}

/* A core dump would delay the restart, and hold VMs' data. */
static void
count(unsigned *looks, bool hangs, const char *why)
{
    *looks = hangs ? *looks + 1 : 0;
    if (*looks != most_looks)
        return;
    log_error("watchdog: %s for %u s: killing the process, to be restarted",
              why, most_looks - 1);
    kill(watched, SIGKILL);
}

/* A thread that waits for a disk may hold the lock that a loop needs.  It could
 * not be killed either. */
static bool
may_wait_for_disk(void)
{
    glob_t threads = {0};
    bool waits = glob("/proc/self/task/*/stat", 0, NULL, &threads) != 0;

    for (size_t i = 0; !waits && i < threads.gl_pathc; i++) {
        SCOPED_FD fd = open(threads.gl_pathv[i], O_RDONLY | O_CLOEXEC);

        waits = fd >= 0 && state_of(fd) == 'D';
    }
    globfree(&threads);
    return waits;
}

/* A healthy disk has a thread wait now and then, so such a look is only skipped. */
static void *
watch_loops(void *unused)
{
    for (unsigned looks = 0;; poll(NULL, 0, LOOK_MS)) {
        bool hangs = !loops_have_run();

        if (!hangs || !may_wait_for_disk())
            count(&looks, hangs, "an event loop has hung");
    }
    return unused;
}

/* Until the pipe closes, when the service exits or executes itself again.  A
 * debugger's stop is 't', and does not count.  systemctl kill stops this process
 * too, so a timer continues it. */
static void
watch_for_stop(int pipe_fd, int stat_fd)
{
    struct sigevent wake = {.sigev_notify = SIGEV_SIGNAL,
                            .sigev_signo = SIGCONT};
    const struct itimerspec soon = {.it_value.tv_sec = 2};
    struct pollfd service = {.fd = STDIN_FILENO};
    unsigned looks = 0;
    timer_t timer;
    bool has_timer = timer_create(CLOCK_MONOTONIC, &wake, &timer) == 0;

    prctl(PR_SET_NAME, "detour-watchdog");
    dup2(pipe_fd, STDIN_FILENO);
    dup2(stat_fd, STDOUT_FILENO);
    closefrom(STDERR_FILENO + 1);
    signal(SIGTERM, SIG_DFL);
    signal(SIGINT, SIG_DFL);
    signal(SIGQUIT, SIG_DFL);
    signal(SIGHUP, SIG_IGN);
    do {
        if (has_timer)
            timer_settime(timer, 0, &soon, NULL);
        count(&looks, state_of(STDOUT_FILENO) == 'T', "stopped by a signal");
    } while (poll(&service, 1, LOOK_MS) <= 0);
    kill(0, SIGCONT); /* a stopped helper would never exit */
}

/* The file is opened here, because ProtectProc= hides us from the new process.
 * The second fork leaves that process for systemd to reap. */
static bool
start_process(void)
{
    SCOPED_FD stat_fd = open("/proc/self/stat", O_RDONLY | O_CLOEXEC);
    int ends[2], status = 0;
    pid_t pid;

    if (stat_fd < 0 || pipe2(ends, O_CLOEXEC) < 0)
        return false;
    pid = fork();
    if (pid == 0) {
        pid = fork();
        if (pid == 0)
            watch_for_stop(ends[0], stat_fd);
        _exit(pid < 0);
    }
    close(ends[0]);
    if (pid > 0)
        waitpid(pid, &status, 0);
    return pid > 0 && status == 0;
}

void
watchdog_start(bool (*loops_run)(void))
{
    const char *text = getenv("DETOUR_WATCHDOG");
    uint32_t ms = 0;

    if (text && *text && span_parse(text, 1000, &ms) < 0)
        log_warning("DETOUR_WATCHDOG=%s is not a time such as 15s: the "
                    "watchdog is off",
                    text);
    if (ms == 0)
        return;
    watched = getpid();
    most_looks = ms / LOOK_MS + 1;
    loops_have_run = loops_run;
    if (!start_process() ||
        (loops_run && thread_start(NULL, watch_loops, NULL) < 0))
        log_warning("cannot start the watchdog: a hang needs a manual restart");
}
