/* SPDX-License-Identifier: BSD-3-Clause */
/* detourctl unreachable: lists the hosts that may have died.
 *
 * A VM starts without further checks when the list is empty, so each host has
 * to answer for itself: no detour-health reports on its behalf. */
#include "ctl/base/ctl_unreachable.h"

#include "common/clock.h"
#include "common/config/config_last.h"
#include "common/link/query.h"
#include "ctl/base/ctl_off.h"

static bool
has_lun(const struct config *c, const struct config_host *h)
{
    for (size_t i = 0; i < c->nluns; i++)
        if (config_lun_has(&c->luns[i], h))
            return true;
    return false;
}

bool
ctl_unreachable_accepts(const struct config *c, const struct config_host *h)
{
    struct config_host health = *h;

    health.port = c->health.at.port;
    return ctl_off_listens(h) || ctl_off_listens(&health);
}

/* A single timeout is no sign of a fault of TLS: that proxy may be starting.
 *
 * returns: whether a host accepts connections that did not before */
static bool
test_ports(const struct config *c, struct ctl_proxy *proxies, size_t n)
{
    bool tls_works = false, news = false;
    size_t timeouts = 0;

    for (size_t i = 0; i < n; i++) {
        tls_works |= proxies[i].answer != NULL;
        timeouts += proxies[i].timed_out && !proxies[i].timeout_ms;
    }
    for (size_t i = 0; i < n; i++) {
        bool expected =
            proxies[i].timed_out && (timeouts == 1 || proxies[i].timeout_ms);
        bool accepts = !tls_works && !expected &&
                       ctl_unreachable_accepts(c, proxies[i].host);

        news |= accepts && !proxies[i].only_accepts;
        proxies[i].only_accepts = accepts;
    }
    return news;
}

/* An expired certificate or CRL disables failover.  It must not also keep VMs
 * from starting in a cluster whose hosts are all up.  A host that boots between
 * the question and the test of its port looks the same, so it is asked again. */
void
ctl_unreachable_ask(const struct config *c, const char *const *luns,
                    size_t nluns, struct ctl_proxy *proxies, size_t n)
{
    size_t repeats = 0;

    do {
        uint64_t began_ms = clock_ms();

        ctl_proxies_ask(c, luns, nluns, proxies, n);
        for (size_t i = 0; i < n; i++)
            proxies[i].timed_out =
                proxies[i].failed_ms >=
                began_ms + (proxies[i].timeout_ms ?: QUERY_TIMEOUT_MS);
    } while (test_ports(c, proxies, n) && repeats++ < n);
}

void
ctl_unreachable_warn(const struct ctl_proxy *p)
{
    fprintf(stderr,
            "detourctl: warning: %s accepts connections but is not "
            "authenticated: %s\n",
            p->host->name, p->error);
}

int
ctl_unreachable(struct ctl *c)
{
    struct ctl_proxy proxies[CONFIG_HOSTS_MAX] = {0};
    size_t n = 0;

    c->config = config_last_complete(config_load_text, c->config_file, stderr);
    if (!c->config)
        return CTL_CANNOT;
    for (size_t i = 0; i < c->config->nhosts; i++) {
        const struct config_host *h = &c->config->hosts[i];

        if (h != c->config->self && has_lun(c->config, h))
            proxies[n++].host = h;
    }
    ctl_unreachable_ask(c->config, NULL, 0, proxies, n);
    for (size_t i = 0; i < n; i++) {
        if (proxies[i].only_accepts)
            ctl_unreachable_warn(&proxies[i]);
        else if (!proxies[i].answer)
            puts(proxies[i].host->name);
        json_decref(proxies[i].answer);
    }
    return CTL_AS_WANTED;
}
