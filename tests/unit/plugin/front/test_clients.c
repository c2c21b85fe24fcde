/* SPDX-License-Identifier: BSD-3-Clause */
/* Who hears of a failed flush, when another LUN takes the place of the one that
 * it was about. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>
#include <cmocka.h>

#include "plugin/front/clients.h"

/* What a flush of c that went well is answered. */
#define NOWHERE "/dev/null/flushes" /* can be neither read nor written */

static int
flush(struct flushes *f, struct flush_client *c)
{
    struct flush x;

    flushes_begin(f, &x, c);
    return flushes_end(f, &x, true);
}

static void
test_clients_hear_of_a_failure_once_across_luns(void **state)
{
    struct flush_client *older, *newer, *late;
    struct flushes before, after;

    (void)state;
    flushes_init(&before, "vm");
    flushes_init(&after, "vm");
    clients_init(&before, NOWHERE);
    older = clients_join(getpid());
    late = clients_join(getpid());
    newer = clients_join(getpid());
    flushes_doubt(&before);
    flushes_judge(&before, -ENOSPC);
    assert_int_equal(flush(&before, older), -ENOSPC);
    assert_int_equal(flush(&before, newer), -ENOSPC);
    assert_int_equal(flush(&before, older), 0);
    assert_int_equal(flush(&before, newer), 0);

    clients_leave_lun();
    clients_join_lun(&after);
    assert_int_equal(flush(&after, older), 0);
    assert_int_equal(flush(&after, newer), 0);
    assert_int_equal(flush(&after, late), -EIO);
    assert_int_equal(flush(&after, late), 0);

    clients_leave(older);
    clients_leave(late);
    clients_leave(newer);
    clients_fini();
    flushes_fini(&after);
    flushes_fini(&before);
}

static void
test_clients_second_connection_leaves_no_debt(void **state)
{
    struct flush_client *vm, *next;
    struct flushes f;

    (void)state;
    flushes_init(&f, "vm");
    clients_init(&f, NOWHERE);
    vm = clients_join(getpid());
    flushes_doubt(&f);
    flushes_judge(&f, -EIO);
    assert_int_equal(flush(&f, vm), -EIO);
    clients_leave(clients_join(getpid()));
    assert_int_equal(flush(&f, vm), 0);
    clients_leave(vm);

    next = clients_join(getpid());
    assert_int_equal(flush(&f, next), 0);
    clients_leave(next);
    clients_fini();
    flushes_fini(&f);
}

/* A VM reconnects while the failure of another one's flush is being judged.
 * returns: the result of its next flush */
static int
reconnect_around(int verdict, bool back_first)
{
    struct flush_client *vm;
    struct flushes f;
    int e;

    flushes_init(&f, "vm");
    clients_init(&f, NOWHERE);
    vm = clients_join(getpid());
    flushes_doubt(&f);
    clients_leave(vm);
    clients_leave(clients_join(INT32_MAX)); /* others come and go */
    vm = back_first ? clients_join(getpid()) : NULL;
    flushes_judge(&f, verdict);
    if (!vm)
        vm = clients_join(getpid());
    e = flush(&f, vm);
    assert_int_equal(flush(&f, vm), 0);
    clients_leave(vm);
    clients_fini();
    flushes_fini(&f);
    return e;
}

static void
test_clients_that_leave_during_a_doubt_hear_its_verdict(void **state)
{
    (void)state;
    assert_int_equal(reconnect_around(-EIO, false), -EIO);
    assert_int_equal(reconnect_around(-EIO, true), -EIO);
    assert_int_equal(reconnect_around(0, false), 0);
    assert_int_equal(reconnect_around(0, true), 0);
}

/* Nothing tells which of the process's two disks has reconnected. */
static void
test_clients_doubt_hides_no_debt_of_another_connection(void **state)
{
    struct flush_client *owed, *other;
    struct flushes f;

    (void)state;
    flushes_init(&f, "vm");
    clients_init(&f, NOWHERE);
    owed = clients_join(getpid());
    flushes_lose(&f, -EIO);
    other = clients_join(getpid());
    assert_int_equal(flush(&f, other), -EIO);
    assert_int_equal(flush(&f, other), 0);
    flushes_doubt(&f);
    clients_leave(other);
    other = clients_join(getpid());
    flushes_judge(&f, 0);
    assert_int_equal(flush(&f, other), -EIO);
    clients_leave(other);
    clients_leave(owed);
    clients_fini();
    flushes_fini(&f);
}

/* A peer's answer to the last flush of a failback belongs to no request. */
static void
test_clients_verdict_is_saved_for_a_successor_at_once(void **state)
{
    const char *tmp = getenv("TMPDIR");
    char path[4096];
    struct flush_client *vm;
    struct flushes f;

    (void)state;
    snprintf(path, sizeof path, "%s/flushes-%d", tmp ? tmp : P_tmpdir,
             (int)getpid());
    flushes_init(&f, "vm");
    clients_init(&f, path);
    vm = clients_join(getpid());
    flushes_doubt(&f);
    flushes_judge(&f, 0);
    assert_int_equal(access(path, F_OK), -1);
    flushes_doubt(&f);
    flushes_judge(&f, -EIO);
    clients_leave(vm);
    clients_fini();
    flushes_fini(&f);

    flushes_init(&f, "vm");
    clients_init(&f, path);
    assert_int_equal(unlink(path), 0);
    vm = clients_join(getpid());
    assert_int_equal(flush(&f, vm), -EIO);
    assert_int_equal(flush(&f, vm), 0);
    clients_leave(vm);
    clients_fini();
    flushes_fini(&f);
}

/* nbd-client exits, and leaves its connection to the kernel. */
static void
test_clients_are_counted_whether_their_process_lives_or_not(void **state)
{
    struct flush_client *dead, *living;
    struct flushes f;
    bool alive;

    (void)state;
    flushes_init(&f, "vm");
    clients_init(&f, NOWHERE);
    dead = clients_join(INT32_MAX); /* above any pid_max */
    assert_int_equal(clients_count(&alive), 1);
    assert_false(alive);
    living = clients_join(getpid());
    assert_int_equal(clients_count(&alive), 2);
    assert_true(alive);
    flushes_lose(&f, -EIO); /* so it is remembered after it has left */
    clients_leave(living);
    assert_int_equal(clients_count(&alive), 1);
    assert_false(alive);
    clients_leave(dead);
    assert_int_equal(clients_count(&alive), 0);
    clients_fini();
    flushes_fini(&f);
}

/* Another VM is back first after a restart, and its flush fails. */
static void
test_clients_of_the_predecessor_hear_what_they_missed(void **state)
{
    const char *tmp = getenv("TMPDIR");
    struct flush_client *slow, *slower, *quick, *stranger;
    struct flushes before, after;
    char path[256], list[300];

    (void)state;
    snprintf(path, sizeof path, "%s/missed.%d", tmp ? tmp : "/tmp", getpid());
    snprintf(list, sizeof list, "%s-clients", path);
    flushes_init(&before, "vm");
    clients_init(&before, path);
    slow = clients_join(getpid());
    slower = clients_join(getpid());
    clients_leave(clients_join(getppid())); /* for good */
    clients_hand_over();
    clients_leave(slow);
    clients_leave(slower);
    clients_fini();

    flushes_init(&after, "vm");
    clients_init(&after, path);
    quick = clients_join(INT32_MAX);
    flushes_doubt(&after);
    flushes_judge(&after, -EIO);
    assert_int_equal(flush(&after, quick), -EIO);
    slow = clients_join(getpid());
    stranger = clients_join(getppid());
    assert_int_equal(flush(&after, slow), -EIO);
    assert_int_equal(flush(&after, slow), 0);
    assert_int_equal(flush(&after, stranger), 0);
    slower = clients_join(getpid()); /* another disk of that VM */
    assert_int_equal(flush(&after, slower), -EIO);
    assert_int_equal(flush(&after, slower), 0);

    clients_leave(quick);
    clients_leave(slow);
    clients_leave(slower);
    clients_leave(stranger);
    clients_fini();
    flushes_fini(&after);
    flushes_fini(&before);
    unlink(path);
    assert_int_equal(access(list, F_OK), -1);
}

static struct flush_client *
first_vm(struct flushes *f, char *path, size_t size, const char *name)
{
    const char *tmp = getenv("TMPDIR");

    snprintf(path, size, "%s/%s.%d", tmp ? tmp : "/tmp", name, getpid());
    flushes_init(f, "vm");
    clients_init(f, path);
    return clients_join(getpid());
}

/* The flush with which a plugin leaves its peer comes after the VM has gone. */
static void
test_clients_hear_of_a_failure_during_the_hand_over(void **state)
{
    struct flushes before, after;
    struct flush_client *vm;
    char path[256];

    (void)state;
    vm = first_vm(&before, path, sizeof path, "last");
    clients_hand_over();
    clients_leave(vm);
    flushes_lose(&before, -EIO);
    clients_fini();

    flushes_init(&after, "vm");
    clients_init(&after, path);
    vm = clients_join(getpid());
    assert_int_equal(flush(&after, vm), -EIO);
    assert_int_equal(flush(&after, vm), 0);

    clients_leave(vm);
    clients_fini();
    flushes_fini(&after);
    flushes_fini(&before);
    unlink(path);
}

/* The connection broke before the error arrived, so the VM sends the flush again. */
static void
test_clients_lost_error_is_repeated_during_the_hand_over(void **state)
{
    struct flush_client *vm;
    struct flushes f;
    char path[256];

    (void)state;
    vm = first_vm(&f, path, sizeof path, "again");
    flushes_lose(&f, -EIO);
    assert_int_equal(flush(&f, vm), -EIO);
    clients_hand_over();
    clients_leave(vm);

    vm = clients_join(getpid());
    assert_int_equal(flush(&f, vm), -EIO);
    assert_int_equal(flush(&f, vm), 0);

    clients_leave(vm);
    clients_fini();
    flushes_fini(&f);
    unlink(path);
}

static void
test_clients_hear_of_a_failure_whose_file_is_unreadable(void **state)
{
    struct flushes before, after;
    struct flush_client *vm;
    char path[256];

    (void)state;
    vm = first_vm(&before, path, sizeof path, "unreadable");
    clients_hand_over();
    clients_leave(vm);
    clients_fini();
    assert_int_equal(symlink("nowhere", path), 0);

    vm = first_vm(&after, path, sizeof path, "unreadable");
    assert_int_equal(flush(&after, vm), -EIO);
    assert_int_equal(flush(&after, vm), 0);

    clients_leave(vm);
    clients_fini();
    flushes_fini(&after);
    flushes_fini(&before);
    unlink(path);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_clients_hear_of_a_failure_once_across_luns),
        cmocka_unit_test(test_clients_of_the_predecessor_hear_what_they_missed),
        cmocka_unit_test(test_clients_hear_of_a_failure_during_the_hand_over),
        cmocka_unit_test(
            test_clients_lost_error_is_repeated_during_the_hand_over),
        cmocka_unit_test(test_clients_second_connection_leaves_no_debt),
        cmocka_unit_test(test_clients_verdict_is_saved_for_a_successor_at_once),
        cmocka_unit_test(
            test_clients_that_leave_during_a_doubt_hear_its_verdict),
        cmocka_unit_test(
            test_clients_doubt_hides_no_debt_of_another_connection),
        cmocka_unit_test(
            test_clients_are_counted_whether_their_process_lives_or_not),
        cmocka_unit_test(
            test_clients_hear_of_a_failure_whose_file_is_unreadable),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
