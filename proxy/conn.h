/* SPDX-License-Identifier: BSD-3-Clause */
/* One peer's connection, from accept to close. */
#ifndef DETOUR_PROXY_CONN_H
#define DETOUR_PROXY_CONN_H

#include <stdatomic.h>
#include <stdint.h>
#include <sys/queue.h>
#include <sys/socket.h>

#include "common/nbd/negotiate.h"
#include "proxy/server.h"
#include "proxy/share/session.h"
#include "proxy/transmit/stream.h"

/* From accept until the certificate is known. */
#define CONN_HANDSHAKE_MS 10000
/* Between two options inside TLS; a parked connection asks each second. */
#define CONN_IDLE_MS 60000
/* Data that the peer's kernel does not acknowledge ends the connection. */
#define CONN_USER_TIMEOUT_MS 10000

enum conn_phase {
    CONN_PLAIN,   /* options before TLS */
    CONN_TLS,     /* handshake */
    CONN_OPTIONS, /* options inside TLS, perhaps parked for hours */
    CONN_LIVE,    /* an export was granted */
};

struct conn {
    /* fixed after conn_start_take_fd */
    struct server *server;
    char ip[64];      /* of the peer */
    bool from_host;   /* ip is an address of a configured host */
    char address[80]; /* with its port */
    char name[32];    /* "conn 12", for log lines */
    int wake_fd;      /* eventfd */

    /* any thread */
    _Atomic int order; /* enum session_order; it never goes down from FINISH */
    _Atomic int phase; /* enum conn_phase; the connection's thread changes it */

    /* guarded by server->lock; the connection's thread may read them */
    struct conn *next;
    const struct config_host *peer; /* NULL: a stranger */
    X509 *cert;
    STACK_OF(X509) * chain; /* as the peer sent it, or NULL */

    TAILQ_ENTRY(conn) parking; /* park.c's */

    /* the connection's thread only, or park.c's while it is parked */
    bool parked;
    bool stands_by;             /* its last option was NBD_OPT_INFO */
    bool ended;                 /* while it was parked */
    uint64_t heartbeat_ms;      /* when its last one arrived; or 0 */
    uint64_t idle_ms;           /* the next option is due */
    enum negotiate_event event; /* not answered yet; NEGOTIATE_MORE: none */
    struct stream stream;
    struct negotiate negotiate;
    struct buffer out;
    size_t sent;         /* of out */
    size_t in_len, used; /* of in; by the last option */
    uint8_t in[NEGOTIATE_INPUT_MAX];
    struct session_member member;
};

/* conn_start_take_fd - serve an accepted connection.
 *
 * owns:    fd, in any case; the rest ends by itself
 */
void conn_start_take_fd(struct server *s, int fd,
                        const struct sockaddr_storage *from);

/* conn_answer - answer a parked connection's NBD_OPT_INFO; never waits.
 *
 * returns: whether it stays parked; if not, conn_start_thread must follow
 */
bool conn_answer(struct conn *c);

/* conn_start_thread - go on in a thread of its own, or close it.
 *
 * owns:    c, in any case
 */
void conn_start_thread(struct conn *c);

/* conn_order - tell it what to do; never blocks.
 * threads: any that holds server->lock, or the share's lock for a member */
void conn_order(struct conn *c, enum session_order o);

#endif
