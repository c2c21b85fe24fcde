/* SPDX-License-Identifier: BSD-3-Clause */
/* The router that serves now.  Another one can take its place under VMs: they
 * wait at the door meanwhile.  One for the process. */
#ifndef DETOUR_PLUGIN_DOOR_H
#define DETOUR_PLUGIN_DOOR_H

#include <stdbool.h>

#include "plugin/route/router.h"

/* door_enter - the router, and the configuration that it runs with, stay until
 * door_leave.  threads: nbdkit's; not twice at once */
struct router *door_enter(void);
void door_leave(void);

/* door_shut - wait until all have left; whoever comes now waits until
 * door_open.
 *
 * returns: false: somebody was still inside after wait_ms; it is open again
 * threads: control's; door_open must follow in the same one
 */
bool door_shut(unsigned wait_ms);
void door_open(struct router *r);

/* door_router - likewise, for who alone knows that no other one comes. */
struct router *door_router(void);

#endif
