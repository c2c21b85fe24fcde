/* SPDX-License-Identifier: BSD-3-Clause */
/* The peers: asked for each LUN at each address, just as a plugin asks them,
 * and for the time. */
#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <time.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/link/export.h"
#include "common/link/link.h"
#include "common/link/tlsdir.h"
#include "ctl/check/check.h"
#include "common/control/ctl_client.h"
#include "ctl/system/text.h"
#include "health/judge/fields.h"

#define UPGRADE_ADVICE "Upgrade that host, and restart its services."

#define CONNECT_MS 5000
/* Seconds; the second is how far a new certificate is dated back. */
#define CLOCK_WARN_S    5
#define CLOCK_PROBLEM_S 300

/* One address of a peer.  Its connection is used for all LUNs, with one query
 * in flight: a TLS handshake costs the peer far more than a query. */
struct question {
    const struct config_host *peer;
    const char *address;
    struct link *link;
    bool asked; /* about the current LUN */
    bool down;  /* did not respond, and is not asked again */
};

struct questions {
    struct question *all;
    size_t n;
    int woken; /* eventfd: some link changed */
};

/* ---- asking -------------------------------------------------------------- */

static void
changed(void *opaque)
{
    const struct questions *q = opaque;

    eventfd_write(q->woken, 1);
}

static void
ask(struct questions *q, struct question *one, const struct check_lun *l,
    const char *tls_dir)
{
    struct export_name name = {.pad = EXPORT_PAD};
    char text[EXPORT_NAME_MAX + 1];

    snprintf(name.lun, sizeof name.lun, "%s", l->config->name);
    export_name_format(&name, text); /* a LUN's name always fits */
    if (one->link && link_query(one->link, text) == 0)
        return;
    link_destroy(one->link);
    one->link = link_create(&(struct link_options){
        .peer = one->peer->name,
        .address = one->address,
        .port = one->peer->port,
        .tls_dir = tls_dir,
        .info_name = text,
        .link_timeout_ms = CONNECT_MS,
        .open_timeout_ms = CONNECT_MS,
        .standby_interval_ms = CONNECT_MS,
        .changed = changed,
        .opaque = q,
    });
}

static void
list(const struct check *k, struct questions *q)
{
    for (size_t h = 0; h < k->config->nhosts; h++) {
        const struct config_host *peer = &k->config->hosts[h];

        for (size_t a = 0; peer != k->config->self && a < peer->naddresses; a++)
            q->all[q->n++] =
                (struct question){.peer = peer, .address = peer->addresses[a]};
    }
}

static bool
has_answer(const struct link_status *st)
{
    return st->state == LINK_PARKED && st->info_ms && !st->refreshing;
}

static bool
answered(const struct question *one)
{
    struct link_status st;

    if (!one->asked || !one->link)
        return true;
    link_get_status(one->link, &st);
    return has_answer(&st) || st.error[0] || st.state == LINK_DEAD;
}

static void
wait_for_all(struct questions *q)
{
    uint64_t end = clock_ms() + CONNECT_MS + 500;
    struct pollfd p = {.fd = q->woken, .events = POLLIN};
    uint64_t now;
    size_t i = 0;

    while (i < q->n && (now = clock_ms()) < end) {
        eventfd_t count;

        if (answered(&q->all[i]))
            i++;
        else if (poll(&p, 1, (int)(end - now)) > 0)
            eventfd_read(q->woken, &count);
    }
}

/* ---- judging ------------------------------------------------------------- */

/* Returns whether the peer would serve the LUN. */
static bool
judge_link(struct check *k, struct question *one, const struct check_lun *l)
{
    const char *name = l->config->name, *host = one->peer->name;
    struct export_info info = {.id = ""};
    struct link_status st = {.error = "out of memory"};

    if (one->link)
        link_get_status(one->link, &st);
    if (!has_answer(&st)) {
        one->down = true;
        if (one->link)
            link_end(one->link); /* or it would keep reconnecting */
        check_add(k, CHECK_UNSAVED, host,
                  "Check that the host and its detour-proxy are running. Then "
                  "check the network, the firewall and the certificates.",
                  "Cannot connect to %s port %u: %s", one->address,
                  one->peer->port, st.error[0] ? st.error : "no answer");
    } else if (!st.would_serve)
        check_add(k, CHECK_UNSAVED, name, "Run detourctl check on that host.",
                  "Peer %s cannot serve this LUN: %s", host, st.refusal);
    else if (export_info_parse(st.description, &info) < 0)
        check_add(k, CHECK_UNSAVED, name,
                  "Correct the peer's address and port.",
                  "The server at the address of peer %s is not a detour-proxy.",
                  host);
    else if (export_info_is_outdated(&info))
        check_add(k, CHECK_UNSAVED, name, UPGRADE_ADVICE,
                  "The proxy of peer %s runs a release "
                  "before " EXPORT_OLDEST_VERSION ", and is not used.",
                  host);
    else if (l->id[0] && strcmp(info.id, l->id) != 0)
        check_add(k, CHECK_UNSAVED, name,
                  "Correct the device key on one of the two hosts.",
                  "Peer %s has %s under this name, but this host has %s.", host,
                  info.id, l->id);
    else if (l->size && st.size != l->size)
        check_add(k, CHECK_UNSAVED, name,
                  "Rescan the device on the host where it is smaller.",
                  "The LUN has %" PRIu64 " bytes on peer %s, but %" PRIu64
                  " here.",
                  st.size, host, l->size);
    return has_answer(&st) && st.would_serve;
}

static void
ask_lun(struct check *k, struct questions *q, const struct check_lun *l,
        const char *tls_dir)
{
    bool served = false;

    for (size_t i = 0; i < q->n; i++) {
        struct question *one = &q->all[i];

        one->asked = !one->down && config_lun_has(l->config, one->peer);
        if (one->asked)
            ask(q, one, l, tls_dir);
    }
    wait_for_all(q);
    for (size_t i = 0; i < q->n; i++)
        if (q->all[i].asked)
            served |= judge_link(k, &q->all[i], l);
    /* One peer that is down must not raise an alarm on every other host. */
    if (!served && l->has_standby)
        check_named(k, "no-new-connection", CHECK_PROBLEM, l->config->name,
                    "Check firewalls, addresses and certificates. For each "
                    "peer's error: detourctl check",
                    "No peer serves a new connection. Failover ends when the "
                    "present connections close, as at a restart.");
}

static void
ask_proxies(struct check *k, struct questions *q)
{
    const struct tlsdir_files files = {k->config->ca, k->config->cert,
                                       k->config->key, k->config->crl,
                                       k->config};
    bool ours = access(k->config->rundir, W_OK) == 0;
    struct tlsdir *tls =
        tlsdir_create(ours ? k->config->rundir : P_tmpdir, &files);

    if (!tls) {
        check_add(k, CHECK_PROBLEM, "peers", "Run the check as root.",
                  "Cannot query the peers: %s", strerror(errno));
        return;
    }
    list(k, q);
    for (size_t i = 0; i < k->nluns; i++)
        ask_lun(k, q, &k->luns[i], tlsdir_path(tls));
    for (size_t i = 0; i < q->n; i++)
        if (q->all[i].link && !q->all[i].down)
            link_end(q->all[i].link);
    for (size_t i = 0; i < q->n; i++)
        link_destroy(q->all[i].link);
    tlsdir_destroy(tls);
}

/* ---- clocks -------------------------------------------------------------- */

static void
judge_clock(struct check *k, const char *host, const json_t *status)
{
    struct tm tm = {.tm_isdst = 0};
    long off;

    if (!field_is(status, "cluster", k->config->cluster_name)) {
        check_add(k, CHECK_WARNING, host,
                  "Correct the host's address, or port in [health].",
                  "The detour-health at this host's address belongs to another "
                  "cluster.");
        return;
    }
    if (strverscmp(field_text(status, "version"), EXPORT_OLDEST_VERSION) < 0)
        check_add(k, CHECK_UNSAVED, host, UPGRADE_ADVICE,
                  "The peer runs version %s. This release works only "
                  "with " EXPORT_OLDEST_VERSION " and later.",
                  field_text(status, "version"));
    else if (!field_is(status, "version", DETOUR_VERSION))
        check_named(k, "mixed-versions", CHECK_WARNING, host,
                    "Upgrade all hosts to one version.",
                    "The peer runs version %s, and this host %s.",
                    field_text(status, "version"), DETOUR_VERSION);
    if (!strptime(field_text(status, "time"), "%Y-%m-%dT%H:%M:%SZ", &tm))
        return;
    off = (long)(timegm(&tm) - time(NULL));
    if (labs(off) > CLOCK_WARN_S)
        check_add(k,
                  labs(off) > CLOCK_PROBLEM_S ? CHECK_UNSAVED : CHECK_WARNING,
                  host, "Run chronyd or another NTP client on all hosts.",
                  "The peer's clock and ours differ by %ld s. Certificates may "
                  "be rejected, and logs cannot be compared.",
                  off);
}

static void
ask_clocks(struct check *k)
{
    const struct config *c = k->config;
    FREED struct ctl_call *calls = text_array(c->nhosts, sizeof *calls);

    for (size_t i = 0; i < c->nhosts; i++)
        calls[i] = (struct ctl_call){
            .address = ctl_health_of(c, &c->hosts[i])->addresses[0],
            .config = c,
            .path = "/status?summary"};
    if (ctl_ask(calls, c->nhosts) < 0)
        return;
    for (size_t i = 0; i < c->nhosts; i++) {
        const char *host = c->hosts[i].name;

        if (&c->hosts[i] != c->self && calls[i].status == 200)
            judge_clock(k, host, calls[i].reply);
        else if (&c->hosts[i] == c->self && c->nhosts > 1 &&
                 calls[i].status != 200)
            check_named(k, "not-monitored", CHECK_WARNING, "detour-health",
                        "Start it, and see systemctl status detour-health.",
                        "No response at %s, so this host is not monitored: %s",
                        calls[i].origin, calls[i].error);
        else if (&c->hosts[i] != c->self)
            check_add(k, CHECK_NOTE, host, "Run detour-health on that host.",
                      "Cannot compare the clocks: detour-health at %s: %s",
                      calls[i].origin, calls[i].error);
        ctl_call_fini(&calls[i]);
    }
}

void
check_peers(struct check *k)
{
    FREED struct question *all =
        text_array(k->config->nhosts * CONFIG_ADDRESSES_MAX, sizeof *all);
    struct questions q = {.all = all};

    ask_clocks(k);
    q.woken = eventfd(0, EFD_CLOEXEC);
    if (q.woken < 0) {
        check_add(k, CHECK_PROBLEM, "peers", "", "Cannot query the peers: %s",
                  strerror(errno));
        return;
    }
    ask_proxies(k, &q);
    close(q.woken);
}
