/* SPDX-License-Identifier: BSD-3-Clause */
/* detour-proxy: serves this host's LUNs to authenticated peers. */
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/file/ballast.h"
#include "common/clock.h"
#include "common/config/config.h"
#include "common/config/config_change.h"
#include "common/config/config_last.h"
#include "common/daemon.h"
#include "common/file/shared.h"
#include "common/listen.h"
#include "common/log.h"
#include "common/linux/submitters.h"
#include "common/control/watchdog.h"
#include "common/link/certs.h"
#include "common/control/control.h"
#include "common/control/restarts.h"
#include "lun/helper/separate.h"
#include "lun/keys/reserve_file.h"
#include "lun/flushes.h"
#include "proxy/conn.h"
#include "common/limit.h"
#include "proxy/server.h"
#include "proxy/status.h"

/* From SIGTERM on: connections have so long to end, then the LUNs' orphans,
 * then the process ends as it is. */
#define STOP_CONNS_MS 1500
#define STOP_LUNS_MS  200
#define STOP_S        2
/* How often changed certificates are looked for. */
#define LOOK_MS 10000
/* Connections taken from one listener before the others, and signals, get their
 * turn. */
#define ACCEPT_IN_A_ROW 64
/* After accept() found no descriptor or no memory. */
#define ACCEPT_PAUSE_MS 100
/* That is tried ten times a second, for as long as it lasts: told so often. */
#define ACCEPT_TELL_MS 10000

static const char usage[] =
    "Usage: detour-proxy [--config FILE] [--debug] [--check]\n"
    "       detour-proxy --version | --help\n"
    "\n"
    "Serves this host's LUNs to the other hosts of the cluster, NBD over TLS.\n"
    "\n"
    "  --config FILE  configuration (default " CONFIG_DEFAULT_FILE ")\n"
    "  --debug        log the details of each connection\n"
    "  --check        check configuration and certificates, then exit\n"
    "  --reload       make the process $MAINPID reload, and report the result\n"
    "  --version      print the version, then exit\n"
    "  --help         print this help, then exit\n";

static char **arguments;
static char **again; /* the same, when a new process is to follow this one */

/* Held as long as the process lives; the kernel lets go of it. */
static bool
lock_host(const struct config *c)
{
    char path[4096];
    int fd;

    if (mkdir(c->rundir, 0755) == 0) {
        (void)chmod(c->rundir, 0755); /* despite the unit's umask */
    } else if (errno != EEXIST) {
        log_error("rundir %s: %s", c->rundir, strerror(errno));
        return false;
    }
    snprintf(path, sizeof path, "%s/proxy.lock", c->rundir);
    fd = shared_open(path, O_RDWR | O_CREAT, 0600);
    if (fd >= 0 && flock(fd, LOCK_EX | LOCK_NB) == 0)
        return true;
    if (fd >= 0 && errno == EWOULDBLOCK)
        log_error("%s: another detour-proxy is already running on this host",
                  path);
    else
        log_error("%s: %s", path, strerror(errno));
    if (fd >= 0)
        close(fd);
    return false;
}

static void
tell_no_room(int error)
{
    static struct limit told = {.burst = 2, .every_ms = ACCEPT_TELL_MS};
    unsigned withheld;

    if (limit_allow(&told, clock_ms(), &withheld))
        log_error("accept: %s: new peer connections are delayed (%u more "
                  "failures were not logged)",
                  strerror(error), withheld);
}

/* Returns false when there is no room for a connection now. */
static bool
accept_some(struct server *s, int listener)
{
    for (unsigned i = 0; i < ACCEPT_IN_A_ROW; i++) {
        struct sockaddr_storage from = {0};
        socklen_t len = sizeof from;
        int fd = accept4(listener, (struct sockaddr *)&from, &len,
                         SOCK_NONBLOCK | SOCK_CLOEXEC);

        if (fd >= 0) {
            conn_start_take_fd(s, fd, &from);
            continue;
        }
        if (errno == EMFILE || errno == ENFILE || errno == ENOMEM ||
            errno == ENOBUFS) {
            tell_no_room(errno);
            return false;
        }
        /* what else is said is that connection's own misfortune */
        if (errno == EAGAIN)
            break;
    }
    return true;
}

/* Is there a LUN for which a new process would have to wait, with all others?
 */
static bool
any_hangs(const struct server *s, char *why, size_t len)
{
    for (size_t i = 0; i < s->nshares; i++)
        if (share_hangs(s->shares[i])) {
            snprintf(why, len,
                     "requests of lun %s hang in the kernel: reload again when "
                     "its paths are restored",
                     share_config(s->shares[i])->name);
            return true;
        }
    return false;
}

/* Could a new process start with next, and would peers accept it?  The old
 * certificate may be bad already; that does not block other changes. */
static bool
would_start(struct server *s, const struct config *next, char *why, size_t len)
{
    struct tls *t = tls_create(next, why, len);
    bool good = t && (tls_check_own(s->tls, why, len) < 0 ||
                      (certs_usable(next, false, why, len) &&
                       tls_check_own(t, why, len) == 0));
    int *listeners;

    tls_destroy(t);
    if (!good || next->self->port == s->config->self->port)
        return good;
    listeners = listen_open(next->self);
    good = listeners != NULL;
    listen_close(listeners, next->self->naddresses);
    snprintf(why, len, "cannot listen on port %u", next->self->port);
    return good;
}

/* Returns false when the process is to begin anew: of that VMs notice next to
 * nothing, so that no part needs to know how to change under way. */
static bool
reload(struct server *s, int asker)
{
    struct config *next = config_load(s->config->file, stderr);
    enum config_change change = CONFIG_REFUSED;
    char why[700] = "it has errors: run detourctl check";

    daemon_notify("RELOADING=1");
    if (next)
        change = config_change(s->config, next, why, sizeof why);
    if (change == CONFIG_APPLIES && !would_start(s, next, why, sizeof why))
        change = CONFIG_REFUSED;
    config_destroy(next);
    if (change == CONFIG_APPLIES && any_hangs(s, why, sizeof why))
        change = CONFIG_REFUSED;
    if (change == CONFIG_REFUSED)
        log_error("%s is not applied: %s", s->config->file, why);
    if (change == CONFIG_APPLIES) {
        log_info(
            "%s has changed; the proxy re-executes itself and keeps its PID",
            s->config->file);
        again = arguments;
        /* The signal stays pending, so the new process gives the result. */
        if (asker)
            sigqueue(getpid(), SIGHUP, (union sigval){.sival_int = asker});
        return false;
    }
    server_reload(s);
    config_last_refuse(change == CONFIG_REFUSED ? why : "");
    daemon_reloaded(asker, change != CONFIG_REFUSED && !s->reload_error[0]);
    daemon_notify("READY=1");
    return true;
}

/* Returns when it is time to stop. */
static void
serve(struct server *s, int signals, const int *listeners)
{
    struct pollfd fds[1 + CONFIG_ADDRESSES_MAX] = {
        {.fd = signals, .events = POLLIN}};
    size_t n = 1 + s->config->self->naddresses;
    uint64_t looked_ms = clock_ms();
    struct watchdog_loop w;

    watchdog_join(&w, "the main loop", 0);
    for (size_t i = 1; i < n; i++)
        fds[i] = (struct pollfd){.fd = listeners[i - 1], .events = POLLIN};
    for (;;) {
        struct signalfd_siginfo info;
        bool room = true;

        watchdog_turn(&w);
        if (poll(fds, n, LOOK_MS) < 0)
            continue;
        if (clock_ms() - looked_ms >= LOOK_MS) {
            server_look(s);
            looked_ms = clock_ms();
        }
        if (fds[0].revents && read(fds[0].fd, &info, sizeof info) > 0) {
            if (info.ssi_signo != SIGHUP ||
                !reload(s, info.ssi_code == SI_QUEUE ? info.ssi_int : 0))
                break;
        }
        for (size_t i = 1; i < n && room; i++)
            if (fds[i].revents)
                room = accept_some(s, fds[i].fd);
        if (!room)
            poll(fds, 1, ACCEPT_PAUSE_MS);
    }
    watchdog_leave(&w);
}

/* Safe in a signal handler. */
static void
end(int status)
{
    if (again)
        daemon_again(again);
    submitters_exit(again ? 1 : status);
}

static void
out_of_time(int signo)
{
    static const char text[] =
        "detour-proxy: warning: exiting with hung requests still in flight\n";

    (void)signo;
    (void)!write(STDERR_FILENO, text, sizeof text - 1);
    end(0);
}

static int
block_signals(void)
{
    sigset_t set;

    signal(SIGPIPE, SIG_IGN);
    signal(SIGALRM, out_of_time);
    sigemptyset(&set);
    sigaddset(&set, SIGTERM);
    sigaddset(&set, SIGINT);
    sigaddset(&set, SIGHUP);
    pthread_sigmask(SIG_BLOCK, &set, NULL);
    return signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
}

static void
log_carried(void *share, const struct session *x)
{
    if (x->members)
        log_warning("lun %s: stopping while carrying the I/O of host %s, which "
                    "stalls unless that host has another route",
                    share_config(share)->name, x->host);
}

/* Only the client of a flush can learn its result. */
static void
await_flushes(struct server *s)
{
    static const struct timespec moment = {.tv_nsec = 2000000};
    uint64_t until_ms = clock_ms() + FLUSHES_END_MS;

    server_drain(s, NULL, true);
    for (size_t i = 0; i < s->nshares; i++)
        while (share_is_flushing(s->shares[i]) && clock_ms() < until_ms)
            nanosleep(&moment, NULL);
}

static void
stop(struct server *s, int status)
{
    log_info("stopping");
    for (size_t i = 0; !again && i < s->nshares; i++)
        share_each_session(s->shares[i], log_carried, s->shares[i]);
    if (!again)
        daemon_notify("STOPPING=1");
    await_flushes(s);
    alarm(STOP_S);
    if (!server_stop(s, clock_ms() + STOP_CONNS_MS)) {
        /* they use what would be freed now */
        log_warning("connections are still waiting for hung requests");
        end(status);
    }
    server_destroy(s, clock_ms() + STOP_LUNS_MS);
}

static int
run(const struct config *c, int signals)
{
    struct server *s = server_create(c);
    struct control *control = NULL;
    int *listeners = NULL;
    char path[4096];
    int status = 1;

    if (!s)
        return 1;
    reserve_file_forget_others(c);
    if (ballast_keep(c->statedir) < 0)
        log_warning("%s: cannot set space aside", c->statedir);
    snprintf(path, sizeof path, "%s/proxy.sock", c->rundir);
    control = control_start(path, status_handle, s);
    if (!control)
        log_error("%s: %s", path, strerror(errno));
    else
        listeners = listen_open(c->self);
    if (control)
        control_let_read(control, c->health.group);
    if (listeners) {
        restarts_begin(path);
        daemon_notify("READY=1");
        log_info("serving as %s (version %s)", c->self->name, DETOUR_VERSION);
        serve(s, signals, listeners);
        restarts_end();
        status = 0;
    }
    listen_close(listeners, c->self->naddresses);
    control_stop(control);
    stop(s, status);
    return status;
}

static bool
drop_privileges(const struct config *c)
{
    char path[4096];
    struct user u;

    if (!separate_is_wanted(c, &u))
        return true;
    if (c->self->port < IPPORT_RESERVED) {
        log_warning("running as root, because port %u is privileged",
                    c->self->port);
        return true;
    }
    snprintf(path, sizeof path, "%s/proxy.sock", c->rundir);
    shared_reclaim_socket(path, u.uid);
    return separate(c, NULL, &u);
}

/* Would both ends of a connection accept this host's certificate?  Plugins
 * verify it with GnuTLS and proxies with OpenSSL.  Logs why not. */
static int
check(const struct config *c)
{
    char err[512];
    struct tls *t = tls_create(c, err, sizeof err);
    bool good;

    if (!t)
        log_error("%s", err);
    good = certs_log(c) && t;
    if (good && tls_check_own(t, err, sizeof err) < 0) {
        log_error("%s", err);
        good = false;
    }
    tls_destroy(t);
    if (good)
        printf("%s: good\n", c->file);
    return good ? 0 : 1;
}

int
main(int argc, char **argv)
{
    struct daemon_options o = {.config = CONFIG_DEFAULT_FILE};
    int status = daemon_options(argc, argv, "detour-proxy", usage, &o), signals;
    struct config *c;

    if (status >= 0)
        return status;
    arguments = argv;
    status_init();
    log_init("detour-proxy", o.debug ? LOG_LEVEL_DEBUG : LOG_LEVEL_INFO);
    if (!separate_resume())
        return 1;
    c = o.check ? config_load(o.config, stderr)
                : config_last_serve(o.config, NULL, stderr);
    if (!c)
        return 1;
    if (!c->ca || !c->cert || !c->key) {
        log_error("%s: ca, cert and key are needed to serve peers", c->file);
        status = 1;
    } else if (o.check) {
        status = check(c);
    } else if (!drop_privileges(c)) {
        status = 1;
    } else {
        watchdog_start();
        signals = block_signals();
        status = 1;
        if (signals < 0)
            log_error("signalfd: %s", strerror(errno));
        else if (clock_skip_pauses() < 0)
            log_error("cannot start a thread");
        else if (lock_host(c))
            status = run(c, signals);
    }
    config_destroy(c);
    if (again)
        end(status);
    return status;
}
