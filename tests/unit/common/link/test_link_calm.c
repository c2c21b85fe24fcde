/* SPDX-License-Identifier: BSD-3-Clause */
/* What standby links cost while nothing is wrong: questions and threads. */
#include <dirent.h>

#include "common/timers.h"
#include "tests/unit/common/link/link_fixture.h"
#include "tests/unit/moved_clock.h"

#define INTERVAL_MS 1000

/* Moves the clock, and waits for the question that is due by then. */
static void
expect_info_after(struct fixture *f, unsigned ms)
{
    uint64_t before = status_of(f->link).info_ms;

    moved_ms += ms;
    eventually(status_of(f->link).info_ms > before);
}

/* Leaves a calm link that has not asked for three intervals. */
static void
rest(struct fixture *f)
{
    unsigned infos;

    f->opt.standby_interval_ms = INTERVAL_MS;
    f->link = link_at(&f->opt);
    link_set_calm(f->link, true);
    eventually(status_of(f->link).would_serve);
    expect_info_after(f, INTERVAL_MS);
    expect_info_after(f, TIMERS_CALM_MS);
    infos = f->peer->infos;
    moved_ms += 2 * INTERVAL_MS;
    time_passes(INTERVAL_MS / 2);
    assert_int_equal(f->peer->infos, infos);
}

static void
test_link_calm_asks_less_often(void **state)
{
    struct fixture *f = *state;

    rest(f);
    expect_info_after(f, TIMERS_CALM_FACTOR * INTERVAL_MS);
}

static void
test_link_calm_ends_with_a_question(void **state)
{
    struct fixture *f = *state;
    uint64_t before;

    rest(f);
    before = status_of(f->link).info_ms;
    link_set_calm(f->link, false);
    eventually(status_of(f->link).info_ms > before);
    assert_true(status_of(f->link).info_ms <
                before + (uint64_t)TIMERS_CALM_FACTOR * INTERVAL_MS);
}

static void
test_link_calm_sends_no_go_to_a_proxy_that_hung_meanwhile(void **state)
{
    struct fixture *f = *state;

    f->opt.link_timeout_ms = 2000;
    rest(f);
    f->peer->on_info = PEER_SILENT;
    assert_int_equal(link_go(f->link, "disk", CLOCK_NEVER), -ENOTCONN);
    assert_int_equal(f->peer->gos, 0);
}

static unsigned
link_threads(void)
{
    DIR *tasks = opendir("/proc/self/task");
    const struct dirent *e;
    unsigned n = 0;

    assert_non_null(tasks);
    while (tasks && (e = readdir(tasks))) {
        char path[300], name[5] = "";
        FILE *comm;

        snprintf(path, sizeof path, "/proc/self/task/%s/comm", e->d_name);
        comm = fopen(path, "re");
        if (!comm)
            continue;
        n += fgets(name, sizeof name, comm) && strcmp(name, "link") == 0;
        fclose(comm);
    }
    if (tasks)
        closedir(tasks);
    return n;
}

static void
test_link_only_a_live_one_has_a_thread_of_its_own(void **state)
{
    struct fixture *f = *state;
    struct link *others[3];

    f->link = live_link(&f->opt);
    for (size_t i = 0; i < 3; i++)
        others[i] = link_create(&f->opt);
    eventually(link_threads() == 2);
    for (size_t i = 0; i < 3; i++)
        link_destroy(others[i]);
    eventually(link_threads() == 1);
}

int
main(void)
{
#define T(test) cmocka_unit_test_setup_teardown(test, setup, teardown)
    const struct CMUnitTest tests[] = {
        T(test_link_calm_asks_less_often),
        T(test_link_calm_ends_with_a_question),
        T(test_link_calm_sends_no_go_to_a_proxy_that_hung_meanwhile),
        T(test_link_only_a_live_one_has_a_thread_of_its_own),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
