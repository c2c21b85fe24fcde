/* SPDX-License-Identifier: BSD-3-Clause */
/* Parser of the iscsi:// device string.  Its messages do not quote the string,
 * where other programs accept a CHAP secret. */
#include "common/iscsi_url.h"

#include <arpa/inet.h>
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "common/digits.h"

#define SCHEME "iscsi://"

static int __attribute__((format(printf, 3, 4)))
fail(char *err, size_t errlen, const char *fmt, ...)
{
    va_list ap;

    va_start(ap, fmt);
    vsnprintf(err, errlen, fmt, ap);
    va_end(ap);
    return -EINVAL;
}

/* Splits ADDR[:PORT] or [V6][:PORT]; *port points behind the colon, or is
 * NULL.  Returns the family, or 0. */
static int
split_portal(const char *s, size_t len, const char **addr, size_t *addrlen,
             const char **port)
{
    const char *end = s + len;
    const char *stop;

    *port = NULL;
    if (len > 0 && s[0] == '[') {
        stop = memchr(s, ']', len);
        if (!stop)
            return 0;
        *addr = s + 1;
        *addrlen = (size_t)(stop - *addr);
        if (++stop == end)
            return AF_INET6;
        if (*stop != ':')
            return 0;
        *port = stop + 1;
        return AF_INET6;
    }
    stop = memchr(s, ':', len);
    *addr = s;
    *addrlen = stop ? (size_t)(stop - s) : len;
    if (stop)
        *port = stop + 1;
    return AF_INET;
}

int
iscsi_url_portal(const char *s, size_t len, char portal[ISCSI_URL_PORTAL_MAX])
{
    unsigned char binary[sizeof(struct in6_addr)];
    char literal[INET6_ADDRSTRLEN];
    const char *addr;
    const char *port;
    size_t addrlen;
    uint64_t n = ISCSI_URL_PORT;
    int family = split_portal(s, len, &addr, &addrlen, &port);

    if (family == 0 || addrlen == 0 || addrlen >= sizeof(literal))
        return -EINVAL;
    memcpy(literal, addr, addrlen);
    literal[addrlen] = '\0';
    if (inet_pton(family, literal, binary) != 1)
        return -EINVAL;
    /* One spelling for each address, so that doubles are seen. */
    inet_ntop(family, binary, literal, sizeof(literal));
    if (port && digits_parse(port, (size_t)(s + len - port), 65535, &n))
        return -EINVAL;
    if (n == 0)
        return -EINVAL;
    snprintf(portal, ISCSI_URL_PORTAL_MAX,
             family == AF_INET6 ? "[%s]:%u" : "%s:%u", literal, (unsigned)n);
    return 0;
}

static int
parse_portals(const char *s, size_t len, struct iscsi_url_parts *parts,
              char *err, size_t errlen)
{
    const char *end = s + len;

    for (;;) {
        const char *comma = memchr(s, ',', (size_t)(end - s));
        size_t n = (size_t)((comma ? comma : end) - s);
        char *portal = parts->portals[parts->nportals];

        if (parts->nportals == ISCSI_URL_PORTALS_MAX)
            return fail(err, errlen, "more than %d portals",
                        ISCSI_URL_PORTALS_MAX);
        if (iscsi_url_portal(s, n, portal) < 0)
            return fail(err, errlen,
                        "portal %zu is not ADDRESS[:PORT] or "
                        "[ADDRESS]:PORT with an IP address",
                        parts->nportals + 1);
        for (size_t i = 0; i < parts->nportals; i++)
            if (strcmp(parts->portals[i], portal) == 0)
                return fail(err, errlen, "portal %s is named twice", portal);
        parts->nportals++;
        if (!comma)
            return 0;
        s = comma + 1;
    }
}

/* RFC 7143 4.2.7.1: no white space, no control characters, ASCII letters in
 * lower case; iqn., eui. and naa. are the types there are. */
static int
parse_target(const char *s, size_t len, char target[ISCSI_URL_NAME_MAX],
             char *err, size_t errlen)
{
    if (len >= ISCSI_URL_NAME_MAX)
        return fail(err, errlen, "the target's name is longer than %d bytes",
                    ISCSI_URL_NAME_MAX - 1);
    if (len < 5 || (strncmp(s, "iqn.", 4) != 0 && strncmp(s, "eui.", 4) != 0 &&
                    strncmp(s, "naa.", 4) != 0))
        return fail(err, errlen,
                    "the target does not begin with iqn., eui. or naa.");
    for (size_t i = 0; i < len; i++)
        if ((unsigned char)s[i] <= ' ' || s[i] == 0x7F)
            return fail(err, errlen, "the target's name contains white space");
    memcpy(target, s, len);
    target[len] = '\0';
    return 0;
}

/* One URL, whose portals are added to those of parts. */
static int
parse_url(const char *s, size_t len, struct iscsi_url_parts *parts, char *err,
          size_t errlen)
{
    const char *end = s + len;
    const char *portals = s + strlen(SCHEME);
    const char *target = memchr(portals, '/', (size_t)(end - portals));
    const char *lun = memrchr(portals, '/', (size_t)(end - portals));
    char name[ISCSI_URL_NAME_MAX];
    size_t i = parts->nportals;
    uint64_t n;
    int r;

    if (!target || target == lun)
        return fail(err, errlen, "is not " SCHEME "PORTAL[,PORTAL...]/IQN/LUN");
    target++;
    lun++;
    if (memchr(target, '/', (size_t)(lun - 1 - target)))
        return fail(err, errlen, "has more than three parts");
    r = parse_portals(portals, (size_t)(target - 1 - portals), parts, err,
                      errlen);
    if (r < 0)
        return r;
    r = parse_target(target, (size_t)(lun - 1 - target), name, err, errlen);
    if (r < 0)
        return r;
    if (digits_parse(lun, (size_t)(end - lun), 16383, &n))
        return fail(err, errlen, "the LUN is not a number from 0 to 16383");
    for (; i < parts->nportals; i++) {
        memcpy(parts->targets[i], name, sizeof(name));
        parts->luns[i] = (uint16_t)n;
    }
    return 0;
}

bool
iscsi_url_is(const char *device)
{
    return strncmp(device, SCHEME, strlen(SCHEME)) == 0;
}

int
iscsi_url_parse(const char *text, struct iscsi_url_parts *parts, char *err,
                size_t errlen)
{
    int r = 0;

    if (!iscsi_url_is(text))
        return fail(err, errlen, "does not begin with " SCHEME);
    if (!DETOUR_ISCSI)
        return fail(err, errlen,
                    "detour was built without libiscsi, which " SCHEME
                    " needs: log in with iscsiadm and name the multipath "
                    "device");
    parts->nportals = 0;
    while (text && r == 0) {
        const char *next = strstr(text + 1, SCHEME);
        size_t len = next ? (size_t)(next - text) : strlen(text);

        while (next && strchr(", ", text[len - 1]))
            len--;
        r = parse_url(text, len, parts, err, errlen);
        if (r < 0 && memchr(text, '@', len))
            return fail(err, errlen,
                        "the URL must not hold credentials: use chap_user and "
                        "chap_secret_file");
        text = next;
    }
    return r;
}
