/* SPDX-License-Identifier: BSD-3-Clause */
/* The client's side of the socket to its helper. */
#include "common/helper/helper.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "common/log.h"
#include "common/linux/submitters.h"
#include "common/scoped.h"
#include "common/thread.h"

static const struct timeval patience = {.tv_sec = 5};
static int channel = -1; /* fixed after helper_attach */

static void *
exit_with_helper(void *unused)
{
    struct pollfd end = {.fd = channel, .events = POLLRDHUP};

    while (poll(&end, 1, -1) <= 0)
        sleep(1);
    log_error("the privileged helper has died: exiting, to be restarted");
    submitters_exit(EXIT_FAILURE);
    return unused;
}

int
helper_attach(int socket)
{
    if (setsockopt(socket, SOL_SOCKET, SO_SNDTIMEO, &patience, sizeof patience))
        return -errno;
    channel = socket;
    return thread_start(NULL, exit_with_helper, NULL);
}

bool
helper_is_used(void)
{
    return channel >= 0;
}

int
helper_post(struct helper_call *c, int type)
{
    struct helper_message m = {.head = &c->request,
                               .head_len = sizeof c->request,
                               .nfds = HELPER_FD_SUBJECT + c->nfds};
    int pair[2], err;

    if (socketpair(AF_UNIX, type | SOCK_CLOEXEC, 0, pair) < 0)
        return -errno;
    m.fds[HELPER_FD_REPLY] = pair[1];
    memcpy(&m.fds[HELPER_FD_SUBJECT], c->fds, sizeof c->fds);
    err = helper_send(channel, &m);
    close(pair[1]);
    if (err)
        close(pair[0]);
    return err ? err : pair[0];
}

/* A killed helper's descriptors close only when its last thread has left the
 * kernel.  So the end of the reply's socket is also the end of the command. */
int
helper_call(struct helper_call *c)
{
    struct helper_message m = {.head = &c->reply,
                               .head_len = sizeof c->reply,
                               .data = c->data,
                               .data_len = c->len};
    SCOPED_FD socket = helper_post(c, SOCK_SEQPACKET);
    int err;

    if (socket < 0)
        return socket;
    if (c->request.op != HELPER_DISK && c->request.op != HELPER_OPEN_LUN)
        setsockopt(socket, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience);
    err = helper_receive(socket, &m);
    if (err) {
        helper_close(&m, 0);
        return err;
    }
    return m.nfds > 0 ? m.fds[0] : c->reply.result;
}
