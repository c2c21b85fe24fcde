/* SPDX-License-Identifier: BSD-3-Clause */
/* The VM's connection, in a form that outlives this process.
 *
 * When its connection breaks, QEMU assumes that no request is in flight, and a
 * migration goes on.  So detour-keeper holds the socket open, together with the
 * messages that set up the disk.  The next plugin replays those.
 *
 * The plugin can be killed at any point.  Each message therefore takes these
 * steps, of which the first two may be repeated:
 *
 *   1. It is read without being removed from the socket, and carried out.
 *   2. Its effect is sent to the keeper.
 *   3. The reply is sent.
 *   4. It is removed from the socket.
 *
 * The system calls of steps 3 and 4 write their result to a shared page, from
 * which the next plugin learns what is left to do.
 *
 * One for the process, used by one thread. */
#ifndef DETOUR_PLUGIN_VHOST_KEPT_H
#define DETOUR_PLUGIN_VHOST_KEPT_H

#include "plugin/vhost/range.h"
#include "plugin/vhost/vuser.h"

/* kept_find_keeper - connect to the keeper of the VM's socket path, if need be.
 * returns: a descriptor to poll for input, or -1 if no keeper runs */
int kept_find_keeper(const char *path);

/* kept_hear_keeper - that descriptor is readable.  A new keeper gets our
 * connection.  If we have none, we get the keeper's. */
void kept_hear_keeper(void);

/* kept_has_keeper - would a connection outlive this process? */
bool kept_has_keeper(void);

/* kept_take_socket - a new connection, while there is none.
 * errors:  -errno; fd is closed */
int kept_take_socket(int fd);

/* kept_socket - that of the connection, valid until kept_end; or -1. */
int kept_socket(void);

/* kept_end - disconnect the VM, if there is one. */
void kept_end(void);

/* The following need a connection. */

/* kept_grant - room for the VM's range; all zeroes at first. */
struct range_grant *kept_grant(void);

/* kept_replay - set up the new device v as the VM has left it.
 * errors:  as vuser_handle; -ENOTRECOVERABLE the VM has no in-flight record */
int kept_replay(struct vuser *v);

/* kept_receive - as vuser_receive.  The same message comes until kept_commit. */
int kept_receive(struct vuser_message *m);

/* kept_commit - m was carried out.
 *
 * reply:   for the VM, or NULL
 * errors:  as vuser_send
 * owns:    it may take the descriptors of m */
int kept_commit(struct vuser_message *m, struct vuser_message *reply);

#endif
