/* SPDX-License-Identifier: BSD-3-Clause */
/* Block status requests: in order, one at a time, and never an error. */
#include <errno.h>
#include <semaphore.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/nbd/nbd.h"
#include "common/nbd/status.h"
#include "tests/unit/eventually.h"

#define JOBS 3

static sem_t may_answer, woken;
static atomic_uint asked;
static atomic_int finder; /* the thread of the last call */

/* The second block cannot be told; the others are holes. */
static int
find(void *opaque, uint64_t offset, uint64_t count, struct lun_extent *extents,
     size_t max)
{
    (void)opaque;
    (void)max;
    asked++;
    finder = gettid();
    sem_wait(&may_answer);
    extents[0] = (struct lun_extent){.count = count, .hole = true};
    return offset == 512 ? -ETIMEDOUT : 1;
}

static constexpr uint64_t KNOWN =
    1 << 20; /* from here on, nobody need be asked */

static int
find_now(void *, uint64_t offset, uint64_t count, struct lun_extent *extents,
         size_t)
{
    extents[0] = (struct lun_extent){.count = count};
    return offset >= KNOWN ? 1 : -EAGAIN;
}

static void
wake(void *opaque)
{
    (void)opaque;
    sem_post(&woken);
}

static struct status_queue queue;
static struct reply jobs[JOBS];
static uint8_t replies[JOBS][REQUEST_STATUS_MAX];

static int
ask_all(void **state)
{
    static struct nbd_request requests[JOBS];

    (void)state;
    asked = 0;
    sem_init(&may_answer, 0, 0);
    sem_init(&woken, 0, 0);
    queue =
        (struct status_queue){.find = find, .find_now = find_now, .wake = wake};
    STAILQ_INIT(&queue.asked);
    for (size_t i = 0; i < JOBS; i++) {
        requests[i] = (struct nbd_request){.offset = i * 512, .count = 512};
        jobs[i] = (struct reply){.r = &requests[i], .data = replies[i]};
        status_ask(&queue, &jobs[i]);
    }
    return 0;
}

static void
test_status_replies_in_order_and_calls_the_unknown_allocated(void **state)
{
    (void)state;
    for (size_t i = 0; i < JOBS; i++) {
        assert_null(status_take(&queue));
        sem_post(&may_answer);
        sem_wait(&woken);
        assert_int_equal(asked, i + 1);
        assert_ptr_equal(status_take(&queue), &jobs[i]);
        assert_int_equal(jobs[i].status_len, 32);
        assert_int_equal(nbd_get32(replies[i] + 24), 512);
        assert_int_equal(nbd_get32(replies[i] + 28),
                         i == 1 ? 0 : NBD_STATE_HOLE | NBD_STATE_ZERO);
    }
    assert_null(status_take(&queue));
}

static void
test_status_wait_starts_no_further_job(void **state)
{
    (void)state;
    sem_post(&may_answer);
    status_wait(&queue);
    assert_int_equal(sem_trywait(&woken), 0);
    assert_int_equal(asked, 1);
}

static void
test_status_that_is_known_needs_no_thread(void **)
{
    const struct nbd_request r = {.offset = KNOWN, .count = 512};
    struct reply job = {.r = &r, .data = replies[0]};

    queue = (struct status_queue){.find_now = find_now, .wake = wake};
    STAILQ_INIT(&queue.asked);
    status_ask(&queue, &job);
    assert_false(queue.has_thread);
    assert_ptr_equal(status_take(&queue), &job);
    assert_int_equal(nbd_get32(replies[0] + 24), 512);
    assert_int_equal(nbd_get32(replies[0] + 28), 0);
}

static int
thread_of_a_request(void)
{
    sem_post(&may_answer);
    sem_wait(&woken);
    int thread = finder;

    status_ask(&queue, status_take(&queue));
    return thread;
}

static bool
two_requests_share_a_thread(void)
{
    int first = thread_of_a_request();

    return thread_of_a_request() == first;
}

static void
test_status_starts_no_thread_for_each_request(void **)
{
    eventually(two_requests_share_a_thread());
    sem_post(&may_answer);
    status_wait(&queue);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(
            test_status_replies_in_order_and_calls_the_unknown_allocated,
            ask_all),
        cmocka_unit_test_setup(test_status_wait_starts_no_further_job, ask_all),
        cmocka_unit_test_setup(test_status_starts_no_thread_for_each_request,
                               ask_all),
        cmocka_unit_test(test_status_that_is_known_needs_no_thread),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
