/* SPDX-License-Identifier: BSD-3-Clause */
/* The certificate, key and CA of [health], in memory. */
#include "health/daemon/credentials.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

static const char *
ca_path(const struct config *c)
{
    return c->health.ca ? c->health.ca : c->ca;
}

static bool
read_pem(const char *path, gnutls_datum_t *to, char *why, size_t room)
{
    int r = gnutls_load_file(path, to);

    if (r < 0)
        snprintf(why, room, "cannot read %s: %s", path,
                 access(path, R_OK) < 0 ? strerror(errno) : gnutls_strerror(r));
    return r >= 0;
}

bool
credentials_read(struct credentials *t, const struct config *c, char *why,
                 size_t room)
{
    *t = (struct credentials){.cert = {NULL, 0}};
    return !c->health.cert || (read_pem(c->health.cert, &t->cert, why, room) &&
                               read_pem(c->health.key, &t->key, why, room) &&
                               read_pem(ca_path(c), &t->ca, why, room));
}

bool
credentials_usable(const struct credentials *t, const struct config *c,
                   char *why, size_t room)
{
    gnutls_certificate_credentials_t trial;
    bool usable = false;
    int r;

    if (!c->health.cert)
        return true;
    if (gnutls_certificate_allocate_credentials(&trial) < 0) {
        snprintf(why, room, "out of memory");
        return false;
    }
    r = gnutls_certificate_set_x509_key_mem(trial, &t->cert, &t->key,
                                            GNUTLS_X509_FMT_PEM);
    if (r < 0)
        snprintf(why, room, "cannot use %s with %s: %s", c->health.cert,
                 c->health.key, gnutls_strerror(r));
    else if (gnutls_certificate_set_x509_trust_mem(trial, &t->ca,
                                                   GNUTLS_X509_FMT_PEM) <= 0)
        snprintf(why, room, "%s contains no certificate", ca_path(c));
    else
        usable = true;
    gnutls_certificate_free_credentials(trial);
    return usable;
}

static bool
equal(const gnutls_datum_t *a, const gnutls_datum_t *b)
{
    return a->size == b->size &&
           (a->size == 0 || memcmp(a->data, b->data, a->size) == 0);
}

bool
credentials_equal(const struct credentials *a, const struct credentials *b)
{
    return equal(&a->cert, &b->cert) && equal(&a->key, &b->key) &&
           equal(&a->ca, &b->ca);
}

void
credentials_fini(struct credentials *t)
{
    if (t->key.data)
        gnutls_memset(t->key.data, 0, t->key.size);
    gnutls_free(t->cert.data);
    gnutls_free(t->key.data);
    gnutls_free(t->ca.data);
    *t = (struct credentials){.cert = {NULL, 0}};
}
