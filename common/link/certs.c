/* SPDX-License-Identifier: BSD-3-Clause */
/* Certificates, keys and revocation lists, by GnuTLS, which libnbd brings. */
#include "common/link/certs.h"

#include <arpa/inet.h>
#include <errno.h>
#include <gnutls/gnutls.h>
#include <gnutls/x509.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "common/config/config_secret.h"
#include "common/file/guarded.h"
#include "common/log.h"

#define DAY_S     86400
#define CHAIN_MAX 8 /* certificates from a host's to its authority's */

#define RESTORE "restore the file; detour-pki(8)"
#define RENEW_CERT                                                             \
    "renew it on the CA's machine: detour-pki -d DIR sign --renew"

struct crts {
    gnutls_x509_crt_t *crt;
    unsigned n;
};

struct crls {
    gnutls_x509_crl_t *crl;
    unsigned n;
};

/* What was found first is told. */
static void __attribute__((format(printf, 3, 4)))
wrong(struct cert *c, const char *advice, const char *fmt, ...)
{
    va_list ap;

    if (c->error[0])
        return;
    va_start(ap, fmt);
    vsnprintf(c->error, sizeof c->error, fmt, ap);
    va_end(ap);
    c->advice = advice;
}

/* ---- files --------------------------------------------------------------- */

/* false: there is none, or c tells why not */
static bool
load(struct cert *c, gnutls_datum_t *pem)
{
    GUARDED_COPY(copy);
    const char *path = c->path ? guarded_path(c->path, &copy) : NULL;
    FILE *f = path ? fopen(path, "re") : NULL; /* for its errno */
    int r;

    if (!c->path)
        return false;
    if (!f) {
        c->closed = errno == EACCES;
        wrong(c, errno == EACCES ? "run the command as root" : RESTORE,
              "%s: %s", config_secret_shown_path(c->path), strerror(errno));
        return false;
    }
    fclose(f);
    r = gnutls_load_file(path, pem);
    if (r < 0)
        wrong(c, RESTORE, "%s: %s", c->path, gnutls_strerror(r));
    return r >= 0;
}

static struct crts
read_crts(struct cert *c)
{
    struct crts l = {NULL, 0};
    gnutls_datum_t pem;
    int r;

    if (!load(c, &pem))
        return l;
    r = gnutls_x509_crt_list_import2(&l.crt, &l.n, &pem, GNUTLS_X509_FMT_PEM,
                                     0);
    gnutls_free(pem.data);
    if (r >= 0)
        return l;
    wrong(c, RESTORE, "%s: %s", c->path, gnutls_strerror(r));
    return (struct crts){NULL, 0};
}

static struct crls
read_crls(struct cert *c)
{
    struct crls l = {NULL, 0};
    gnutls_datum_t pem;
    int r;

    if (!load(c, &pem))
        return l;
    r = gnutls_x509_crl_list_import2(&l.crl, &l.n, &pem, GNUTLS_X509_FMT_PEM,
                                     0);
    gnutls_free(pem.data);
    if (r >= 0)
        return l;
    wrong(c, RESTORE, "%s: %s", c->path, gnutls_strerror(r));
    return (struct crls){NULL, 0};
}

static void
free_crts(struct crts *l)
{
    for (unsigned i = 0; i < l->n; i++)
        gnutls_x509_crt_deinit(l->crt[i]);
    gnutls_free(l->crt);
}

/* Declares a list that is freed at the end of its block. */
#define SCOPED_CRTS __attribute__((cleanup(free_crts))) struct crts

static void
free_crls(struct crls *l)
{
    for (unsigned i = 0; i < l->n; i++)
        gnutls_x509_crl_deinit(l->crl[i]);
    gnutls_free(l->crl);
}

/* ---- ends ---------------------------------------------------------------- */

/* Note one entry of c's file, and keep the one that is due first. */
static void
watch(struct cert *c, time_t start, time_t end)
{
    time_t margin = (time_t)CERTS_WARN_DAYS * DAY_S;

    if (start <= end && (end - start) / 3 < margin)
        margin = (end - start) / 3;
    if (!c->due || end - margin < c->due) {
        c->due = end - margin;
        c->due_end = end;
    }
}

static void
watch_crt(struct cert *c, gnutls_x509_crt_t crt)
{
    watch(c, gnutls_x509_crt_get_activation_time(crt),
          gnutls_x509_crt_get_expiration_time(crt));
}

/* Other hosts may have certificates of any CA of the file, except for one that
 * has expired or has been issued again. */
static void
watch_cas(struct cert *c, const struct crts *l)
{
    for (unsigned i = 0; i < l->n; i++) {
        time_t end = gnutls_x509_crt_get_expiration_time(l->crt[i]);
        bool replaced = end <= time(NULL);

        for (unsigned j = 0; j < l->n; j++)
            replaced |= gnutls_x509_crt_get_expiration_time(l->crt[j]) > end &&
                        gnutls_x509_crt_check_issuer(l->crt[i], l->crt[i]) &&
                        gnutls_x509_crt_check_issuer(l->crt[i], l->crt[j]);
        if (!replaced)
            watch_crt(c, l->crt[i]);
    }
}

/* Of several authorities one is enough: an old one stays beside its successor
 * until every host has a new certificate. */
static time_t
last_end(const struct crts *l)
{
    time_t end = 0;

    for (unsigned i = 0; i < l->n; i++) {
        time_t t = gnutls_x509_crt_get_expiration_time(l->crt[i]);

        if (t > end)
            end = t;
    }
    return end;
}

static bool
has_successor(const struct crls *l, unsigned of)
{
    gnutls_datum_t issuer, other;
    bool found = false;

    if (gnutls_x509_crl_get_raw_issuer_dn(l->crl[of], &issuer) < 0)
        return false;
    for (unsigned i = 0; i < l->n && !found; i++) {
        if (gnutls_x509_crl_get_next_update(l->crl[i]) <=
                gnutls_x509_crl_get_next_update(l->crl[of]) ||
            gnutls_x509_crl_get_raw_issuer_dn(l->crl[i], &other) < 0)
            continue;
        found = issuer.size == other.size &&
                memcmp(issuer.data, other.data, issuer.size) == 0;
        gnutls_free(other.data);
    }
    gnutls_free(issuer.data);
    return found;
}

/* A list that ends takes its authority's hosts with it; some never do. */
static void
watch_crls(struct cert *c, const struct crls *l)
{
    c->entries = l->n;
    c->not_after = l->n > 0 ? GNUTLS_X509_NO_WELL_DEFINED_EXPIRATION : 0;
    for (unsigned i = 0; i < l->n; i++) {
        time_t end = gnutls_x509_crl_get_next_update(l->crl[i]);

        if (end == (time_t)-1 || has_successor(l, i))
            continue;
        watch(c, gnutls_x509_crl_get_this_update(l->crl[i]), end);
        if (end < c->not_after)
            c->not_after = end;
    }
}

/* ---- who signed ---------------------------------------------------------- */

struct chain {
    gnutls_x509_crt_t crt[CHAIN_MAX]; /* from the host's own upwards */
    unsigned n;
    gnutls_x509_crt_t authority; /* who signed the last one; NULL: unknown */
};

/* Of equal ones, that which ends last. */
static gnutls_x509_crt_t
signer(gnutls_x509_crt_t of, const struct crts *among)
{
    gnutls_x509_crt_t found = NULL;

    for (unsigned i = 0; i < among->n; i++)
        if (gnutls_x509_crt_check_issuer(of, among->crt[i]) &&
            (!found || gnutls_x509_crt_get_expiration_time(among->crt[i]) >
                           gnutls_x509_crt_get_expiration_time(found)))
            found = among->crt[i];
    return found;
}

static struct chain
follow(const struct crts *certs, const struct crts *cas)
{
    struct chain c = {.crt = {certs->crt[0]}, .n = 1};
    gnutls_x509_crt_t next;

    while (!(c.authority = signer(c.crt[c.n - 1], cas)) && c.n < CHAIN_MAX &&
           (next = signer(c.crt[c.n - 1], certs)) && next != c.crt[c.n - 1])
        c.crt[c.n++] = next;
    return c;
}

static void
watch_chain(struct cert *cert, const struct chain *c)
{
    for (unsigned i = 0; i < c->n; i++) {
        time_t end = gnutls_x509_crt_get_expiration_time(c->crt[i]);

        watch_crt(cert, c->crt[i]);
        if (i == 0 || end < cert->not_after)
            cert->not_after = end;
    }
}

/* Any other reason for which GnuTLS refuses a chain. */
static void
wrong_status(struct cert *cert, unsigned status)
{
    gnutls_datum_t text = {NULL, 0};

    gnutls_certificate_verification_status_print(status, GNUTLS_CRT_X509, &text,
                                                 0);
    wrong(cert, "issue a certificate within the CA's constraints",
          "%s is refused by peers: %s", cert->path,
          text.data ? (const char *)text.data : "verification failed");
    gnutls_free(text.data);
}

/* The name is not enough: a second detour-pki init makes a CA of the same. */
static bool
has_signed(gnutls_x509_crt_t ca, gnutls_x509_crl_t crl)
{
    unsigned status = 0;

    return gnutls_x509_crl_verify(crl, &ca, 1, 0, &status) >= 0 &&
           !(status &
             (GNUTLS_CERT_SIGNER_NOT_FOUND | GNUTLS_CERT_SIGNATURE_FAILURE));
}

static void
judge_chain(struct cert *cert, struct cert *ca, struct cert *crl,
            const struct chain *c, const struct crts *cas,
            const struct crls *crls)
{
    gnutls_x509_crt_t issuer = c->n > 1 ? c->crt[1] : c->authority;
    unsigned status = 0;
    bool listed = crls->n == 0;
    int r;

    if (!c->authority) {
        wrong(cert, "install the CA certificate that signed cert",
              "%s was not signed by the CA %s", cert->path, ca->path);
        return;
    }
    ca->not_after = gnutls_x509_crt_get_expiration_time(c->authority);
    r = gnutls_x509_crt_list_verify(
        c->crt, c->n, cas->crt, cas->n, crls->crl, crls->n,
        GNUTLS_VERIFY_DISABLE_TIME_CHECKS |
            (crls->n ? 0 : GNUTLS_VERIFY_DISABLE_CRL_CHECKS),
        &status);
    cert->revoked = !cert->error[0] && r >= 0 && (status & GNUTLS_CERT_REVOKED);
    if (cert->revoked)
        wrong(cert, RENEW_CERT,
              "%s is revoked by the CRL: every peer rejects it", cert->path);
    else if (r < 0 || (status & (GNUTLS_CERT_SIGNER_NOT_FOUND |
                                 GNUTLS_CERT_SIGNER_NOT_CA |
                                 GNUTLS_CERT_SIGNATURE_FAILURE)))
        wrong(cert, "install the CA certificate that signed cert",
              "%s was not signed by the CA %s", cert->path, ca->path);
    else if (status != 0)
        wrong_status(cert, status);
    for (unsigned i = 0; i < crls->n; i++) {
        if (!has_signed(issuer, crls->crl[i]))
            continue;
        listed = true;
        if (gnutls_x509_crl_get_this_update(crls->crl[i]) > time(NULL))
            wrong(crl, "compare the clocks of this host and the CA",
                  "%s is dated in the future: peers are refused until then",
                  crl->path);
    }
    if (!listed)
        wrong(crl, "add the CRL of the CA that signs the hosts' certificates",
              "%s has no CRL of the CA that signed %s: peers reject this host",
              crl->path, cert->path);
}

/* ---- whose it is --------------------------------------------------------- */

static bool
names(gnutls_x509_crt_t cert, const char *host)
{
    return gnutls_x509_crt_check_hostname2(
        cert, host, GNUTLS_VERIFY_DO_NOT_ALLOW_WILDCARDS);
}

static void
judge_names(struct cert *c, gnutls_x509_crt_t cert, const struct config *cfg)
{
    static const char own[] = "install this host's own certificate and key";
    const char *self = cfg->self->name;
    char cn[128] = "";
    size_t len = sizeof cn;

    for (size_t i = 0; i < cfg->nhosts; i++) {
        const char *other = cfg->hosts[i].name;

        if (strcmp(other, self) == 0 || !names(cert, other))
            continue;
        if (names(cert, self))
            wrong(c, own, "%s names two hosts, %s and %s: peers refuse it",
                  c->path, self, other);
        else
            wrong(c, own, "%s belongs to %s, but this host is %s", c->path,
                  other, self);
    }
    gnutls_x509_crt_get_dn_by_oid(cert, GNUTLS_OID_X520_COMMON_NAME, 0, 0, cn,
                                  &len);
    if (!names(cert, self))
        wrong(c, own, "%s belongs to %s, but this host is %s", c->path,
              cn[0] ? cn : "nobody", self);
}

const struct config_host *
certs_owner(const struct config *c)
{
    struct cert cert = {.path = c->cert};
    SCOPED_CRTS certs = read_crts(&cert);
    const struct config_host *owner = NULL;
    size_t n = 0;

    for (size_t i = 0; certs.n > 0 && i < c->nhosts; i++) {
        if (names(certs.crt[0], c->hosts[i].name)) {
            owner = &c->hosts[i];
            n++;
        }
    }
    return n == 1 ? owner : NULL;
}

static bool
carries(gnutls_x509_crt_t cert, const char *address)
{
    unsigned char raw[16];
    unsigned len = strchr(address, ':') ? 16 : 4;

    return inet_pton(len == 16 ? AF_INET6 : AF_INET, address, raw) == 1 &&
           gnutls_x509_crt_check_ip(cert, raw, len, 0);
}

static void
judge_use(struct cert *c, gnutls_x509_crt_t cert)
{
    static const struct {
        const char *oid, *name;
    } uses[] = {{GNUTLS_KP_TLS_WWW_CLIENT, "clients"},
                {GNUTLS_KP_TLS_WWW_SERVER, "servers"}};
    unsigned usage;

    /* TLS 1.3 uses a certificate's key only to sign: RFC 8446, 4.4.2.2. */
    if (gnutls_x509_crt_get_key_usage(cert, &usage, NULL) >= 0 &&
        !(usage & GNUTLS_KEY_DIGITAL_SIGNATURE))
        wrong(c, "issue a certificate with the key usage digitalSignature",
              "%s does not allow its key to sign, which TLS needs", c->path);
    for (size_t i = 0; i < sizeof uses / sizeof uses[0]; i++)
        if (!gnutls_x509_crt_check_key_purpose(cert, uses[i].oid, 0))
            wrong(
                c, "issue a certificate for both clientAuth and serverAuth",
                "%s is not valid for TLS %s; a host is both client and server",
                c->path, uses[i].name);
}

/* Last, since peers may reach us at another one. */
static void
judge_addresses(struct cert *c, gnutls_x509_crt_t cert,
                const struct config_host *self)
{
    bool reached = false;

    if (c->error[0])
        return;
    for (size_t i = 0; i < self->naddresses; i++) {
        if (carries(cert, self->addresses[i]))
            reached = true;
        else
            wrong(c, RENEW_CERT ", with all of the host's addresses",
                  "%s lacks the address %s: peers reject connections to it",
                  c->path, self->addresses[i]);
    }
    c->minor = reached;
}

/* ---- this host's own ----------------------------------------------------- */

static void
judge_own(struct cert *cert, struct cert *ca, struct cert *crl,
          const struct crts *certs, const struct crts *cas,
          const struct crls *crls, const struct config *cfg)
{
    struct chain c = follow(certs, cas);

    watch_chain(cert, &c);
    for (unsigned i = 0; i < c.n; i++)
        if (gnutls_x509_crt_get_activation_time(c.crt[i]) > time(NULL))
            wrong(cert, "check the clock of this host", "%s is not valid yet",
                  cert->path);
    judge_names(cert, certs->crt[0], cfg);
    judge_use(cert, certs->crt[0]);
    if (cas->n > 0)
        judge_chain(cert, ca, crl, &c, cas, crls);
    judge_addresses(cert, certs->crt[0], cfg->self);
}

static void
read_own(const struct config *cfg, struct cert *ca, struct cert *cert,
         struct cert *crl)
{
    SCOPED_CRTS cas = read_crts(ca), certs = read_crts(cert);
    struct crls crls = read_crls(crl);

    ca->not_after = last_end(&cas);
    watch_cas(ca, &cas);
    watch_crls(crl, &crls);
    if (certs.n > 0)
        judge_own(cert, ca, crl, &certs, &cas, &crls, cfg);
    free_crls(&crls);
}

/* detour-health's, which browsers and monitoring judge. */
static void
read_health(struct cert *ca, struct cert *cert)
{
    SCOPED_CRTS cas = read_crts(ca), certs = read_crts(cert);
    struct chain c;

    ca->minor = cert->minor = true;
    ca->not_after = last_end(&cas);
    watch_cas(ca, &cas);
    if (certs.n > 0) {
        c = follow(&certs, &cas);
        watch_chain(cert, &c);
    }
}

size_t
certs_read(const struct config *c, struct cert *to)
{
    struct cert all[] = {
        {.name = "ca", .path = c->ca},
        {.name = "cert", .path = c->cert},
        {.name = "crl", .path = c->crl},
        {.name = "health-ca", .path = c->health.ca},
        {.name = "health-cert", .path = c->health.cert},
    };
    size_t n = 0;

    read_own(c, &all[0], &all[1], &all[2]);
    read_health(&all[3], &all[4]);
    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++)
        if (all[i].path)
            to[n++] = all[i];
    return n;
}

/* ---- the key ------------------------------------------------------------- */

static bool
fits(gnutls_x509_privkey_t key, gnutls_x509_crt_t cert)
{
    unsigned char of_key[64], of_cert[64];
    size_t nkey = sizeof of_key, ncert = sizeof of_cert;

    return gnutls_x509_privkey_get_key_id(key, 0, of_key, &nkey) >= 0 &&
           gnutls_x509_crt_get_key_id(cert, 0, of_cert, &ncert) >= 0 &&
           nkey == ncert && memcmp(of_key, of_cert, nkey) == 0;
}

static void
judge_key(struct cert *key, const gnutls_datum_t *pem, const char *cert_path)
{
    struct cert cert = {.path = cert_path};
    SCOPED_CRTS certs = read_crts(&cert);
    gnutls_x509_privkey_t k;

    if (gnutls_x509_privkey_init(&k) < 0)
        return;
    if (memmem(pem->data, pem->size, "ENCRYPTED", 9))
        wrong(key, "remove it with openssl pkey -in FILE -out NEW-FILE",
              "%s has a pass phrase, which detour does not support", key->path);
    else if (gnutls_x509_privkey_import2(k, pem, GNUTLS_X509_FMT_PEM, NULL, 0) <
             0)
        wrong(key, RENEW_CERT, "%s: no private key", key->path);
    else if (certs.n > 0 && !fits(k, certs.crt[0]))
        wrong(key, "install a matching key and certificate",
              "%s is not the key of %s", key->path, cert_path);
    gnutls_x509_privkey_deinit(k);
}

bool
certs_read_key(const struct config *c, struct cert *key)
{
    gnutls_datum_t pem;

    *key = (struct cert){.name = "key", .path = c->key};
    if (load(key, &pem)) {
        judge_key(key, &pem, c->cert);
        gnutls_memset(pem.data, 0, pem.size);
        gnutls_free(pem.data);
    }
    return !key->error[0];
}

/* ---- telling ------------------------------------------------------------- */

static bool
is_list(const struct cert *c)
{
    return strcmp(c->name, "crl") == 0;
}

static bool
is_key(const struct cert *c)
{
    return strcmp(c->name, "key") == 0;
}

void
certs_ends_in(const struct cert *c, time_t left_s, char *text, size_t len)
{
    long left = (long)left_s, days = (left + DAY_S / 2) / DAY_S;

    if (left <= DAY_S)
        snprintf(text, len, "%s ends in 0 days, %ld h %ld min", c->path,
                 left / 3600, left % 3600 / 60);
    else
        snprintf(text, len, "%s ends in %ld day%s", c->path, days,
                 days == 1 ? "" : "s");
}

static const char *
renewal_advice(const struct cert *c)
{
    if (is_list(c))
        return "run detour-pki -d DIR crl on the CA's machine, and copy "
               "ca-crl.pem to every host";
    if (strcmp(c->name, "ca") == 0)
        return "add a new CA to the file on every host and renew the hosts' "
               "certificates with it; then remove the old CA";
    return RENEW_CERT;
}

enum level
certs_judge(struct cert *c, time_t now, char *text, size_t len)
{
    time_t due =
        c->due ? c->due : c->not_after - (time_t)CERTS_WARN_DAYS * DAY_S;
    time_t end = c->due && c->due_end > now ? c->due_end : c->not_after;

    *text = '\0';
    if (c->minor && c->not_after && c->not_after <= now) { /* there is worse */
        c->minor = false;
        c->error[0] = '\0';
    }
    if (!c->error[0] && !is_key(c)) {
        c->advice = renewal_advice(c);
        if (c->not_after <= now)
            wrong(c, c->advice, "%s expired %ld days ago%s", c->path,
                  (long)((now - c->not_after) / DAY_S),
                  is_list(c)
                      ? ": new peer connections fail, and so does failover"
                      : "");
        else if (now > due)
            certs_ends_in(c, end - now, text, len);
    }
    if (!c->error[0])
        return *text ? LEVEL_WARN : LEVEL_PASS;
    snprintf(text, len, "%s", c->error);
    return c->closed || c->minor ? LEVEL_WARN : LEVEL_FAIL;
}

bool
certs_usable(const struct config *c, bool crl_is_new, char *why, size_t len)
{
    struct cert all[CERTS_MAX];
    size_t n = certs_read(c, all);

    certs_read_key(c, &all[n++]);
    for (size_t i = 0; i < n; i++)
        if (strncmp(all[i].name, "health-", 7) != 0 &&
            !(crl_is_new && all[i].revoked) &&
            certs_judge(&all[i], time(NULL), why, len) == LEVEL_FAIL)
            return false;
    return true;
}

bool
certs_log(const struct config *c)
{
    struct cert all[CERTS_MAX];
    size_t n = certs_read(c, all);
    char text[sizeof all[0].error];
    bool good = true;

    certs_read_key(c, &all[n++]);
    for (size_t i = 0; i < n; i++) {
        if (strncmp(all[i].name, "health-", 7) == 0)
            continue;
        switch (certs_judge(&all[i], time(NULL), text, sizeof text)) {
        case LEVEL_PASS:
            break;
        case LEVEL_WARN:
            log_warning("%s", text);
            good &= !all[i].closed;
            break;
        case LEVEL_FAIL:
            log_error("%s", text);
            good = false;
        }
    }
    return good;
}
