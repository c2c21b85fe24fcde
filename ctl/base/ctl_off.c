/* SPDX-License-Identifier: BSD-3-Clause */
/* Is a host that says nothing off?  Its proxy's port tells that it is not; that
 * it is, only a command that knows its power switch. */
#include "ctl/base/ctl_off.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/listen.h"
#include "ctl/system/text.h"
#include "ctl/system/tool.h"

/* A host that is off answers no connect; one that is there does it at once. */
#define CONNECT_MS 500

/* ---- its proxy's port ---------------------------------------------------- */

/* Returns a socket that connects, or -1. */
static int
begin_connect(const char *address, uint16_t port)
{
    struct sockaddr_storage a;
    socklen_t len = listen_address(address, port, &a);
    int fd = socket(a.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

    if (fd < 0)
        return -1;
    if (connect(fd, (struct sockaddr *)&a, len) == 0 || errno == EINPROGRESS)
        return fd;
    close(fd);
    return -1;
}

static bool
is_connected(int fd)
{
    socklen_t len = sizeof(int);
    int err = 0;

    return getsockopt(fd, SOL_SOCKET, SO_ERROR, &err, &len) == 0 && err == 0;
}

bool
ctl_off_listens(const struct config_host *h)
{
    struct pollfd fds[CONFIG_ADDRESSES_MAX];
    uint64_t end_ms = clock_ms() + CONNECT_MS;
    bool listens = false;
    size_t n = 0;

    for (size_t i = 0; i < h->naddresses; i++) {
        fds[n] = (struct pollfd){begin_connect(h->addresses[i], h->port),
                                 POLLOUT, 0};
        n += fds[n].fd >= 0;
    }
    while (n > 0 && !listens &&
           poll(fds, n, clock_left_ms(end_ms, clock_ms())) > 0)
        for (size_t i = n; i-- > 0;)
            if (fds[i].revents) {
                listens |= is_connected(fds[i].fd);
                close(fds[i].fd);
                fds[i] = fds[--n];
            }
    while (n > 0)
        close(fds[--n].fd);
    return listens;
}

/* ---- a command ----------------------------------------------------------- */

/* With a process group of its own, so that all of it can be ended; 0 or less:
 * it does not run. */
static pid_t
start(const char *line, const char *host)
{
    pid_t pid = fork();
    sigset_t none;
    int null;

    if (pid != 0)
        return pid;
    setpgid(0, 0);
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, NULL);
    null = open("/dev/null", O_RDONLY);
    if (null >= 0)
        dup2(null, STDIN_FILENO);
    dup2(STDERR_FILENO, STDOUT_FILENO);
    execl("/bin/sh", "sh", "-c", line, "sh", host, (char *)NULL);
    _exit(127);
}

void
ctl_off_ask(const char *command, const struct config_host *const *hosts,
            size_t n, bool *off)
{
    uint64_t end_ms = clock_ms() + CTL_OFF_MS;
    TEXT *line = text_format("%s \"$1\"", command);
    pid_t pids[CONFIG_HOSTS_MAX];

    for (size_t i = 0; i < n; i++)
        pids[i] = start(line, hosts[i]->name);
    for (size_t i = 0; i < n; i++)
        if (pids[i] > 0 && tool_wait(pids[i], -pids[i], end_ms) == 0)
            off[i] = true;
}
