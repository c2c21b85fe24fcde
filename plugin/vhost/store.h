/* SPDX-License-Identifier: BSD-3-Clause */
/* A VM's connection and the messages that set up its disk, in numbered slots.
 * The plugin has one store, and detour-keeper has a copy.
 *
 * On the keeper's socket, a slot is a vhost-user message whose flags are the
 * slot's number.  Request 0 means that it is empty.  The keeper first sends its
 * whole store, and from then on only receives.  Keepers outlive upgrades, so
 * this format must not change. */
#ifndef DETOUR_PLUGIN_VHOST_STORE_H
#define DETOUR_PLUGIN_VHOST_STORE_H

#include "plugin/vhost/vuser_message.h"

#define STORE_SUFFIX "-keeper" /* makes its socket's name from the VM's */
#define STORE_SLOTS  (8 + 8 * VUSER_QUEUES)
#define STORE_WAIT_S 5 /* for the other end to send or take a slot */

/* This slot's first descriptor is the VM's socket.  Emptying it empties all. */
#define STORE_CONNECTION 0

/* Begins as all zeroes. */
struct store {
    struct vuser_message slots[STORE_SLOTS];
};

/* store_take - move m into a slot, with its descriptors; NULL empties it. */
void store_take(struct store *s, uint32_t slot, struct vuser_message *m);

/* store_socket - the VM's socket, which stays the store's; or -1. */
int store_socket(const struct store *s);

/* store_prepare - make calls on a socket wait, for at most STORE_WAIT_S.
 * errors:  -errno */
int store_prepare(int socket);

/* store_send - one slot.
 * store_send_all - each slot that is in use, and last STORE_CONNECTION.
 * errors:  -errno */
int store_send(const struct store *s, uint32_t slot, int socket);
int store_send_all(const struct store *s, int socket);

/* store_receive - one slot.  If s is NULL, it is discarded.
 *
 * returns: its number
 * errors:  as vuser_receive; -EPROTO */
int store_receive(struct store *s, int socket);

#endif
