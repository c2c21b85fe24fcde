/* SPDX-License-Identifier: BSD-3-Clause */
/* The helper's process: its start, its loop and its exit. */
#include "lun/helper/separate.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/file/shared.h"
#include "common/helper/helper.h"
#include "common/log.h"
#include "common/memory.h"
#include "common/rules.h"
#include "common/thread.h"
#include "lun/disk/kept.h"
#include "lun/helper/requests.h"

#define SOCKET_VARIABLE "DETOUR_HELPER_FD"
#define CHANNEL         STDIN_FILENO /* in the helper */
#define IDLE_MAX        3

/* ---- the helper ---------------------------------------------------------- */

static atomic_uint idle; /* threads that wait for a request */

static bool
client_has_exited(int wait_ms)
{
    struct pollfd client = {.fd = CHANNEL, .events = POLLRDHUP};

    return TEMP_FAILURE_RETRY(poll(&client, 1, wait_ms)) != 0;
}

static void *serve(void *unused);

/* One thread is always idle, so a path that hangs delays no other.
 *
 * returns: false if the caller is the last one and has no successor */
static bool
leave_idle(void)
{
    unsigned n = idle;

    while (n > 1)
        if (atomic_compare_exchange_weak(&idle, &n, n - 1))
            return true;
    return thread_start(NULL, serve, NULL) == 0; /* it takes over our count */
}

/* A request that is dropped fails in the client, whose reply socket closes. */
static void *
serve(void *unused)
{
    for (;;) {
        struct helper_request request;
        struct helper_message m = {.head = &request,
                                   .head_len = sizeof request};
        int err = helper_receive(CHANNEL, &m);

        if (client_has_exited(0) && (err || rule_kept(RULE_HELPER)))
            return unused;
        if (err || m.nfds == 0 || !leave_idle()) {
            helper_close(&m, 0);
            continue;
        }
        requests_answer(&m);
        if (idle >= IDLE_MAX)
            return unused;
        idle++;
    }
}

/* A SIGTERM may reach both processes, and the client needs the helper while
 * it stops.  PR_SET_PDEATHSIG would not work: the client may not signal root. */
static _Noreturn void
run_helper(int socket, const struct config *c, const char *lun, uid_t user)
{
    sigset_t all;

    sigfillset(&all);
    sigprocmask(SIG_SETMASK, &all, NULL);
    prctl(PR_SET_NAME, "detour-helper");
    if (dup2(socket, CHANNEL) < 0 || dup2(STDERR_FILENO, STDOUT_FILENO) < 0)
        _exit(EXIT_FAILURE);
    closefrom(STDERR_FILENO + 1);
    memory_keep();
    requests_init(c, lun, user);
    idle = 1;
    if (thread_start(NULL, serve, NULL) < 0)
        _exit(EXIT_FAILURE);
    client_has_exited(-1);
    if (!rule_kept(RULE_HELPER))
        sleep(5);
    _exit(EXIT_SUCCESS);
}

/* ---- the client ---------------------------------------------------------- */

bool
separate_is_wanted(const struct config *c, struct user *u)
{
    if (helper_is_used() || !user_find(u))
        return false;
    if (!kept_is_roots_link(c->statedir))
        return user_owns(u, c->rundir) && user_owns(u, c->statedir);
    log_warning("running as root, because %s/" KEPT_FILE
                " is a link: replace it with a copy",
                c->statedir);
    return false;
}

static int
keep_across_exec(int socket)
{
    char number[16];

    snprintf(number, sizeof number, "%d", socket);
    if (fcntl(socket, F_SETFD, 0) < 0 || setenv(SOCKET_VARIABLE, number, 1) < 0)
        return -errno;
    return 0;
}

static int
split(const struct config *c, const char *lun, const struct user *u)
{
    int pair[2], err;
    pid_t pid;

    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, pair) < 0 ||
        (pid = fork()) < 0)
        return -errno;
    if (pid == 0)
        run_helper(pair[1], c, lun, u->uid);
    close(pair[1]);
    err = lun ? 0 : keep_across_exec(pair[0]);
    if (!err)
        err = user_become(u);
    return err ? err : helper_attach(pair[0]);
}

bool
separate(const struct config *c, const char *lun, const struct user *u)
{
    int err;

    shared_reclaim(c->rundir, u->uid);
    shared_reclaim(c->statedir, u->uid);
    err = split(c, lun, u);
    if (err)
        log_error("cannot run as the user %s: %s", u->name, strerror(-err));
    return !err;
}

bool
separate_resume(void)
{
    const char *number = getenv(SOCKET_VARIABLE);
    int err;

    if (!number)
        return true;
    /* exec has allowed the user's other processes to read this one's memory */
    prctl(PR_SET_DUMPABLE, 0L);
    err = helper_attach((int)strtol(number, NULL, 10));
    if (err)
        log_error("cannot use the privileged helper: %s", strerror(-err));
    return !err;
}
