/* SPDX-License-Identifier: BSD-3-Clause */
/* Extracts a peer's reason for refusing an option from libnbd's error text. */
#ifndef DETOUR_COMMON_LINK_REFUSAL_H
#define DETOUR_COMMON_LINK_REFUSAL_H

#include <stdbool.h>
#include <stddef.h>

/* link_refusal_in_error - does this version of libnbd, as nbd_get_version gives
 * it, put the peer's reason into its error text?
 *
 * 1.22 does.  1.14 writes it to its debug output and nowhere else, so that is
 * where it has to be read with versions before 1.22.
 */
bool link_refusal_in_error(const char *version);

/* link_refusal - the peer's reason, or libnbd's summary if there is none.
 *
 * text and error are nbd_get_error and nbd_get_errno after a refused option.
 * The export name, which can fill 4 KiB, is left out.
 */
void link_refusal(char *to, size_t size, const char *text, int error);

#endif
