/* SPDX-License-Identifier: BSD-3-Clause */
/* The array that says what it is told to (tests/tools/array.c), for tests of
 * the iscsi backend: portals 127.0.0.2 and 127.0.0.3, and 127.0.0.4, which is a
 * target of its own; LUN 1, and a second volume to put in its place. */
#ifndef DETOUR_TESTS_ARRAY_SAN_H
#define DETOUR_TESTS_ARRAY_SAN_H

#include <fcntl.h>

#include "tests/array/say.h"
#include "tests/unit/lun/iscsi/iscsi_host.h"

static pid_t array_pid;
static char array_program[PATH_MAX];

static inline int
array_control(const char *line, char *answer, size_t max)
{
    char socket[150];

    snprintf(socket, sizeof(socket), "%s/control", dir);
    return array_say(socket, line, answer, max);
}

/* array_do - tell it something that it must understand; its answer as a
 * number, if it is one. */
static inline long __attribute__((format(printf, 1, 2)))
array_do(const char *fmt, ...)
{
    char line[1024];
    char answer[4096];
    va_list ap;

    va_start(ap, fmt);
    vsnprintf(line, sizeof(line), fmt, ap);
    va_end(ap);
    if (array_control(line, answer, sizeof(answer)) != 0)
        fail_msg("array: %s: %s", line, answer);
    return strtol(answer, NULL, 10);
}

/* array_await_held - until a rule holds so many commands. */
static inline void
array_await_held(const char *rule, long count)
{
    uint64_t until_ms = soon();

    while (array_do("held %s", rule) != count) {
        if (clock_ms() > until_ms)
            fail_msg("rule %s never holds %ld commands", rule, count);
        usleep(1000);
    }
}

/* array_count - how many lines of its log have this. */
static inline unsigned
array_count(const char *text)
{
    static char log[1u << 20];
    unsigned n = 0;

    assert_int_equal(array_control("log", log, sizeof log), 0);
    for (const char *at = log; (at = strstr(at, text)) != NULL; at++)
        n++;
    return n;
}

/* array_byte - what stands in a volume's file: the byte at an offset. */
static inline int
array_byte(unsigned volume, uint64_t offset)
{
    char path[150];
    unsigned char byte = 0;
    int fd;

    snprintf(path, sizeof(path), "%s/volume%u", dir, volume);
    fd = open(path, O_RDONLY | O_CLOEXEC);
    assert_true(fd >= 0);
    assert_int_equal(pread(fd, &byte, 1, (off_t)offset), 1);
    close(fd);
    return byte;
}

static inline int
array_start(void)
{
    char control[150];
    char volumes[2][150];
    char answer[16];
    uint64_t until_ms = clock_ms() + 10000;

    snprintf(control, sizeof(control), "%s/control", dir);
    for (int i = 0; i < 2; i++) {
        snprintf(volumes[i], sizeof(volumes[i]), "%s/volume%d", dir, i + 1);
        san_run("rm -f %s && truncate -s %u %s", volumes[i], SAN_SIZE,
                volumes[i]);
    }
    array_pid = fork();
    if (array_pid == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        execl(array_program, "array", "--control", control, "--target", SAN_IQN,
              "--port", "127.0.0.2:3260", "--port", "127.0.0.3:3260", "--port",
              "127.0.0.4:3260," SAN_IQN "-b", volumes[0], volumes[1], NULL);
        _exit(1);
    }
    while (array_control("held", answer, sizeof(answer)) != 0) {
        if (clock_ms() > until_ms)
            return -ETIMEDOUT;
        usleep(1000);
    }
    return 0;
}

static inline void
array_stop(void)
{
    if (array_pid > 0) {
        kill(array_pid, SIGKILL);
        waitpid(array_pid, NULL, 0);
    }
    array_pid = 0;
}

/* For each test a new one: a test that failed must not take others with it. */
static inline int
array_setup(void **state)
{
    (void)state;
    san_run("rm -f %s/host*/*.unflushed", dir); /* writes to the last array */
    return array_start();
}

static inline int
array_teardown(void **state)
{
    (void)state;
    array_stop();
    return 0;
}

#define array_test(f)                                                          \
    cmocka_unit_test_setup_teardown(f, array_setup, array_teardown)

/* array_tests - run them in a network and a folder of their own. */
static inline int
array_tests(const char *name, const char *program,
            const struct CMUnitTest *tests, size_t n)
{
    const char *tmp = getenv("TMPDIR");
    char path[PATH_MAX];
    int failed;

    snprintf(path, sizeof(path), "%s", program);
    snprintf(array_program, sizeof(array_program), "%.4000s/../tools/array",
             dirname(path));
    if (getenv("ONLY"))
        cmocka_set_test_filter(getenv("ONLY"));
    log_init(name, getenv("DEBUG") ? LOG_LEVEL_DEBUG : LOG_LEVEL_INFO);
    snprintf(dir, sizeof(dir), "%.80s/array.XXXXXX", tmp ? tmp : "/tmp");
    if (!mkdtemp(dir) || san_namespace() < 0) {
        printf("1..0 # SKIP needs root, ip and nft\n");
        return 0;
    }
    failed = _cmocka_run_group_tests(name, tests, n, NULL, NULL);
    san_run("rm -rf --one-file-system %s", dir);
    return failed;
}

#endif
