/* SPDX-License-Identifier: BSD-3-Clause */
/* The proxy's end of a TLS connection, with OpenSSL's own client at the other.
 */
#include <errno.h>
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>
#include <openssl/evp.h>
#include <openssl/x509.h>

#include "proxy/transmit/stream.h"

#define RECORD          16384
#define KEY_RECORDS_MAX 23726566 /* RFC 8446, 5.5 */

static struct {
    struct stream server;
    SSL *client;
    int fd;
    bool unsent;          /* what is written counts as sent */
    unsigned key_updates; /* that the client got */
} t;

int __wrap_SSL_write_ex(SSL *ssl, const void *buf, size_t n, size_t *put);
int __real_SSL_write_ex(SSL *ssl, const void *buf, size_t n, size_t *put);

int
__wrap_SSL_write_ex(SSL *ssl, const void *buf, size_t n, size_t *put)
{
    if (!t.unsent)
        return __real_SSL_write_ex(ssl, buf, n, put);
    *put = n;
    return 1;
}

static void
count(int written, int version, int type, const void *buf, size_t len, SSL *ssl,
      void *opaque)
{
    (void)version;
    (void)ssl;
    (void)opaque;
    if (!written && type == SSL3_RT_HANDSHAKE && len > 0 &&
        *(const uint8_t *)buf == SSL3_MT_KEY_UPDATE)
        t.key_updates++;
}

/* A context with a certificate that nobody asks for the issuer of. */
static SSL_CTX *
server_context(void)
{
    SSL_CTX *ctx = SSL_CTX_new(TLS_server_method());
    EVP_PKEY *key = EVP_EC_gen("P-256");
    X509 *cert = X509_new();

    assert_true(ctx && key && cert);
    X509_gmtime_adj(X509_getm_notBefore(cert), 0);
    X509_gmtime_adj(X509_getm_notAfter(cert), 3600);
    X509_set_pubkey(cert, key);
    assert_true(X509_sign(cert, key, EVP_sha256()) > 0);
    assert_int_equal(SSL_CTX_use_certificate(ctx, cert), 1);
    assert_int_equal(SSL_CTX_use_PrivateKey(ctx, key), 1);
    SSL_CTX_set_num_tickets(ctx, 0);
    X509_free(cert);
    EVP_PKEY_free(key);
    return ctx;
}

static int
setup(void **state)
{
    SSL_CTX *server = server_context(), *client;
    int fds[2], shaken = 0;

    (void)state;
    memset(&t, 0, sizeof t);
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds),
                     0);
    stream_init_take_fd(&t.server, fds[0]);
    assert_int_equal(stream_secure(&t.server, server), 0);
    client = SSL_CTX_new(TLS_client_method());
    t.client = SSL_new(client);
    t.fd = fds[1];
    SSL_set_fd(t.client, fds[1]);
    SSL_set_msg_callback(t.client, count);
    for (unsigned i = 0; i < 10 && shaken != 1; i++) {
        shaken = SSL_connect(t.client);
        stream_handshake(&t.server);
    }
    assert_int_equal(shaken, 1);
    SSL_CTX_free(client);
    SSL_CTX_free(server);
    return 0;
}

static int
teardown(void **state)
{
    (void)state;
    SSL_free(t.client);
    close(t.fd);
    stream_fini(&t.server, false);
    return 0;
}

/* Does the client get what the server writes? */
static void
assert_arrives(const char *text)
{
    char got[64] = "";
    size_t n = strlen(text);

    assert_int_equal(stream_write(&t.server, text, n), n);
    assert_int_equal(stream_flush(&t.server), 0);
    assert_int_equal(SSL_read(t.client, got, sizeof got), n);
    assert_string_equal(got, text);
}

static void
test_stream_key_is_renewed_before_it_is_worn_out(void **state)
{
    static const uint8_t much[1000 * RECORD];

    (void)state;
    assert_arrives("before");
    t.unsent = true;
    for (unsigned i = 0; i < KEY_RECORDS_MAX / 1000; i++)
        assert_int_equal(stream_write(&t.server, much, sizeof much),
                         sizeof much);
    t.unsent = false;
    assert_arrives("after");
    assert_true(t.key_updates > 0);
    assert_arrives("and on");
}

static void
test_stream_key_update_waits_for_a_full_socket(void **state)
{
    static uint8_t data[RECORD];
    size_t read;

    (void)state;
    do
        assert_int_equal(stream_write(&t.server, data, RECORD), RECORD);
    while (stream_flush(&t.server) == 0);
    t.server.records = KEY_RECORDS_MAX;
    assert_int_equal(stream_write(&t.server, data, 1), 1);
    assert_int_equal(stream_write(&t.server, data, 1), -EAGAIN);
    assert_int_equal(t.server.write_events, POLLOUT);
    for (int i = 0; i < 100; i++) {
        SSL_read_ex(t.client, data, RECORD, &read);
        stream_flush(&t.server);
    }
    assert_int_equal(t.key_updates, 1);
    assert_arrives("after");
}

/* Each -EAGAIN is followed by a call that offers one part more. */
static void
test_stream_parts_arrive_whole_through_a_full_socket(void **state)
{
    static const size_t sizes[] = {16, 4096, 28, RECORD, 16, 70000, 1, 300};
    static uint8_t out[2 << 20], in[sizeof out];
    size_t sent = 0, got = 0, full = 0;

    (void)state;
    SSL_set_mode(t.server.ssl, SSL_MODE_ENABLE_PARTIAL_WRITE |
                                   SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
    for (size_t i = 0; i < sizeof out; i++)
        out[i] = (uint8_t)(i % 251);
    for (size_t n = 1; got < sizeof out;) {
        struct iovec parts[64];
        size_t used = 0, read;
        ssize_t rc;

        for (size_t at = sent; used < n && at < sizeof out; used++) {
            size_t len = MIN(sizes[(sent + used) % 8], sizeof out - at);

            parts[used] = (struct iovec){out + at, len};
            at += len;
        }
        rc = used ? stream_writev(&t.server, parts, used)
                  : stream_flush(&t.server);
        assert_true(rc >= 0 || rc == -EAGAIN);
        sent += rc > 0 ? (size_t)rc : 0;
        full += rc == -EAGAIN;
        n = rc == -EAGAIN ? MIN(n + 1, 64) : 1 + sent % 5;
        while (rc <= 0 && got < sizeof in &&
               SSL_read_ex(t.client, in + got, sizeof in - got, &read) == 1)
            got += read;
    }
    assert_true(full > 0);
    assert_memory_equal(in, out, sizeof out);
}

static void
test_stream_records_that_left_the_socket_are_pending(void **)
{
    struct pollfd fd = {.fd = t.server.fd, .events = POLLIN};
    char got[8];

    assert_int_equal(SSL_write(t.client, "one", 3), 3);
    assert_int_equal(SSL_write(t.client, "four", 4), 4);
    assert_int_equal(stream_read(&t.server, got, sizeof got), 3);
    assert_int_equal(poll(&fd, 1, 0), 0);
    assert_true(stream_pending(&t.server));
    assert_int_equal(stream_read(&t.server, got, sizeof got), 4);
    assert_false(stream_pending(&t.server));
    assert_int_equal(stream_read(&t.server, got, sizeof got), -EAGAIN);
    shutdown(t.fd, SHUT_WR);
    assert_int_equal(stream_read(&t.server, got, sizeof got), -ECONNRESET);
    assert_string_equal(t.server.error, "closed without a TLS shutdown");
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(
            test_stream_key_is_renewed_before_it_is_worn_out, setup, teardown),
        cmocka_unit_test_setup_teardown(
            test_stream_key_update_waits_for_a_full_socket, setup, teardown),
        cmocka_unit_test_setup_teardown(
            test_stream_parts_arrive_whole_through_a_full_socket, setup,
            teardown),
        cmocka_unit_test_setup_teardown(
            test_stream_records_that_left_the_socket_are_pending, setup,
            teardown),
    };

    return cmocka_run_group_tests_name("stream", tests, NULL, NULL);
}
