/* SPDX-License-Identifier: BSD-3-Clause */
/* Holds the values of a configuration against each other and the host. */
#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/config/config_parts.h"
#include "common/config/config_secret.h"
#include "common/config/config_value.h"
#include "common/file/guarded.h"
#include "common/iscsi_url.h"
#include "common/link/export.h"
#include "common/timers.h"

/* ---- files --------------------------------------------------------------- */

/* A secret may be read by a group that was made for it, never by others.
 * Returns whether all is well. */
static bool
check_file(struct config_draft *d, const struct config_section *s,
           const char *key, const char *path, bool secret)
{
    unsigned line = config_file_line(s, key);
    /* Local paths need none of the TLS files. */
    bool needed = d->files != CONFIG_FILES_LUN || strcmp(s->kind, "self") != 0;
    const char *wrong, *colon = "";
    GUARDED_COPY(copy);
    struct stat st;

    if (!path)
        return true;
    if (guarded_stat(path, &st) < 0 || !guarded_path(path, &copy)) {
        colon = ":";
        wrong = strerror(errno);
    } else if (!S_ISREG(st.st_mode)) {
        wrong = "is not a file";
    } else if (secret && (st.st_mode & (S_IRWXO | S_IWGRP))) {
        wrong = "is accessible to other users: chmod 0600 or 0640";
    } else {
        return true;
    }
    path = config_secret_shown_path(path);
    if (needed)
        config_file_mistake(d->f, line, "%s: %s%s %s", key, path, colon, wrong);
    else
        config_file_warning(d->f, line, "%s: %s%s %s", key, path, colon, wrong);
    return false;
}

/* What is not refused here would be refused by the target, with no word of
 * why. */
static void
check_secret(struct config_draft *d, const struct config_section *s,
             const char *path)
{
    static const char key[] = "chap_secret_file";
    char text[CONFIG_SECRET_MAX + 1];
    const char *wrong;

    if (!path || !check_file(d, s, key, path, true))
        return;
    wrong = config_secret_read(path, text);
    if (wrong)
        config_file_mistake(d->f, config_file_line(s, key), "%s: %s: %s", key,
                            path, wrong);
    explicit_bzero(text, sizeof(text));
}

/* ---- hosts -----------------------------------------------------------------
 */

static bool
share_address(const struct config_host *a, const struct config_host *b)
{
    if (a->port != b->port)
        return false;
    for (size_t i = 0; i < a->naddresses; i++)
        for (size_t j = 0; j < b->naddresses; j++)
            if (strcmp(a->addresses[i], b->addresses[j]) == 0)
                return true;
    return false;
}

static void
check_hosts(struct config_draft *d)
{
    const struct config *c = d->c;

    for (size_t i = 0; i < c->nhosts; i++) {
        const struct config_section *s = config_section(d->f, "host", i);

        for (size_t j = 0; j < i; j++) {
            const struct config_host *a = &c->hosts[j], *b = &c->hosts[i];
            unsigned first = config_section(d->f, "host", j)->line;

            if (b->number && a->number == b->number)
                config_file_mistake(
                    d->f, config_file_line(s, "number"),
                    "number: already used by the host in line %u", first);
            if (share_address(a, b))
                config_file_mistake(d->f, config_file_line(s, "address"),
                                    "address: already used by the host in line "
                                    "%u, with the same port",
                                    first);
        }
    }
}

/* ---- timers ----------------------------------------------------------------
 */

struct rule {
    const char *key; /* the one to change */
    bool kept;
    const char *text;
};

/* The rules of common/timers.h. */
static void
check_timers(struct config_draft *d, const struct config_section *s,
             const struct config_lun *l)
{
    const struct config_timers *t = &l->timers;
    const struct rule rules[] = {
        {"probe_interval", t->probe_interval >= 50,
         "probe_interval must be at least 50ms"},
        {"probe_timeout", t->probe_timeout >= 2 * t->probe_interval,
         "probe_timeout must be at least twice probe_interval"},
        {"io_timeout", t->io_timeout >= t->probe_timeout,
         "io_timeout must be at least probe_timeout"},
        {"link_timeout", t->link_timeout >= 200,
         "link_timeout must be at least 200ms"},
        {"open_timeout", t->open_timeout >= 2 * t->link_timeout,
         "open_timeout must be at least twice link_timeout"},
        {"standby_interval", t->standby_interval <= TIMERS_STANDBY_MOST_MS,
         "standby_interval must be at most 30s"},
        {"failback_max", t->failback_max >= t->failback_after,
         "failback_max must be at least failback_after"},
        {"queue_limit",
         t->queue_limit == 0 || t->queue_limit >= t->open_timeout +
                                                      t->probe_interval +
                                                      t->probe_timeout,
         "queue_limit must be 0 (never), or leave room for open_timeout + "
         "probe_interval + probe_timeout"},
        {"slow_least", l->slow_factor == 0 || t->slow_least < t->probe_timeout,
         "slow_least must be less than probe_timeout, or slow_factor 0"},
        {"slow_window",
         l->slow_factor == 0 || t->slow_window >= 4 * t->probe_interval,
         "slow_window must be at least four times probe_interval, or "
         "slow_factor 0"},
        {"redirect_when_slow", l->slow_factor != 0 || !l->redirect_when_slow,
         "redirect_when_slow needs a slow_factor"},
    };

    for (size_t i = 0; i < sizeof(rules) / sizeof(*rules); i++)
        if (!rules[i].kept)
            config_file_mistake(d->f, config_file_line(s, rules[i].key), "%s",
                                rules[i].text);
}

/* ---- LUNs ------------------------------------------------------------------
 */

/* Two names for one device would be fenced as if they were two devices. */
static void
check_device(struct config_draft *d, const struct config_section *s,
             const struct config_lun *l)
{
    for (size_t i = 0; &d->c->luns[i] < l; i++)
        if (l->device && config_same(l->device, d->c->luns[i].device))
            config_file_mistake(d->f, config_file_line(s, "device"),
                                "device: already used by the LUN in line %u",
                                config_section(d->f, "lun", i)->line);
}

/* Also true if the value was refused: that has been reported already. */
static bool
is_set(const struct config_section *s, const char *key)
{
    return config_file_line(s, key) != s->line;
}

static void
check_iscsi(struct config_draft *d, const struct config_section *s,
            const struct config_lun *l)
{
    static const char *const only_iscsi[] = {"chap_user", "chap_secret_file",
                                             "initiator"};

    if (is_set(s, "chap_user") != is_set(s, "chap_secret_file"))
        config_file_mistake(
            d->f, s->line,
            "[lun]: chap_user and chap_secret_file must be set together");
    if (!l->device || iscsi_url_is(l->device))
        return;
    for (size_t i = 0; i < sizeof(only_iscsi) / sizeof(*only_iscsi); i++)
        if (is_set(s, only_iscsi[i]))
            config_file_mistake(d->f, config_file_line(s, only_iscsi[i]),
                                "%s: valid only with an iscsi:// device",
                                only_iscsi[i]);
}

static void
check_lun(struct config_draft *d, const struct config_section *s,
          const struct config_lun *l)
{
    check_timers(d, s, l);
    check_device(d, s, l);
    check_iscsi(d, s, l);
    if (l->nhosts > EXPORT_FENCE_MAX)
        config_file_mistake(d->f, config_file_line(s, "hosts"),
                            "[lun]: %zu hosts, at most %d can share a LUN",
                            l->nhosts, EXPORT_FENCE_MAX);
    if ((d->files == CONFIG_FILES_OWN ||
         (d->files == CONFIG_FILES_LUN && strcmp(l->name, d->lun) == 0)) &&
        d->c->self && config_lun_has(l, d->c->self))
        check_secret(d, s, l->chap_secret_file);
}

static void
check_health(struct config_draft *d, const struct config_section *s)
{
    const struct config_health *h = &d->c->health;

    if (is_set(s, "cert") != is_set(s, "key"))
        config_file_mistake(d->f, s->line,
                            "[health]: cert and key must be set together");
    if (h->client_certificates && !is_set(s, "cert"))
        config_file_mistake(d->f, config_file_line(s, "client_certificates"),
                            "client_certificates: only with cert and key");
    if (d->files != CONFIG_FILES_HEALTH)
        return;
    check_file(d, s, "ca", h->ca ? h->ca : d->c->ca, false);
    check_file(d, s, "cert", h->cert, false);
    check_file(d, s, "key", h->key, true);
}

/* One host alone has nobody to show a certificate to. */
static void
check_certificates(struct config_draft *d, const struct config_section *self)
{
    static const char *const needed[] = {"ca", "cert", "key"};

    for (size_t i = 0; self && d->c->nhosts > 1 && i < 3; i++)
        if (!is_set(self, needed[i]))
            config_file_mistake(d->f, self->line, "[self]: %s is missing",
                                needed[i]);
}

void
config_check(struct config_draft *d)
{
    const struct config *c = d->c;
    const struct config_section *cluster = config_section(d->f, "cluster", 0);
    const struct config_section *self = config_section(d->f, "self", 0);
    const struct config_section *health = config_section(d->f, "health", 0);

    if (cluster && c->cluster_name && !config_value_is_name(c->cluster_name))
        config_file_mistake(d->f, config_file_line(cluster, "name"),
                            "name: is not a valid name: use letters, "
                            "digits, '.', '_' and '-', at most %d",
                            CONFIG_NAME_MAX);
    check_certificates(d, self);
    if (self &&
        (d->files == CONFIG_FILES_OWN || d->files == CONFIG_FILES_LUN)) {
        check_file(d, self, "ca", c->ca, false);
        check_file(d, self, "cert", c->cert, false);
        check_file(d, self, "key", c->key, true);
        check_file(d, self, "crl", c->crl, false);
    }
    if (health)
        check_health(d, health);
    check_hosts(d);
    for (size_t i = 0; i < c->nluns; i++)
        check_lun(d, config_section(d->f, "lun", i), &c->luns[i]);
}
