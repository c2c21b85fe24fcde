/* SPDX-License-Identifier: BSD-3-Clause */
/* detour-health: tells over HTTP how detour fares on this host. */
#include <errno.h>
#include <malloc.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/config/config.h"
#include "common/config/config_last.h"
#include "common/daemon.h"
#include "common/log.h"
#include "health/daemon/endpoint.h"
#include "health/daemon/gather.h"

static const char usage[] =
    "Usage: detour-health [--config FILE] [--debug] [--check]\n"
    "       detour-health --version | --help\n"
    "\n"
    "Serves the state of this host and its cluster: /health, /metrics,\n"
    "/status, /cluster, and a status page at /.\n"
    "\n"
    "  --config FILE  configuration (default " CONFIG_DEFAULT_FILE ")\n"
    "  --debug        log more\n"
    "  --check        check the configuration, then exit\n"
    "  --reload       make the process $MAINPID reload, and report the result\n"
    "  --version      print the version, then exit\n"
    "  --help         print this, then exit\n";

#define RENEW_INTERVAL_S 2
#define WHY_MAX          600

/* A configuration, its TLS files as they were read, and what runs with them. */
struct service {
    struct config *config;
    struct credentials tls;
    struct gather *gather;
    struct endpoint *endpoint;
    char refused[WHY_MAX]; /* why newer TLS files are not used; "": none */
};

static void
stop(struct service *s)
{
    endpoint_stop(s->endpoint);
    gather_stop(s->gather);
    s->endpoint = NULL;
    s->gather = NULL;
}

static void
service_fini(struct service *s)
{
    stop(s);
    credentials_fini(&s->tls);
    config_destroy(s->config);
}

/* Takes config, which may be NULL.  Errors are logged; s is ended with
 * service_fini in any case. */
static bool
load(struct service *s, struct config *config)
{
    char why[WHY_MAX];

    *s = (struct service){.config = config};
    if (!s->config)
        return false;
    if (credentials_read(&s->tls, s->config, why, sizeof why) &&
        credentials_usable(&s->tls, s->config, why, sizeof why))
        return true;
    log_error("%s", why);
    return false;
}

static bool
start(struct service *s)
{
    s->gather = gather_start(s->config);
    if (!s->gather) {
        log_error("cannot start: %s", strerror(errno));
        return false;
    }
    s->endpoint = endpoint_start(s->config, &s->tls, s->gather);
    if (s->endpoint)
        log_info("serving the state of %s (version %s)", s->config->self->name,
                 DETOUR_VERSION);
    return s->endpoint != NULL;
}

/* Only a start shows whether the new addresses can be bound, so the old
 * configuration is kept until then.  false: neither can be started. */
static bool
reload(struct service *s, int asker)
{
    struct service next;

    log_info("reloading %s", s->config->file);
    if (load(&next, config_load_health(s->config->file, stderr))) {
        stop(s);
        if (start(&next)) {
            service_fini(s);
            *s = next;
            daemon_reloaded(asker, true);
            return true;
        }
    }
    service_fini(&next);
    log_error("reload of %s failed; the old configuration stays in use",
              s->config->file);
    daemon_reloaded(asker, false);
    return s->endpoint || start(s);
}

/* Serves with replaced TLS files once they are usable; a certificate and its
 * key are rarely replaced at the same instant.  false: nothing is served. */
static bool
renew(struct service *s)
{
    struct credentials tls;
    char why[WHY_MAX] = "";

    if (credentials_read(&tls, s->config, why, sizeof why) &&
        !credentials_equal(&tls, &s->tls) &&
        credentials_usable(&tls, s->config, why, sizeof why)) {
        log_info("the TLS files of [health] have changed; using the new ones");
        endpoint_stop(s->endpoint);
        credentials_fini(&s->tls);
        s->tls = tls;
        s->endpoint = endpoint_start(s->config, &s->tls, s->gather);
    } else {
        credentials_fini(&tls);
    }
    if (why[0] && strcmp(why, s->refused) != 0)
        log_warning("%s; the old certificate stays in use", why);
    memcpy(s->refused, why, sizeof why);
    return s->endpoint != NULL;
}

/* Returns whether a signal stopped it, and not an error. */
static bool
serve(struct service *s)
{
    const struct timespec interval = {.tv_sec = RENEW_INTERVAL_S};
    sigset_t signals;
    bool running;

    signal(SIGPIPE, SIG_IGN);
    sigemptyset(&signals);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGHUP);
    sigprocmask(SIG_BLOCK, &signals, NULL);
    if (geteuid() == 0)
        log_warning("running as root, which is not needed");
    running = start(s);
    if (running)
        daemon_notify("READY=1");
    while (running) {
        siginfo_t info;
        int sig = sigtimedwait(&signals, &info, &interval);

        if (sig == SIGTERM || sig == SIGINT) {
            log_info("stopping");
            break;
        }
        if (sig == SIGHUP)
            running = reload(s, info.si_code == SI_QUEUE ? info.si_int : 0);
        else
            running = renew(s);
    }
    return running;
}

int
main(int argc, char **argv)
{
    struct daemon_options o = {.config = CONFIG_DEFAULT_FILE};
    int status = daemon_options(argc, argv, "detour-health", usage, &o);
    struct service s;
    bool good;

    if (status >= 0)
        return status;
    log_init("detour-health", o.debug ? LOG_LEVEL_DEBUG : LOG_LEVEL_INFO);
    /* Left to adapt, glibc keeps freed bodies of many MB in each thread's heap.
     */
    mallopt(M_MMAP_THRESHOLD, 128 * 1024);
    /* With a heap for each thread, each would keep its own peak of JSON. */
    mallopt(M_ARENA_MAX, 1);
    good = load(&s, o.check ? config_load_health(o.config, stderr)
                            : config_last_observe(config_load_health, o.config,
                                                  stderr));
    if (good && o.check)
        printf("%s: good\n", s.config->file);
    else if (good)
        good = serve(&s);
    service_fini(&s);
    return good ? 0 : 1;
}
