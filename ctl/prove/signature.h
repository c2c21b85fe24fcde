/* SPDX-License-Identifier: BSD-3-Clause */
/* Recognises what a disk holds by its first blocks. */
#ifndef DETOUR_CTL_PROVE_SIGNATURE_H
#define DETOUR_CTL_PROVE_SIGNATURE_H

#include <stddef.h>
#include <stdint.h>

/* signature_find - such as "an LVM physical volume"; NULL: none that is known.
 *
 * shapes:  head is the disk's first len bytes; 2 MiB cover all signatures
 */
const char *signature_find(const uint8_t *head, size_t len);

#endif
