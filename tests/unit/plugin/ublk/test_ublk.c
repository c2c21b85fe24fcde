/* SPDX-License-Identifier: BSD-3-Clause */
/* The kernel's requests, by way of a driver that is played here: the ring is a
 * real one, whose commands are reads of a socket for each slot. */
#include "tests/unit/plugin/io/request_parts.h"

#include <fcntl.h>
#include <liburing.h>
#include <malloc.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/utsname.h>
#include <sys/wait.h>

#include "common/scoped.h"
#include "plugin/ending.h"
#include "plugin/front/clients.h"
#include "plugin/front/door.h"
#include "plugin/front/front.h"
#include "plugin/ublk/ublk.h"
#include "plugin/ublk/ublk_pool.h"

#define PATIENCE_MS 10000
#include "tests/unit/eventually.h"
#include "tests/unit/skip.h"

#define DEPTH   4
#define NOT_YET 1000000

static struct {
    struct ublk_request *asked; /* a page; NULL: nobody has the device */
    atomic_uint *tail[DEPTH];   /* of the completions in that slot's ring */
    int ours[DEPTH], theirs[DEPTH];
    char *data[DEPTH];
    atomic_int result[DEPTH];
    atomic_uint fetched_at_once;
    atomic_bool stalls[DEPTH]; /* that slot's thread, after its next answer */
    atomic_bool defers[DEPTH]; /* that slot's request is only task work */
    atomic_int rings_left;     /* then one cannot be created */
    int opened;                /* the plugin's descriptor */
    atomic_uint refuses;       /* a bit for each slot whose fetch gets EBADF */
    int file;                  /* the data of a deep device */
} driver;

static atomic_int connections, saved;
static unsigned threads;

static char lun_name[] = "disk";
static const struct config_lun section = {.name = lun_name};

static const struct ublk_device device = {3, DEPTH, 16 * KiB, false};
/* Its reserve has one large buffer.  Only DEPTH slots are played. */
static const struct ublk_device deep = {3, UBLK_DEEP, UBLK_POOL_RESERVE, false};

/* ---- the driver ---------------------------------------------------------- */

int __real_open(const char *path, int flags, ...);
int __wrap_open(const char *path, int flags, ...);
void *__real_mmap(void *addr, size_t len, int prot, int flags, int fd,
                  off_t offset);
void *__wrap_mmap(void *addr, size_t len, int prot, int flags, int fd,
                  off_t offset);
int __real_io_uring_submit(struct io_uring *ring);
int __wrap_io_uring_submit(struct io_uring *ring);
int __real_io_uring_queue_init(unsigned n, struct io_uring *ring,
                               unsigned flags);
int __wrap_io_uring_queue_init(unsigned n, struct io_uring *ring,
                               unsigned flags);
int __real_io_uring_get_events(struct io_uring *ring);
int __wrap_io_uring_get_events(struct io_uring *ring);
int __wrap_uname(struct utsname *system);

int
__wrap_uname(struct utsname *system)
{
    *system = (struct utsname){.release = "6.16.0"};
    return 0;
}

int
__wrap_io_uring_queue_init(unsigned n, struct io_uring *ring, unsigned flags)
{
    if (driver.rings_left-- == 0)
        return -EMFILE;
    return __real_io_uring_queue_init(n, ring, flags);
}

int
__wrap_open(const char *path, int flags, ...)
{
    if (strcmp(path, "/dev/ublkc3") != 0)
        return __real_open(path, flags, 0);
    driver.opened = fcntl(driver.file, F_DUPFD_CLOEXEC, 0);
    return driver.opened;
}

void *
__wrap_mmap(void *addr, size_t len, int prot, int flags, int fd, off_t offset)
{
    void *map;

    if (fd < 0)
        return __real_mmap(addr, len, prot, flags, fd, offset);
    map = __real_mmap(NULL, len, PROT_READ | PROT_WRITE,
                      MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    driver.asked = map;
    return map;
}

/* A fetch waits until the test has a request for its slot. */
static void
wait_for_request(struct io_uring_sqe *sqe, const struct ublk_command *c)
{
    static char byte;
    bool refused = driver.refuses & (1U << c->tag);
    uint64_t user_data = sqe->user_data;

    memset(sqe, 0, sizeof *sqe); /* newer liburing leaves the command in it */
    io_uring_prep_read(sqe, refused ? -1 : driver.theirs[c->tag], &byte, 1, 0);
    io_uring_sqe_set_data64(sqe, user_data);
}

int
__wrap_io_uring_submit(struct io_uring *ring)
{
    unsigned fetched = 0, tag = 0;
    int e;

    for (unsigned i = *ring->sq.khead; i != ring->sq.sqe_tail; i++) {
        struct io_uring_sqe *sqe = &ring->sq.sqes[i & ring->sq.ring_mask];
        struct ublk_command c;
        bool answers = sqe->cmd_op == UBLK_ANSWER;

        assert_int_equal(sqe->opcode, IORING_OP_URING_CMD);
        memcpy(&c, sqe->cmd, sizeof c);
        if (c.tag >= DEPTH) {
            assert_int_equal(c.addr, 0);
            *sqe = (struct io_uring_sqe){.opcode = IORING_OP_NOP,
                                         .flags = IOSQE_CQE_SKIP_SUCCESS};
            continue;
        }
        wait_for_request(sqe, &c);
        driver.data[c.tag] = (char *)(uintptr_t)c.addr;
        tag = c.tag;
        if (answers) {
            assert_ptr_equal(driver.tail[tag], ring->cq.ktail);
            atomic_store(&driver.result[tag], c.result);
        } else {
            driver.tail[tag] = (atomic_uint *)ring->cq.ktail;
            fetched++;
        }
    }
    if (fetched)
        driver.fetched_at_once = fetched;
    e = __real_io_uring_submit(ring);
    while (driver.stalls[tag])
        usleep(1000);
    return e;
}

static void
deliver(unsigned tag)
{
    /* The kernel's release, which the thread sanitizer does not see. */
    atomic_fetch_add(driver.tail[tag], 0);
    assert_int_equal(write(driver.ours[tag], "", 1), 1);
}

int
__wrap_io_uring_get_events(struct io_uring *ring)
{
    for (unsigned tag = 0; tag < DEPTH; tag++) {
        bool ours = driver.tail[tag] == (atomic_uint *)ring->cq.ktail;

        if (ours && atomic_exchange(&driver.defers[tag], false))
            deliver(tag);
    }
    return __real_io_uring_get_events(ring);
}

static void
describe(unsigned tag, uint32_t op, uint64_t offset, uint32_t bytes)
{
    driver.asked[tag] = (struct ublk_request){
        .op = op, .sectors = bytes / 512, .first_sector = offset / 512};
    atomic_store(&driver.result[tag], NOT_YET);
}

static void
ask(unsigned tag, uint32_t op, uint64_t offset, uint32_t bytes)
{
    describe(tag, op, offset, bytes);
    deliver(tag);
}

static int
answer_to(unsigned tag, uint32_t op, uint64_t offset, uint32_t bytes)
{
    ask(tag, op, offset, bytes);
    eventually(atomic_load(&driver.result[tag]) != NOT_YET);
    return atomic_load(&driver.result[tag]);
}

/* Each slot has one last request. */
static void
end_device(void)
{
    driver.refuses = ~0U;
    for (unsigned i = 0; i < DEPTH; i++)
        assert_int_equal(answer_to(i, UBLK_FLUSH, 0, 0), 0);
}

/* ---- the rest of the plugin ---------------------------------------------- */

struct flush_client *__wrap_clients_join(int64_t pid);
void __wrap_clients_note_device(struct flush_client *c);
void __wrap_clients_leave(struct flush_client *c);
uint64_t __wrap_memory_available(void);

static uint64_t available;

uint64_t
__wrap_memory_available(void)
{
    return available;
}

void
__wrap_clients_note_device(struct flush_client *c)
{
    flushes_note_device(&t.flushes, c);
}

struct flush_client *
__wrap_clients_join(int64_t pid)
{
    assert_int_equal(pid, 1);
    atomic_fetch_add(&connections, 1);
    return &t.client;
}

void
__wrap_clients_leave(struct flush_client *c)
{
    assert_ptr_equal(c, &t.client);
    atomic_fetch_sub(&connections, 1);
}

static void
save(void)
{
    atomic_fetch_add(&saved, 1);
}

static int
setup_device(void **state)
{
    int e = setup(state);

    memset(&driver, 0, sizeof driver);
    driver.file = memfd_create("ublkc3", MFD_CLOEXEC | MFD_ALLOW_SEALING);
    driver.rings_left = -1;
    threads = 1;
    available = 60 << 20;
    atomic_store(&saved, 0);
    for (unsigned i = 0; i < DEPTH; i++) {
        int pair[2];

        assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, pair), 0);
        driver.ours[i] = pair[0];
        driver.theirs[i] = pair[1];
    }
    ROUTES(GATE_LOCAL);
    fronts_join_lun(router, &section);
    return e;
}

/* Each slot has a thread. */
static int
setup_threads(void **state)
{
    int e = setup_device(state);

    threads = DEPTH;
    return e;
}

static int
teardown_device(void **state)
{
    for (unsigned i = 0; i < DEPTH; i++)
        driver.stalls[i] = false;
    ublk_end();
    assert_int_equal(atomic_load(&connections), 0);
    for (unsigned i = 0; i < DEPTH; i++) {
        close(driver.ours[i]);
        close(driver.theirs[i]);
    }
    close(driver.file);
    return teardown(state);
}

/* ---- tests --------------------------------------------------------------- */

static void
test_ublk_name_of_export_is_strict(void **state)
{
    struct ublk_device d;

    (void)state;
    assert_true(ublk_parse("ublk/3/64/262144", &d));
    assert_int_equal(d.number, 3);
    assert_int_equal(d.depth, 64);
    assert_int_equal(d.max_io, 262144);
    assert_false(ublk_parse("", &d));
    assert_false(ublk_parse("disk", &d));
    assert_false(ublk_parse("ublk/3/64", &d));
    assert_false(ublk_parse("ublk/3/64/262144/", &d));
    assert_false(ublk_parse("ublk/-3/64/262144", &d));
    assert_false(ublk_parse("ublk/3/64/4294967295", &d));
    assert_false(ublk_parse("ublk/3/4097/512", &d));
    assert_false(ublk_parse("ublk/3/1024/0", &d));
}

static void
test_ublk_serves_what_the_kernel_asks(void **state)
{
    (void)state;
    assert_int_equal(ublk_serve(&device, threads), 0);
    assert_int_equal(driver.fetched_at_once, DEPTH / threads);
    assert_int_equal(atomic_load(&connections), 1);
    memset(driver.data[1], 'x', KiB);
    assert_int_equal(answer_to(1, UBLK_WRITE | UBLK_OP_FUA, 4096, KiB), KiB);
    assert_int_equal(t.ios[0].flags, LUN_FUA);
    assert_int_equal(answer_to(2, UBLK_READ, 4096, KiB), KiB);
    assert_memory_equal(driver.data[1], driver.data[2], KiB);
    assert_int_equal(answer_to(3, UBLK_FLUSH, 0, 0), 0);
    assert_int_equal(answer_to(0, UBLK_DISCARD, 8192, KiB), 0);
    assert_int_equal(t.ios[3].op, LUN_TRIM);
    assert_int_equal(answer_to(0, 99, 0, 0), -EOPNOTSUPP);
    assert_int_equal(ublk_serve(&device, threads), 0); /* it is, already */
}

static void
test_ublk_errors_are_the_block_layers(void **state)
{
    (void)state;
    ANSWERS({.error = -ENODATA}, {.error = -ENOSPC}, {.error = -ENOSPC});
    assert_int_equal(ublk_serve(&device, threads), 0);
    assert_int_equal(answer_to(0, UBLK_READ, 0, KiB), -EIO);
    assert_int_equal(answer_to(0, UBLK_WRITE, 0, KiB), -ENOSPC);
    assert_int_equal(answer_to(0, UBLK_FLUSH, 0, 0), -ENOSPC);
    flushes_watch(&t.flushes, save);
    assert_int_equal(answer_to(0, UBLK_FLUSH, 0, 0), 0); /* it has heard */
    assert_int_equal(atomic_load(&saved), 1);
}

/* The block layer would not try anything else. */
static void
test_ublk_writes_zeroes_where_the_lun_cannot(void **state)
{
    const size_t begin = 4096, end = (size_t)300 * 512; /* two pieces */

    (void)state;
    ANSWERS({.error = -EOPNOTSUPP});
    assert_int_equal(ublk_serve(&device, threads), 0);
    memset(t.disk, 'x', sizeof t.disk);
    assert_int_equal(answer_to(0, UBLK_ZERO, begin, (uint32_t)(end - begin)),
                     0);
    assert_int_equal(t.nios, 3);
    assert_int_equal(t.disk[begin - 1], 'x');
    for (size_t i = begin; i < end; i++)
        assert_int_equal(t.disk[i], 0);
    assert_int_equal(t.disk[end], 'x');
}

/* The device keeps the slot's buffer, and may still write to it. */
static void
test_ublk_slot_gets_a_whole_new_buffer_after_a_hang(void **state)
{
    (void)state;
    ANSWERS({.error = HANGS});
    t.keeps_buffer = true;
    memset(t.disk, 'x', sizeof t.disk);
    assert_int_equal(ublk_serve(&device, threads), 0);
    ask(0, UBLK_READ, 0, KiB);
    eventually(t.submitted == 1);
    assert_ptr_equal(t.ios[0].data, driver.data[0]);
    gate_cut(&t.gate);
    assert_true(gate_drain(&t.gate, clock_ms() + PATIENCE_MS));
    gate_open_local(&t.gate, 2);
    eventually(atomic_load(&driver.result[0]) == KiB);
    assert_int_equal(driver.data[0][KiB - 1], 'x');
    assert_ptr_not_equal(driver.data[0], t.left.data);
    assert_true(malloc_usable_size(driver.data[0]) >= device.max_io);

    buffers_free(t.left.data); /* the hung read has completed */
    assert_int_equal(answer_to(0, UBLK_READ, 0, KiB), KiB);
    assert_ptr_equal(driver.data[0], t.left.data);
    assert_int_equal(driver.data[0][KiB - 1], 'x');
}

/* As for a request that has waited at the cap. */
static void
test_ublk_slot_keeps_a_buffer_that_the_device_never_had(void **state)
{
    (void)state;
    ANSWERS({.error = 0}, {.error = HANGS});
    assert_int_equal(ublk_serve(&device, threads), 0);
    assert_int_equal(answer_to(0, UBLK_READ, 0, KiB), KiB);
    memset(driver.data[0], 'w', KiB);
    ask(0, UBLK_WRITE, 0, KiB);
    eventually(t.submitted == 2);
    gate_cut(&t.gate);
    assert_true(gate_drain(&t.gate, clock_ms() + PATIENCE_MS));
    lun_tally_end(&t.left);
    gate_open_local(&t.gate, 2);
    eventually(atomic_load(&driver.result[0]) == KiB);
    assert_ptr_equal(t.ios[2].data, t.ios[1].data);
    assert_int_equal(t.disk[KiB - 1], 'w');
}

/* As for a configuration that has changed. */
static void
test_ublk_requests_wait_while_the_lun_is_left(void **state)
{
    (void)state;
    assert_int_equal(ublk_serve(&device, threads), 0);
    assert_int_equal(answer_to(0, UBLK_READ, 0, KiB), KiB);
    assert_true(fronts_leave_lun(PATIENCE_MS));
    assert_int_equal(t.queues_made, t.queues_gone);
    ask(1, UBLK_READ, 0, KiB);
    usleep(20000);
    assert_int_equal(atomic_load(&driver.result[1]), NOT_YET);
    fronts_join_lun(router, &section);
    eventually(atomic_load(&driver.result[1]) == KiB);
}

/* Its router may be gone, and the next one is not there yet. */
static void
test_ublk_device_that_comes_meanwhile_waits_too(void **state)
{
    (void)state;
    assert_true(fronts_leave_lun(PATIENCE_MS));
    assert_int_equal(ublk_serve(&device, threads), 0);
    ask(1, UBLK_READ, 0, KiB);
    usleep(20000);
    assert_int_equal(t.queues_made, 0);
    fronts_join_lun(router, &section);
    eventually(atomic_load(&driver.result[1]) == KiB);
}

static void
test_ublk_lun_is_not_left_under_a_request(void **state)
{
    (void)state;
    gate_hold(&t.gate);
    assert_int_equal(ublk_serve(&device, threads), 0);
    ask(1, UBLK_WRITE, 0, KiB);
    eventually(!gate_still(&t.gate, 0) ||
               LOCKED(&t.gate.lock, t.gate.held) == 1);
    assert_false(fronts_leave_lun(20));
    gate_open_local(&t.gate, 1);
    eventually(atomic_load(&driver.result[1]) == KiB);
    ask(0, UBLK_READ, 0, KiB); /* new ones wait, as at the process's end */
    usleep(20000);
    assert_int_equal(atomic_load(&driver.result[0]), NOT_YET);
    fronts_join_lun(router, &section);
    eventually(atomic_load(&driver.result[0]) == KiB);
}

static void
test_ublk_device_that_ends_lets_another_one_come(void **state)
{
    struct ublk_device other = {4, DEPTH, 4096, false};

    (void)state;
    assert_int_equal(ublk_serve(&device, threads), 0);
    assert_int_equal(ublk_serve(&other, threads), -EBUSY);
    end_device();
    eventually(atomic_load(&connections) == 0);
}

static void
test_ublk_driver_that_refuses_is_left(void **state)
{
    (void)state;
    driver.refuses = ~0U;
    assert_int_equal(ublk_serve(&device, threads), -EBADF);
    driver.refuses = 0;
    assert_int_equal(ublk_serve(&device, threads), 0);
    assert_int_equal(answer_to(0, UBLK_READ, 0, KiB), KiB);
}

/* It is taken away while nobody reaches the LUN: what is held is not sent when
 * somebody does, since its user has had an error by then. */
static void
test_ublk_held_is_dropped_with_the_device(void **state)
{
    struct ublk_device none = {3, 0, 0, false};

    (void)state;
    gate_hold(&t.gate);
    assert_int_equal(ublk_serve(&device, threads), 0);
    ask(1, UBLK_WRITE, 0, KiB);
    eventually(LOCKED(&t.gate.lock, t.gate.held) == 1);
    assert_int_equal(ublk_serve(&none, threads), 0);
    eventually(LOCKED(&t.gate.lock, t.gate.held) == 0);
    gate_open_local(&t.gate, 1);
    eventually(atomic_load(&connections) == 0);
    assert_int_equal(t.nios, 0);
    assert_int_equal(atomic_load(&driver.result[1]), NOT_YET);
}

/* They are written piece by piece, and its user has had an error by then. */
static void
test_ublk_zeroes_end_with_the_device(void **state)
{
    struct ublk_device none = {3, 0, 0, false};

    (void)state;
    t.peer_is_slow = true;
    t.limits.can_zero = false;
    gate_open_peer(&t.gate, 1, the_session);
    assert_int_equal(ublk_serve(&device, threads), 0);
    ask(1, UBLK_ZERO, 0, 200 * KiB);
    eventually(t.call);
    assert_int_equal(t.call->command.op, LUN_WRITE);
    /* When this write is dropped, the thread knows that the device is gone. */
    ask(3, UBLK_WRITE, 0, KiB);
    eventually(LOCKED(&t.gate.lock, t.gate.held) == 1);
    assert_int_equal(ublk_serve(&none, threads), 0);
    eventually(LOCKED(&t.gate.lock, t.gate.held) == 0);
    t.peer_is_slow = false;
    t.call->done(t.call, 0, true);
    eventually(atomic_load(&connections) == 0);
    assert_int_equal(t.ncommands, 1);
}

/* Only half of the data can be copied.  The driver resends the request if the
 * plugin exits without an answer. */
static void
test_ublk_deep_failed_copy_is_left_to_the_next_plugin(void **state)
{
    (void)state;
    assert_int_equal(ftruncate(driver.file, UBLK_DATA_AT(1) + 512), 0);
    assert_int_equal(fcntl(driver.file, F_ADD_SEALS, F_SEAL_GROW), 0);
    for (uint32_t op = UBLK_READ; op <= UBLK_WRITE; op++) {
        pid_t plugin = fork();
        int status;

        if (plugin == 0) {
            setenv("CMOCKA_TEST_ABORT", "1", true);
            assert_int_equal(ublk_serve(&deep, threads), 0);
            answer_to(1, op, 0, KiB);
            _exit(EXIT_SUCCESS);
        }
        assert_int_equal(waitpid(plugin, &status, 0), plugin);
        assert_int_equal(status, W_EXITCODE(EXIT_FAILURE, 0));
    }
}

/* The gate holds slot 0.  Slot 1 waits for a buffer, to write "x" to sector 0. */
static void
queue_a_write_without_a_buffer(void)
{
    assert_int_equal(ftruncate(driver.file, UBLK_DATA_AT(DEPTH)), 0);
    assert_int_equal(pwrite(driver.file, "x", 1, UBLK_DATA_AT(1)), 1);
    gate_hold(&t.gate);
    assert_int_equal(ublk_serve(&deep, threads), 0);
    ask(0, UBLK_WRITE, 0, 64 * KiB);
    eventually(LOCKED(&t.gate.lock, t.gate.held) == 1);
    ask(1, UBLK_WRITE, 0, 64 * KiB);
    eventually(atomic_load(driver.tail[0]) == 2);
}

/* The older write may be that of a killed VM. */
static void
test_ublk_deep_small_write_passes_none_that_it_overlaps(void **state)
{
    char byte = 0;

    (void)state;
    queue_a_write_without_a_buffer();
    assert_int_equal(pwrite(driver.file, "y", 1, UBLK_DATA_AT(2)), 1);
    ask(2, UBLK_WRITE, 0, KiB);
    eventually(atomic_load(driver.tail[0]) == 3);
    usleep(20000);
    gate_open_local(&t.gate, 1);
    eventually(driver.result[1] == 64 * KiB && driver.result[2] == KiB);
    assert_int_equal(answer_to(3, UBLK_READ, 0, KiB), KiB);
    assert_int_equal(pread(driver.file, &byte, 1, UBLK_DATA_AT(3)), 1);
    assert_int_equal(byte, 'y');
}

/* Both reads have a free buffer, but detourctl settled needs the first one's order. */
static void
test_ublk_deep_only_the_sweep_waits_behind_a_large_write(void **state)
{
    char byte = 0;

    (void)state;
    queue_a_write_without_a_buffer();
    ask(2, UBLK_READ, 0, KiB);
    eventually(atomic_load(driver.tail[0]) == 3);
    usleep(20000);
    assert_int_equal(LOCKED(&t.gate.lock, t.gate.held), 1);
    ask(3, UBLK_READ, KiB, KiB);
    eventually(LOCKED(&t.gate.lock, t.gate.held) == 2);
    gate_open_local(&t.gate, 1);
    eventually(atomic_load(&driver.result[2]) == KiB);
    assert_int_equal(pread(driver.file, &byte, 1, UBLK_DATA_AT(2)), 1);
    assert_int_equal(byte, 'x');
}

static void
test_ublk_threads_follow_the_host_and_the_key(void **state)
{
    const struct ublk_device usual = {3, 128, 256 * KiB, false};

    (void)state;
    assert_int_equal(ublk_count_threads(&usual, 0, "7.1.3", 2), 1);
    assert_int_equal(ublk_count_threads(&usual, 0, "7.1.3", 16), 2);
    assert_int_equal(ublk_count_threads(&usual, 0, "6.17.2-1-pve", 32), 1);
    assert_int_equal(ublk_count_threads(&usual, 0, "7.0.9", 256), 1);
    assert_int_equal(ublk_count_threads(&usual, 0, "7.0.10", 256), 4);
    assert_int_equal(ublk_count_threads(&usual, 8, "6.16.0", 1), 8);
    assert_int_equal(ublk_count_threads(&usual, 1, "10.1.0", 64), 1);
    assert_int_equal(ublk_count_threads(&usual, 4, "6.15.11", 64), 1);
    assert_int_equal(ublk_count_threads(&usual, 4, "6.8.12-4-pve", 64), 1);
    assert_int_equal(ublk_count_threads(&usual, 4, "6.1.0-56-amd64", 64), 1);
    assert_int_equal(ublk_count_threads(&deep, 4, "7.0.0", 64), 1);
    assert_int_equal(ublk_count_threads(&device, 16, "7.0.0", 64), DEPTH);
}

static void
stall_thread_of(unsigned tag)
{
    driver.stalls[tag] = true;
    assert_int_equal(answer_to(tag, UBLK_READ, KiB, KiB), KiB);
}

/* detourctl settled would not know of that write.  The gate holds it at the end. */
static void
test_ublk_sweep_waits_for_a_write_in_another_ring(void **state)
{
    struct gate_request older = {.writes = true, .offset = KiB, .count = KiB};

    (void)state;
    assert_int_equal(gate_try(&t.gate, &older, 0), 0);
    assert_int_equal(ublk_serve(&device, threads), 0);
    stall_thread_of(1);
    ask(1, UBLK_WRITE, KiB, KiB);
    ask(0, UBLK_READ, 0, KiB);
    usleep(100000);
    assert_int_equal(answer_to(2, UBLK_READ, KiB, KiB), KiB);
    assert_int_equal(atomic_load(&driver.result[0]), NOT_YET);
    driver.stalls[1] = false;
    eventually(atomic_load(&driver.result[0]) == KiB);
    assert_int_equal(LOCKED(&t.gate.lock, t.gate.held), 1);
    gate_finish(&t.gate, &older);
    eventually(atomic_load(&driver.result[1]) == KiB);
}

/* Linux puts a request into the ring only when that ring's thread enters it. */
static void
test_ublk_sweep_waits_for_a_write_that_is_in_no_ring_yet(void **state)
{
    struct gate_request older = {.writes = true, .offset = KiB, .count = KiB};

    (void)state;
    assert_int_equal(gate_try(&t.gate, &older, 0), 0);
    assert_int_equal(ublk_serve(&device, threads), 0);
    describe(1, UBLK_WRITE, KiB, KiB);
    driver.defers[1] = true;
    assert_int_equal(answer_to(0, UBLK_READ, 0, KiB), KiB);
    assert_int_equal(LOCKED(&t.gate.lock, t.gate.held), 1);
    gate_finish(&t.gate, &older);
    eventually(atomic_load(&driver.result[1]) == KiB);
}

static void
test_ublk_sweep_at_the_barrier_survives_a_reload(void **state)
{
    (void)state;
    assert_int_equal(ublk_serve(&device, threads), 0);
    stall_thread_of(1);
    ask(0, UBLK_READ, 0, KiB);
    usleep(20000);
    assert_false(fronts_leave_lun(0));
    driver.stalls[1] = false;
    assert_true(fronts_leave_lun(PATIENCE_MS));
    fronts_join_lun(router, &section);
    eventually(atomic_load(&driver.result[0]) == KiB);
}

static void
test_ublk_loss_fails_one_flush_of_any_thread(void **state)
{
    (void)state;
    assert_int_equal(ublk_serve(&device, threads), 0);
    for (unsigned tag = 0; tag < DEPTH; tag++) {
        flushes_lose(&t.flushes, -EIO);
        assert_int_equal(answer_to(tag, UBLK_FLUSH, 0, 0), -EIO);
        assert_int_equal(answer_to((tag + 1) % DEPTH, UBLK_FLUSH, 0, 0), 0);
    }
}

static void
test_ublk_no_thread_serves_if_one_is_refused(void **state)
{
    (void)state;
    driver.refuses = 1U << 2;
    assert_int_equal(ublk_serve(&device, threads), -EBADF);
    assert_int_equal(t.queues_made, 0);
    assert_int_equal(fcntl(driver.opened, F_GETFD), -1);
}

static void
test_ublk_one_thread_serves_if_rings_run_out(void **state)
{
    (void)state;
    driver.rings_left = DEPTH - 1;
    assert_int_equal(ublk_serve(&device, threads), 0);
    assert_int_equal(driver.fetched_at_once, DEPTH);
    for (unsigned tag = 0; tag < DEPTH; tag++)
        assert_int_equal(answer_to(tag, UBLK_READ, 0, KiB), KiB);
}

static void
test_ublk_device_is_closed_when_any_thread_ends(void **state)
{
    (void)state;
    assert_int_equal(ublk_serve(&device, threads), 0);
    driver.refuses = 1U << 2;
    assert_int_equal(answer_to(2, UBLK_FLUSH, 0, 0), 0);
    eventually(atomic_load(&connections) == 0);
    assert_int_equal(fcntl(driver.opened, F_GETFD), -1);
}

static void
test_ublk_plugin_that_exits_takes_no_device(void **state)
{
    (void)state;
    ublk_seal();
    assert_int_equal(ublk_serve(&device, threads), -ESHUTDOWN);
    assert_int_equal(driver.fetched_at_once, 0);
}

/* returns: how many buffers p gives at once */
static size_t
exhaust(struct ublk_pool *p, uint64_t now_ms)
{
    void *taken[UBLK_DEEP];
    size_t n = 0;

    while (n < UBLK_DEEP && (taken[n] = ublk_pool_get(p, now_ms)))
        n++;
    for (size_t i = 0; i < n; i++)
        ublk_pool_put(p, taken[i]);
    return n;
}

static void
test_ublk_pool_follows_the_memory_and_the_load(void **state)
{
    struct ublk_pool p;
    uint64_t due_ms;

    (void)state;
    assert_int_equal(ublk_pool_init(&p, 1 << 20, 1 << 20), 0);
    available = 1;
    assert_int_equal(exhaust(&p, 0), 2);
    available = 256 << 20;
    assert_int_equal(exhaust(&p, 1000), 8);
    available = UINT64_MAX;
    assert_int_equal(exhaust(&p, 2000), 32);
    due_ms = ublk_pool_trim(&p, 2000);
    assert_int_equal(p.all, 32);
    assert_int_equal(ublk_pool_trim(&p, due_ms), CLOCK_NEVER);
    assert_int_equal(p.all, 2);
    ublk_pool_fini(&p);
}

#define UBLK(name)                                                             \
    cmocka_unit_test_setup_teardown(name, setup_device, teardown_device)
#define THREADS(name)                                                          \
    {#name " (threads)", name, setup_threads, teardown_device, NULL}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_ublk_name_of_export_is_strict),
        /* It forks, so it comes before any thread. */
        UBLK(test_ublk_deep_failed_copy_is_left_to_the_next_plugin),
        UBLK(test_ublk_serves_what_the_kernel_asks),
        UBLK(test_ublk_errors_are_the_block_layers),
        UBLK(test_ublk_slot_gets_a_whole_new_buffer_after_a_hang),
        UBLK(test_ublk_slot_keeps_a_buffer_that_the_device_never_had),
        UBLK(test_ublk_writes_zeroes_where_the_lun_cannot),
        UBLK(test_ublk_requests_wait_while_the_lun_is_left),
        UBLK(test_ublk_device_that_comes_meanwhile_waits_too),
        UBLK(test_ublk_lun_is_not_left_under_a_request),
        UBLK(test_ublk_device_that_ends_lets_another_one_come),
        UBLK(test_ublk_driver_that_refuses_is_left),
        UBLK(test_ublk_held_is_dropped_with_the_device),
        UBLK(test_ublk_zeroes_end_with_the_device),
        UBLK(test_ublk_deep_small_write_passes_none_that_it_overlaps),
        UBLK(test_ublk_deep_only_the_sweep_waits_behind_a_large_write),
        cmocka_unit_test(test_ublk_pool_follows_the_memory_and_the_load),
        cmocka_unit_test(test_ublk_threads_follow_the_host_and_the_key),
        THREADS(test_ublk_serves_what_the_kernel_asks),
        THREADS(test_ublk_requests_wait_while_the_lun_is_left),
        THREADS(test_ublk_device_that_comes_meanwhile_waits_too),
        THREADS(test_ublk_lun_is_not_left_under_a_request),
        THREADS(test_ublk_sweep_waits_for_a_write_in_another_ring),
        THREADS(test_ublk_sweep_waits_for_a_write_that_is_in_no_ring_yet),
        THREADS(test_ublk_sweep_at_the_barrier_survives_a_reload),
        THREADS(test_ublk_loss_fails_one_flush_of_any_thread),
        THREADS(test_ublk_no_thread_serves_if_one_is_refused),
        THREADS(test_ublk_one_thread_serves_if_rings_run_out),
        THREADS(test_ublk_device_is_closed_when_any_thread_ends),
        /* The seal stays, so this comes last. */
        THREADS(test_ublk_plugin_that_exits_takes_no_device),
    };

    if (skips_without_io_uring())
        return 0;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
