/* SPDX-License-Identifier: BSD-3-Clause */
/* Each address has a thread and one connection for all names.  A host's threads
 * stop when one has the answers. */
#include "common/link/query.h"

#include <errno.h>
#include <libnbd.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/config/config_secret.h"
#include "common/file/guarded.h"
#include "common/link/tlsdir.h"
#include "common/scoped.h"
#include "common/thread.h"

#define POLL_MS 50
/* After such a pause, a timeout or a closed connection can be our own fault. */
constexpr uint64_t PAUSE_MS = 1000;

struct attempt {
    /* fixed before the thread starts */
    struct query *query;
    const char *address, *tls_dir;
    pthread_t thread;
    bool started;

    /* the thread's, until it is joined */
    struct nbd_handle *nbd;
    bool refused; /* the last NBD_OPT_INFO */
    json_t *texts;
    char error[300];
    uint64_t failed_ms;
    uint64_t polled_ms;
    bool paused;
    enum query_failure failure;
};

static bool
lacks_ipv6(void)
{
    SCOPED_FD fd = socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0);

    return fd < 0 && errno == EAFNOSUPPORT;
}

/* libnbd 1.14 has no errno for the errors of socket(), getaddrinfo() and GnuTLS.  Of
 * the last, only a handshake and a record involve the other host. */
static enum query_failure
classify(const char *address, int error, const char *why)
{
    bool no_socket = !error && strstr(why, "could not connect") &&
                     !(strchr(address, ':') && lacks_ipv6());
    bool no_tls = strstr(why, "gnutls_") && !strstr(why, "gnutls_handshake") &&
                  !strstr(why, "gnutls_record");
    bool no_resource = error == EMFILE || error == ENFILE || error == ENOBUFS ||
                       error == ENOMEM || strstr(why, "memory");

    if (no_socket || no_tls || no_resource || strstr(why, "getaddrinfo"))
        return QUERY_NOT_ASKED;
    /* In TLS 1.3 a refusal follows the handshake, and a reset can overtake it. */
    if (strstr(why, "alert") || (error != ETIMEDOUT && error != EHOSTUNREACH &&
                                 strstr(why, "gnutls_record")))
        return QUERY_REJECTED;
    return error == ECONNREFUSED ? QUERY_PORT_CLOSED : QUERY_FAILED;
}

static int
fail(struct attempt *a, const char *why)
{
    const char *colon = why ? strstr(why, ": ") : NULL;

    a->failure = a->paused ? QUERY_NOT_ASKED
                           : classify(a->address, nbd_get_errno(), why ?: "");
    if (colon && strncmp(why, "nbd_", 4) == 0)
        why = strstr(why, "could not connect to remote host: ")
                  ? strrchr(why, ':') + 2
                  : colon + 2;
    snprintf(a->error, sizeof a->error, "%s port %u: %s%s", a->address,
             a->query->host->port, why ? why : "connection closed",
             a->paused ? " after a pause of this process" : "");
    return -1;
}

/* Waits until the server accepts the next option. */
static int
wait_for_turn(struct attempt *a)
{
    unsigned ms = a->query->timeout_ms;
    uint64_t end_ms = clock_ms() + (ms ? ms : QUERY_TIMEOUT_MS);

    while (!nbd_aio_is_negotiating(a->nbd)) {
        bool failed = nbd_poll(a->nbd, POLL_MS) < 0 && nbd_get_errno() != EINTR;
        uint64_t now_ms = clock_ms();

        a->paused |= now_ms > a->polled_ms + PAUSE_MS;
        a->polled_ms = now_ms;
        if (failed)
            return fail(a, nbd_get_error());
        if (!nbd_aio_is_negotiating(a->nbd) &&
            (now_ms >= end_ms || a->query->answered))
            return fail(a, "timed out");
    }
    return 0;
}

/* libnbd compares the certificate with the address only if it connects
 * itself (1.14 lib/crypto.c, h->hostname). */
static int
open_connection(struct attempt *a)
{
    char port[8];

    snprintf(port, sizeof port, "%u", a->query->host->port);
    a->polled_ms = clock_ms();
    a->nbd = nbd_create();
    if (!a->nbd || nbd_set_opt_mode(a->nbd, true) < 0 ||
        nbd_set_full_info(a->nbd, true) < 0 ||
        nbd_set_tls(a->nbd, LIBNBD_TLS_REQUIRE) < 0 ||
        nbd_set_tls_verify_peer(a->nbd, true) < 0 ||
        nbd_set_tls_certificates(a->nbd, a->tls_dir) < 0 ||
        nbd_aio_connect_tcp(a->nbd, a->address, port) < 0)
        return fail(a, nbd_get_error());
    if (wait_for_turn(a) < 0)
        return -1;
    return nbd_get_tls_negotiated(a->nbd) == 1 ? 0 : fail(a, "no TLS");
}

static int
info_done(void *opaque, int *error) /* NOLINT: libnbd's signature */
{
    struct attempt *a = opaque;

    a->refused = *error != 0;
    return 1;
}

/* libnbd sends the five fields of the option one by one.  The cork makes one packet
 * of them. */
static int
send_info(struct attempt *a)
{
    const nbd_completion_callback done = {.callback = info_done,
                                          .user_data = a};
    int fd = nbd_aio_get_fd(a->nbd), err;

    setsockopt(fd, IPPROTO_TCP, TCP_CORK, &(int){1}, sizeof(int));
    err = nbd_aio_opt_info(a->nbd, done);
    /* libnbd has closed the socket if the connection has failed. */
    if (err == 0 && !nbd_aio_is_dead(a->nbd) && !nbd_aio_is_closed(a->nbd))
        setsockopt(fd, IPPROTO_TCP, TCP_CORK, &(int){0}, sizeof(int));
    return err;
}

/* returns: the description, or null; NULL after a failure */
static json_t *
ask_info(struct attempt *a, const struct export_name *name)
{
    char text[EXPORT_NAME_MAX + 1], *description;
    json_t *answer;

    export_name_format(name, text);
    if (nbd_set_export_name(a->nbd, text) < 0 || send_info(a) < 0) {
        fail(a, nbd_get_error());
        return NULL;
    }
    if (wait_for_turn(a) < 0)
        return NULL;
    if (a->refused)
        return json_null();
    description = nbd_get_export_description(a->nbd);
    answer = json_string(description);
    free(description);
    if (!answer)
        fail(a, "the server is not a detour-proxy");
    return answer;
}

static void *
run(void *opaque)
{
    struct attempt *a = opaque;
    json_auto_t *texts = json_array();
    int err = open_connection(a);

    for (size_t i = 0; !err && i < a->query->nnames; i++)
        err = json_array_append_new(texts, ask_info(a, &a->query->names[i]));
    if (err) {
        a->failed_ms = clock_ms();
    } else {
        a->texts = json_incref(texts);
        a->query->answered = true;
        /* A proxy logs a connection that closes without it. */
        if (nbd_aio_opt_abort(a->nbd) == 0)
            nbd_poll(a->nbd, POLL_MS);
    }
    nbd_close(a->nbd);
    return NULL;
}

/* Without a readable CA file libnbd trusts any server (1.14 lib/crypto.c,
 * set_up_system_CA), and it ignores a CRL that it cannot read. */
static struct tlsdir *
make_tls_dir(const struct config *c, char *error, size_t room)
{
    const struct tlsdir_files files = {c->ca, c->cert, c->key, c->crl, c};
    const char *paths[] = {c->ca, c->cert, c->key, c->crl};
    GUARDED_COPY(copy);
    struct tlsdir *d;

    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        if (paths[i] && !guarded_path(paths[i], &copy)) {
            snprintf(error, room, "this host cannot read %s: %s",
                     config_secret_shown_path(paths[i]), strerror(errno));
            return NULL;
        }
    }
    d = tlsdir_create(access(c->rundir, W_OK) == 0 ? c->rundir : P_tmpdir,
                      &files);
    if (!d)
        snprintf(error, room, "this host cannot create a TLS directory: %s",
                 strerror(errno));
    return d;
}

static void
collect(struct attempt *a)
{
    struct query *q = a->query;

    if (a->started)
        pthread_join(a->thread, NULL);
    else
        fail(a, "out of threads or memory");
    if (!q->texts)
        q->texts = json_incref(a->texts);
    if (!q->error[0] || a->failure > q->failure)
        memcpy(q->error, a->error, sizeof q->error);
    if (!q->failed_ms || a->failed_ms < q->failed_ms)
        q->failed_ms = a->failed_ms;
    q->failure = MAX(q->failure, a->failure);
    json_decref(a->texts);
}

void
query_ask(const struct config *c, struct query *queries, size_t n)
{
    char error[300] = "out of memory";
    struct attempt *attempts =
        n ? calloc(n * CONFIG_ADDRESSES_MAX, sizeof *attempts) : NULL;
    struct tlsdir *tls = attempts ? make_tls_dir(c, error, sizeof error) : NULL;
    size_t used = 0;

    json_object_seed(0);
    for (size_t i = 0; tls && i < n; i++) {
        for (size_t k = 0; k < queries[i].host->naddresses; k++) {
            struct attempt *a = &attempts[used++];

            a->query = &queries[i];
            a->address = queries[i].host->addresses[k];
            a->tls_dir = tlsdir_path(tls);
            a->started = thread_start(&a->thread, run, a) == 0;
        }
    }
    for (size_t i = 0; i < used; i++)
        collect(&attempts[i]);
    for (size_t i = 0; !tls && i < n; i++) {
        memcpy(queries[i].error, error, sizeof error);
        queries[i].failure = QUERY_NOT_ASKED;
    }
    tlsdir_destroy(tls);
    free(attempts);
}

json_t *
query_json(const struct query *q, size_t i)
{
    const char *text = json_string_value(json_array_get(q->texts, i));

    return text ? json_loads(text, 0, NULL) : NULL;
}
