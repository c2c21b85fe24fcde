/* SPDX-License-Identifier: BSD-3-Clause */
/* Copies of the TLS files in memory, which change only to a usable version.
 *
 * libnbd reads the files for each connection.  The copies are memfds, so a full
 * file system does not matter and no private key outlives the process.
 */
#include "common/link/tlsdir_copy.h"

#include <errno.h>
#include <fcntl.h>
#include <gnutls/gnutls.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/config/config_secret.h"
#include "common/file/guarded.h"
#include "common/link/certs.h"

/* Larger than the CRL of a large company's CA. */
#define FILE_MAX (64 << 20)
/* A refused file may become usable with the other files, or with time. */
#define AGAIN_MS 2000

static bool
has_changed(struct tlsdir_copy *c)
{
    bool due = !c->judged || (c->again_ms && clock_ms() >= c->again_ms);

    c->judged = true;
    return stamp_renew(&c->seen, c->source) || due;
}

/* These return NULL, or what is wrong. */

static const char *
load(struct tlsdir_copy *c, gnutls_datum_t *pem)
{
    GUARDED_COPY(copy);
    const char *path = guarded_path(c->source, &copy);

    if (!path) {
        c->judged = errno == ENOENT || errno == EACCES; /* or try again */
        return strerror(errno);
    }
    if (!S_ISREG(c->seen.mode) || c->seen.size > FILE_MAX)
        return "not a regular file of at most 64 MiB";
    if (gnutls_load_file(path, pem) == 0)
        return NULL;
    c->judged = false; /* out of descriptors or memory: try again */
    return "cannot be read";
}

/* With the library that libnbd will use.  A key follows its certificate. */
static const char *
parse(enum tlsdir_file file, const gnutls_datum_t *pem)
{
    const gnutls_x509_crt_fmt_t format = GNUTLS_X509_FMT_PEM;
    gnutls_certificate_credentials_t cred;
    int r = gnutls_certificate_allocate_credentials(&cred);

    if (r < 0)
        return gnutls_strerror(r);
    if (file == TLSDIR_CA)
        r = gnutls_certificate_set_x509_trust_mem(cred, pem, format);
    else if (file == TLSDIR_CRL)
        r = gnutls_certificate_set_x509_crl_mem(cred, pem, format);
    else
        r = gnutls_certificate_set_x509_key_mem(cred, pem, pem + 1, format);
    gnutls_certificate_free_credentials(cred);
    if (r < 0)
        return gnutls_strerror(r);
    return r == 0 && file != TLSDIR_CERT ? "contains no PEM entry" : NULL;
}

/* A new copy of CA or CRL makes the standby connections reconnect. */
static bool
holds(const struct tlsdir_copy *c, const gnutls_datum_t *pem)
{
    gnutls_datum_t old;
    bool same;

    if (c->fd < 0 || !pem->data || gnutls_load_file(c->path, &old) < 0)
        return false;
    same = old.size == pem->size && memcmp(old.data, pem->data, old.size) == 0;
    gnutls_memset(old.data, 0, old.size);
    gnutls_free(old.data);
    return same;
}

static const char *
store(struct tlsdir_copy *c, const gnutls_datum_t *pem)
{
    const char *wrong = NULL;
    int fd;

    if (holds(c, pem))
        return NULL;
    fd = memfd_create("detour-tls", MFD_CLOEXEC);
    errno = fd < 0 ? errno : ENOMEM; /* of a short write */
    if (fd < 0 || write(fd, pem->data, pem->size) != (ssize_t)pem->size ||
        (c->fd >= 0 && dup3(fd, c->fd, O_CLOEXEC) < 0)) {
        wrong = strerror(errno);
        c->judged = false;
    } else if (c->fd < 0) {
        snprintf(c->path, sizeof c->path, "/proc/self/fd/%d", fd);
        c->fd = fd;
        return NULL;
    }
    if (fd >= 0)
        close(fd);
    return wrong;
}

/* Would the copies work, with the files on disk in place of n from first on? */
static bool
works(struct tlsdir_copy *all, const struct config *config, size_t first,
      size_t n, char *why, size_t len)
{
    struct config c = *config;
    char **paths[TLSDIR_FILES] = {&c.ca, &c.cert, &c.key, &c.crl};

    for (size_t i = 0; i < TLSDIR_FILES; i++)
        if (all[i].source && (i < first || i >= first + n))
            *paths[i] = all[i].path;
    return certs_usable(&c, first + n == TLSDIR_FILES, why, len);
}

/* A new CA and its certificates may arrive together, or one after the other. */
static bool
may_replace(struct tlsdir_copy *all, const struct config *config, size_t first,
            size_t n, char *why, size_t len)
{
    char ignored[1];

    return !config || !works(all, config, 0, 0, ignored, sizeof ignored) ||
           works(all, config, first, n, ignored, sizeof ignored) ||
           certs_usable(config, first == TLSDIR_CRL, why, len);
}

/* n files from first on, which belong together. */
static bool
refresh(struct tlsdir_copy *all, const struct config *config,
        enum tlsdir_file first, size_t n, char *why, size_t len)
{
    char cause[300];
    struct tlsdir_copy *c = all + first;
    gnutls_datum_t pem[2] = {{NULL, 0}, {NULL, 0}};
    const char *wrong = NULL;
    bool changed = false;

    for (size_t i = 0; i < n; i++) {
        if (!c[i].source)
            return true;
        changed |= has_changed(&c[i]);
    }
    if (!changed)
        return true;
    for (size_t i = 0; i < n && !wrong; i++)
        wrong = load(&c[i], &pem[i]);
    if (!wrong)
        wrong = parse(first, pem);
    c->again_ms = 0;
    if (!wrong && !may_replace(all, config, first, n, cause, sizeof cause)) {
        wrong = cause;
        c->again_ms = clock_ms() + AGAIN_MS;
    }
    for (size_t i = 0; i < n && !wrong; i++)
        wrong = store(&c[i], &pem[i]);
    if (wrong == cause)
        snprintf(why, len, "%s", cause);
    else if (wrong)
        snprintf(why, len, "%s%s%s: %s", config_secret_shown_path(c[0].source),
                 n > 1 ? " with " : "",
                 n > 1 ? config_secret_shown_path(c[1].source) : "", wrong);
    for (size_t i = 0; i < n && pem[i].data; i++) {
        gnutls_memset(pem[i].data, 0, pem[i].size);
        gnutls_free(pem[i].data);
    }
    return !wrong;
}

bool
tlsdir_copy_refresh(struct tlsdir_copy all[TLSDIR_FILES],
                    const struct config *config, char *why, size_t len)
{
    bool good = refresh(all, config, TLSDIR_CRL, 1, why, len);

    good &= refresh(all, config, TLSDIR_CERT, 2, why, len);
    good &= refresh(all, config, TLSDIR_CA, 1, why, len);
    return good;
}
