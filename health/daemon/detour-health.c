/* SPDX-License-Identifier: BSD-3-Clause */
/* detour-health: tells over HTTP how detour fares on this host. */
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/config/config.h"
#include "common/daemon.h"
#include "common/log.h"
#include "health/daemon/endpoint.h"
#include "health/daemon/gather.h"

static const char usage[] =
    "Usage: detour-health [--config FILE] [--debug] [--check]\n"
    "       detour-health --version | --help\n"
    "\n"
    "Serves the state of this host and its cluster: /health, /metrics,\n"
    "/status, /cluster, and a page for people at /.\n"
    "\n"
    "  --config FILE  configuration (default " CONFIG_DEFAULT_FILE ")\n"
    "  --debug        log more\n"
    "  --check        check the configuration, then exit\n"
    "  --version      print the version, then exit\n"
    "  --help         print this, then exit\n";

/* Returns the signal that ended it; 0: it cannot be started. */
static int
run(const struct config *c, const sigset_t *ends)
{
    struct gather *g = gather_start(c);
    struct endpoint *e = NULL;
    int sig = 0;

    if (!g) {
        log_error("cannot start: %s", strerror(errno));
        return 0;
    }
    e = endpoint_start(c, g);
    if (e) {
        log_info("serving the state of %s (version %s)", c->self->name,
                 DETOUR_VERSION);
        sigwait(ends, &sig);
        log_info(sig == SIGHUP ? "beginning anew" : "stopping");
    }
    endpoint_stop(e);
    gather_stop(g);
    return sig;
}

/* Nothing is lost by it, so that all of the configuration applies; not one with
 * mistakes. */
static struct config *
reload(struct config *c)
{
    struct config *next = config_load_health(c->file, stderr);

    if (!next) {
        log_error("%s has mistakes: the old one stays", c->file);
        return c;
    }
    config_destroy(c);
    return next;
}

int
main(int argc, char **argv)
{
    struct daemon_options o = {.config = CONFIG_DEFAULT_FILE};
    int status = daemon_options(argc, argv, "detour-health", usage, &o);
    struct config *c;
    sigset_t ends;

    if (status >= 0)
        return status;
    log_init("detour-health", o.debug ? LOG_LEVEL_DEBUG : LOG_LEVEL_INFO);
    c = config_load_health(o.config, stderr);
    if (!c)
        return 1;
    if (o.check) {
        printf("%s: good\n", c->file);
        config_destroy(c);
        return 0;
    }
    signal(SIGPIPE, SIG_IGN);
    sigemptyset(&ends);
    sigaddset(&ends, SIGTERM);
    sigaddset(&ends, SIGINT);
    sigaddset(&ends, SIGHUP);
    sigprocmask(SIG_BLOCK, &ends, NULL);
    if (geteuid() == 0)
        log_warning("running as root, which is not needed");
    while ((status = run(c, &ends)) == SIGHUP)
        c = reload(c);
    config_destroy(c);
    return status ? 0 : 1;
}
