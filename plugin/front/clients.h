/* SPDX-License-Identifier: BSD-3-Clause */
/* The VMs' connections, and what each is still to hear of flushes that failed
 * (lun/flushes.h), also when it comes back: on another connection, or to the
 * process that is started after this one.  It is known by its process. */
#ifndef DETOUR_PLUGIN_CLIENTS_H
#define DETOUR_PLUGIN_CLIENTS_H

#include <stdbool.h>
#include <stdint.h>

#include "lun/flushes.h"

/* clients_init - read what a predecessor left in path and in PATH-clients.
 *
 * owns: f and path stay the caller's, and must outlive clients_fini */
void clients_init(struct flushes *f, const char *path);
void clients_fini(void);

/* clients_leave_lun, clients_join_lun - f takes the place of the flushes that
 * there were; whoever was to hear of a failure still is.  Nobody joins, leaves
 * or flushes between the two. */
void clients_leave_lun(void);
void clients_join_lun(struct flushes *f);

/* clients_join - a connection of process pid, 0: nobody knows whose.
 *
 * returns: NULL: no memory
 * owns:    the caller, ended with clients_leave */
struct flush_client *clients_join(int64_t pid);
void clients_leave(struct flush_client *c);

/* clients_note_device - c is a block device, which many VMs share.  Call it right
 * after clients_join. */
void clients_note_device(struct flush_client *c);

/* clients_change_mark - of each block device that has joined, and whose mark is
 * from. */
void clients_change_mark(enum flush_mark from, enum flush_mark to);

/* clients_has_returned - does c replace a connection to our predecessor?
 *
 * Such a VM is not told that the array protects the LUN; its writes just fail.
 * QEMU would refuse to reconnect to a read-only export, and nbdkit would keep
 * the connection read-only after the protection has ended. */
bool clients_has_returned(const struct flush_client *c);

/* clients_hand_over - this process is about to exit.  Its successor expects the
 * connections that end from now on. */
void clients_hand_over(void);

/* clients_count - how many connections are open.  *alive: one of their
 * processes lives.  One that does not may have left its connection to another,
 * or to the kernel, as nbd-client. */
unsigned clients_count(bool *alive);

/* clients_save - put in path who is still to hear of a failure.  A new failure,
 * and the flush of such a client, are saved without this call. */
void clients_save(void);

#endif
