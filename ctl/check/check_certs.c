/* SPDX-License-Identifier: BSD-3-Clause */
/* Certificates: will peers believe this host, today and next week? */
#include <string.h>

#include "ctl/check/check.h"
#include "health/judge/certs.h"

/* Others than root may ask, and need not read the key. */
static enum check_level
level_of(const struct cert *c, enum level l)
{
    if (c->closed && strcmp(c->name, "key") == 0)
        return CHECK_NOTE;
    return l == LEVEL_FAIL ? CHECK_PROBLEM : CHECK_WARNING;
}

void
check_certs(struct check *k)
{
    struct cert certs[CERTS_MAX];
    size_t n = certs_read(k->config, certs);
    time_t now = time(NULL);
    char text[sizeof certs[0].error];

    certs_read_key(k->config, &certs[n++]);
    for (size_t i = 0; i < n; i++) {
        enum level l = certs_judge(&certs[i], now, text, sizeof text);

        if (l != LEVEL_PASS)
            check_add(k, level_of(&certs[i], l), certs[i].name, certs[i].advice,
                      "%s", text);
    }
    if (!k->config->crl)
        check_add(k, CHECK_NOTE, "crl", "name a list as crl in [self]",
                  "no revocation list: a stolen key is good until its "
                  "certificate ends");
}
