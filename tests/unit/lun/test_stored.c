/* SPDX-License-Identifier: BSD-3-Clause */
/* The state directories that releases have written: tests/stored/README.md. */
#include <fcntl.h>
#include <limits.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/config/config_last.h"
#include "common/file/incident_file.h"
#include "common/file/shared.h"
#include "common/file/slots.h"
#include "common/file/state.h"
#include "common/scoped.h"
#include "lun/disk/kept.h"
#include "lun/keys/boot_mark.h"
#include "lun/keys/epoch.h"
#include "lun/keys/ledger.h"
#include "lun/keys/notice.h"
#include "lun/keys/pending.h"
#include "lun/keys/reserve_file.h"
#include "lun/keys/writer_mark.h"
#include "lun/paths/recorded.h"

#define LUN "disk"
#define ID  "naa.6de70c00000000000000000000000001"

constexpr unsigned CLUSTER = 77;
constexpr unsigned HOST_A = 1;
constexpr unsigned HOST_B = 2;
constexpr size_t KEYS_MAX = 8;

/* What a directory has, beyond the files of the first release. */
enum {
    KERNEL = 1, /* it is of a host with dm-multipath */
    PROVEN = 2,
    ANSWERED = 4,
    RECORDS = 8, /* the reservation, the WWID and the configuration */
    BOOT_MARKS = 16,
    LEDGER = 32,
    INCIDENT = 64,
    SESSION_KEYS = 128, /* its keys are those of key_of_session */
};

/* The values are copied from the text of the files. */
static const struct stored {
    const char *name;
    uint64_t generation;
    uint64_t own_key, peer_key;
    uint64_t plugin_keys[KEYS_MAX], proxy_keys[KEYS_MAX];
    uint32_t epoch;
    unsigned has;
    int wait_ms;    /* of its incident */
    int ongoing_ms; /* likewise, of the one that the crash interrupted; or 0 */
} all[] = {
    {.name = "b65dcf5/iscsi",
     .generation = 1799401738,
     .epoch = 2858810,
     .plugin_keys = {0xde7004d0012b9f3a, 0xde7004d0012b9f39},
     .proxy_keys = {0xde7004d0012b9f37, 0xde7004d0012b9f38}},
    {.name = "026f4d2/iscsi",
     .generation = 1799401746,
     .epoch = 1789938,
     .own_key = 0xde7004d0011b4ff2,
     .peer_key = 0xde7004d0020571b4,
     .plugin_keys = {0xde7004d0011b4ff2, 0xde7004d0011b4ff1},
     .proxy_keys = {0xde7004d0011b4fef, 0xde7004d0011b4ff0},
     .has = PROVEN},
    {.name = "895c6a8/iscsi",
     .generation = 1799401746,
     .epoch = 3586217,
     .own_key = 0xde7004d00136b8a9,
     .peer_key = 0xde7004d002117ac6,
     .plugin_keys = {0xde7004d00136b8a9, 0x151db23e1a71a1d6, 0xde7004d00136b8a8,
                     0x151d1e034c4e7681},
     .proxy_keys = {0xde7004d00136b8a6, 0x151db23e1a71333d, 0xde7004d00136b8a7,
                    0x151d1e034c4e4918},
     .has = PROVEN | RECORDS},
    {.name = "7092e02c/iscsi",
     .generation = 1799402034,
     .epoch = 3553889,
     .own_key = 0xde7004d001363a61,
     .peer_key = 0xde7004d0021d2977,
     .plugin_keys = {0xde7004d001363a60, 0x151db23e1a7177e1, 0xde7004d001363a61,
                     0x151d1e034c4ec86d},
     .proxy_keys = {0xde7004d001363a5e, 0x151db23e1a71d8fb, 0xde7004d001363a5f,
                    0x151d1e034c4ea7d4},
     .has = PROVEN | RECORDS},
    {.name = "e087deae/iscsi",
     .generation = 1799401781,
     .epoch = 1612257,
     .own_key = 0xde7004d0011899e1,
     .peer_key = 0xde7004d00213d29b,
     .plugin_keys = {0xde7004d0011899e1, 0x151db23e1a71f592, 0xde7004d0011899e0,
                     0x151d1e034c4eb67f},
     .proxy_keys = {0xde7004d0011899de, 0x151db23e1a71685b, 0xde7004d0011899df,
                    0x151d1e034c4e065a},
     .has = PROVEN | RECORDS | BOOT_MARKS},
    {.name = "a64f45e1/iscsi",
     .generation = 1799401781,
     .epoch = 4066977,
     .own_key = 0xde7004d0013e0ea1,
     .peer_key = 0xde7004d0023f0a3c,
     .plugin_keys = {0xde7004d0013e0e9e, 0x151db23e1a712909, 0xde7004d0013e0ea1,
                     0x151d1e034c4ed133},
     .proxy_keys = {0xde7004d0013e0e9f, 0x151db23e1a717e5f, 0xde7004d0013e0ea0,
                    0x151d1e034c4e3e79},
     .has = PROVEN | ANSWERED | RECORDS | BOOT_MARKS | INCIDENT,
     .wait_ms = 551},
    {.name = "e63a404c/iscsi",
     .generation = 1799401801,
     .epoch = 4097198,
     .own_key = 0xde7004d0013e84ae,
     .peer_key = 0xde7004d00211dc9f,
     .plugin_keys = {0xde7004d0013e84ab, 0x151db23e1a71d175, 0xde7004d0013e84ad,
                     0x151d1e034c4e4c4d},
     .proxy_keys = {0xde7004d0013e84ae, 0x151db23e1a71dee5, 0xde7004d0013e84ac,
                    0x151d1e034c4efacc},
     .has = PROVEN | ANSWERED | RECORDS | BOOT_MARKS | INCIDENT,
     .wait_ms = 494},
    {.name = "8cf741fc/iscsi",
     .generation = 1799401819,
     .epoch = 1921033,
     .own_key = 0xde7004d0011d5009,
     .peer_key = 0xde7004d0023a2022,
     .plugin_keys = {0xde7004d0011d5006, 0x151db23e1a714f0b, 0xde7004d0011d5007,
                     0x151d1e034c4e59ac},
     .proxy_keys = {0xde7004d0011d5008, 0x151db23e1a71f946, 0xde7004d0011d5009,
                    0x151d1e034c4ea57e},
     .has = PROVEN | ANSWERED | RECORDS | BOOT_MARKS | INCIDENT,
     .wait_ms = 680},
    {.name = "55dcb00f/iscsi",
     .generation = 1799401819,
     .epoch = 787680,
     .own_key = 0xde7004d0010c04e0,
     .peer_key = 0xde7004d0020b6ee8,
     .plugin_keys = {0xde7004d0010c04dd, 0x151db23e1a7124cb, 0xde7004d0010c04de,
                     0x151d1e034c4e33d8},
     .proxy_keys = {0xde7004d0010c04e0, 0x151db23e1a7154c9, 0xde7004d0010c04df,
                    0x151d1e034c4e8d96},
     .has = PROVEN | ANSWERED | RECORDS | BOOT_MARKS | INCIDENT,
     .wait_ms = 472},
    {.name = "720de84c/iscsi",
     .generation = 1799569098,
     .epoch = 2918827,
     .own_key = 0xde7004d001ec89ab,
     .peer_key = 0xde7004d002ea9839,
     .plugin_keys = {0xde7004d001ec89aa, 0x151db23e1a71e719, 0xde7004d001ec89ab,
                     0x151d1e034c4e9a2e},
     .proxy_keys = {0xde7004d001ec89a8, 0x151db23e1a71d584, 0xde7004d001ec89a9,
                    0x151d1e034c4e89f7},
     .has = PROVEN | ANSWERED | RECORDS | BOOT_MARKS | INCIDENT | SESSION_KEYS,
     .wait_ms = 770},
    {.name = "e087deae/kernel",
     .generation = 1799401784,
     .epoch = 2275845,
     .own_key = 0xde7004d00122ba05,
     .peer_key = 0xde7004d002343ab6,
     .has = KERNEL | RECORDS | BOOT_MARKS},
    {.name = "a64f45e1/kernel",
     .generation = 1799401757,
     .epoch = 1908091,
     .own_key = 0xde7004d0011d1d7b,
     .peer_key = 0xde7004d002309738,
     .has = KERNEL | RECORDS | BOOT_MARKS},
    {.name = "e63a404c/kernel",
     .generation = 1799401819,
     .epoch = 1943606,
     .own_key = 0xde7004d0011da836,
     .peer_key = 0xde7004d0022b70d5,
     .has = KERNEL | RECORDS | BOOT_MARKS | LEDGER},
    {.name = "55dcb00f/kernel",
     .generation = 1799401847,
     .epoch = 3126916,
     .own_key = 0xde7004d0012fb684,
     .peer_key = 0xde7004d0021377b3,
     .has = KERNEL | RECORDS | BOOT_MARKS | LEDGER},
    {.name = "720de84c/kernel",
     .generation = 1799569565,
     .epoch = 3095950,
     .own_key = 0xde7004d0012f3d8e,
     .peer_key = 0xde7004d00204f1b7,
     .has = KERNEL | RECORDS | BOOT_MARKS | LEDGER | INCIDENT,
     .ongoing_ms = 17823},
};

static char statedir[128];

static const char *
path_of(const char *name)
{
    static char path[PATH_MAX];

    snprintf(path, sizeof path, "%s/%s", statedir, name);
    return path;
}

static void
expect_client_state(const struct stored *want)
{
    SCOPED_FD fd = open(path_of(LUN ".vm"), O_RDONLY | O_CLOEXEC);
    bool was_local = want->has & KERNEL;
    struct state s;

    assert_int_equal(state_peek(fd, &s), 0);
    assert_int_equal(s.generation, want->generation);
    assert_int_equal(s.local, was_local);
    assert_int_equal(s.npeers, was_local ? 0 : 1);
    assert_string_equal(s.peers[0], was_local ? "" : "b");
    assert_string_equal(s.id, ID);
    assert_int_equal(s.size, 64 << 20);
    assert_int_equal(s.block_size, 512);
    assert_false(s.keyless || s.found_protected || s.unfenced);
    assert_int_equal(s.own_key, want->own_key);
    assert_int_equal(s.nproofs, want->peer_key ? 1 : 0);
    assert_int_equal(s.proofs[0].key, want->peer_key);
    assert_int_equal(s.proofs[0].host, want->peer_key ? slots_sum("b") : 0);
    assert_false(s.proofs[0].other);
}

static void
expect_key_file(const char *process, const uint64_t want[KEYS_MAX])
{
    uint64_t keys[KEYS_MAX] = {};

    assert_true(epoch_load_keys(statedir, LUN, process, keys, KEYS_MAX) >= 0);
    assert_memory_equal(keys, want, sizeof keys);
}

/* Each host has four registrations over iscsi://, and two with dm-multipath. */
static void
expect_keys_on_lun(const struct stored *want)
{
    SCOPED_FILE *f = shared_fopen(path_of("../lun-keys"));
    size_t each = want->has & KERNEL ? 2 : 4;
    size_t n = 0;
    uint64_t keys[KEYS_MAX];
    char line[64];
    struct key k;

    assert_non_null(f);
    for (; n < KEYS_MAX && fgets(line, sizeof line, f); n++) {
        keys[n] = strtoull(line, nullptr, 16);
        assert_true(key_unpack(keys[n], &k));
        assert_int_equal(k.cluster, CLUSTER);
        assert_int_equal(k.host, n < each ? HOST_A : HOST_B);
    }
    assert_int_equal(n, 2 * each);
    assert_true(key_unpack(key_newest(keys, n, CLUSTER, HOST_A), &k));
    assert_int_equal(k.epoch, want->has & SESSION_KEYS
                                  ? key_of_session(want->epoch)
                                  : want->epoch);
}

static void
expect_proof(unsigned has)
{
    const struct lun_array array = {"DETOUR", "test array", "1"};
    struct kept_proof proof = kept_read(statedir, &array);

    assert_int_equal(proof.state, has & PROVEN ? KEPT_FIT : KEPT_NEVER);
    assert_int_equal(proof.aborts_answered, (has & ANSWERED) != 0);
    assert_false(proof.partial_abort || proof.aborts_silent);
    assert_int_equal(proof.error, 0);
    assert_int_equal(proof.bad_line, 0);
}

static void
expect_records(unsigned has)
{
    struct config *c = config_load_text(path_of(CONFIG_LAST_FILE), stderr);
    struct reserve_memory reserved;
    struct recorded recorded;
    struct config here;

    assert_int_equal(reserve_file_load(statedir, LUN, &reserved), 0);
    assert_string_equal(reserved.id, ID);
    assert_int_equal(reserved.generation, has & KERNEL ? 4 : 8);
    assert_int_equal(reserved.keys, has & KERNEL ? 2 : 8);

    assert_non_null(c);
    assert_int_equal(c->self->number, HOST_A);
    assert_non_null(config_lun(c, LUN));
    here = *c;
    here.statedir = statedir;
    recorded_init(&recorded, &here, config_lun(c, LUN), nullptr);
    assert_string_equal(recorded.id, ID);
    config_destroy(c);
}

static int
count_process(void *count, const char *process)
{
    assert_true(strcmp(process, "vm") == 0 || strcmp(process, "proxy") == 0);
    ++*(int *)count;
    return 0;
}

static void
expect_boot_marks(unsigned has)
{
    int count = 0;

    assert_int_equal(boot_mark_each_old(statedir, LUN, count_process, &count),
                     0);
    assert_int_equal(count, has & BOOT_MARKS ? 2 : 0);
}

static void
expect_incident(const char *file, bool exists, int wait_ms)
{
    json_auto_t *incidents = incident_file_read(path_of(file));
    const json_t *first = json_array_get(incidents, 0);

    assert_int_equal(json_array_size(incidents), exists ? 1 : 0);
    assert_int_equal(
        json_integer_value(json_object_get(first, "longest_wait_ms")), wait_ms);
}

/* The host crashed while the array held a write of its key.  Without a ledger,
 * the fence must cover every path. */
static void
expect_owed_fence(const struct stored *want)
{
    const struct lun_options opt = {.name = LUN,
                                    .statedir = statedir,
                                    .cluster_number = CLUSTER,
                                    .host_number = HOST_A};
    bool has_ledger = want->has & LEDGER;
    struct ledger g;

    assert_true(boot_mark_any_old(statedir, LUN));
    assert_int_equal(ledger_read(&opt, &g), 0);
    assert_int_equal(g.drawn, want->own_key);
    assert_int_equal(g.used, want->own_key);
    assert_false(ledger_is_over(&g, want->own_key));
    assert_int_equal(ledger_has_paths_of(&g, want->own_key), has_ledger);
    assert_int_equal(g.paths.n, has_ledger ? 2 : 0);
    assert_int_equal(g.paths.ports[0], has_ledger ? 0xe7ef903a32f767c2 : 0);
    assert_int_equal(g.paths.ports[1], has_ledger ? 0xac10b2c5eae7785c : 0);
}

static void
expect_two_paths(void)
{
    const struct lun_status one_path = {
        .known = true, .id = ID, .paths_good = 1};
    struct path_count count = {};

    path_count_update(&count, statedir, LUN, &one_path);
    assert_int_equal(count.expected, 2);
}

static void
test_directory_is_read_whole(void **state)
{
    const struct stored *want = *state;

    snprintf(statedir, sizeof statedir, "tests/stored/%s/state", want->name);
    expect_client_state(want);
    assert_int_equal(epoch_last(statedir, LUN), want->epoch);
    expect_key_file("vm", want->plugin_keys);
    expect_key_file("proxy", want->proxy_keys);
    expect_keys_on_lun(want);
    expect_proof(want->has);
    expect_boot_marks(want->has);
    expect_incident(LUN "@vm.incidents", want->has & INCIDENT, want->wait_ms);
    expect_incident(LUN "@vm.ongoing", want->ongoing_ms > 0, want->ongoing_ms);
    if (want->has & RECORDS)
        expect_records(want->has);
    if (want->has & KERNEL) {
        expect_owed_fence(want);
        expect_two_paths();
    }
}

/* An upgrade without a reboot finds the run directory of the old processes. */
static void
test_run_directory_shows_the_held_write(void **)
{
    const struct lun_options opt = {
        .name = LUN,
        .process = "proxy",
        .rundir = "tests/stored/720de84c/kernel/run",
        .statedir = "tests/stored/720de84c/kernel/state",
        .cluster_number = CLUSTER,
        .host_number = HOST_A};
    char client[PENDING_NAME_MAX];
    const struct config config = {.rundir = (char *)opt.rundir,
                                  .statedir = (char *)opt.statedir};
    struct writer_doubt doubt = {};
    struct ledger g;

    assert_int_equal(ledger_read(&opt, &g), 0);
    assert_int_equal(writer_marks_collect(&opt, &g, &doubt), 0);
    assert_true(doubt.any);
    assert_int_equal(doubt.newest, 0xde7004d0012f3d8e);
    assert_int_equal(doubt.disks, 0x0040000000001000);
    assert_int_equal(pending_oldest(&config, LUN, client), 165664);
    assert_string_equal(client, "vm");
}

static void
test_quiesce_time_is_read(void **)
{
    assert_int_equal(notice_read("tests/stored/720de84c/quiesce", LUN,
                                 NOTICE_QUIESCE, HOST_A),
                     25000);
}

int
main(void)
{
    constexpr size_t DIRECTORIES = sizeof all / sizeof *all;
    struct CMUnitTest tests[] = {
        [DIRECTORIES] =
            cmocka_unit_test(test_run_directory_shows_the_held_write),
        cmocka_unit_test(test_quiesce_time_is_read),
    };

    for (size_t i = 0; i < DIRECTORIES; i++)
        tests[i] =
            (struct CMUnitTest){.name = all[i].name,
                                .test_func = test_directory_is_read_whole,
                                .initial_state = (void *)&all[i]};
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
