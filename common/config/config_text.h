/* SPDX-License-Identifier: BSD-3-Clause */
/* A configuration file as lines of UTF-8, however it was saved. */
#ifndef DETOUR_CONFIG_TEXT_H
#define DETOUR_CONFIG_TEXT_H

#include <stddef.h>
#include <stdio.h>

#define CONFIG_TEXT_MAX                                                        \
    (1u << 20) /* bytes; 32 hosts and 1000 LUNs need 100 k */

/* config_text_load - read all of the file at path.
 *
 * Takes UTF-8 and UTF-16, with and without a byte-order mark, and lines that
 * end as on Unix, Windows or old Macs.  A no-break space, which pages and word
 * processors put where a blank was typed, becomes a blank.
 *
 * shapes:  *text has *len bytes, lines end in '\n', and a NUL follows
 * errors:  -EFBIG more than CONFIG_TEXT_MAX; -EILSEQ it is broken UTF-16;
 *          -EPERM a last good configuration of another user than root;
 *          -ENOMEM; else why it could not be read
 * owns:    the caller frees *text; NULL after an error
 */
int config_text_load(const char *path, char **text, size_t *len);

/* config_text_read - the same for an open file. */
int config_text_read(int fd, char **text, size_t *len);

/* config_text_control - the length in bytes of the control character (C0 except
 * tab, DEL, or C1 in UTF-8) at the start of text; 0 if there is none. */
size_t config_text_control(const char *text);

#endif
