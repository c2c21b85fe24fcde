/* SPDX-License-Identifier: BSD-3-Clause */
/* A connection to the plugin's NBD socket, for socket*.c only.  socket.c
 * accepts and negotiates, socket_requests.c serves requests.  All of it belongs
 * to the socket's thread. */
#ifndef DETOUR_PLUGIN_SOCKET_IMPL_H
#define DETOUR_PLUGIN_SOCKET_IMPL_H

#include "common/nbd/inbox.h"
#include "common/nbd/negotiate.h"
#include "common/nbd/status.h"
#include "plugin/front/allowance.h"
#include "plugin/front/front.h"

enum connection_phase {
    CONNECTION_OPTIONS,
    CONNECTION_REQUESTS,
    CONNECTION_LEAVING, /* sends no more requests, but awaits its replies */
    CONNECTION_CLOSED,  /* freed when its last request has completed */
};

STAILQ_HEAD(jobs, job);

struct connection {
    TAILQ_ENTRY(connection) entry;
    struct front *front;
    _Atomic enum connection_phase phase; /* statuses' thread reads it */
    int fd;
    struct flush_client *client; /* NULL during CONNECTION_OPTIONS */
    struct negotiate negotiate;
    uint64_t silent_ms; /* since when the client owes an option */
    uint64_t heard_ms;  /* its last input; kept only among many connections */
    uint64_t asked_ms;  /* since when an option waits for the LUN; 0: none */
    struct request_export export;

    struct allowance allowance; /* its own is 0 if it has no request */
    struct job *writing;   /* its payload is not completely read; or NULL */
    struct job *sending;   /* its reply is partly queued; or NULL */
    struct jobs resumable; /* their next piece can begin */
    struct outbox replies;
    struct outbox postponed; /* replies that follow that of sending */
    struct status_queue statuses;
    struct inbox inbox;
};

/* socket_init - prepare a zeroed connection for requests. */
void socket_init(struct connection *c);

/* socket_follow_lun - widen c->export if the LUN has grown or become writable.
 * NBD cannot announce that, but detour-device tells the kernel's client. */
void socket_follow_lun(struct connection *c);

/* socket_wants_input - can more of c's requests be read now? */
bool socket_wants_input(const struct connection *c);

/* socket_parse - start the next pieces, and the requests in c->inbox, as far as
 * memory allows. */
void socket_parse(struct connection *c);

/* socket_send - send as many replies as the socket takes now. */
void socket_send(struct connection *c);

/* socket_close - close c, and drop its replies and the requests that it has not
 * started.  why: logged as a warning, or NULL.  A second call does nothing. */
void socket_close(struct connection *c, const char *why);

/* socket_completed - for struct front. */
void socket_completed(struct front_request *r, int answer);

/* socket_collect_statuses - queue the replies to block status requests. */
void socket_collect_statuses(struct connection *c);

#endif
