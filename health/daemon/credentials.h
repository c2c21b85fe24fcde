/* SPDX-License-Identifier: BSD-3-Clause */
/* The certificate, key and CA of [health], in memory. */
#ifndef DETOUR_HEALTH_CREDENTIALS_H
#define DETOUR_HEALTH_CREDENTIALS_H

#include <gnutls/gnutls.h>
#include <stdbool.h>
#include <stddef.h>

#include "common/config/config.h"

/* PEM texts that end in NUL; all are NULL without TLS. */
struct credentials {
    gnutls_datum_t cert, key, ca;
};

/* credentials_read - read the files that c names.
 *
 * errors:  false, and the reason in why
 * owns:    ended with credentials_fini in any case
 */
bool credentials_read(struct credentials *t, const struct config *c, char *why,
                      size_t room);

/* credentials_usable - can they be parsed, and does the key belong to the
 * certificate?  If not, why says so. */
bool credentials_usable(const struct credentials *t, const struct config *c,
                        char *why, size_t room);

bool credentials_equal(const struct credentials *a,
                       const struct credentials *b);

void credentials_fini(struct credentials *t);

#endif
