/* SPDX-License-Identifier: BSD-3-Clause */
/* Who may begin a handshake: strangers cannot keep the hosts out. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "proxy/conn.h"
#include "proxy/server.h"

static char *addresses_a[] = {"10.0.0.1", "fd00:0::1"};
static char *addresses_b[] = {"10.0.0.2"};
static struct config_host hosts[] = {
    {.name = "a", .number = 1, .addresses = addresses_a, .naddresses = 2},
    {.name = "b", .number = 2, .addresses = addresses_b, .naddresses = 1},
};
static const struct config config = {
    .hosts = hosts, .nhosts = 2, .self = &hosts[0]};

static int
setup(void **state)
{
    struct server *s = calloc(1, sizeof *s);

    if (!s)
        return -1;
    s->config = &config;
    s->max_conns = SERVER_CONNS_MAX;
    pthread_mutex_init(&s->lock, NULL);
    pthread_cond_init(&s->gone, NULL);
    *state = s;
    return 0;
}

static int
teardown(void **state)
{
    struct server *s = *state;

    while (s->conns) {
        struct conn *c = s->conns;

        server_remove(s, c);
        free(c);
    }
    pthread_cond_destroy(&s->gone);
    pthread_mutex_destroy(&s->lock);
    free(s);
    return 0;
}

/* Why a connection from ip is refused; NULL: it was let in. */
static const char *
come(struct server *s, const char *ip)
{
    struct conn *c = calloc(1, sizeof *c);
    const char *why;

    assert_non_null(c);
    snprintf(c->ip, sizeof c->ip, "%s", ip);
    why = server_add(s, c);
    if (why)
        free(c);
    return why;
}

/* From n addresses, until one of them is refused; returns how many came. */
static unsigned
crowd(struct server *s, unsigned n, const char **why)
{
    char ip[64];
    unsigned i = 0;

    do
        snprintf(ip, sizeof ip, "10.9.0.%u", i % n);
    while (!(*why = come(s, ip)) && ++i < SERVER_CONNS_MAX);
    return i;
}

static void
test_server_strangers_leave_room_for_hosts(void **state)
{
    struct server *s = *state;
    const char *why;

    assert_int_equal(crowd(s, 3, &why), SERVER_STRANGERS_MAX / 2);
    assert_non_null(strstr(why, "of no configured host"));
    for (unsigned i = 0; i < SERVER_STRANGERS_MAX / 2; i++)
        assert_null(come(s, i % 2 ? "10.0.0.2" : "fd00::1"));
    assert_string_equal(come(s, "10.0.0.2"),
                        "too many connections in their handshake");
}

static void
test_server_one_address_has_its_limit(void **state)
{
    struct server *s = *state;

    for (unsigned i = 0; i < SERVER_STRANGERS_ADDRESS_MAX; i++)
        assert_null(come(s, "10.0.0.2"));
    assert_non_null(strstr(come(s, "10.0.0.2"), "from this address"));
    assert_null(come(s, "10.0.0.1"));
}

static void
test_server_few_descriptors_are_not_for_strangers_alone(void **state)
{
    struct server *s = *state;
    const char *why;

    s->max_conns = 32;
    assert_int_equal(crowd(s, 3, &why), 8);
    for (unsigned i = 0; i < 8; i++)
        assert_null(come(s, "10.0.0.2"));
    assert_non_null(come(s, "10.0.0.2"));
    /* Known by certificate they count no more. */
    for (struct conn *c = s->conns; c; c = c->next)
        if (c->from_host)
            c->peer = &hosts[1];
    assert_null(come(s, "10.0.0.2"));
    assert_non_null(come(s, "10.9.0.1"));
}

static void
test_server_is_full_at_its_limit(void **state)
{
    struct server *s = *state;

    s->max_conns = 4;
    assert_null(come(s, "10.0.0.2"));
    assert_null(come(s, "10.0.0.1"));
    for (struct conn *c = s->conns; c; c = c->next)
        c->peer = &hosts[1];
    assert_null(come(s, "10.0.0.2"));
    assert_null(come(s, "10.0.0.1"));
    assert_string_equal(come(s, "10.0.0.2"), "too many connections");
}

static X509 *revoked;
static unsigned verified;

int __wrap_tls_reload(struct tls *t, char *err, size_t errlen);
bool __wrap_certs_log(const struct config *c);
int __wrap_tls_check_again(struct tls *t, X509 *cert, STACK_OF(X509) * chain,
                           char *err, size_t errlen);

int
__wrap_tls_reload(struct tls *t, char *err, size_t errlen)
{
    (void)t, (void)err, (void)errlen;
    return 0;
}

bool
__wrap_certs_log(const struct config *c)
{
    return c != NULL;
}

int
__wrap_tls_check_again(struct tls *t, X509 *cert, STACK_OF(X509) * chain,
                       char *err, size_t errlen)
{
    (void)t;
    verified++;
    snprintf(err, errlen, "revoked");
    return !X509_cmp(cert, revoked) || sk_X509_value(chain, 0) == revoked
               ? -EACCES
               : 0;
}

static X509 *
make_certificate(void)
{
    EVP_PKEY *key = EVP_PKEY_Q_keygen(NULL, NULL, "ED25519");
    X509 *x = X509_new();

    X509_gmtime_adj(X509_getm_notBefore(x), 0);
    X509_gmtime_adj(X509_getm_notAfter(x), 0);
    assert_true(X509_set_pubkey(x, key) && X509_sign(x, key, NULL));
    EVP_PKEY_free(key);
    return x;
}

static void
test_server_reload_verifies_equal_certificates_once(void **state)
{
    struct server *s = *state;
    X509 *good = make_certificate(), *bad = revoked = make_certificate();
    STACK_OF(X509) * chains[4] = {[2] = sk_X509_new_null(), sk_X509_new_null()};
    struct conn *conns[12];

    sk_X509_push(chains[2], good);
    sk_X509_push(chains[3], bad);
    for (size_t i = 0; i < 12; i++) {
        assert_null(come(s, "10.0.0.2"));
        conns[i] = s->conns;
        conns[i]->wake_fd = -1;
        conns[i]->peer = &hosts[1];
        conns[i]->cert = X509_dup(i % 4 == 1 ? bad : good);
        conns[i]->chain = chains[i % 4];
        assert_null(come(s, "10.9.0.1"));
    }
    server_reload(s);
    for (size_t i = 0; i < 12; i++) {
        assert_int_equal(conns[i]->order, i % 2 ? SESSION_FINISH : SESSION_RUN);
        X509_free(conns[i]->cert);
    }
    assert_int_equal(verified, 4);
    sk_X509_pop_free(chains[2], X509_free);
    sk_X509_pop_free(chains[3], X509_free);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int
main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_server_strangers_leave_room_for_hosts),
        TEST(test_server_one_address_has_its_limit),
        TEST(test_server_few_descriptors_are_not_for_strangers_alone),
        TEST(test_server_is_full_at_its_limit),
        TEST(test_server_reload_verifies_equal_certificates_once),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
