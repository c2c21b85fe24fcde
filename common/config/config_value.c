/* SPDX-License-Identifier: BSD-3-Clause */
/* Parses each kind of value that a configuration file holds. */
#include "common/config/config_value.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/digits.h"
#include "common/iscsi_url.h"
#include "common/span.h"

/* Those of ASCII, whatever the locale says. */
#define ALNUM "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"

bool
config_value_is_name(const char *name)
{
    size_t len = strspn(name, ALNUM "._-");

    return strspn(name, ALNUM) > 0 && len <= CONFIG_NAME_MAX && !name[len];
}

/* What is told begins with the key; fmt is a literal. */
#define MISTAKE(r, fmt, ...)                                                   \
    config_file_mistake((r)->d->f, (r)->e->line, "%s: " fmt, (r)->k->name,     \
                        ##__VA_ARGS__)

static void *
field(const struct config_reading *r)
{
    return (char *)r->object + r->k->offset;
}

static void
keep(const struct config_reading *r)
{
    char **kept = field(r);

    free(*kept); /* a default, or a doubled key, which was told */
    *kept = config_need(r->d, strdup(r->e->value));
}

static const char blanks[] = " \t";

/* "10.0.1.1 ; 10.0.2.1": who wrote that meant two.  A real comment may follow
 * them. */
static void
warn_of_comment(const struct config_reading *r,
                bool (*fits)(const struct config *c, const char *word),
                const char *advice)
{
    char *copy = strdup(r->e->comment), *save;
    char *word = copy ? strtok_r(copy, " \t,;", &save) : NULL;
    bool all = word != NULL && *word != '#';

    for (; word && all && *word != '#'; word = strtok_r(NULL, " \t,;", &save))
        all = fits(r->d->c, config_file_unquote(word));
    if (all)
        config_file_warning(r->d->f, r->e->line,
                            "%s: the rest of the line is a comment, and not "
                            "used: %s",
                            r->k->name, advice);
    free(copy);
}

#define USE_COMMA "separate list items with commas"

/* ---- text ---------------------------------------------------------------- */

void
config_value_word(const struct config_reading *r)
{
    for (const char *c = r->e->value; *c; c++)
        if (isspace((unsigned char)*c) || iscntrl((unsigned char)*c)) {
            MISTAKE(r, "one word expected");
            return;
        }
    keep(r);
}

void
config_value_path(const struct config_reading *r)
{
    if (r->e->value[0] == '/')
        keep(r);
    else
        MISTAKE(r, "must be an absolute path");
}

/* A URL, one of its portals, or the last portal with the rest of the URL. */
static bool
is_url_part(const struct config *c, const char *word)
{
    char portal[ISCSI_URL_PORTAL_MAX];

    (void)c;
    return iscsi_url_is(word) ||
           iscsi_url_portal(word, strcspn(word, "/"), portal) == 0;
}

static bool
is_device_node(const struct config *c, const char *word)
{
    (void)c;
    return strncmp(word, "/dev/", 5) == 0;
}

void
config_value_device(const struct config_reading *r)
{
    const char *v = r->e->value;
    struct iscsi_url_parts parts;
    char why[256];

    if (v[0] != '/' && !iscsi_url_is(v))
        MISTAKE(r, "is neither /dev/..., /path/to/file nor "
                   "iscsi://PORTAL[,PORTAL...]/IQN/LUN");
    else if (strncmp(v, "/dev/detour/", 12) == 0)
        MISTAKE(r, "is a device that detour provides: name the underlying "
                   "SAN device");
    else if (v[0] != '/' && iscsi_url_parse(v, &parts, why, sizeof why) < 0)
        MISTAKE(r, "%s", why);
    else
        keep(r);
    if (iscsi_url_is(v))
        warn_of_comment(r, is_url_part, USE_COMMA);
    else if (strncmp(v, "/dev/sd", 7) == 0)
        warn_of_comment(r, is_device_node,
                        "to use several paths, name their multipath device");
}

void
config_value_initiator(const struct config_reading *r)
{
    const char *v = r->e->value;

    if (strncmp(v, "iqn.", 4) && strncmp(v, "eui.", 4) && strncmp(v, "naa.", 4))
        MISTAKE(r,
                "is not an iSCSI name: it must begin with iqn., eui. or naa.");
    else
        config_value_word(r);
}

/* ---- numbers ---------------------------------------------------------------
 */

static bool
read_number(const struct config_reading *r, unsigned *n)
{
    const char *v = r->e->value;
    uint64_t value;

    if (digits_parse(v, strlen(v), r->k->max, &value) || value < r->k->min) {
        MISTAKE(r, "is not a number from %u to %u", r->k->min, r->k->max);
        return false;
    }
    *n = (unsigned)value;
    return true;
}

void
config_value_number(const struct config_reading *r)
{
    read_number(r, field(r));
}

void
config_value_port(const struct config_reading *r)
{
    uint16_t *port = field(r);
    unsigned n;

    if (read_number(r, &n))
        *port = (uint16_t)n;
}

void
config_value_time(const struct config_reading *r)
{
    const char *v = r->e->value;
    unsigned *ms = field(r);
    uint32_t value;
    int err = span_parse(v, 0, &value);

    if (err == -EINVAL && v[strspn(v, "0123456789")] == '\0')
        MISTAKE(r, "needs a unit: ms, s or m");
    else if (err == -EINVAL)
        MISTAKE(r, "is not a time such as 750ms, 10s or 5m");
    else if (err < 0 || value < r->k->min || value > r->k->max)
        MISTAKE(r, "is not between %ums and %um", r->k->min, r->k->max / 60000);
    else
        *ms = value;
}

/* ---- choices ---------------------------------------------------------------
 */

void
config_value_bool(const struct config_reading *r)
{
    static const char *const words[] = {"no",  "yes", "false", "true",
                                        "off", "on",  "0",     "1"};
    bool *b = field(r);

    for (size_t i = 0; i < sizeof(words) / sizeof(*words); i++)
        if (strcasecmp(r->e->value, words[i]) == 0) {
            *b = i % 2;
            return;
        }
    MISTAKE(r, "is neither yes nor no");
}

int
config_choice(const struct config_choices *c, const char *word)
{
    for (int i = 0; c->words[i]; i++)
        if (strcasecmp(word, c->words[i]) == 0)
            return i;
    return -1;
}

void
config_value_choice(const struct config_reading *r)
{
    int i = config_choice(r->k->choices, r->e->value);

    if (i < 0)
        MISTAKE(r, "is %s", r->k->choices->wrong);
    else
        *(unsigned *)field(r) = (unsigned)i;
}

/* ---- hosts -----------------------------------------------------------------
 */

/* Find the host that word names, and tell if there is none.  what stands for
 * word in the message. */
static const struct config_host *
known_host(const struct config_reading *r, const char *word, const char *what)
{
    const struct config *c = r->d->c;
    const struct config_host *h = config_host(c, word);

    for (size_t i = 0; !h && i < c->nhosts; i++)
        if (c->hosts[i].name && !strcasecmp(c->hosts[i].name, word)) {
            MISTAKE(r, "%s differs in case from the [host NAME] in line %u",
                    what, config_section(r->d->f, "host", i)->line);
            return NULL;
        }
    if (!h)
        MISTAKE(r, "%s matches no [host NAME] section", what);
    return h;
}

void
config_value_self(const struct config_reading *r)
{
    r->d->c->self = known_host(r, r->e->value, "the name");
}

/* Call fn for each of the words, between commas or blanks; place counts from 1. */
static void
for_each_word(const struct config_reading *r,
              void (*fn)(const struct config_reading *r, const char *word,
                         unsigned place))
{
    char *copy = config_need(r->d, strdup(r->e->value));
    char *rest = copy;
    unsigned place = 0;

    while (rest && !r->d->f->error) {
        char *part = strsep(&rest, ","), *save;
        char *word = strtok_r(part, blanks, &save);

        if (!word)
            MISTAKE(r, "nothing between two commas, or after the last one");
        for (; word; word = strtok_r(NULL, blanks, &save))
            fn(r, config_file_unquote(word), ++place);
    }
    free(copy);
}

/* The one form that inet_ntop gives, so that two can be compared. */
static bool
spell_address(const char *word, char text[INET6_ADDRSTRLEN])
{
    int family = strchr(word, ':') ? AF_INET6 : AF_INET;
    char binary[sizeof(struct in6_addr)];

    return inet_pton(family, word, binary) == 1 &&
           inet_ntop(family, binary, text, INET6_ADDRSTRLEN);
}

static bool
is_address(const struct config *c, const char *word)
{
    char text[INET6_ADDRSTRLEN];

    (void)c;
    return spell_address(word, text);
}

static bool
is_host(const struct config *c, const char *word)
{
    return config_host(c, word) != NULL;
}

static void
add_address(const struct config_reading *r, const char *word, unsigned place)
{
    struct config_host *h = r->object;
    char **grown;
    char text[INET6_ADDRSTRLEN];

    if (!spell_address(word, text)) {
        MISTAKE(
            r,
            "entry %u is not an IPv4 or IPv6 address (names are not looked up)",
            place);
        return;
    }
    for (size_t i = 0; i < h->naddresses; i++)
        if (strcmp(h->addresses[i], text) == 0) {
            MISTAKE(r, "entry %u repeats an address", place);
            return;
        }
    if (h->naddresses == CONFIG_ADDRESSES_MAX) {
        MISTAKE(r, "more than %d addresses", CONFIG_ADDRESSES_MAX);
        r->d->f->error = -EINVAL;
        return;
    }
    grown = reallocarray(h->addresses, h->naddresses + 1, sizeof(*grown));
    if (grown)
        h->addresses = grown;
    if (!grown || !(grown[h->naddresses] = strdup(text)))
        r->d->f->error = -ENOMEM;
    else
        h->naddresses++;
}

void
config_value_addresses(const struct config_reading *r)
{
    for_each_word(r, add_address);
    warn_of_comment(r, is_address, USE_COMMA);
}

static void
add_host(const struct config_reading *r, const char *word, unsigned place)
{
    struct config_lun *l = r->object;
    const struct config_host *h, **grown;
    char what[24];

    snprintf(what, sizeof what, "entry %u", place);
    h = known_host(r, word, what);
    if (!h)
        return;
    if (config_lun_has(l, h)) {
        MISTAKE(r, "entry %u repeats a host", place);
        return;
    }
    grown = config_need(r->d,
                        reallocarray(l->hosts, l->nhosts + 1, sizeof(*grown)));
    if (!grown)
        return;
    grown[l->nhosts++] = h;
    l->hosts = grown;
}

void
config_value_hosts(const struct config_reading *r)
{
    for_each_word(r, add_host);
    warn_of_comment(r, is_host, USE_COMMA);
}
