/* SPDX-License-Identifier: BSD-3-Clause */
/* Certificates: will peers believe this host, today and next week? */
#include <string.h>

#include "ctl/check/check.h"
#include "common/link/certs.h"

/* Others than root may ask, and need not read the key. */
static enum check_level
level_of(const struct cert *c, enum level l)
{
    bool key = strcmp(c->name, "key") == 0; /* judge() reads the other files */

    if (c->closed && key)
        return CHECK_NOTE;
    if (l != LEVEL_FAIL)
        return CHECK_WARNING;
    return key ? CHECK_PROBLEM : CHECK_UNSAVED;
}

/* openssl crl shows only the first entry of a bundle, so an administrator does
 * not see that another one is short-lived. */
static void
note_bundle(struct check *k, const struct cert *c, time_t now)
{
    char text[sizeof c->error];

    if (c->entries < 2 || c->not_after - now >= (time_t)CERTS_WARN_DAYS * 86400)
        return;
    certs_ends_in(c, c->not_after - now, text, sizeof text);
    check_add(k, CHECK_NOTE, c->name,
              "Make sure that every CRL in the file is renewed.",
              "one of the %u CRLs in %s", c->entries, text);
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
        else
            note_bundle(k, &certs[i], now);
    }
    if (!k->config->crl)
        check_add(k, CHECK_NOTE, "crl", "Set crl in [self].",
                  "No CRL is configured, so a stolen key is accepted until its "
                  "certificate expires.");
}
