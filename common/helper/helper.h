/* SPDX-License-Identifier: BSD-3-Clause */
/* Calls from a process without privileges to its helper (lun/helper/).
 *
 * threads: any, after helper_attach
 */
#ifndef DETOUR_HELPER_H
#define DETOUR_HELPER_H

#include <stdbool.h>

#include "common/helper/message.h"

struct helper_call {
    struct helper_request request;
    int fds[HELPER_FDS - HELPER_FD_SUBJECT]; /* the subject and the locks */
    size_t nfds;

    struct helper_reply reply;
    void *data; /* receives up to len bytes */
    size_t len;
};

/* helper_attach - use the helper behind socket from now on.  When the helper
 * dies, this process exits as if it had been killed.
 *
 * errors:  -errno
 */
int helper_attach(int socket);

/* helper_is_used - has this process a helper? */
bool helper_is_used(void);

/* helper_call - send c's request and wait for the reply.
 *
 * A call on a LUN has no time limit, like the system call that it replaces: when
 * it returns, the command has ended, even if the helper was killed.  Other calls
 * fail after a few seconds.
 *
 * returns: the reply's descriptor if it has one, or else its result
 * errors:  -ENXIO the configuration does not allow it; -ENOLINK the helper has
 *          died; -EAGAIN it does not respond; -errno
 */
int helper_call(struct helper_call *c);

/* helper_post - only send c's request.  type is that of the reply's socket.
 *
 * returns: that socket, or -errno
 */
int helper_post(struct helper_call *c, int type);

#endif
