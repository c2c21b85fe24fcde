/* SPDX-License-Identifier: BSD-3-Clause */
/* The directory of certificates that libnbd wants, made of the configured
 * files. */
#ifndef DETOUR_COMMON_TLSDIR_H
#define DETOUR_COMMON_TLSDIR_H

#include <stdbool.h>
#include <stddef.h>

struct config;
struct tlsdir;

struct tlsdir_files {
    const char *ca, *cert, *key;
    const char *crl; /* or NULL */
    /* If set, files that work for its host are not replaced by files that peers
     * would refuse.  It must outlive the directory. */
    const struct config *config;
};

/* tlsdir_create - make <rundir>/tls.XXXXXX with symbolic links to the files.
 *
 * The links are called ca-cert.pem, client-cert.pem, client-key.pem and
 * ca-crl.pem (nbd_set_tls_certificates(3)).  Each leads to this process's copy
 * of the last good version of its file, or to the file itself until there has
 * been one; connections fail in that case.  Directories that killed processes
 * left in rundir are removed; a running process holds a lock on its own.
 *
 * shapes:  the names of the files are absolute, and outlive the directory
 * errors:  NULL and errno
 * owns:    ended with tlsdir_destroy.  Make it after fork and after a change
 *          of user: its mode is 0700.
 */
struct tlsdir *tlsdir_create(const char *rundir, const struct tlsdir_files *f);

/* tlsdir_path - lent until tlsdir_destroy. */
const char *tlsdir_path(const struct tlsdir *d);

/* tlsdir_mend - make it anew under its name if somebody has removed it, or a
 * link in it, and take over files that have changed.  A file that is missing or
 * damaged is logged, and its last good version stays.
 *
 * returns: false: it is not whole; errno
 */
bool tlsdir_mend(struct tlsdir *d);

/* tlsdir_destroy - remove the directory; NULL is fine. */
void tlsdir_destroy(struct tlsdir *d);

#endif
