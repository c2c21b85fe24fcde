/* SPDX-License-Identifier: BSD-3-Clause */
/* The helper's process: its start, its loop and its exit. */
#include "lun/helper/separate.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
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

/* ---- the helper ---------------------------------------------------------- */

struct received {
    struct helper_message message;
    struct helper_request request;
};

static void *
answer(void *received)
{
    requests_answer(&((struct received *)received)->message);
    free(received);
    return NULL;
}

/* Each request has a thread, so a path that hangs delays no other.  A request
 * that is dropped fails in the client, whose reply socket closes. */
static void
take_request(void)
{
    struct received dropped, *kept = malloc(sizeof *kept);
    struct received *r = kept ? kept : &dropped;

    r->message = (struct helper_message){.head = &r->request,
                                         .head_len = sizeof r->request};
    if (helper_receive(CHANNEL, &r->message) == 0 && r->message.nfds > 0 &&
        kept && thread_start(NULL, answer, kept) == 0)
        return;
    helper_close(&r->message, 0);
    free(kept);
}

/* systemd sends SIGTERM to both processes, and the client needs the helper while
 * it stops.  PR_SET_PDEATHSIG would not work: the client may not signal root. */
static _Noreturn void
run_helper(int socket, const struct config *c, const char *lun, uid_t user)
{
    struct pollfd client = {.fd = CHANNEL, .events = POLLIN | POLLRDHUP};
    sigset_t all;

    sigfillset(&all);
    sigprocmask(SIG_SETMASK, &all, NULL);
    prctl(PR_SET_NAME, "detour-helper");
    if (dup2(socket, CHANNEL) < 0 || dup2(STDERR_FILENO, STDOUT_FILENO) < 0)
        _exit(EXIT_FAILURE);
    closefrom(STDERR_FILENO + 1);
    memory_keep();
    requests_init(c, lun, user);
    while (TEMP_FAILURE_RETRY(poll(&client, 1, -1)) > 0 &&
           client.revents == POLLIN)
        take_request();
    for (int i = 0; i < 100 && !rule_kept(RULE_HELPER); i++) {
        take_request();
        poll(NULL, 0, 50);
    }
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
