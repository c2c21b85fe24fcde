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

#include "common/linux/submitters.h"
#include "common/log.h"
#include "common/scoped.h"
#include "common/span.h"
#include "common/thread.h"

#define LOOK_MS 1000

/* fixed after watchdog_start */
static unsigned most_looks;
static pid_t watched;

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static LIST_HEAD(, watchdog_loop) loops; /* guarded by lock */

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
kill_service(const char *who, const char *why)
{
    log_error("watchdog: %s%s for %u s: killing the process, to be restarted",
              who, why, most_looks - 1);
    submitters_kill(watched);
}

enum activity {
    RUNS,
    WAITS_FOR_THREAD,
    WAITS_FOR_FILE,
    WAITS_FOR_OTHER
};

/* task is a thread's directory in /proc.  Waits for FUSE and for a file lock can
 * be interrupted, so only the kernel function shows them: proc_pid_wchan(5). */
static enum activity
activity_of(const char *task)
{
    SCOPED_FD dir = open(task, O_PATH | O_CLOEXEC);
    SCOPED_FD stat_fd = openat(dir, "stat", O_RDONLY | O_CLOEXEC);
    SCOPED_FD wchan_fd = openat(dir, "wchan", O_RDONLY | O_CLOEXEC);
    int state = state_of(stat_fd);
    char in[64] = "";

    (void)!read(wchan_fd, in, sizeof in - 1);
    if (state == 'D' || strstr(in, "request_wait_answer") ||
        strstr(in, "fuse") || strstr(in, "lock_inode_wait"))
        return WAITS_FOR_FILE;
    if (state == 'R')
        return RUNS;
    return strstr(in, "futex") ? WAITS_FOR_THREAD : WAITS_FOR_OTHER;
}

/* A thread that waits for a disk may hold the lock that a loop needs.  It could
 * not be killed either. */
static bool
may_wait_for_disk(void)
{
    glob_t threads = {0};
    bool waits = glob("/proc/self/task/*", 0, NULL, &threads) != 0;

    for (size_t i = 0; !waits && i < threads.gl_pathc; i++)
        waits = activity_of(threads.gl_pathv[i]) == WAITS_FOR_FILE;
    globfree(&threads);
    return waits;
}

/* The first looks of a turn are only counted, so a healthy loop rarely costs a
 * system call.  A healthy disk has a thread wait now and then, so such a look is
 * only skipped: then this returns false. */
static bool
look_at(struct watchdog_loop *w)
{
    unsigned rest = w->rest_ms / LOOK_MS, looks = w->looks;
    char task[64];

    if (looks > rest + most_looks / 3) {
        snprintf(task, sizeof task, "/proc/self/task/%d", (int)w->thread);
        if (activity_of(task) == WAITS_FOR_OTHER)
            watchdog_turn(w);
        else if (may_wait_for_disk())
            return false;
    }
    if (atomic_compare_exchange_strong(&w->looks, &looks, looks + 1) &&
        looks == rest + most_looks)
        kill_service(w->name, " has hung");
    return true;
}

/* The helper is our child, also after an exec.  It belongs to root, so SIGCONT is
 * the only signal that we may send: kill(2).  Its callers only saw a slow command. */
static void
look_at_helper(unsigned *looks)
{
    siginfo_t child = {0};

    waitid(P_ALL, 0, &child, WSTOPPED | WNOHANG | WNOWAIT);
    *looks = child.si_pid ? *looks + 1 : 0;
    if (*looks != most_looks)
        return;
    *looks = 0;
    log_warning("watchdog: the privileged helper was stopped by a signal for "
                "%u s: continuing it",
                most_looks - 1);
    kill(child.si_pid, SIGCONT);
}

/* Loops rest by clock_ms, which skips pauses.  So must the looks. */
static void *
watch_loops(void *unused)
{
    for (unsigned helper_looks = 0;;) {
        for (uint64_t next_ms = clock_ms() + LOOK_MS; clock_ms() < next_ms;)
            poll(NULL, 0, LOOK_MS);
        look_at_helper(&helper_looks);
        SCOPED_LOCK(&lock);
        for (struct watchdog_loop *w = LIST_FIRST(&loops); w && look_at(w);)
            w = LIST_NEXT(w, entry);
    }
    return unused;
}

void
watchdog_join(struct watchdog_loop *w, const char *name, unsigned rest_ms)
{
    *w = (struct watchdog_loop){.name = name, .rest_ms = rest_ms};
    if (!watched)
        return;
    w->thread = gettid();
    SCOPED_LOCK(&lock);
    LIST_INSERT_HEAD(&loops, w, entry);
}

void
watchdog_leave(struct watchdog_loop *w)
{
    if (!w->thread)
        return;
    SCOPED_LOCK(&lock);
    LIST_REMOVE(w, entry);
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
        looks = state_of(STDOUT_FILENO) == 'T' ? looks + 1 : 0;
        if (looks == most_looks)
            kill_service("", "stopped by a signal");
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
watchdog_start(void)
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
    if (!start_process() || thread_start(NULL, watch_loops, NULL) < 0)
        log_warning("cannot start the watchdog: a hang needs a manual restart");
}
