/* SPDX-License-Identifier: BSD-3-Clause */
/* The files of the sockets on which VMs connect, and whether they still exist. */
#ifndef DETOUR_PLUGIN_LISTENERS_H
#define DETOUR_PLUGIN_LISTENERS_H

#include <jansson.h>

/* listeners_watch - remember the file that is at path now.
 *
 * threads: any
 */
void listeners_watch(const char *path);

/* listeners_find - watch every Unix socket on which this process listens, if it
 * still has the name that it was bound to.  nbdkit does not tell its own. */
void listeners_find(void);

/* listeners_lost - an array of the paths whose file was removed or replaced.
 *
 * errors:  NULL: out of memory
 * threads: any
 */
json_t *listeners_lost(void);

#endif
