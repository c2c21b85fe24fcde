/* SPDX-License-Identifier: BSD-3-Clause */
/* Certificates, keys and revocation lists: until when they are good, and
 * whether the cluster's other hosts believe them.
 *
 * Judged as TLS judges: a whole chain, any authority of the file, every list.
 */
#ifndef DETOUR_COMMON_CERTS_H
#define DETOUR_COMMON_CERTS_H

#include <stdbool.h>
#include <stddef.h>
#include <time.h>

#include "common/config/config.h"
#include "common/level.h"

#define CERTS_MAX 6

/* A warning starts this long before an entry expires, or when a third of its
 * lifetime is left, whichever is later. */
#define CERTS_WARN_DAYS 14

struct cert {
    const char *name; /* "ca", "cert", "crl", "health-ca", "health-cert" */
    const char *path; /* the configuration's */
    time_t not_after; /* the first end of what is needed of it; 0: not known */
    time_t due;     /* when the first entry is due for renewal; 0: not known */
    time_t due_end; /* when that entry expires */
    unsigned entries;   /* in a CRL file */
    char error[256];    /* what is wrong, with the path; "": nothing */
    const char *advice; /* against that */
    bool closed;        /* we may not read it, and others may */
    bool minor;         /* what is wrong keeps no host from believing it */
    bool revoked;       /* that is the error */
};

/* certs_read - look at the files that c names, but for keys.
 *
 * returns: how many of to are filled, at most CERTS_MAX
 */
size_t certs_read(const struct config *c, struct cert *to);

/* certs_read_key - is it the one of c's certificate?
 *
 * returns: false: key tells what is wrong.  Who may not read it is told that.
 */
bool certs_read_key(const struct config *c, struct cert *key);

/* certs_judge - may peers believe c now, and for how long?
 *
 * text tells what is wrong, "": nothing; c's advice what to do.
 */
enum level certs_judge(struct cert *c, time_t now, char *text, size_t len);

/* certs_ends_in - write "PATH ends in ..." for the time that is left. */
void certs_ends_in(const struct cert *c, time_t left_s, char *text, size_t len);

/* certs_log - tell what is wrong with this host's own, key too, as errors.
 *
 * returns: false: something is
 */
bool certs_log(const struct config *c);

/* certs_usable - would this host and its peers accept each other now, with the
 * TLS files that c names?  If not, why names the file and the cause.
 *
 * shapes:  crl_is_new: a CRL that revokes this host's own certificate counts as
 *          usable, because it may revoke other hosts too
 */
bool certs_usable(const struct config *c, bool crl_is_new, char *why,
                  size_t len);

/* certs_owner - the only host of c that its certificate names, or NULL.  Needs
 * no c->self. */
const struct config_host *certs_owner(const struct config *c);

#endif
