/* SPDX-License-Identifier: BSD-3-Clause */
/* Registering on a kernel device, sharing the key among a host's processes,
 * and losing it. */
#include "tests/unit/lun/block/key/hosts_fixture.h"

#include "tests/unit/lun/block/fake_pr.h"

/* ---- registering ------------------------------------------------- */

static void
registering_makes_key_and_reservation(bool passes_read)
{
    struct lun *l;
    struct key k;

    fake.passes_read = passes_read;
    l = process(1);
    assert_int_equal(write_under(l, 0), -EBADE);
    assert_int_equal(write_under(l, 1), -EBADE);
    assert_int_equal(lun_register(l, soon()), 0);
    assert_int_equal(status_of(l).registration, LUN_REGISTERED);
    assert_int_equal(status_of(l).registration_no, 1);
    assert_true(key_unpack(fake.keys[1], &k));
    assert_int_equal(k.cluster, 7);
    assert_int_equal(k.host, 1);
    assert_int_equal(fake.keys[1], status_of(l).key);
    assert_int_equal(fake.holder, fake.keys[1]);
    assert_int_equal(fake.type, PR_WRITE_EXCLUSIVE_REG_ONLY);
    assert_int_equal(write_under(l, 1), 0);
    assert_int_equal(write_under(l, 2), -EBADE);
    assert_int_equal(lun_check_registration(l, soon()), 0);
    lun_destroy(l, soon());
}

static void
test_registering_makes_key_and_reservation(void **state)
{
    (void)state;
    registering_makes_key_and_reservation(false);
}

static void
test_registering_through_the_kernels_ioctls(void **state)
{
    (void)state;
    registering_makes_key_and_reservation(true);
}

static void
test_standing_registration_is_kept(void **state)
{
    struct lun *l = registered(1);

    (void)state;
    assert_int_equal(lun_register(l, soon()), 0);
    lun_release(l);
    assert_int_equal(write_under(l, 1), -EBADE);
    assert_int_equal(lun_register(l, soon()), 0);
    assert_int_equal(status_of(l).registration_no, 1);
    assert_int_equal(write_under(l, 1), 0);
    assert_int_equal(registers_sent(), 1);
    lun_destroy(l, soon());
}

/* Its host was installed anew, or has lost its state. */
static void
test_nvme_host_with_another_key_replaces_it(void **state)
{
    struct lun *l;

    (void)state;
    fake.nvme = true;
    fake.keys[1] = 0x1234;
    l = registered(1);
    assert_int_equal(fake.keys[1], status_of(l).key);
    assert_int_equal(lun_check_registration(l, soon()), 0);
    lun_destroy(l, soon());
}

/* Before Linux 6.19 no ioctl reads the keys. */
static void
test_nvme_keys_come_from_the_reservation_report(void **state)
{
    struct lun *l;
    struct lun_keys keys;

    (void)state;
    fake.nvme = true;
    l = registered(1);
    for (unsigned i = 0; i < 4; i++) {
        fake.short_host_id = i & 1;
        fake.crowd = i & 2 ? 500 : 0;
        assert_int_equal(lun_check_registration(l, soon()), 0);
        assert_true(lun_get_keys(l, &keys));
        assert_int_equal(keys.n, fake.crowd + 1);
        assert_int_equal(keys.generation, fake.generation);
    }
    fake.crowd = LUN_KEYS_MAX;
    assert_int_equal(lun_check_registration(l, soon()), -E2BIG);
    fake.crowd = 0;
    fake.type = PR_EXCLUSIVE_ACCESS;
    assert_int_equal(lun_check_registration(l, soon()), -EBUSY);
    fake.none = true;
    assert_int_equal(lun_check_registration(l, soon()), -EOPNOTSUPP);
    lun_destroy(l, soon());
}

static void
test_processes_share_a_key(void **state)
{
    struct lun *a = process(1), *b = process(1);

    (void)state;
    assert_int_equal(lun_register(a, soon()), 0);
    assert_int_equal(lun_register(b, soon()), 0);
    assert_int_equal(status_of(a).key, status_of(b).key);
    assert_int_equal(registers_sent(), 1);
    lun_destroy(a, soon());
    lun_destroy(b, soon());
}

static void
test_hosts_share_a_reservation(void **state)
{
    struct lun *a = registered(1), *b = registered(2);

    (void)state;
    assert_int_equal(fake.holder, status_of(a).key);
    assert_int_equal(lun_check_registration(a, soon()), 0);
    assert_int_equal(lun_check_registration(b, soon()), 0);
    lun_destroy(a, soon());
    lun_destroy(b, soon());
}

static void
test_first_reservation_waits_for_all_hosts(void **state)
{
    struct lun *a = process_with(1, LUN_RESERVE_AUTO), *b;

    (void)state;
    assert_int_equal(lun_register(a, soon()), 0);
    assert_int_equal(write_under(a, 1), 0);
    assert_int_equal(lun_check_registration(a, soon()), 0);
    assert_int_equal(lun_fence(a, 2, soon()), -EPERM);
    assert_int_equal(fake.type, 0);
    assert_int_equal(status_of(a).reservation, LUN_RESERVATION_PENDING);
    assert_int_equal(status_of(a).missing, 2);
    b = process_with(2, LUN_RESERVE_AUTO);
    assert_int_equal(lun_register(b, soon()), 0);
    assert_int_equal(fake.type, PR_WRITE_EXCLUSIVE_REG_ONLY);
    assert_int_equal(lun_fence(a, 2, soon()), 0);
    assert_int_equal(status_of(a).reservation, LUN_RESERVATION_MADE);
    lun_destroy(a, soon());
    lun_destroy(b, soon());
}

static void
test_successor_restores_a_reservation_lost_with_power(void **state)
{
    struct lun *a = process_with(1, LUN_RESERVE_MANUAL), *b;

    (void)state;
    fake.keys[2] = key_pack((struct key){7, 2, 1});
    assert_int_equal(lun_register(a, soon()), 0);
    assert_int_equal(fake.type, 0);
    b = registered(2);
    assert_int_equal(lun_check_registration(a, soon()), 0);
    lun_destroy(a, soon());
    lun_destroy(b, soon());
    fake_reset();
    a = process_with(1, LUN_RESERVE_MANUAL);
    assert_int_equal(lun_register(a, soon()), 0);
    assert_int_equal(fake.type, PR_WRITE_EXCLUSIVE_REG_ONLY);
    lun_destroy(a, soon());
}

static void
test_reservation_is_cleared_beside_running_processes(void **state)
{
    struct lun *other = registered(2);
    struct lun *a = process_with(1, LUN_RESERVE_NEVER);
    struct lun *command = process_with(1, LUN_RESERVE_NEVER);

    (void)state;
    assert_int_equal(lun_register(a, soon()), 0);
    assert_int_equal(lun_register(command, soon()), 0);
    assert_int_equal(lun_clear(command, soon()), 0);
    lun_destroy(command, soon());
    assert_int_equal(lun_check_registration(a, soon()), -EBADE);
    assert_int_equal(lun_register(a, soon()), 0);
    assert_int_equal(fake.type, 0);
    lun_destroy(a, soon());
    lun_destroy(other, soon());
}

/* Hosts are reloaded to reserve = never one after the other. */
static void
test_never_fences_as_long_as_the_lun_is_reserved(void **state)
{
    struct lun *other = registered(2);
    struct lun *a = process_with(1, LUN_RESERVE_NEVER);

    (void)state;
    assert_int_equal(lun_register(a, soon()), 0);
    assert_int_equal(lun_fence(a, 2, soon()), 0);
    assert_int_equal(fake.keys[2], 0);
    fake.type = 0;
    assert_int_equal(lun_fence(a, 2, soon()), -EPERM);
    assert_int_equal(fake.type, 0);
    lun_destroy(a, soon());
    lun_destroy(other, soon());
}

static void
test_foreign_reservation_is_busy(void **state)
{
    struct lun *l = process(1);

    (void)state;
    fake.keys[4] = fake.holder = 0x1234;
    fake.type = PR_EXCLUSIVE_ACCESS;
    assert_int_equal(lun_register(l, soon()), -EBUSY);
    assert_int_equal(registers_sent(), 0);
    assert_int_equal(status_of(l).registration, LUN_UNREGISTERED);
    lun_destroy(l, soon());
}

static void
test_target_without_reservations(void **state)
{
    struct lun *l = process(1);

    (void)state;
    fake.none = true;
    assert_int_equal(lun_register(l, soon()), -EOPNOTSUPP);
    lun_destroy(l, soon());
}

static void
test_unit_attentions_are_passed_over(void **state)
{
    struct lun *l = process(1);

    (void)state;
    fake.attentions = 3;
    assert_int_equal(lun_register(l, soon()), 0);
    fake.attentions = 3;
    assert_int_equal(lun_check_registration(l, soon()), 0);
    lun_destroy(l, soon());
}

static void
test_deferred_error_to_read_keys_fails_the_next_flush(void **state)
{
    struct lun *l = registered(1);
    struct flush_client client = {0};

    (void)state;
    flushes_join(lun_flushes(l), &client);
    fake.deferred_errors = 1;
    assert_int_equal(lun_check_registration(l, soon()), 0);
    assert_true(flushes_owed(lun_flushes(l), &client));
    lun_destroy(l, soon());
}

static void
test_lost_reservation_is_made_again(void **state)
{
    struct lun *l = registered(1);

    (void)state;
    fake.type = 0;
    fake.holder = 0;
    assert_int_equal(lun_check_registration(l, soon()), 0);
    assert_int_equal(fake.type, PR_WRITE_EXCLUSIVE_REG_ONLY);
    assert_int_equal(fake.holder, status_of(l).key);
    lun_destroy(l, soon());
}

/* Before 5.14 sense data left a mark in the driver byte: sd_pr_command(). */
static void
test_unit_attentions_of_old_kernels_are_passed_over(void **state)
{
    struct lun *l = process(1);

    (void)state;
    fake.attention = 0x08000002;
    fake.attentions = 3;
    assert_int_equal(lun_register(l, soon()), 0);
    assert_int_equal(registers_sent(), 1);
    lun_destroy(l, soon());
}

/* ---- a REGISTER that hangs --------------------------------------- */

static void
hold_registers(bool hold)
{
    pthread_mutex_lock(&fake.lock);
    fake.hold_registers = hold;
    pthread_cond_broadcast(&fake.moved);
    pthread_mutex_unlock(&fake.lock);
}

static bool
lock_is_free(unsigned host)
{
    char name[32];
    bool free_now;
    int fd;

    snprintf(name, sizeof name, "host%u/vm1.lock", host);
    fd = open(fixture_path(name), O_RDWR | O_CLOEXEC);
    assert_true(fd >= 0);
    free_now = flock(fd, LOCK_EX | LOCK_NB) == 0;
    close(fd);
    return free_now;
}

/* A short deadline can pass before the REGISTER is sent. */
static void
give_up_a_register(struct lun *l)
{
    uint64_t until_ms = soon();

    hold_registers(true);
    do
        assert_int_equal(lun_register(l, clock_ms() + 100), -ETIMEDOUT);
    while (registers_sent() == 0 && clock_ms() < until_ms);
}

static void
test_register_given_up_is_an_orphan(void **state)
{
    struct lun *l = process(1);

    (void)state;
    give_up_a_register(l);
    assert_int_equal(status_of(l).orphans, 1);
    /* no second one overtakes it, from here or from another process */
    assert_int_equal(lun_register(l, clock_ms() + 50), -ETIMEDOUT);
    assert_int_equal(registers_sent(), 1);
    assert_false(lock_is_free(1));
    lun_release(l);
    assert_false(lock_is_free(1));
    hold_registers(false);
    eventually(status_of(l).orphans == 0);
    assert_int_equal(lun_register(l, soon()), 0);
    assert_int_equal(status_of(l).key, fake.keys[1]);
    lun_destroy(l, soon());
}

static void
test_lock_is_dropped_when_a_register_comes_back(void **state)
{
    struct lun *l = process(1);

    (void)state;
    give_up_a_register(l);
    assert_false(lock_is_free(1));
    hold_registers(false);
    eventually(lock_is_free(1));
    lun_destroy(l, soon());
}

/* ---- being fenced ------------------------------------------------ */

static void
test_fenced_host_notices_and_registers_anew(void **state)
{
    struct lun *a = registered(1), *b = registered(2);
    uint32_t epoch;
    unsigned before;

    (void)state;
    epoch = epoch_of(a);
    assert_int_equal(lun_fence(b, 1, soon()), 0);
    assert_int_equal(fake.keys[1], 0);
    assert_int_equal(fake.aborts, 1);
    assert_int_equal(fake.holder, status_of(b).key);
    before = notified;
    assert_int_equal(lun_check_registration(a, soon()), -EBADE);
    assert_int_equal(status_of(a).registration, LUN_FENCED);
    assert_true(notified > before);
    assert_int_equal(write_under(a, 1), -EBADE);
    assert_int_equal(lun_fence(a, 2, soon()), -EBADE);
    assert_int_equal(lun_register(a, soon()), 0);
    assert_int_equal(status_of(a).registration_no, 2);
    assert_true(epoch_of(a) != epoch);
    assert_int_equal(write_under(a, 1), -EBADE);
    assert_int_equal(write_under(a, 2), 0);
    lun_destroy(a, soon());
    lun_destroy(b, soon());
}

static void
test_registering_anew_waits_for_all_processes(void **state)
{
    struct lun *a = process(1), *b = process(1);

    (void)state;
    assert_int_equal(lun_register(a, soon()), 0);
    assert_int_equal(lun_register(b, soon()), 0);
    fake.keys[1] = 0; /* fenced */
    assert_int_equal(lun_check_registration(a, soon()), -EBADE);
    assert_int_equal(lun_register(a, clock_ms() + 100), -ETIMEDOUT);
    assert_int_equal(registers_sent(), 1);
    assert_int_equal(status_of(a).registration, LUN_FENCED);
    assert_int_equal(lun_check_registration(b, soon()), -EBADE);
    lun_release(b);
    assert_int_equal(lun_register(a, soon()), 0);
    assert_int_equal(registers_sent(), 2);
    assert_int_equal(lun_register(b, soon()), 0);
    assert_int_equal(registers_sent(), 2);
    assert_int_equal(status_of(b).key, status_of(a).key);
    assert_int_equal(status_of(b).registration_no, 2);
    lun_destroy(a, soon());
    lun_destroy(b, soon());
}

/* One process calls the key off, since a path came back unregistered. */
static void
test_key_that_is_called_off_is_given_up(void **state)
{
    struct lun *l = registered(1);
    uint64_t key;

    (void)state;
    key = status_of(l).key;
    assert_true(epoch_next(fixture_path("host1"), "vm1") != 0);
    assert_int_equal(lun_check_registration(l, soon()), -EBADE);
    assert_int_equal(lun_register(l, soon()), 0);
    assert_true(status_of(l).key != key);
    assert_int_equal(status_of(l).registration_no, 2);
    lun_destroy(l, soon());
}

/* No file descriptor is left, say: nobody has fenced us for that. */
static void
test_unreadable_epoch_does_not_end_the_registration(void **state)
{
    struct lun *l = registered(1);
    char old[16] = "";
    int fd = open(fixture_path("host1/vm1.epoch"), O_RDWR | O_CLOEXEC);

    (void)state;
    assert_true(read(fd, old, sizeof old) > 0);
    assert_int_equal(pwrite(fd, "?", 1, 0), 1);
    assert_int_equal(lun_check_registration(l, soon()), -EUCLEAN);
    assert_int_equal(status_of(l).registration, LUN_REGISTERED);
    assert_int_equal(write_under(l, 1), 0);
    assert_int_equal(lun_register(l, soon()), -EUCLEAN);
    assert_int_equal(pwrite(fd, old, 1, 0), 1);
    assert_int_equal(lun_register(l, soon()), 0);
    assert_int_equal(status_of(l).registration_no, 1);
    assert_int_equal(registers_sent(), 1);
    close(fd);
    lun_destroy(l, soon());
}

/* ---- a predecessor that ends while two threads try its lock -------------- */

static atomic_int predecessor = -1; /* its lock */
static atomic_bool was_late;
static pthread_t registrar;

int __real_flock(int fd, int kind);
int __wrap_flock(int fd, int kind);

/* After a try in vain the keeper is slow to go on, and it ends meanwhile. */
int
__wrap_flock(int fd, int kind)
{
    int result = __real_flock(fd, kind), saved = errno;

    if (result < 0 && predecessor >= 0 &&
        !pthread_equal(pthread_self(), registrar)) {
        close(atomic_exchange(&predecessor, -1));
        usleep(100000);
        was_late = true;
    }
    errno = saved;
    return result;
}

static bool
is_locked(const char *path)
{
    int fd = open(path, O_RDWR | O_CLOEXEC);
    bool locked;

    assert_true(fd >= 0);
    locked = __real_flock(fd, LOCK_EX | LOCK_NB) < 0;
    close(fd);
    return locked;
}

static void
test_successor_keeps_the_lock_that_it_took(void **state)
{
    struct lun_options opt = fixture_options(fixture_file("disk1", MIB));
    int fd =
        open(fixture_path("vm1@test.lock"), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    struct lun *l;

    (void)state;
    assert_int_equal(__real_flock(fd, LOCK_EX), 0);
    registrar = pthread_self();
    predecessor = fd;
    l = fixture_lun(&opt);
    assert_int_equal(lun_register(l, soon()), 0);
    eventually(was_late);
    usleep(20000); /* and has gone on */
    assert_true(is_locked(fixture_path("vm1@test.lock")));
    assert_true(is_locked(fixture_path("vm1@test.held")));
    lun_destroy(l, soon());
}

/* ---- many keys --------------------------------------------------- */

/* Read by SG_IO or by the kernel, from a target of today or an old one. */
static void
for_each_reader(void (*run)(void))
{
    for (unsigned i = 0; i < 4; i++) {
        fake_reset();
        fake.passes_read = (i & 1) != 0;
        fake.cuts_length = (i & 2) != 0;
        run();
    }
}

static void
others_have_many_keys(void)
{
    /* around what is asked for at first, and 32 hosts on 32 paths each */
    const unsigned crowds[] = {254, 255, 256, 257, LUN_KEYS_MAX - 2};

    for (size_t i = 0; i < sizeof crowds / sizeof crowds[0]; i++) {
        struct lun *a, *b;

        fake.crowd = crowds[i];
        a = registered(1);
        b = registered(2);
        assert_int_equal(lun_check_registration(a, soon()), 0);
        assert_int_equal(lun_fence(a, 2, soon()), 0);
        assert_int_equal(fake.keys[2], 0);
        assert_int_equal(fake.aborts, i + 1);
        assert_int_equal(lun_check_registration(b, soon()), -EBADE);
        lun_destroy(b, soon());
        lun_destroy(a, soon());
    }
}

static void
test_every_key_of_many_is_seen(void **state)
{
    (void)state;
    for_each_reader(others_have_many_keys);
}

/* What cannot be seen must not be taken for absent. */
static void
others_have_too_many_keys(void)
{
    struct lun *l = registered(1);

    fake.crowd = LUN_KEYS_MAX;
    assert_int_equal(lun_check_registration(l, soon()), -E2BIG);
    assert_int_equal(lun_fence(l, 2, soon()), -E2BIG);
    assert_int_equal(fake.resets + fake.aborts, 0);
    fake.crowd = LUN_KEYS_MAX - 1;
    assert_int_equal(lun_check_registration(l, soon()), 0);
    lun_destroy(l, soon());
}

static void
test_too_many_keys_are_no_answer(void **state)
{
    (void)state;
    for_each_reader(others_have_too_many_keys);
}

static void
test_few_keys_need_no_large_transfer(void **state)
{
    struct lun *l;

    (void)state;
    fake.passes_read = true;
    fake.largest = 256;
    l = registered(1);
    assert_int_equal(fake.reserve_ins, 0);
    lun_destroy(l, soon());
}

#define CROWD 30

static void *
register_in_time(void *l)
{
    return lun_register(l, clock_ms() + 10000) ? NULL : l;
}

/* Whoever looks whether another one has registered keeps all from doing it. */
static void
test_many_processes_register_though_looking_takes_time(void **state)
{
    struct lun_options opt = fixture_options(fixture_file("disk1", MIB));
    struct lun *luns[CROWD];
    pthread_t threads[CROWD];
    char name[16];
    void *done;

    (void)state;
    opt.fence = LUN_FENCE_PR;
    opt.process = name;
    for (int i = 0; i < CROWD; i++) {
        snprintf(name, sizeof name, "vm%d", i);
        luns[i] = fixture_lun(&opt);
    }
    fake.read_ms = 100;
    for (int i = 0; i < CROWD; i++)
        pthread_create(&threads[i], NULL, register_in_time, luns[i]);
    for (int i = 0; i < CROWD; i++) {
        pthread_join(threads[i], &done);
        assert_ptr_equal(done, luns[i]);
    }
    fake.read_ms = 0;
    assert_int_equal(fake.registers, 1);
    for (int i = 0; i < CROWD; i++)
        lun_destroy(luns[i], soon());
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        test(test_registering_makes_key_and_reservation),
        test(test_registering_through_the_kernels_ioctls),
        test(test_standing_registration_is_kept),
        test(test_nvme_host_with_another_key_replaces_it),
        test(test_nvme_keys_come_from_the_reservation_report),
        test(test_processes_share_a_key),
        test(test_hosts_share_a_reservation),
        test(test_first_reservation_waits_for_all_hosts),
        test(test_successor_restores_a_reservation_lost_with_power),
        test(test_reservation_is_cleared_beside_running_processes),
        test(test_never_fences_as_long_as_the_lun_is_reserved),
        test(test_foreign_reservation_is_busy),
        test(test_target_without_reservations),
        test(test_unit_attentions_are_passed_over),
        test(test_deferred_error_to_read_keys_fails_the_next_flush),
        test(test_lost_reservation_is_made_again),
        test(test_unit_attentions_of_old_kernels_are_passed_over),
        test(test_register_given_up_is_an_orphan),
        test(test_lock_is_dropped_when_a_register_comes_back),
        test(test_fenced_host_notices_and_registers_anew),
        test(test_registering_anew_waits_for_all_processes),
        test(test_key_that_is_called_off_is_given_up),
        test(test_unreadable_epoch_does_not_end_the_registration),
        test(test_successor_keeps_the_lock_that_it_took),
        test(test_every_key_of_many_is_seen),
        test(test_too_many_keys_are_no_answer),
        test(test_few_keys_need_no_large_transfer),
        test(test_many_processes_register_though_looking_takes_time),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
