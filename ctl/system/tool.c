/* SPDX-License-Identifier: BSD-3-Clause */
/* Runs one of the system's tools and collects its output. */
#include "ctl/system/tool.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/scoped.h"
#include "ctl/system/text.h"

/* As in a shell. */
#define CANNOT_RUN    126
#define NOT_INSTALLED 127

/* On a slow host, frequent polls would take the processor from the tool. */
#define PAUSE_MAX_US 100000

/* multipath has no option for another configuration directory. */
static bool
replace_etc(const char *etc)
{
    return unshare(CLONE_NEWNS) == 0 &&
           mount("none", "/", "none", MS_REC | MS_PRIVATE, NULL) == 0 &&
           mount(etc, "/etc", "none", MS_BIND, NULL) == 0 &&
           mount("none", "/etc", "none", MS_REMOUNT | MS_BIND | MS_RDONLY,
                 NULL) == 0;
}

void
tool_exec(const struct tool *t, int out, int err)
{
    const char *path = getenv("PATH");
    int null = open("/dev/null", O_RDONLY | O_CLOEXEC);
    union {
        const char *const *given;
        char *const *taken;
    } argv = {t->argv};

    if (null < 0 || dup2(null, 0) < 0 || dup2(out, 1) < 0 || dup2(err, 2) < 0)
        _exit(CANNOT_RUN);
    setenv("PATH", text_format("%s:/usr/sbin:/sbin", path ? path : "/usr/bin"),
           1);
    setenv("LC_ALL", "C", 1);
    setenv("LVM_SUPPRESS_FD_WARNINGS", "1", 1);
    if (t->lvm_dir)
        setenv("LVM_SYSTEM_DIR", t->lvm_dir, 1);
    if (t->etc && !replace_etc(t->etc)) {
        dprintf(2, "cannot mount %s as /etc: %s\n", t->etc, strerror(errno));
        _exit(CANNOT_RUN);
    }
    execvp(t->argv[0], argv.taken);
    _exit(errno == ENOENT ? NOT_INSTALLED : CANNOT_RUN);
}

int
tool_wait(pid_t pid, pid_t victim, uint64_t deadline_ms)
{
    unsigned pause_us = 2000;
    int status = 0;

    while (waitpid(pid, &status, WNOHANG) != pid) {
        if (clock_ms() > deadline_ms) {
            kill(victim, SIGKILL);
            return -ETIMEDOUT;
        }
        usleep(pause_us);
        if (pause_us < PAUSE_MAX_US)
            pause_us += pause_us / 4;
    }
    return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

static char *
explain(const struct tool *t, int status, int err)
{
    TEXT *said = NULL;

    if (status == NOT_INSTALLED)
        return text_format("%s is not installed", t->argv[0]);
    if (status == -ETIMEDOUT)
        return text_format("%s did not respond within %d s", t->argv[0],
                           TOOL_TIMEOUT_MS / 1000);
    said = text_line("/proc/self/fd/%d", err);
    return text_format("%s failed with status %d%s%s", t->argv[0], status,
                       *said ? ": " : "", said + strspn(said, " "));
}

int
tool_run(const struct tool *t, char **text)
{
    SCOPED_FD out = memfd_create("out", MFD_CLOEXEC);
    SCOPED_FD err = memfd_create("err", MFD_CLOEXEC);
    pid_t pid = out < 0 || err < 0 ? -1 : fork();
    int status = 0, result = -EIO;

    if (pid == 0)
        tool_exec(t, out, err);
    if (pid > 0)
        status = tool_wait(pid, pid, clock_ms() + TOOL_TIMEOUT_MS);
    if (status != 0 && status != t->also_good) {
        *text = explain(t, status, err);
        if (status == NOT_INSTALLED || status == -ETIMEDOUT)
            result = status < 0 ? status : -ENOENT;
    } else if (pid > 0 && (*text = text_read("/proc/self/fd/%d", out))) {
        result = 0;
    } else {
        *text = text_format("cannot run %s: %s", t->argv[0], strerror(errno));
    }
    return result;
}
