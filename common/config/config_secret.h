/* SPDX-License-Identifier: BSD-3-Clause */
/* The file that holds a CHAP secret. */
#ifndef DETOUR_CONFIG_SECRET_H
#define DETOUR_CONFIG_SECRET_H

/* The longest secret that libiscsi keeps: MAX_STRING_SIZE in its iscsi.h. */
#define CONFIG_SECRET_MAX 255

/* config_secret_read - read the secret, which is the first line of a file.
 *
 * The file may have any form that config_text_load accepts.  A space at either
 * end may be part of the secret or left over from pasting, so it is refused
 * unless the secret is in double quotes.  Other quotes are part of the secret.
 *
 * returns: NULL, or what is wrong with the file, as static text
 * owns:    the caller wipes secret
 */
const char *config_secret_read(const char *path,
                               char secret[CONFIG_SECRET_MAX + 1]);

/* config_secret_shown_path - path, for a message about a file that may not
 * exist.  A secret in its place can begin with '/' too, so this is "the file"
 * unless path lies below a top-level directory of this host.
 *
 * returns: path itself, or a constant
 */
const char *config_secret_shown_path(const char *path);

#endif
