/* SPDX-License-Identifier: BSD-3-Clause */
/* Links without TLS: how a network that is lost is noticed. */
#include <sched.h>
#include <sys/ioctl.h>

#include "common/link/link_impl.h"
#include "tests/unit/common/link/link_fixture.h"
#include "tests/unit/skip.h"

static int
socket_option(int fd, int level, int name)
{
    int value = -1;
    socklen_t len = sizeof value;

    assert_int_equal(getsockopt(fd, level, name, &value, &len), 0);
    return value;
}

static void
test_link_socket_is_tuned(void **state)
{
    struct fixture *f = *state;
    int fd;

    f->opt.link_timeout_ms = 4321;
    f->link = link_at(&f->opt);
    eventually(state_of(f->link) == LINK_PARKED);
    fd = our_socket_to(f->peer->port);
    assert_int_not_equal(fd, -1);
    assert_int_equal(socket_option(fd, IPPROTO_TCP, TCP_USER_TIMEOUT), 4321);
    assert_int_equal(socket_option(fd, IPPROTO_TCP, TCP_NODELAY), 1);
    assert_int_equal(socket_option(fd, SOL_SOCKET, SO_KEEPALIVE), 1);
    assert_int_equal(socket_option(fd, IPPROTO_TCP, TCP_KEEPIDLE), 1);
    assert_int_equal(socket_option(fd, IPPROTO_TCP, TCP_KEEPINTVL), 1);
}

/* Everything to the peer is dropped from now on, before it leaves the host
 * ("output") or later ("input"); only in a network of our own, which main
 * made. */
static bool own_network;

static void
swallow(uint16_t port, const char *hook)
{
    char command[256];

    snprintf(command, sizeof command,
             "nft 'add table inet %s; add chain inet %s c {type filter hook "
             "%s priority 0;}; flush chain inet %s c; add rule inet %s c "
             "tcp dport %u drop; add rule inet %s c tcp sport %u drop'",
             hook, hook, hook, hook, hook, port, hook, port);
    assert_int_equal(system(command), 0);
}

static void
lose_network_under_a_write(struct fixture *f, const char *hook)
{
    struct job j;
    uint64_t start_ms;

    if (!own_network)
        skip_because("needs network and mount namespaces");
    f->opt.link_timeout_ms = 1000;
    f->link = live_link(&f->opt);
    start_ms = clock_ms();
    swallow(f->peer->port, hook);
    job_start(&j, f->link, LUN_WRITE, 0, 4096);
    job_end(&j);
    assert_int_equal(j.result, -ENOTCONN);
    assert_true(j.sent);
    assert_true(clock_ms() - start_ms >= 900);
    assert_true(clock_ms() - start_ms < 4000);
    eventually(state_of(f->link) == LINK_DEAD);
    assert_string_equal(status_of(f->link).error, "Connection timed out");
}

static void
test_link_network_lost_ends_commands_after_link_timeout(void **state)
{
    lose_network_under_a_write(*state, "input");
}

static void
test_link_way_out_lost_ends_commands_after_link_timeout(void **state)
{
    lose_network_under_a_write(*state, "output");
}

/* As a proxy whose writes are slow, and that holds as many as it may. */
static void
test_link_peer_that_reads_nothing_is_not_lost(void **state)
{
    struct fixture *f = *state;
    struct job jobs[16]; /* more than the sockets hold */
    uint64_t start_ms;

    f->opt.link_timeout_ms = 1000;
    f->link = live_link(&f->opt);
    f->peer->on_command = PEER_DEAF;
    for (size_t i = 0; i < 16; i++)
        job_start(&jobs[i], f->link, LUN_WRITE, 0, sizeof f->peer->store);
    for (start_ms = clock_ms(); clock_ms() < start_ms + 3000; usleep(10000))
        assert_int_equal(state_of(f->link), LINK_LIVE);
    f->peer->on_command = PEER_ANSWERS;
    for (size_t i = 0; i < 16; i++) {
        job_end(&jobs[i]);
        assert_int_equal(jobs[i].result, 0);
    }
}

static struct tcp_info
tcp_info_of(const struct fixture *f)
{
    struct tcp_info info;
    socklen_t len = sizeof info;

    assert_int_equal(getsockopt(our_socket_to(f->peer->port), IPPROTO_TCP,
                                TCP_INFO, &info, &len),
                     0);
    return info;
}

/* A host does not answer the second probe of a closed window, 400 ms after the
 * first (net.ipv4.tcp_invalid_ratelimit), and here the answer to the third
 * takes longer than between two looks. */
static void
test_link_late_answer_to_a_probe_is_not_lost(void **state)
{
    struct fixture *f = *state;
    struct job jobs[16];
    uint64_t start_ms;

    if (!own_network)
        skip_because("needs network and mount namespaces");
    f->opt.link_timeout_ms = 1000;
    f->link = live_link(&f->opt);
    f->peer->on_command = PEER_DEAF;
    for (size_t i = 0; i < 16; i++)
        job_start(&jobs[i], f->link, LUN_WRITE, 0, sizeof f->peer->store);
    /* A busy machine can make the test miss the second probe. */
    eventually(tcp_info_of(f).tcpi_probes == 1 ||
               tcp_info_of(f).tcpi_backoff > 2);
    if (tcp_info_of(f).tcpi_backoff <= 2) {
        swallow(f->peer->port, "input");
        eventually(tcp_info_of(f).tcpi_probes >= 2);
    } else {
        print_message("# the second probe was missed\n");
    }
    for (start_ms = clock_ms(); clock_ms() < start_ms + 500; usleep(10000))
        assert_int_equal(state_of(f->link), LINK_LIVE);
    assert_int_equal(system("nft flush ruleset"), 0);
    f->peer->on_command = PEER_ANSWERS;
    for (size_t i = 0; i < 16; i++) {
        job_end(&jobs[i]);
        assert_int_equal(jobs[i].result, 0);
    }
}

static void
test_link_network_lost_idle_link_dies_of_keepalive(void **state)
{
    struct fixture *f = *state;

    if (!own_network)
        skip_because("needs network and mount namespaces");
    f->opt.link_timeout_ms = 1000;
    f->link = live_link(&f->opt);
    swallow(f->peer->port, "input");
    eventually(state_of(f->link) == LINK_DEAD);
    assert_string_equal(status_of(f->link).error, "Connection timed out");
}

static void
test_link_network_lost_destroy_is_quick(void **state)
{
    struct fixture *f = *state;
    if (!own_network)
        skip_because("needs network and mount namespaces");
    f->link = live_link(&f->opt);
    swallow(f->peer->port, "input");
    destroy_in_time(f);
    f->peer->on_connect = PEER_SILENT;
    f->link = link_at(&f->opt); /* its SYN is swallowed too */
    destroy_in_time(f);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        LINK_TEST(test_link_socket_is_tuned),
        LINK_TEST(test_link_network_lost_ends_commands_after_link_timeout),
        LINK_TEST(test_link_way_out_lost_ends_commands_after_link_timeout),
        LINK_TEST(test_link_peer_that_reads_nothing_is_not_lost),
        LINK_TEST(test_link_late_answer_to_a_probe_is_not_lost),
        LINK_TEST(test_link_network_lost_idle_link_dies_of_keepalive),
        LINK_TEST(test_link_network_lost_destroy_is_quick),
    };

    own_network = enter_own_network();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
