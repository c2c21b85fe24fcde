/* SPDX-License-Identifier: BSD-3-Clause */
/* Replies to a client that has left nbdkit's socket.
 *
 * nbdkit before 1.34 aborts if a reply begins while another one fails
 * (raw_send_socket() in its server/connections.c).  Once one has failed, it
 * sends no more, and each worker of that connection exits after its request.
 */
#ifndef DETOUR_PLUGIN_LAST_REPLY_H
#define DETOUR_PLUGIN_LAST_REPLY_H

/* last_reply_take_turn - wait until the worker that called this last has
 * exited, for up to two seconds.
 *
 * threads: nbdkit's, just before a callback returns for a client that is gone
 */
void last_reply_take_turn(void);

#endif
