/* SPDX-License-Identifier: BSD-3-Clause */
/* A listening Unix socket whose file belongs to one process at a time. */
#ifndef DETOUR_HEALTH_UNIX_SOCKET_H
#define DETOUR_HEALTH_UNIX_SOCKET_H

#include <limits.h>
#include <stdbool.h>
#include <sys/types.h>

struct unix_socket {
    char path[PATH_MAX];
    dev_t dev; /* of the file that we made, so that we remove no other */
    ino_t ino;
};

/* unix_socket_listen - make the file path (mode 0600) and listen on it.
 *
 * The path may be longer than the 107 bytes that bind and connect take: such a
 * file is reached by /proc/self/fd.  It appears when it can be connected to.  A
 * file that a dead process left is replaced.  Two processes that start at
 * once are kept apart by a lock on ".control.lock" in the same folder.
 *
 * errors:  -EADDRINUSE   somebody listens there
 *          -ENOTSOCK     path is a file of another kind
 *          -ENAMETOOLONG
 *          and what open, bind and listen say; u is undefined then
 * returns: the socket, non-blocking and close-on-exec
 */
int unix_socket_listen(struct unix_socket *u, const char *path);

/* unix_socket_connect - connect to such a file, without waiting.
 * returns: the socket, non-blocking and close-on-exec; or -errno */
int unix_socket_connect(const char *path);

/* unix_socket_remove_stale - unlink path if it is a socket that nobody listens
 * on.  errors: -EADDRINUSE, -ENOTSOCK and others, as unix_socket_listen */
int unix_socket_remove_stale(const char *path);

/* unix_socket_strerror - the text for such a -errno. */
const char *unix_socket_strerror(int e);

/* unix_socket_is_lost - has somebody removed the file, and put none there? */
bool unix_socket_is_lost(const struct unix_socket *u);

/* unix_socket_remove - unlink the file if it is still ours. */
void unix_socket_remove(const struct unix_socket *u);

#endif
