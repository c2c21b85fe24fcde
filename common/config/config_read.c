/* SPDX-License-Identifier: BSD-3-Clause */
/* Which sections and keys there are, and their defaults. */
#include <ctype.h>
#include <errno.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/utsname.h>

#include "common/config/config_parts.h"
#include "common/config/config_text.h"
#include "common/config/config_value.h"
#include "common/iscsi_url.h"
#include "common/link/certs.h"
#include "common/timers.h"

/* Longer than any of the timers makes sense for; fits an int as well. */
#define DAY_MS 86400000u

/* ---- the keys of each section ------------------------------------------- */

/* A key that is called as its field is. */
#define NAMED(type, field) .name = #field, .offset = offsetof(type, field)

static const struct config_key cluster_keys[] = {
    {"name", config_value_word, offsetof(struct config, cluster_name),
     .required = true},
    {"number", config_value_number, offsetof(struct config, cluster_number),
     .max = CONFIG_CLUSTER_MAX, .required = true},
    {0},
};

static const struct config_key host_keys[] = {
    {NAMED(struct config_host, number), .read = config_value_number, .min = 1,
     .max = CONFIG_HOST_MAX, .required = true},
    {"address", config_value_addresses, .required = true},
    {NAMED(struct config_host, port), .read = config_value_port, .min = 1,
     .max = 65535},
    {0},
};

static const struct config_key self_keys[] = {
    {.name = "host", .read = config_value_self},
    {NAMED(struct config, rundir), .read = config_value_path},
    {NAMED(struct config, statedir), .read = config_value_path},
    /* these three are needed where there is another host: config_check.c */
    {NAMED(struct config, ca), .read = config_value_path},
    {NAMED(struct config, cert), .read = config_value_path},
    {NAMED(struct config, key), .read = config_value_path},
    {NAMED(struct config, crl), .read = config_value_path},
    {0},
};

static const struct config_key health_keys[] = {
    {.name = "address", .read = config_value_addresses},
    {"port", config_value_port, offsetof(struct config_health, at.port),
     .min = 1, .max = 65535},
    {NAMED(struct config_health, group), .read = config_value_word},
    {NAMED(struct config_health, ca), .read = config_value_path},
    {NAMED(struct config_health, cert), .read = config_value_path},
    {NAMED(struct config_health, key), .read = config_value_path},
    {NAMED(struct config_health, client_certificates),
     .read = config_value_bool},
    {NAMED(struct config_health, redirect_alarm), .read = config_value_time,
     .max = DAY_MS},
    {0},
};

#define LUN_KEY(field, reader)                                                 \
    {                                                                          \
        NAMED(struct config_lun, field), .read = (reader)                      \
    }
#define LUN_NUMBER(field, least, most)                                         \
    {                                                                          \
        .read = config_value_number, .min = (least), .max = (most),            \
        NAMED(struct config_lun, field)                                        \
    }
#define LUN_TIME(field, least)                                                 \
    {                                                                          \
        .name = #field, .read = config_value_time, .min = (least),             \
        .max = DAY_MS, .offset = offsetof(struct config_lun, timers.field)     \
    }

static const struct config_choices fences = {{"pr", "drain"},
                                             "neither pr nor drain"};
static const struct config_choices reserves = {{"auto", "manual", "never"},
                                               "not auto, manual or never"};
static const struct config_choices drivers = {{"nbd", "ublk", "auto"},
                                              "not auto, nbd or ublk"};

static const struct config_key lun_keys[] = {
    {NAMED(struct config_lun, device), .read = config_value_device,
     .required = true},
    {.name = "hosts", .read = config_value_hosts},
    LUN_KEY(wwid, config_value_word),
    {NAMED(struct config_lun, fence), .read = config_value_choice,
     .choices = &fences},
    {NAMED(struct config_lun, reserve), .read = config_value_choice,
     .choices = &reserves},
    {NAMED(struct config_lun, driver), .read = config_value_choice,
     .choices = &drivers},
    LUN_KEY(ublk_deep, config_value_bool),
    LUN_NUMBER(ublk_threads, 0, CONFIG_UBLK_THREADS_MAX),
    LUN_KEY(path_fence, config_value_bool),
    LUN_KEY(reconnect, config_value_bool),
    LUN_KEY(readonly, config_value_bool),
    LUN_KEY(chap_user, config_value_word),
    LUN_KEY(chap_secret_file, config_value_path),
    LUN_KEY(initiator, config_value_initiator),
    LUN_TIME(probe_interval, 1),
    LUN_TIME(probe_timeout, 1),
    LUN_TIME(io_timeout, 1),
    LUN_TIME(link_timeout, 1),
    LUN_TIME(open_timeout, 1),
    LUN_TIME(standby_interval, 50),
    LUN_TIME(failback_after, 0),
    LUN_TIME(failback_max, 0),
    LUN_TIME(failback_jitter, 0),
    LUN_TIME(queue_limit, 0),
    LUN_TIME(quiesce_time, 0),
    LUN_NUMBER(standby_peers, 0, 31),
    LUN_NUMBER(connections, 1, 16),
    LUN_NUMBER(requests_per_connection, 1, 1024),
    LUN_NUMBER(switch_limit, 0, 60),
    LUN_KEY(redirect_when_slow, config_value_bool),
    LUN_NUMBER(slow_factor, 0, 1000),
    LUN_TIME(slow_least, 1),
    LUN_TIME(slow_window, 1),
    {0},
};

static const struct config_lun lun_defaults = {
    .fence = CONFIG_FENCE_PR,
    .driver = CONFIG_DRIVER_AUTO,
    .timers =
        {
            .probe_interval = TIMERS_PROBE_INTERVAL_MS,
            .probe_timeout = TIMERS_PROBE_TIMEOUT_MS,
            .io_timeout = TIMERS_IO_TIMEOUT_MS,
            .link_timeout = TIMERS_LINK_TIMEOUT_MS,
            .open_timeout = TIMERS_OPEN_TIMEOUT_MS,
            .standby_interval = TIMERS_STANDBY_INTERVAL_MS,
            .failback_after = TIMERS_FAILBACK_AFTER_MS,
            .failback_max = TIMERS_FAILBACK_MAX_MS,
            .failback_jitter = TIMERS_FAILBACK_JITTER_MS,
            .queue_limit = TIMERS_QUEUE_LIMIT_MS,
            .quiesce_time = TIMERS_QUIESCE_TIME_MS,
            .slow_least = TIMERS_SLOW_LEAST_MS,
            .slow_window = TIMERS_SLOW_WINDOW_MS,
        },
    .standby_peers = TIMERS_STANDBY_PEERS,
    .connections = TIMERS_CONNECTIONS,
    .requests_per_connection = TIMERS_REQUESTS_PER_CONNECTION,
    .switch_limit = TIMERS_SWITCH_LIMIT,
    .slow_factor = TIMERS_SLOW_FACTOR,
    .path_fence = true,
    .reconnect = true,
};

bool
config_driver_parse(const char *name, enum config_driver *driver)
{
    int i = config_choice(&drivers, name);

    if (i >= 0)
        *driver = (enum config_driver)i;
    return i >= 0;
}

/* ---- one section --------------------------------------------------------- */

static bool
has_control(const char *text)
{
    while (*text && !config_text_control(text))
        text++;
    return *text != '\0';
}

static void
read_entry(struct config_draft *d, const struct config_section *s,
           const struct config_entry *e, void *object)
{
    const struct config_key *k = config_keys(s->kind);
    unsigned first = config_file_line(s, e->key);

    while (k->name && strcmp(k->name, e->key) != 0)
        k++;
    if (!k->name)
        config_file_mistake(d->f, e->line, "no such key in [%s]", s->kind);
    else if (first != e->line)
        config_file_mistake(d->f, e->line,
                            "%s: set a second time, first in line %u", e->key,
                            first);
    else if (has_control(e->value))
        config_file_mistake(d->f, e->line, "%s: contains a control character",
                            k->name);
    else
        k->read(&(struct config_reading){d, e, k, object});
}

/* s is of a known kind; NULL: there is none. */
static void
read_section(struct config_draft *d, const struct config_section *s,
             void *object)
{
    if (!s)
        return;
    for (size_t i = 0; i < s->nentries && !d->f->error; i++)
        read_entry(d, s, &s->entries[i], object);
    for (const struct config_key *k = config_keys(s->kind); k->name; k++)
        if (k->required && config_file_line(s, k->name) == s->line)
            config_file_mistake(d->f, s->line, "[%s]: %s is missing", s->kind,
                                k->name);
}

/* ---- the sections -------------------------------------------------------- */

const struct config_key *
config_keys(const char *kind)
{
    static const struct {
        const char *kind;
        const struct config_key *keys;
    } kinds[] = {{"cluster", cluster_keys},
                 {"self", self_keys},
                 {"health", health_keys},
                 {"host", host_keys},
                 {"lun", lun_keys}};

    for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++)
        if (strcmp(kind, kinds[i].kind) == 0)
            return kinds[i].keys;
    return NULL;
}

static void
check_section(struct config_draft *d, const struct config_section *s)
{
    const struct config_key *keys = config_keys(s->kind);
    bool named = keys == host_keys || keys == lun_keys;

    for (const struct config_section *t = d->f->sections; t < s; t++)
        if (strcmp(s->kind, t->kind) == 0 && strcmp(s->name, t->name) == 0) {
            config_file_mistake(d->f, s->line, "the same section as in line %u",
                                t->line);
            return;
        }
    if (!keys)
        config_file_mistake(d->f, s->line,
                            "no such section; there are cluster, self, "
                            "health, host NAME and lun NAME");
    else if (!named && *s->name)
        config_file_mistake(d->f, s->line, "[%s] takes no name", s->kind);
    else if (named && !config_value_is_name(s->name))
        config_file_mistake(d->f, s->line,
                            "[%s NAME]: a name is 1 to %d letters, digits, "
                            "'.', '_' and '-' and begins with a letter or "
                            "a digit",
                            s->kind, CONFIG_NAME_MAX);
}

const struct config_section *
config_section(const struct config_file *f, const char *kind, size_t n)
{
    for (size_t i = 0; i < f->nsections; i++)
        if (strcmp(f->sections[i].kind, kind) == 0 && n-- == 0)
            return &f->sections[i];
    return NULL;
}

static size_t
count_sections(const struct config_file *f, const char *kind)
{
    size_t n = 0;

    for (size_t i = 0; i < f->nsections; i++)
        n += strcmp(f->sections[i].kind, kind) == 0;
    return n;
}

/* [cluster] or [self]: one is needed, and is enough. */
static void
read_single(struct config_draft *d, const char *kind)
{
    const struct config_section *s = config_section(d->f, kind, 0);

    if (s)
        read_section(d, s, d->c);
    else
        config_file_mistake(d->f, 0, "there is no [%s]", kind);
}

/* All names are in place before any section that may refer to one is read. */
static void
read_hosts(struct config_draft *d)
{
    struct config *c = d->c;
    size_t n = count_sections(d->f, "host");

    if (n == 0)
        config_file_mistake(d->f, 0, "there is no [host NAME]");
    c->hosts = config_need(d, calloc(n + 1, sizeof(*c->hosts)));
    for (size_t i = 0; i < n && !d->f->error; i++) {
        const struct config_section *s = config_section(d->f, "host", i);
        struct config_host *h = &c->hosts[c->nhosts++];

        h->port = CONFIG_DEFAULT_PORT;
        h->name = config_need(d, strdup(s->name));
        if (h->name)
            read_section(d, s, h);
    }
}

/* 2: the same name.  1: the same, but only one of the two has a domain. */
static int
likeness(const char *a, const char *b)
{
    size_t len = strcspn(a, ".");

    if (strcasecmp(a, b) == 0)
        return 2;
    return len == strcspn(b, ".") && strncasecmp(a, b, len) == 0 &&
           (!a[len] || !b[len]);
}

/* Without "host", this host is the one that has the machine's host name.  After
 * a rename, its certificate still tells which it is. */
static void
default_self(struct config_draft *d)
{
    const struct config_section *s = config_section(d->f, "self", 0);
    const struct config_host *found = NULL;
    struct utsname machine;
    int best = 0;

    if (!s || config_file_line(s, "host") != s->line || uname(&machine) < 0)
        return;
    for (size_t i = 0; i < d->c->nhosts; i++) {
        int like = likeness(d->c->hosts[i].name, machine.nodename);

        if (like > 0 && like >= best) {
            found = like > best ? &d->c->hosts[i] : NULL;
            best = like;
        }
    }
    d->c->self = found ? found : certs_owner(d->c);
    if (!found && d->c->self)
        config_file_warning(d->f, s->line,
                            "[self]: the host name '%s' does not identify this "
                            "host; its certificate does: add host = %s",
                            machine.nodename, d->c->self->name);
    else if (!found)
        config_file_mistake(d->f, s->line,
                            "[self]: host is missing, and the host name '%s' "
                            "matches %s [host NAME] section",
                            machine.nodename, best ? "more than one" : "no");
}

static void
default_hosts(struct config_draft *d, struct config_lun *l)
{
    l->hosts = config_need(d, calloc(d->c->nhosts + 1, sizeof(*l->hosts)));
    for (size_t i = 0; l->hosts && i < d->c->nhosts; i++)
        l->hosts[l->nhosts++] = &d->c->hosts[i];
}

/* iSCSI names are compared in lower case: RFC 3722. */
static void
default_initiator(struct config_draft *d, struct config_lun *l)
{
    const struct config *c = d->c;

    if (!c->cluster_name || !c->self)
        return;
    if (asprintf(&l->initiator, "iqn.2026-11.detour:%s:%s", c->cluster_name,
                 c->self->name) < 0) {
        l->initiator = NULL;
        d->f->error = -ENOMEM;
        return;
    }
    for (char *p = l->initiator; *p; p++)
        *p = (char)tolower((unsigned char)*p);
}

static void
read_lun(struct config_draft *d, const struct config_section *s,
         struct config_lun *l)
{
    *l = lun_defaults;
    l->name = config_need(d, strdup(s->name));
    read_section(d, s, l);
    if (l->standby_peers == 0) /* allowed once, and then no detour began */
        l->standby_peers = 1;
    if (config_file_line(s, "hosts") == s->line)
        default_hosts(d, l);
    if (!l->initiator && l->device && iscsi_url_is(l->device))
        default_initiator(d, l);
}

static void
read_luns(struct config_draft *d)
{
    struct config *c = d->c;
    size_t n = count_sections(d->f, "lun");

    if (n == 0)
        config_file_mistake(d->f, 0, "there is no [lun NAME]");
    c->luns = config_need(d, calloc(n + 1, sizeof(*c->luns)));
    for (size_t i = 0; i < n && !d->f->error; i++)
        read_lun(d, config_section(d->f, "lun", i), &c->luns[c->nluns++]);
}

void
config_read(struct config_draft *d)
{
    struct config *c = d->c;
    size_t nhosts = count_sections(d->f, "host");

    if (nhosts > CONFIG_HOSTS_MAX) {
        config_file_mistake(d->f, 0, "%zu hosts; the limit is %d", nhosts,
                            CONFIG_HOSTS_MAX);
        d->f->error = -EINVAL;
    }
    c->health.at.port = CONFIG_HEALTH_PORT;
    c->health.redirect_alarm = TIMERS_REDIRECT_ALARM_MS;
    c->rundir = config_need(d, strdup("/run/detour"));
    c->statedir = config_need(d, strdup("/var/lib/detour"));
    for (size_t i = 0; i < d->f->nsections && !d->f->error; i++)
        check_section(d, &d->f->sections[i]);
    if (!d->f->error)
        read_single(d, "cluster");
    if (!d->f->error)
        read_hosts(d);
    if (!d->f->error)
        read_single(d, "self");
    if (!d->f->error)
        default_self(d);
    if (!d->f->error)
        read_section(d, config_section(d->f, "health", 0), &c->health);
    if (!d->f->error)
        read_luns(d);
}
