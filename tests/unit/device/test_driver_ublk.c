/* SPDX-License-Identifier: BSD-3-Clause */
/* device/ublk.c, with a driver of our own behind /dev/ublk-control. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <liburing.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/nbd/nbd.h"
#include "common/linux/ublk.h"
#include "device/driver.h"
#include "tests/unit/skip.h"

#define KERNEL_ENOTSUPP 524

static struct {
    char told[256]; /* the orders' names, and what the server was asked */
    uint64_t pid;   /* of the last order that names one */
    struct ublk_info info;
    struct ublk_params params;
    uint64_t features;
    int add_error, recovery_error, served_error, delete_error;
    int open_errno;
    bool in_use;  /* UBLK_DELETE_WAIT and UBLK_END_RECOVERY do not return */
    bool crashes; /* nor does UBLK_ADD */
    bool server_knows;
} kernel;

static struct served served = {.fd = -1,
                               .by = {"/run/vms.nbd", -1},
                               .pid = 77,
                               .size = 1 << 20,
                               .block_size = 4096,
                               .flags = NBD_FLAG_SEND_TRIM};

int __real_open(const char *path, int flags, ...);
int __wrap_open(const char *path, int flags, ...);
FILE *__wrap_fopen(const char *path, const char *mode);
int __wrap_scandir(const char *path, struct dirent ***entries, void *filter,
                   void *order);
int __wrap_mkdir(const char *path, mode_t mode);
int __wrap_unlink(const char *path);
int __wrap_driver_write(const struct driver *d, int n, const char *file,
                        const char *line);
int __wrap_served_open(const struct served_by *by, const char *export,
                       bool reads, struct served *s);
int __real_io_uring_submit_and_wait(struct io_uring *ring, unsigned n);
int __wrap_io_uring_submit_and_wait(struct io_uring *ring, unsigned n);

static void
tell(const char *what)
{
    size_t len = strlen(kernel.told);

    snprintf(kernel.told + len, sizeof kernel.told - len, "%s%s",
             len ? " " : "", what);
}

int
__wrap_open(const char *path, int flags, ...)
{
    if (strcmp(path, "/dev/ublkc5") == 0 && kernel.server_knows) {
        errno = EBUSY;
        return -1;
    }
    if (kernel.open_errno) {
        errno = kernel.open_errno;
        return -1;
    }
    return __real_open(strncmp(path, "/dev/ublk", 9) ? path : "/dev/null",
                       flags, 0);
}

int
__wrap_scandir(const char *path, struct dirent ***entries, void *filter,
               void *order)
{
    (void)filter;
    (void)order;
    assert_string_equal(path, "/sys/class/ublk-char");
    *entries = malloc(sizeof(struct dirent *));
    **entries = malloc(sizeof(struct dirent));
    ***entries = (struct dirent){.d_name = "ublkc5"};
    return 1;
}

FILE *
__wrap_fopen(const char *path, const char *mode)
{
    (void)mode;
    assert_string_equal(path, "/run/detour/ublkb5");
    return tmpfile();
}

int
__wrap_mkdir(const char *path, mode_t mode)
{
    (void)path;
    (void)mode;
    return 0;
}

int
__wrap_unlink(const char *path)
{
    (void)path;
    return 0;
}

int
__wrap_driver_write(const struct driver *d, int n, const char *file,
                    const char *line)
{
    static bool again;

    assert_ptr_equal(d, &driver_ublk);
    assert_int_equal(n, 5);
    assert_string_equal(file, again ? "uevent" : "queue/io_timeout");
    assert_string_equal(line, again ? "change" : "1000");
    again = !again;
    return 0;
}

int
__wrap_served_open(const struct served_by *by, const char *export, bool reads,
                   struct served *s)
{
    (void)reads;
    assert_string_equal(by->path, "/run/vms.nbd");
    tell(export);
    *s = served;
    return kernel.served_error;
}

static int
obey(uint32_t what, const struct ublk_order *o)
{
    void *data = (void *)(uintptr_t)o->addr;

    if (what == UBLK_ADD) {
        tell("add");
        memcpy(&kernel.info, data, o->len);
        kernel.info.device = 5;
        memcpy(data, &kernel.info, o->len);
        return kernel.add_error;
    }
    if (what == UBLK_GET_FEATURES) {
        memcpy(data, &kernel.features, o->len);
        return 0;
    }
    assert_int_equal(o->device, 5);
    if (what == UBLK_UPDATE_SIZE)
        return -KERNEL_ENOTSUPP;
    if (what == UBLK_GET_INFO) {
        memcpy(data, &kernel.info, o->len);
        return 0;
    }
    if (what == UBLK_SET_PARAMS)
        memcpy(&kernel.params, data, o->len);
    if (what == UBLK_START || what == UBLK_END_RECOVERY)
        kernel.pid = o->value;
    tell(what == UBLK_SET_PARAMS       ? "params"
         : what == UBLK_START          ? "start"
         : what == UBLK_STOP           ? "stop"
         : what == UBLK_DELETE         ? "delete"
         : what == UBLK_DELETE_WAIT    ? "delete-wait"
         : what == UBLK_START_RECOVERY ? "recover"
         : what == UBLK_END_RECOVERY   ? "recovered"
                                       : "?");
    if (what == UBLK_DELETE)
        return kernel.delete_error;
    return what == UBLK_START_RECOVERY ? kernel.recovery_error : 0;
}

/* A real ring takes a request that does nothing in the order's place. */
int
__wrap_io_uring_submit_and_wait(struct io_uring *ring, unsigned n)
{
    struct io_uring_sqe *sqe = ring->sq.sqes;
    struct io_uring_cqe *cqe;
    struct ublk_order o;
    uint32_t what = sqe->cmd_op;
    int e;

    assert_int_equal(sqe->opcode, IORING_OP_URING_CMD);
    memcpy(&o, sqe->cmd, sizeof o);
    if (((what == UBLK_DELETE_WAIT || what == UBLK_END_RECOVERY) &&
         kernel.in_use) ||
        (what == UBLK_ADD && kernel.crashes)) {
        assert_int_equal(n, 0);
        return obey(what, &o);
    }
    memset(sqe, 0, sizeof *sqe);
    io_uring_prep_nop(sqe);
    e = __real_io_uring_submit_and_wait(ring, 1);
    assert_int_equal(io_uring_peek_cqe(ring, &cqe), 0);
    cqe->res = obey(what, &o);
    return e;
}

static int
begin(void **state)
{
    (void)state;
    served.uid = geteuid();
    memset(&kernel, 0, sizeof kernel);
    kernel.server_knows = true;
    kernel.info = (struct ublk_info){
        .depth = 32, .max_io = 65536, .device = 5, .pid = 66};
    return 0;
}

static void
test_ublk_starts_when_the_server_has_taken_it(void **state)
{
    struct served s = served;

    (void)state;
    s.topology = (struct topology){8192, 3 << 16, 1 << 20, 1 << 15};
    assert_int_equal(driver_ublk.attach("detour/vmstore", &s), 5);
    assert_string_equal(kernel.told, "add params ublk/5/128/262144 start");
    assert_int_equal(kernel.pid, 77);
    assert_int_equal(kernel.info.flags, UBLK_RECOVERS);
    assert_int_equal(kernel.info.queues, 1);
    assert_int_equal(kernel.params.logical_shift, 12);
    assert_int_equal(kernel.params.physical_shift, 13);
    assert_int_equal(kernel.params.minimal_shift, 15);
    assert_int_equal(kernel.params.optimal_shift, 15);
    assert_int_equal(kernel.params.discard_granularity, 1 << 20);
    assert_int_equal(kernel.params.sectors, 2048);
}

/* It would wait for ever, and keep everybody else waiting. */
static void
test_ublk_starts_nothing_with_another_server(void **state)
{
    struct served s = served;

    (void)state;
    kernel.server_knows = false;
    assert_int_equal(driver_ublk.attach("detour/vmstore", &s), -EPROTO);
    assert_string_equal(kernel.told, "add params ublk/5/128/262144 "
                                     "ublk/5/0/0 stop delete");
}

static void
test_ublk_live_device_is_left_alone(void **state)
{
    struct served s = served;

    (void)state;
    kernel.info.state = UBLK_LIVE;
    assert_int_equal(driver_ublk.renew(5, "detour/vmstore", &s), -EBUSY);
    kernel.info.pid = 77;
    assert_int_equal(driver_ublk.renew(5, "detour/vmstore", &s), 0);
    assert_string_equal(kernel.told, "");
}

/* Of the size that it has, whatever ours would be. */
static void
test_ublk_next_server_takes_it_up(void **state)
{
    struct served s = served;

    (void)state;
    kernel.info.state = UBLK_QUIESCED;
    assert_int_equal(driver_ublk.renew(5, "detour/vmstore", &s), 0);
    assert_string_equal(kernel.told, "recover ublk/5/32/65536 recovered");
    assert_int_equal(kernel.pid, 77);
}

/* EINVAL: whoever began with it has died before the server was there. */
static void
test_ublk_recovery_that_was_begun_goes_on(void **state)
{
    struct served s = served;

    (void)state;
    kernel.info.state = UBLK_QUIESCED;
    kernel.recovery_error = -EINVAL;
    assert_int_equal(driver_ublk.renew(5, "detour/vmstore", &s), 0);
    assert_string_equal(kernel.told, "recover ublk/5/32/65536 recovered");
}

/* Nobody else can have the device before that, and the driver does not tell
 * whether the server is the last one, or the next. */
static void
test_ublk_server_without_a_recovery_lets_go(void **state)
{
    struct served s = served;

    (void)state;
    kernel.info.state = UBLK_QUIESCED;
    kernel.recovery_error = -EBUSY;
    assert_int_equal(driver_ublk.renew(5, "detour/vmstore", &s), -EBUSY);
    assert_string_equal(kernel.told, "recover ublk/5/0/0");
}

/* Linux before 6.11; the command returns when the last user has gone. */
static void
test_ublk_is_deleted_without_the_asynchronous_command(void **state)
{
    (void)state;
    kernel.delete_error = -KERNEL_ENOTSUPP;
    for (int in_use = 0; in_use <= 1; in_use++) {
        kernel.in_use = in_use;
        kernel.told[0] = '\0';
        assert_int_equal(driver_ublk.end(5, &served.by), 0);
        assert_string_equal(kernel.told, "ublk/5/0/0 stop delete delete-wait");
    }
}

static void
test_ublk_that_cannot_resize_is_not_complete(void **state)
{
    (void)state;
    kernel.features = UBLK_RECOVERS;
    assert_false(driver_ublk_is_complete());
    assert_int_equal(driver_ublk.resize(5, "detour/vmstore", 4096),
                     -EOPNOTSUPP);
    kernel.features |= UBLK_RESIZES;
    assert_true(driver_ublk_is_complete());
}

static void
test_ublk_recovery_has_a_deadline(void **state)
{
    struct served s = served;

    (void)state;
    kernel.info.state = UBLK_QUIESCED;
    kernel.in_use = true;
    assert_int_equal(driver_ublk.renew(5, "detour/vmstore", &s), -ETIMEDOUT);
}

static void
test_ublk_kernel_that_crashes_is_not_waited_for(void **state)
{
    struct served s = served;

    (void)state;
    kernel.crashes = true;
    assert_int_equal(driver_ublk.attach("detour/vmstore", &s), -ETIMEDOUT);
}

static void
test_ublk_device_limit_is_no_permission_error(void **state)
{
    struct served s = served;

    (void)state;
    kernel.add_error = -EACCES;
    assert_int_equal(driver_ublk.attach("detour/vmstore", &s), -EUSERS);
}

static void
test_ublk_failed_question_does_not_mean_no_device(void **state)
{
    static const int errors[] = {EPERM, ENOMEM, EMFILE, ENOENT, ENODEV, EINVAL};
    struct served s = served;

    (void)state;
    assert_int_equal(driver_ublk.attach("detour/vmstore", &s), 5);
    assert_int_equal(driver_ublk.find("detour/vmstore"), 5);
    assert_int_equal(driver_ublk.find("detour/other"), -ENOENT);
    for (size_t i = 0; i < sizeof errors / sizeof *errors; i++) {
        kernel.open_errno = errors[i];
        assert_int_not_equal(driver_ublk.find("detour/vmstore"), -ENOENT);
        assert_int_not_equal(driver_ublk.renew(5, "detour/vmstore", &s),
                             -ENODEV);
        assert_true(driver_ublk.lingers(5, "detour/vmstore"));
    }
    kernel.open_errno = 0;
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(
            test_ublk_failed_question_does_not_mean_no_device, begin),
        cmocka_unit_test_setup(test_ublk_recovery_has_a_deadline, begin),
        cmocka_unit_test_setup(test_ublk_device_limit_is_no_permission_error,
                               begin),
        cmocka_unit_test_setup(test_ublk_kernel_that_crashes_is_not_waited_for,
                               begin),
        cmocka_unit_test_setup(test_ublk_starts_when_the_server_has_taken_it,
                               begin),
        cmocka_unit_test_setup(test_ublk_starts_nothing_with_another_server,
                               begin),
        cmocka_unit_test_setup(test_ublk_live_device_is_left_alone, begin),
        cmocka_unit_test_setup(test_ublk_next_server_takes_it_up, begin),
        cmocka_unit_test_setup(test_ublk_recovery_that_was_begun_goes_on,
                               begin),
        cmocka_unit_test_setup(test_ublk_server_without_a_recovery_lets_go,
                               begin),
        cmocka_unit_test_setup(
            test_ublk_is_deleted_without_the_asynchronous_command, begin),
        cmocka_unit_test_setup(test_ublk_that_cannot_resize_is_not_complete,
                               begin),
    };

    if (skips_without_io_uring())
        return 0;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
