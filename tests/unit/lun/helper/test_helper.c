/* SPDX-License-Identifier: BSD-3-Clause */
/* A real helper and its client, as two processes beside the test.  A file stands
 * for the map dm-3 and its path sdb; sdc belongs to another LUN. */
#include <linux/dm-ioctl.h>
#include <linux/fs.h>
#include <linux/pr.h>
#include <scsi/sg.h>
#include <signal.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/sysmacros.h>
#include <sys/wait.h>

#include "common/scoped.h"
#include "common/thread.h"
#include "lun/disk/disk.h"
#include "lun/helper/separate.h"
#include "tests/unit/lun/disk/fake_multipathd.h"
#include "tests/unit/lun/disk/fake_sysfs.h"

#define MAP         makedev(253, 3)
#define PATH        makedev(8, 16)
#define OTHER       makedev(8, 32)
#define HANGING_KEY 13

/* In the client, which must not return to cmocka. */
#define EXPECT(condition) expect(condition, #condition)

static struct {
    atomic_int helper;   /* the PID that sent the last REGISTER, or hangs */
    atomic_bool hanging; /* a command is in the kernel */
    atomic_bool deferred_error;
    atomic_bool messages_hang; /* those for device mapper */
} *kernel;

static struct config *config;
static ino_t lun_inode;

int __real_open(const char *path, int flags, ...);
int __wrap_open(const char *path, int flags, mode_t mode);
int __real_fstat(int fd, struct stat *st);
int __wrap_fstat(int fd, struct stat *st);
int __wrap_ioctl(int fd, unsigned long request, void *arg);
void __real_multipathd_init(struct multipathd *m, const char *socket);
void __wrap_multipathd_init(struct multipathd *m, const char *socket);

int
__wrap_open(const char *path, int flags, mode_t mode)
{
    bool device = strncmp(path, "/dev/sd", 7) == 0 || strstr(path, "/mapper/");

    return __real_open(device ? fixture_path("lun") : path, flags & ~O_DIRECT,
                       mode);
}

int
__wrap_fstat(int fd, struct stat *st)
{
    int result = __real_fstat(fd, st);

    if (result == 0 && st->st_ino == lun_inode) {
        st->st_mode = S_IFBLK;
        st->st_rdev = MAP;
    }
    return result;
}

static void
report_deferred_error(struct sg_io_hdr *h)
{
    static const uint8_t sense[18] = {0x71, 0, 3, [7] = 10, [12] = 0x0c};

    h->status = 2;
    h->sb_len_wr = sizeof sense;
    memcpy(h->sbp, sense, sizeof sense);
}

int
__wrap_ioctl(int fd, unsigned long request, void *arg)
{
    (void)fd;
    if (request == BLKGETSIZE64)
        *(uint64_t *)arg = 4096;
    if (request == BLKSSZGET)
        *(int *)arg = 512;
    if (request == SG_IO && atomic_exchange(&kernel->deferred_error, false))
        report_deferred_error(arg);
    if (request == DM_TARGET_MSG && kernel->messages_hang) {
        kernel->helper = getpid();
        kernel->hanging = true;
        pause();
    }
    if (request != IOC_PR_REGISTER)
        return 0;
    kernel->helper = getpid();
    if (((struct pr_registration *)arg)->new_key == HANGING_KEY) {
        kernel->hanging = true;
        pause();
    }
    return 0;
}

void
__wrap_multipathd_init(struct multipathd *m, const char *socket)
{
    (void)socket;
    __real_multipathd_init(m, fake_daemon.name);
}

static void
configure(const char *settings)
{
    SCOPED_FILE *f = fopen(fixture_path("conf"), "we");

    fprintf(f,
            "[cluster]\nname = c\nnumber = 1\n"
            "[host a]\nnumber = 1\naddress = 127.0.0.1\n"
            "[self]\nhost = a\nrundir = %s\nstatedir = %s\n"
            "[lun other]\ndevice = %s/other\nfence = pr\n"
            "[lun ours]\ndevice = %s/lun\n%s\n",
            fixture_dir, fixture_dir, fixture_dir, fixture_dir, settings);
}

static int
setup(void **state)
{
    struct stat st;

    kernel = mmap(NULL, sizeof *kernel, PROT_READ | PROT_WRITE,
                  MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    assert_int_equal(fixture_setup(state), 0);
    fake_sysfs_use();
    fake_sysfs_device("dm-3", "253:3");
    fake_sysfs_path("dm-3", "sdb", "8:16", "running");
    fake_sysfs_path("dm-4", "sdc", "8:32", "running");
    close(creat(fixture_path("lun"), 0600));
    close(creat(fixture_path("other"), 0600));
    close(creat(fixture_path("lock"), 0600));
    assert_int_equal(stat(fixture_path("lun"), &st), 0);
    lun_inode = st.st_ino;
    configure("fence = pr");
    return 0;
}

static void
expect(bool holds, const char *condition)
{
    if (holds)
        return;
    fprintf(stderr, "# in the client: %s\n", condition);
    _exit(2);
}

static pid_t
start_client(void (*client)(struct disk path))
{
    pid_t pid = fork();
    struct device *d;

    assert_true(pid >= 0);
    if (pid > 0)
        return pid;
    alarm(6 * PATIENCE_MS / 1000);
    config = config_load_text(fixture_path("conf"), stderr);
    EXPECT(config && separate(config, "ours", &(struct user){"root", 0, 0}));
    d = device_open(fixture_path("lun"), true, 1);
    EXPECT(d != NULL);
    client(disk_at(d, PATH));
    _exit(0);
}

static int
exit_status(pid_t pid)
{
    int status = 0;

    assert_int_equal(waitpid(pid, &status, 0), pid);
    return WIFEXITED(status) ? WEXITSTATUS(status) : -WTERMSIG(status);
}

static int
register_on(struct disk to)
{
    return disk_command(&to, DISK_REGISTER, 1, 0);
}

/* ---- what is allowed ----------------------------------------------------- */

static void
ask_for_other_devices(struct disk path)
{
    struct disk other = path, map = path;

    other.dev = OTHER;
    map.dev = MAP;
    EXPECT(register_on(path) == 0 && kernel->helper != getpid());
    EXPECT(disk_command(&map, DISK_FAIL_PATH, PATH, 0) == 0);
    EXPECT(disk_command(&map, DISK_FAIL_PATH, OTHER, 0) == -ENXIO);
    for (unsigned command = 0; command <= DISK_COMMANDS; command++)
        EXPECT(disk_command(&other, command, PATH, 0) == -ENXIO);
    EXPECT(!device_open(fixture_path("other"), true, 1) && errno == ENXIO);
    path.dev = 0;
    path.lun_fd = open(fixture_path("other"), O_RDWR);
    EXPECT(register_on(path) == -ENXIO);
    path.lun_fd = open(fixture_path("lun"), O_PATH);
    EXPECT(register_on(path) == -ENXIO);
}

static void
test_only_the_clients_lun_and_its_paths_get_commands(void **state)
{
    (void)state;
    assert_int_equal(exit_status(start_client(ask_for_other_devices)), 0);
}

static void
follow_reloads(struct disk path)
{
    EXPECT(register_on(path) == -ENXIO);
    EXPECT(!device_open(fixture_path("lun"), false, 1));
    configure("fence = pr");
    EXPECT(register_on(path) == 0);
    configure("a typo");
    EXPECT(device_open(fixture_path("lun"), false, 1) != NULL);
    EXPECT(rename(fixture_path("lun"), fixture_path("renamed")) == 0);
    path.dev = 0;
    EXPECT(register_on(path) == 0);
}

static void
test_rights_follow_a_reload_and_survive_a_typo_and_a_rename(void **state)
{
    (void)state;
    configure("fence = drain\nreadonly = yes");
    assert_int_equal(exit_status(start_client(follow_reloads)), 0);
}

static void
ask_to_reconnect(struct disk path)
{
    EXPECT(disk_command(&path, DISK_RECONNECT, 1, 0) == -ENXIO);
    configure("fence = pr");
    EXPECT(disk_command(&path, DISK_RECONNECT, 1, 0) == -ESTALE);
}

static void
test_no_connection_is_closed_with_reconnect_off(void **state)
{
    (void)state;
    configure("fence = pr\nreconnect = no");
    assert_int_equal(exit_status(start_client(ask_to_reconnect)), 0);
}

/* ---- replies ------------------------------------------------------------- */

static void
meet_deferred_error(struct disk path)
{
    uint8_t data[SG_INQUIRY_LEN];

    kernel->deferred_error = true;
    EXPECT(disk_query(&path, DISK_INQUIRE, data) == sizeof data);
    EXPECT(sg_take_lost_write());
}

static void
test_a_lost_write_that_the_helper_hears_of_reaches_the_client(void **state)
{
    (void)state;
    assert_int_equal(exit_status(start_client(meet_deferred_error)), 0);
}

static void
disable_queueing(struct disk map)
{
    struct multipathd m = {.fd = -1};
    int got;

    map.dev = MAP;
    do { /* until multipathd runs */
        poll(NULL, 0, 10);
        EXPECT(disk_disable_queueing(&map, &m, soon()) == 0);
    } while ((got = multipathd_wait(&m)) == -ECONNRESET);
    EXPECT(got == 1 && strcmp(m.reply, "ok\n") == 0);
}

static void
test_multipathds_reply_reaches_the_client(void **state)
{
    pid_t client;

    (void)state;
    fake_daemon_name();
    client = start_client(disable_queueing);
    fake_daemon_start();
    assert_int_equal(exit_status(client), 0);
    fake_daemon_stop();
    assert_string_equal(fake_daemon.last_order, "disablequeueing map dm-3");
}

/* ---- hangs and deaths ---------------------------------------------------- */

static void
hang(struct disk path)
{
    int lock = open(fixture_path("lock"), O_RDWR);

    EXPECT(flock(lock, LOCK_EX) == 0);
    disk_hold(&path, lock);
    disk_command(&path, DISK_REGISTER, HANGING_KEY, 0);
    pause();
}

static void
hang_in_fail_path(struct disk map)
{
    int lock = open(fixture_path("lock"), O_RDWR);

    EXPECT(flock(lock, LOCK_EX) == 0);
    map.dev = MAP;
    disk_hold(&map, lock);
    disk_command(&map, DISK_FAIL_PATH, PATH, 0);
    pause();
}

static void *
hang_in_thread(void *path)
{
    hang(*(struct disk *)path);
    return NULL;
}

static void
overtake(struct disk path)
{
    EXPECT(thread_start(NULL, hang_in_thread, &path) == 0);
    while (!kernel->hanging)
        poll(NULL, 0, 1);
    EXPECT(kill(kernel->helper, SIGTERM) == 0);
    EXPECT(register_on(path) == 0);
}

static void
test_a_hung_command_or_sigterm_does_not_stop_the_helper(void **state)
{
    (void)state;
    assert_int_equal(exit_status(start_client(overtake)), 0);
}

static bool
lock_is_free(void)
{
    SCOPED_FD fd = open(fixture_path("lock"), O_RDWR);

    return flock(fd, LOCK_EX | LOCK_NB) == 0;
}

static void
assert_lock_outlasts(pid_t client)
{
    bool was_free;

    eventually(kernel->hanging);
    kill(kernel->helper, SIGSTOP);
    kill(client, SIGKILL);
    assert_int_equal(exit_status(client), -SIGKILL);
    was_free = lock_is_free();
    kill(kernel->helper, SIGCONT);
    assert_false(was_free);
    eventually(lock_is_free());
}

static void
test_a_killed_clients_lock_lasts_until_its_helper_has_exited(void **state)
{
    (void)state;
    assert_lock_outlasts(start_client(hang));
}

static void
test_a_killed_clients_lock_lasts_while_a_path_is_being_failed(void **state)
{
    (void)state;
    kernel->messages_hang = true;
    assert_lock_outlasts(start_client(hang_in_fail_path));
}

static void
test_the_client_exits_when_its_helper_is_killed(void **state)
{
    pid_t client = start_client(hang);

    (void)state;
    eventually(kernel->hanging);
    kill(kernel->helper, SIGKILL);
    assert_int_equal(exit_status(client), EXIT_FAILURE);
}

#define TEST(name)                                                             \
    cmocka_unit_test_setup_teardown(name, setup, fixture_teardown)

int
main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_only_the_clients_lun_and_its_paths_get_commands),
        TEST(test_rights_follow_a_reload_and_survive_a_typo_and_a_rename),
        TEST(test_a_lost_write_that_the_helper_hears_of_reaches_the_client),
        TEST(test_no_connection_is_closed_with_reconnect_off),
        TEST(test_multipathds_reply_reaches_the_client),
        TEST(test_a_hung_command_or_sigterm_does_not_stop_the_helper),
        TEST(test_a_killed_clients_lock_lasts_until_its_helper_has_exited),
        TEST(test_a_killed_clients_lock_lasts_while_a_path_is_being_failed),
        TEST(test_the_client_exits_when_its_helper_is_killed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
