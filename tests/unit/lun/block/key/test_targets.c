/* SPDX-License-Identifier: BSD-3-Clause */
/* Fences on targets that are busy or slow, fail an abort, or refuse APTPL. */
#include "tests/unit/lun/lun_fixture.h"

#include "common/bytes.h"
#include "common/link/rival.h"
#include "common/scoped.h"
#include "lun/disk/device.h"
#include "lun/disk/pr_wire.h"
#include "tests/unit/lun/block/fake_pr.h"

/* Sense key, ASC and ASCQ. */
#define IN_TRANSITION 0x02040A
#define INVALID_FIELD 0x052600

#define TASK_ABORTED 0x40

static struct {
    struct lun_array names;
    unsigned not_ready; /* reservation commands that meet IN_TRANSITION */
    unsigned aborted;   /* REGISTERs that a reset ends */
    bool no_aptpl, abort_fails;
    bool asks;  /* a fence may ask host a about its own */
    bool rival; /* its abort comes first, and fails */
    unsigned without_aptpl, aborts_sent, bulk_calls;
} target;

static _Atomic uint64_t skipped_ms;
static struct lun *a, *b, *c;

struct lun_array __wrap_nvme_names_of(int fd);
uint64_t __real_clock_real_ms(void);
uint64_t __wrap_clock_real_ms(void);

struct lun_array
__wrap_nvme_names_of(int fd)
{
    (void)fd;
    return target.names;
}

uint64_t
__wrap_clock_real_ms(void)
{
    return __real_clock_real_ms() + skipped_ms;
}

struct device *__real_device_open(const char *path, bool readonly,
                                  unsigned host);
struct device *__wrap_device_open(const char *path, bool readonly,
                                  unsigned host);

struct device *
__wrap_device_open(const char *path, bool readonly, unsigned host)
{
    struct device *d = __real_device_open(path, readonly, host);

    if (d)
        d->facts.array = target.names;
    return d;
}

int __real_fallocate(int fd, int mode, off_t at, off_t count);
int __wrap_fallocate(int fd, int mode, off_t at, off_t count);

/* On a disk, this sends WRITE SAME. */
int
__wrap_fallocate(int fd, int mode, off_t at, off_t count)
{
    target.bulk_calls++;
    return __real_fallocate(fd, mode, at, count);
}

static int
check_condition(struct sg_io_hdr *h, unsigned sense)
{
    h->status = FAKE_CHECK;
    h->sb_len_wr = 8;
    bytes_put(h->sbp, 0x72000000 | sense, 4);
    return 0;
}

static int
reserve_out(unsigned nexus, struct sg_io_hdr *h)
{
    const uint8_t *list = h->dxferp;
    struct pr_registration r = {bytes_get(list, 8), bytes_get(list + 8, 8),
                                .flags = h->cmdp[1] == PR_REGISTER_IGNORE};

    if (target.not_ready > 0) {
        target.not_ready--;
        return check_condition(h, IN_TRANSITION);
    }
    if (list[20] && target.no_aptpl)
        return check_condition(h, INVALID_FIELD);
    if (target.aborted > 0) {
        target.aborted--;
        h->status = TASK_ABORTED;
        return 0;
    }
    target.without_aptpl += !list[20];
    h->status = (uint8_t)fake_register_locked(nexus, &r);
    return 0;
}

static int
scsi(unsigned nexus, unsigned long request, void *arg)
{
    if (request == SG_IO && ((struct sg_io_hdr *)arg)->cmdp[0] == 0x5F)
        return reserve_out(nexus, arg);
    target.aborts_sent += request == IOC_PR_PREEMPT_ABORT;
    if ((request == IOC_PR_REGISTER && (target.no_aptpl || target.not_ready)) ||
        (request == IOC_PR_PREEMPT_ABORT && target.not_ready))
        return FAKE_CHECK;
    return fake_answer_locked(nexus, request, arg);
}

/* As lun/disk/quirk.h describes SPDK. */
static int
spdk_abort(unsigned nexus, const struct pr_preempt *p)
{
    fake.nvme = false; /* without the fault of Linux's target */
    (void)fake_preempt_locked(nexus, p, true);
    fake.nvme = true;
    skipped_ms += target.rival ? 10000 : 0;
    return target.abort_fails ? FAKE_CHECK : 0;
}

static int
spdk(unsigned nexus, unsigned long request, void *arg)
{
    const struct nvme_passthru_cmd *io = arg;

    if (request == IOC_PR_PREEMPT_ABORT)
        return spdk_abort(nexus, arg);
    if (request == IOC_PR_REGISTER && target.no_aptpl) {
        errno = EINVAL;
        return -1;
    }
    if (request != NVME_IOCTL_IO_CMD || io->opcode != 0x0D)
        return fake_answer_locked(nexus, request, arg);
    if (io->cdw10 >> 30)
        return 0x4002;
    fake.keys[nexus] = le64toh(((const uint64_t *)(uintptr_t)io->addr)[1]);
    fake.generation++;
    return 0;
}

/* Host a answers for itself. */
static void
ask_rival(void *opaque, unsigned victim, struct rival *r)
{
    (void)opaque;
    r->number = target.asks && lun_as_rival(a, victim, r);
}

static struct lun *
host(unsigned number)
{
    char dir[192], disk[16];
    struct lun_options opt;

    snprintf(disk, sizeof disk, "disk%u", number);
    snprintf(dir, sizeof dir, "%s/state%u", fixture_dir, number);
    mkdir(dir, 0700);
    opt = fixture_options(fixture_file(disk, 1 << 20));
    opt.rundir = opt.statedir = dir;
    opt.host_number = number;
    opt.fence = LUN_FENCE_PR;
    opt.ask_rival = number == 1 ? NULL : ask_rival;
    return fixture_lun(&opt);
}

static int
setup(void **state)
{
    int err = fixture_setup(state);

    fake_reset();
    memset(&target, 0, sizeof target);
    fake.target = scsi;
    a = host(1);
    b = host(2);
    c = host(3);
    return err;
}

static int
teardown(void **state)
{
    lun_destroy(a, soon());
    lun_destroy(b, soon());
    lun_destroy(c, soon());
    return fixture_teardown(state);
}

static void
start(void)
{
    assert_int_equal(lun_register(a, soon()), 0);
    assert_int_equal(lun_register(b, soon()), 0);
    assert_int_equal(lun_register(c, soon()), 0);
}

static void
start_on_spdk(void)
{
    target.names = (struct lun_array){"NVMe", "SPDK bdev Contro", "6.05"};
    fake.nvme = fake.refuses_reset = true;
    fake.target = spdk;
    start();
}

/* ---- SCSI ---------------------------------------------------------------- */

static void
test_port_in_transition_costs_no_reset(void **state)
{
    (void)state;
    start();
    target.not_ready = 3;
    assert_int_equal(lun_fence(a, 2, soon()), 0);
    assert_int_equal(fake.aborts, 1);
    assert_int_equal(fake.preempts + fake.resets, 0);
}

static void
fence_with_a_slow_abort(int error)
{
    fake.hold_aborts = true;
    eventually(lun_fence(a, 2, clock_ms() + 100) < 0 &&
               LOCKED(&fake.lock, fake.aborts));
    assert_int_equal(lun_fence(a, 2, clock_ms() + 100), error);
    assert_true(lun_has_fenced(a, 2));
    LOCKED(&fake.lock, fake.hold_aborts = false,
           pthread_cond_broadcast(&fake.moved));
    assert_int_equal(lun_fence(a, 2, soon()), 0);
}

static void
test_nothing_is_added_to_a_slow_abort(void **state)
{
    (void)state;
    start();
    fence_with_a_slow_abort(-ETIMEDOUT);
    assert_int_equal(target.aborts_sent, 1);
    assert_int_equal(fake.resets, 0);
}

static void
test_slow_abort_that_fails_takes_a_reset(void **state)
{
    (void)state;
    start();
    fake.dying = 1;
    fence_with_a_slow_abort(-ETIMEDOUT);
    assert_int_equal(fake.resets, 1);
}

static void
test_second_peer_waits_for_the_first_and_needs_no_reset(void **state)
{
    (void)state;
    start();
    target.asks = fake.hold_aborts = true;
    eventually(lun_fence(a, 2, clock_ms() + 100) < 0 &&
               LOCKED(&fake.lock, fake.aborts));
    assert_int_equal(lun_fence(c, 2, clock_ms() + 300), -ETIMEDOUT);
    LOCKED(&fake.lock, fake.hold_aborts = false,
           pthread_cond_broadcast(&fake.moved));
    assert_int_equal(lun_fence(a, 2, soon()), 0);
    assert_int_equal(lun_fence(c, 2, soon()), 0);
    assert_int_equal(fake.resets, 0);
}

static void
test_rivals_fence_does_not_cover_a_later_key(void **state)
{
    (void)state;
    start();
    target.asks = true;
    assert_int_equal(lun_fence(a, 2, soon()), 0);
    fake.generation += 2; /* that key has come and gone */
    assert_int_equal(lun_fence(c, 2, soon()), 0);
    assert_int_equal(fake.resets, 1);
}

static void
test_hosts_register_without_aptpl_if_it_is_refused(void **state)
{
    (void)state;
    target.no_aptpl = true;
    start();
    assert_int_equal(fake.keys[2], status_of(b).key);
}

static void
test_aborted_register_is_no_refusal(void **state)
{
    (void)state;
    target.no_aptpl = true;
    target.aborted = 3;
    assert_int_equal(lun_register(a, soon()), 0);
    assert_int_equal(target.aborted, 0);
}

static int
change(enum lun_op op)
{
    struct lun_queue *q = lun_queue_create(c);
    struct lun_io *io = request(q, op, 0, 4096, 7);
    int err;

    io->registration_no = status_of(c).registration_no;
    lun_submit(q, io);
    assert_int_equal(lun_reap(q, &io, 1, soon()), 1);
    err = io->error;
    lun_io_put(io);
    lun_queue_destroy(q);
    return err;
}

static void
test_tgt_gets_only_writes_that_a_fence_stops(void **state)
{
    SCOPED_FD fd = -1;
    char last;

    (void)state;
    lun_destroy(c, soon());
    target.names = (struct lun_array){"IET", "VIRTUAL-DISK", "0001"};
    c = host(3);
    start();
    target.bulk_calls = 0;
    assert_int_equal(change(LUN_WRITE), 0);
    assert_int_equal(change(LUN_ZERO), 0);
    assert_int_equal(target.bulk_calls, 0);
    fd = open(fixture_path("disk3"), O_RDONLY | O_CLOEXEC);
    assert_int_equal(pread(fd, &last, 1, 4095), 1);
    assert_int_equal(last, 0);
    assert_int_equal(change(LUN_TRIM), -EOPNOTSUPP);
}

static void
test_passing_error_does_not_turn_aptpl_off(void **state)
{
    (void)state;
    target.not_ready = 1;
    eventually(lun_register(a, soon()) == 0);
    assert_int_equal(target.without_aptpl, 0);
}

/* ---- NVMe ---------------------------------------------------------------- */

static void
test_failed_abort_is_no_fence_until_a_new_key_is_aborted(void **state)
{
    (void)state;
    start_on_spdk();
    target.abort_fails = true;
    assert_int_equal(lun_fence(a, 2, soon()), -ENOTRECOVERABLE);
    target.abort_fails = false;
    assert_int_equal(lun_fence(c, 2, soon()), -EIDRM);
    assert_int_equal(lun_fence(a, 3, soon()), 0);
    assert_int_equal(lun_fence(a, 2, soon()), -ENOTRECOVERABLE);
    assert_false(lun_has_fenced(a, 2));
    assert_int_equal(lun_check_registration(b, soon()), -EBADE);
    assert_int_equal(lun_register(b, soon()), 0);
    assert_int_equal(lun_fence(a, 2, soon()), 0);
    assert_int_equal(lun_fence(a, 2, soon()), 0);
}

static void
test_slow_abort_counts_on_nvme(void **state)
{
    (void)state;
    fake.nvme = fake.refuses_reset = true;
    start();
    fence_with_a_slow_abort(-ENOTRECOVERABLE);
}

static void
test_success_behind_a_failed_abort_is_no_fence(void **state)
{
    (void)state;
    start_on_spdk();
    target.rival = true;
    assert_int_equal(lun_fence(a, 2, soon()), -ENOTRECOVERABLE);
}

static void
test_linux_target_waits_for_another_hosts_abort(void **state)
{
    (void)state;
    target.names = (struct lun_array){"NVMe", "Linux", "7.3."};
    fake.nvme = fake.refuses_reset = true;
    start();
    assert_int_equal(lun_fence(a, 2, soon()), 0);
    assert_int_equal(lun_fence(c, 2, soon()), 0);
    assert_int_equal(fake.preempts_too_late, 1);
}

static void
test_spdk_gets_a_reservation_that_it_can_restore(void **state)
{
    (void)state;
    start_on_spdk();
    assert_int_equal(fake.type, PR_WRITE_EXCLUSIVE_REG_ONLY);
}

static void
test_hosts_register_on_spdk_without_its_file(void **state)
{
    (void)state;
    target.no_aptpl = true;
    start_on_spdk();
}

static void
test_uncounted_replacement_neither_ends_a_fence_nor_hides_a_key(void **state)
{
    (void)state;
    start_on_spdk();
    assert_int_equal(lun_fence(a, 2, soon()), 0);
    fake.keys[3]++;
    assert_int_equal(lun_fence(a, 2, soon()), 0);
    fake.keys[3]++;
    fake.generation += 2; /* a key has come and gone */
    assert_int_equal(lun_fence(a, 2, soon()), -EIDRM);
}

#define test(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int
main(void)
{
    const struct CMUnitTest tests[] = {
        test(test_port_in_transition_costs_no_reset),
        test(test_nothing_is_added_to_a_slow_abort),
        test(test_slow_abort_that_fails_takes_a_reset),
        test(test_second_peer_waits_for_the_first_and_needs_no_reset),
        test(test_rivals_fence_does_not_cover_a_later_key),
        test(test_hosts_register_without_aptpl_if_it_is_refused),
        test(test_tgt_gets_only_writes_that_a_fence_stops),
        test(test_aborted_register_is_no_refusal),
        test(test_passing_error_does_not_turn_aptpl_off),
        test(test_failed_abort_is_no_fence_until_a_new_key_is_aborted),
        test(test_slow_abort_counts_on_nvme),
        test(test_success_behind_a_failed_abort_is_no_fence),
        test(test_linux_target_waits_for_another_hosts_abort),
        test(test_spdk_gets_a_reservation_that_it_can_restore),
        test(test_hosts_register_on_spdk_without_its_file),
        test(test_uncounted_replacement_neither_ends_a_fence_nor_hides_a_key),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
