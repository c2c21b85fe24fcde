/* SPDX-License-Identifier: BSD-3-Clause */
/* What a process asks about itself, and what it cannot do here. */
#include <glob.h>
#include <pthread.h>
#include <signal.h>
#include <spawn.h>
#include <sys/prctl.h>
#include <sys/random.h>
#include <sys/resource.h>
#include <syslog.h>
#include <unistd.h>

#include "common/daemon.h"
#include "common/memory.h"
#include "tests/sim/os/sched.h"

REPLACE(pid_t, getpid, void)
{
    return current->pid;
}

REPLACE(int, kill, pid_t pid, int number)
{
    return number == 0 && process_exists(pid) ? 0 : fail_with(ESRCH);
}

REPLACE(uid_t, geteuid, void)
{
    return 0;
}

REPLACE(void, exit, int status)
{
    process_exit(status);
}

REPLACE(void, _exit, int status)
{
    process_exit(status);
}

REPLACE(ssize_t, getrandom, void *to, size_t size, unsigned flags UNUSED)
{
    for (size_t i = 0; i < size; i++)
        ((uint8_t *)to)[i] = (uint8_t)dice(256);
    return (ssize_t)size;
}

REPLACE(char *, getenv, const char *name)
{
    return strcmp(name, "DETOUR_LEAVE_OUT") == 0 ? getenv(name) : NULL;
}

REPLACE(int, getrlimit, __rlimit_resource_t what UNUSED, struct rlimit *limit)
{
    *limit = (struct rlimit){65536, 65536};
    return 0;
}

REPLACE(uint64_t, memory_available, void)
{
    return BIT(32);
}

/* Without effect. */
STUB(daemon_open_stdio, 0);
STUB(isatty, 0);
STUB(prctl, 0);
STUB(pthread_setname_np, 0);
STUB(pthread_sigmask, 0);
STUB(setrlimit, 0);
STUB(sigaction, 0);
STUB(signal, 0);
STUB(sigprocmask, 0);
STUB(syslog, 0);

/* Nothing reaches the real machine.  syscall() is used for Linux AIO. */
STUB(fork, fail_with(ENOSYS));
STUB(glob, GLOB_NOMATCH);
STUB(popen, 0);
STUB(posix_spawnp, ENOSYS);
STUB(syscall, fail_with(ENOSYS));
