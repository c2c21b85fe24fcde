/* SPDX-License-Identifier: BSD-3-Clause */
/* What detourctl check says of devices that cannot be had in a test: with
 * reservations of all kinds, below a map, hanging. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/clock.h"
#include "ctl/base/ctl.h"
#include "ctl/check/check.h"
#include "health/judge/fields.h"
#include "lun/disk/device.h"
#include "lun/disk/kept.h"
#include "lun/disk/pr_block.h"
#include "lun/disk/sg.h"
#include "lun/keys/key.h"

/* What the device is like; the child process that looks at it has a copy. */
static struct device device;
static struct lun_keys pr;
static int pr_error;
static bool hangs;
static bool unkillable;         /* the child outlives SIGKILL, as in state D */
static const char *holder_uuid; /* of the device above it; NULL: none */
static size_t paths;            /* below the device */
static bool lio, tas;
static struct lun_array namespace;

struct lun_array __wrap_nvme_names(const char *name);

struct lun_array
__wrap_nvme_names(const char *name)
{
    (void)name;
    return namespace;
}

struct device *__wrap_device_open(const char *path, bool readonly,
                                  unsigned host);
int __wrap_pr_block_read_keys(int fd, struct lun_keys *s);
int __wrap_pr_block_read_reservation(int fd, struct lun_keys *s);
size_t __wrap_sysfs_slaves(const char *name, char slaves[][SYSFS_NAME_MAX],
                           size_t max);
void __wrap_sysfs_each(const char *name, const char *folder,
                       void (*visit)(const char *entry, void *opaque),
                       void *opaque);
int __wrap_sysfs_read(const char *name, const char *attribute, char *buf,
                      size_t len);
int __wrap_sg_inquire(int fd, uint8_t data[SG_INQUIRY_LEN]);
int __wrap_sg_read(int fd, const uint8_t *cdb, uint8_t cdb_len, void *buf,
                   unsigned len);

struct device *
__wrap_device_open(const char *path, bool readonly, unsigned host)
{
    assert_string_equal(path, "/dev/mapper/vm1");
    assert_true(readonly);
    assert_int_equal(host, 3);
    while (hangs)
        pause();
    return &device;
}

int
__wrap_pr_block_read_keys(int fd, struct lun_keys *s)
{
    (void)fd;
    *s = pr;
    return pr_error;
}

int
__wrap_pr_block_read_reservation(int fd, struct lun_keys *s)
{
    (void)fd;
    s->reserved = pr.reserved;
    s->usable = pr.usable;
    return 0;
}

int
__wrap_sg_inquire(int fd, uint8_t data[SG_INQUIRY_LEN])
{
    (void)fd;
    if (namespace.vendor[0])
        return -ENOTTY;
    memset(data, 0, SG_INQUIRY_LEN);
    memcpy(data + 8, lio ? "LIO-ORG " : "OTHER   ", 8);
    return SG_INQUIRY_LEN;
}

int
__wrap_sg_read(int fd, const uint8_t *cdb, uint8_t cdb_len, void *buf,
               unsigned len)
{
    uint8_t *data = buf;

    (void)fd;
    assert_int_equal(cdb_len, 6);
    memset(buf, 0, len);
    assert_int_equal(cdb[0], 0x1a);
    data[4] = 0x0a;
    data[5] = 10;
    data[9] = tas ? 0x40 : 0;
    return 16;
}

size_t
__wrap_sysfs_slaves(const char *name, char slaves[][SYSFS_NAME_MAX], size_t max)
{
    (void)slaves;
    (void)max;
    return strcmp(name, device.name) == 0 ? paths : 0;
}

void
__wrap_sysfs_each(const char *name, const char *folder,
                  void (*visit)(const char *entry, void *opaque), void *opaque)
{
    if (holder_uuid && strcmp(name, device.name) == 0 &&
        strcmp(folder, "holders") == 0)
        visit("dm-700", opaque);
}

int
__wrap_sysfs_read(const char *name, const char *attribute, char *buf,
                  size_t len)
{
    bool known =
        strcmp(name, "dm-700") == 0 && strcmp(attribute, "dm/uuid") == 0;

    snprintf(buf, len, "%s", known ? holder_uuid : "");
    return known ? 0 : -ENOENT;
}

pid_t __real_waitpid(pid_t pid, int *status, int options);
pid_t __wrap_waitpid(pid_t pid, int *status, int options);

pid_t
__wrap_waitpid(pid_t pid, int *status, int options)
{
    if (!unkillable)
        return __real_waitpid(pid, status, options);
    assert_true(options & WNOHANG);
    return 0;
}

/* ---- a proxy that is logged in ------------------------------------------- */

int __wrap_ctl_gather(struct ctl *c, bool plugins, bool proxies);
json_t *__wrap_ctl_diagnose(const struct ctl *c, const struct config *config);

int
__wrap_ctl_gather(struct ctl *c, bool plugins, bool proxies)
{
    assert_true(plugins && proxies);
    c->calls = calloc(1, sizeof *c->calls);
    assert_non_null(c->calls);
    c->n = 1;
    c->calls[0].socket_path = "/run/proxy.sock";
    c->calls[0].status = 200;
    c->calls[0].reply =
        json_pack("{s:s, s:s, s:s, s:[{s:s, s:{s:s, s:{s:s, s:s, s:s}}}]}",
                  "process", "proxy", "host", "h3", "version", DETOUR_VERSION,
                  "luns", "lun", "vm1", "lun_status", "id", "naa.6001", "array",
                  "vendor", "OTHER", "product", "DISK", "revision", "1.0");
    assert_non_null(c->calls[0].reply);
    return 0;
}

json_t *
__wrap_ctl_diagnose(const struct ctl *c, const struct config *config)
{
    (void)c;
    (void)config;
    return json_object();
}

/* ---- a good one, and what can be wrong with it --------------------------- */

static char host_name[] = "h3", iscsi_device[] = "iscsi://127.0.0.9/iqn.x/1";
static char lun_name[] = "vm1", lun_device[] = "/dev/mapper/vm1";
static struct config_lun lun;
static const struct config_host self = {.name = host_name, .number = 3};
static char statedir[] = "/tmp/check.XXXXXX";
static const struct config config = {.cluster_number = 7,
                                     .self = &self,
                                     .rundir = statedir,
                                     .statedir = statedir};
static struct lun_array other = {.vendor = "OTHER"};
static const struct lun_array linux_target = {.vendor = "LIO-ORG"};
static struct check_lun luns[1];
static struct check k;

static int
setup(void **state)
{
    (void)state;
    device = (struct device){
        .fd = -1, .name = "sdb", .id = "naa.6001", .size = 4096};
    pr = (struct lun_keys){
        .n = 1,
        .keys = {key_pack((struct key){.cluster = 7, .host = 2, .epoch = 1})},
        .reserved = true,
        .usable = true,
    };
    sysfs_root = statedir; /* this machine may have an sdb of its own */
    pr_error = 0;
    hangs = unkillable = lio = false;
    holder_uuid = NULL;
    namespace = (struct lun_array){.vendor = ""};
    tas = true;
    paths = 0;
    lun = (struct config_lun){
        .name = lun_name, .device = lun_device, .fence = CONFIG_FENCE_PR};
    luns[0] = (struct check_lun){.config = &lun};
    k = (struct check){.sysroot = "",
                       .config = &config,
                       .luns = luns,
                       .nluns = 1,
                       .findings = json_array()};
    other.revision[0] = '\0';
    return k.findings &&
                   kept_write(statedir, &other, true, KEPT_ABORT_USUAL) == 0 &&
                   kept_write(statedir, &linux_target, true,
                              KEPT_ABORT_USUAL) == 0
               ? 0
               : -1;
}

static void
forget_proofs(void)
{
    char path[sizeof statedir + 16];

    snprintf(path, sizeof path, "%s/" KEPT_FILE, statedir);
    unlink(path);
}

static int
teardown(void **state)
{
    (void)state;
    json_decref(k.findings);
    forget_proofs();
    return 0;
}

/* One problem, and this text is in it. */
static void
assert_problem(const char *text)
{
    const json_t *first;

    check_devices(&k);
    first = json_array_get(k.findings, 0);
    assert_int_equal(json_array_size(k.findings), 1);
    assert_string_equal(field_text(first, "level"), "problem");
    assert_string_equal(field_text(first, "about"), "vm1");
    assert_non_null(strstr(field_text(first, "text"), text));
    assert_int_equal(k.problems, 1);
}

static void
test_good_device_is_learnt_and_not_complained_of(void **state)
{
    (void)state;
    check_devices(&k);
    assert_int_equal(json_array_size(k.findings), 0);
    assert_string_equal(luns[0].id, "naa.6001");
    assert_int_equal(luns[0].size, 4096);
}

static void
assert_found(const char *level, const char *text)
{
    const json_t *first;

    assert_int_equal(json_array_size(k.findings), 1);
    first = json_array_get(k.findings, 0);
    assert_string_equal(field_text(first, "level"), level);
    assert_non_null(strstr(field_text(first, "text"), text));
    json_array_clear(k.findings);
}

static void
assert_resets(const char *level, const char *text)
{
    check_devices(&k);
    assert_found(level, text);
}

static void
test_what_a_fence_costs_the_other_hosts(void **state)
{
    (void)state;
    tas = false;
    assert_resets("note", "sometimes");
    lio = true;
    assert_resets("warning", "after 30 s");
    tas = true;
    assert_resets("note", "All hosts then retry");
}

static void
test_proof_tells_what_a_fence_costs(void **state)
{
    (void)state;
    assert_int_equal(kept_write(statedir, &other, true, KEPT_ABORT_PARTIAL), 0);
    assert_resets("note", "All hosts then retry");
}

/* The one note about a lost path has this text; nullptr: there is none. */
static void
assert_lost_path_costs(const char *text)
{
    const json_t *finding;
    size_t i, notes = 0;

    check_devices(&k);
    json_array_foreach(k.findings, i, finding) {
        if (!strstr(field_text(finding, "advice"), "path_fence"))
            continue;
        notes++;
        assert_string_equal(field_text(finding, "level"), "note");
        assert_true(text && strstr(field_text(finding, "text"), text));
    }
    assert_int_equal(notes, text ? 1 : 0);
    json_array_clear(k.findings);
}

static void
test_lost_path_is_costly_where_a_fence_needs_a_reset(void **state)
{
    (void)state;
    lun.path_fence = true;
    assert_lost_path_costs(nullptr);
    assert_int_equal(kept_write(statedir, &other, true, KEPT_ABORT_SILENT), 0);
    assert_lost_path_costs(nullptr);
    assert_int_equal(kept_write(statedir, &other, true,
                                KEPT_ABORT_SILENT | KEPT_PLAIN_PREEMPT),
                     0);
    assert_lost_path_costs("every host then stalls");
    assert_int_equal(kept_write(statedir, &other, true, KEPT_DROPS_NOTHING), 0);
    assert_lost_path_costs("every host then retries");
    lio = true;
    assert_lost_path_costs("every host then retries");
    lun.fence = CONFIG_FENCE_DRAIN;
    assert_lost_path_costs(nullptr);
    lun.fence = CONFIG_FENCE_PR;
    lun.path_fence = false;
    assert_lost_path_costs(nullptr);
}

static void
test_lost_controller_is_costly_without_a_peers_fence(void **state)
{
    (void)state;
    lun.path_fence = true;
    lun.fence = CONFIG_FENCE_DRAIN;
    lun.nhosts = 2;
    namespace = (struct lun_array){"NVMe", "OTHER", "1"};
    assert_lost_path_costs("quiesce time");
    lun.fence = CONFIG_FENCE_PR;
    assert_lost_path_costs(nullptr);
    lun.nhosts = 1;
    assert_lost_path_costs("quiesce time");
    lun.nhosts = 2;
    namespace = (struct lun_array){"NVMe", "Linux", "6.17"};
    assert_lost_path_costs("quiesce time");
}

static void
test_array_without_aptpl_has_a_cost(void **state)
{
    (void)state;
    assert_int_equal(kept_write(statedir, &other, true, KEPT_NO_APTPL), 0);
    assert_resets("note", "loses all keys");
}

static void
test_write_cache_on_nvme_is_reported(void **state)
{
    (void)state;
    lun.fence = CONFIG_FENCE_DRAIN;
    device.facts.view.cache = VIEW_CACHE_VOLATILE;
    namespace = (struct lun_array){"NVMe", "OTHER", "1"};
    assert_resets("note", "each write gets FUA");
    strcpy(namespace.product, "Linux");
    assert_resets("note", "covers the writes of all hosts");
}

static void
test_array_that_was_not_proven(void **state)
{
    (void)state;
    forget_proofs();
    assert_resets("note", "not been tested on its array, OTHER");
    strcpy(other.revision, "0.9");
    assert_int_equal(kept_write(statedir, &other, true, KEPT_ABORT_USUAL), 0);
    assert_resets("warning", "The firmware");
    other.revision[0] = '\0';
    assert_int_equal(kept_write(statedir, &other, false, KEPT_ABORT_USUAL), 0);
    assert_problem("is not fit for fence = pr");
    json_array_clear(k.findings);
    assert_int_equal(
        kept_write(statedir, &linux_target, true, KEPT_ABORT_USUAL), 0);
    assert_int_equal(kept_read(statedir, &other).state, KEPT_UNFIT);
}

/* Its processes know whose it is. */
static void
test_array_over_iscsi_that_was_not_proven(void **state)
{
    struct lun_array array = {"OTHER", "DISK", "0.9"};

    (void)state;
    lun.device = iscsi_device;
    check_processes(&k);
    assert_found("note", "not been tested on its array, OTHER DISK");
    assert_int_equal(kept_write(statedir, &array, true, KEPT_ABORT_USUAL), 0);
    check_processes(&k);
    assert_found("warning", "has changed to 1.0");
    strcpy(array.revision, "1.0");
    assert_int_equal(kept_write(statedir, &array, false, KEPT_ABORT_USUAL), 0);
    check_processes(&k);
    assert_found("problem", "is not fit for fence = pr");
    lun.fence = CONFIG_FENCE_DRAIN;
    check_processes(&k);
    assert_int_equal(json_array_size(k.findings), 0);
}

static void
test_target_that_refuses_reservations(void **state)
{
    (void)state;
    pr_error = -EOPNOTSUPP;
    assert_problem("refuses persistent reservations");
}

static void
test_disk_without_a_name(void **state)
{
    (void)state;
    strcpy(device.id, "host3.vdb");
    lun.nhosts = 2;
    assert_problem("no other host can serve it");
}

static void
test_refused_reservations_are_fine_without_them(void **state)
{
    (void)state;
    pr_error = -EOPNOTSUPP;
    lun.fence = CONFIG_FENCE_DRAIN;
    check_devices(&k);
    assert_int_equal(json_array_size(k.findings), 0);
}

static void
test_reservation_of_another_type(void **state)
{
    (void)state;
    pr.usable = false;
    assert_problem("of a type that detour cannot use");
}

static void
test_key_of_somebody_else(void **state)
{
    (void)state;
    pr.keys[pr.n++] = 0x123;
    assert_problem("this cluster is registered on /dev/mapper/vm1: "
                   "0000000000000123");
}

static void
test_key_of_another_cluster(void **state)
{
    (void)state;
    pr.keys[0] = key_pack((struct key){.cluster = 8, .host = 2, .epoch = 1});
    assert_problem("does not belong to this cluster");
}

static void
test_path_of_a_map(void **state)
{
    (void)state;
    holder_uuid = "mpath-36001";
    assert_problem("only one path of the multipath device dm-700");
}

static void
test_disk_below_a_volume_is_no_path(void **state)
{
    (void)state;
    holder_uuid = "LVM-abc";
    check_devices(&k);
    assert_int_equal(json_array_size(k.findings), 0);
}

static void
test_map_itself_is_not_looked_for(void **state)
{
    (void)state;
    holder_uuid = "mpath-36001";
    device.multipath = true;
    paths = 2;
    check_devices(&k);
    assert_int_equal(json_array_size(k.findings), 0);
}

static void
test_map_of_as_many_paths_as_can_be_used(void **state)
{
    (void)state;
    device.multipath = true;
    paths = LUN_PATH_MAX;
    check_devices(&k);
    assert_int_equal(json_array_size(k.findings), 0);
}

static void
test_map_without_disks_has_no_path(void **state)
{
    (void)state;
    device.multipath = true;
    assert_problem("cannot be read: no path");
}

static void
test_map_of_too_many_paths(void **state)
{
    (void)state;
    device.multipath = true;
    paths = LUN_PATH_MAX + 1;
    assert_problem("/dev/mapper/vm1 has 33 paths. ");
}

static void
test_device_that_hangs_is_left_alone(void **state)
{
    (void)state;
    hangs = true;
    assert_problem("does not respond within 5 s");
    assert_string_equal(luns[0].id, "");
}

static void
test_child_that_hangs_after_its_report_is_left_behind(void **state)
{
    (void)state;
    unkillable = true;
    check_devices(&k);
    assert_string_equal(luns[0].id, "naa.6001");
}

/* Each has 5 s; 33 are one more than a batch. */
static void
test_many_devices_that_hang_are_awaited_together(void **state)
{
    static struct check_lun many[33];
    uint64_t begin_ms = clock_ms();

    (void)state;
    for (size_t i = 0; i < 33; i++)
        many[i].config = &lun;
    k.luns = many;
    k.nluns = 33;
    hangs = true;
    check_devices(&k);
    assert_int_equal(k.problems, 33);
    assert_true(clock_ms() - begin_ms < 33 * 5000 / 2);
}

int
main(void)
{
#define T(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        T(test_good_device_is_learnt_and_not_complained_of),
        T(test_what_a_fence_costs_the_other_hosts),
        T(test_proof_tells_what_a_fence_costs),
        T(test_array_that_was_not_proven),
        T(test_lost_path_is_costly_where_a_fence_needs_a_reset),
        T(test_lost_controller_is_costly_without_a_peers_fence),
        T(test_array_without_aptpl_has_a_cost),
        T(test_write_cache_on_nvme_is_reported),
        T(test_array_over_iscsi_that_was_not_proven),
        T(test_target_that_refuses_reservations),
        T(test_disk_without_a_name),
        T(test_refused_reservations_are_fine_without_them),
        T(test_reservation_of_another_type),
        T(test_key_of_somebody_else),
        T(test_key_of_another_cluster),
        T(test_path_of_a_map),
        T(test_disk_below_a_volume_is_no_path),
        T(test_map_itself_is_not_looked_for),
        T(test_map_of_as_many_paths_as_can_be_used),
        T(test_map_of_too_many_paths),
        T(test_map_without_disks_has_no_path),
        T(test_device_that_hangs_is_left_alone),
        T(test_child_that_hangs_after_its_report_is_left_behind),
        T(test_many_devices_that_hang_are_awaited_together),
    };

    int failed;

    if (!mkdtemp(statedir))
        return 1;
    cmocka_set_message_output(CM_OUTPUT_TAP);
    failed = cmocka_run_group_tests(tests, NULL, NULL);
    rmdir(statedir);
    return failed;
}
