/* SPDX-License-Identifier: BSD-3-Clause */
/* The parts of the tests' own array: text, rules, reservations, the cache, and
 * what any bytes do to it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <iscsi/iscsi.h>
#include <iscsi/scsi-lowlevel.h>

#include "tests/array/array.h"

static char dir[100];

/* ---- login -------------------------------------------------------------- */

static int
negotiate(struct login *l, const char *text, size_t len,
          struct pdu_text *answers)
{
    struct pdu_text offered;

    answers->len = 0;
    assert_int_equal(pdu_text_set(&offered, (const uint8_t *)text, len), 0);
    return login_negotiate(l, &offered, answers);
}

static void
test_login_takes_the_smaller_burst_and_answers(void **state)
{
    static const char text[] = "InitiatorName=iqn.a\0MaxBurstLength=16384\0"
                               "InitialR2T=Yes\0X-com.y=1";
    static const char want[] =
        "MaxBurstLength=16384\0InitialR2T=Yes\0X-com.y=NotUnderstood";
    struct pdu_text answers;
    struct login l;

    (void)state;
    login_init(&l);
    assert_int_equal(negotiate(&l, text, sizeof(text), &answers), 0);
    assert_string_equal(l.initiator, "iqn.a");
    assert_int_equal(l.max_burst, 16384);
    assert_int_equal(l.initial_r2t, 1);
    assert_int_equal(answers.len, sizeof(want));
    assert_memory_equal(answers.buf, want, sizeof(want));
}

static void
test_login_refuses_what_makes_no_sense(void **state)
{
    static const char *const bad[] = {
        "MaxBurstLength=0", "MaxBurstLength=x", "MaxBurstLength",
        "MaxRecvDataSegmentLength=1", "FirstBurstLength=99999999999"};

    (void)state;
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        struct pdu_text answers;
        struct login l;

        login_init(&l);
        if (negotiate(&l, bad[i], strlen(bad[i]) + 1, &answers) != -EPROTO)
            fail_msg("%s is taken", bad[i]);
    }
}

/* ---- rules -------------------------------------------------------------- */

static const char *
add_rule(struct rules *rules, const char *text)
{
    char line[200];
    const char *bad;

    snprintf(line, sizeof(line), "%s", text);
    return rules_add(rules, line, &bad);
}

static void
test_rule_skips_and_counts(void **state)
{
    struct rules rules = {.n = 0};
    struct rule_event write = {
        .op = 0x8A, .lba = 8, .blocks = 8, .initiator = "iqn.host-a"};
    struct rule_event read = write;
    unsigned fitted = 0;

    (void)state;
    read.op = 0x88;
    assert_null(add_rule(&rules, "op=write lba=15-20 skip=2 count=3 "
                                 "initiator=*-a sense=3/0c/00 format=71"));
    for (unsigned i = 0; i < 10; i++) {
        assert_null(rules_match(&rules, &read));
        fitted += rules_match(&rules, &write) != NULL;
    }
    assert_int_equal(fitted, 3);
}

static void
test_rule_is_about_all_that_it_names(void **state)
{
    static const char *const others[] = {
        "op=read", "sa=1",   "lba=16",    "lba=0-7",
        "lun=2",   "port=2", "op=pr-out", "initiator=iqn.b"};
    struct rule_event e = {.op = 0x8A,
                           .lba = 8,
                           .blocks = 8,
                           .initiator = "iqn.a",
                           .port = 1,
                           .lun = 1};

    (void)state;
    for (size_t i = 0; i < sizeof(others) / sizeof(others[0]); i++) {
        struct rules rules = {.n = 0};

        assert_null(add_rule(&rules, others[i]));
        if (rules_match(&rules, &e))
            fail_msg("%s fits", others[i]);
        assert_null(add_rule(&rules, "op=8a lba=15 lun=1 port=1"));
        assert_non_null(rules_match(&rules, &e));
    }
}

static void
test_rule_refuses_bad_words(void **state)
{
    static const char *const bad[] = {
        "op=fly",     "op=1ff",
        "lba=5-2",    "lba=-1",
        "sense=3",    "sense=3/1/2/3",
        "status=",    "cdb=1",
        "cdb=1:0",    "cdb=1:0x",
        "do=perhaps", "colour=red",
        "count",      "hold=",
        "data=-1:00", "name=0123456789012345678901234567890123456789"};
    struct rules rules = {.n = 0};

    (void)state;
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++)
        if (!add_rule(&rules, bad[i]))
            fail_msg("%s is taken", bad[i]);
    assert_int_equal(rules.n, 0);
}

/* ---- reservations ------------------------------------------------------- */

static struct reserve_result result;

static int
order(struct reserve *r, uint32_t who, uint8_t action, uint64_t key,
      uint64_t action_key)
{
    const struct reserve_order o = {.action = action,
                                    .type = RESERVE_WRITE_REGISTRANTS,
                                    .key = key,
                                    .action_key = action_key};

    reserve_out(r, who, &o, &result);
    return result.status;
}

/* 1 and 2 are registered with keys 11 and 22, and 1 has reserved. */
static void
reserved(struct reserve *r)
{
    memset(r, 0, sizeof(*r));
    assert_int_equal(order(r, 1, RESERVE_REGISTER, 0, 11), 0);
    assert_int_equal(order(r, 2, RESERVE_REGISTER, 0, 22), 0);
    assert_int_equal(order(r, 1, RESERVE_RESERVE, 11, 0), 0);
}

static void
test_reserve_lets_only_registrants_write(void **state)
{
    static const uint8_t write[16] = {SCSI_OPCODE_WRITE16};
    static const uint8_t read[16] = {SCSI_OPCODE_READ16};
    struct reserve r;

    (void)state;
    reserved(&r);
    assert_true(reserve_allows(&r, 2, write));
    assert_false(reserve_allows(&r, 3, write));
    assert_true(reserve_allows(&r, 3, read));
    r.type = RESERVE_ACCESS_REGISTRANTS;
    assert_false(reserve_allows(&r, 3, read));
    r.type = RESERVE_WRITE;
    assert_false(reserve_allows(&r, 2, write));
}

static void
test_reserve_preempt_takes_over_from_the_holder(void **state)
{
    struct reserve r;

    (void)state;
    reserved(&r);
    assert_int_equal(order(&r, 2, RESERVE_PREEMPT, 22, 11), 0);
    assert_int_equal(r.n, 1);
    assert_int_equal(r.holder, 2);
    assert_int_equal(result.n, 1);
    assert_int_equal(result.news[0].code, 0x2A05);
    assert_true(result.news[0].preempted);
    assert_true(result.news[0].held);
}

static void
test_reserve_refuses_strangers_and_wrong_keys(void **state)
{
    const int conflict = SCSI_STATUS_RESERVATION_CONFLICT;
    struct reserve r;

    (void)state;
    reserved(&r);
    assert_int_equal(order(&r, 2, RESERVE_RESERVE, 22, 0), conflict);
    assert_int_equal(order(&r, 2, RESERVE_REGISTER, 21, 23), conflict);
    assert_int_equal(order(&r, 2, RESERVE_PREEMPT, 22, 33), conflict);
    assert_int_equal(order(&r, 3, RESERVE_PREEMPT, 0, 11), conflict);
    assert_int_equal(order(&r, 3, RESERVE_CLEAR, 0, 0), conflict);
    assert_int_equal(order(&r, 2, RESERVE_PREEMPT, 22, 0),
                     SCSI_STATUS_CHECK_CONDITION);
    assert_int_equal(r.n, 2);
    assert_int_equal(r.holder, 1);
}

static void
test_reserve_ends_with_its_holders_registration(void **state)
{
    struct reserve r;

    (void)state;
    reserved(&r);
    assert_int_equal(order(&r, 1, RESERVE_REGISTER, 11, 0), 0);
    assert_int_equal(r.type, RESERVE_NONE);
    assert_int_equal(result.n, 1);
    assert_int_equal(result.news[0].who, 2);
    assert_int_equal(result.news[0].code, 0x2A04);
}

/* ---- the cache ---------------------------------------------------------- */

static int
first_byte(struct volume *v, uint64_t lba)
{
    uint8_t block[VOLUME_BLOCK];

    assert_int_equal(volume_read(v, lba, block, sizeof(block)), 0);
    return block[0];
}

static void
fill(struct volume *v, uint64_t lba, uint64_t blocks, int byte, bool fua)
{
    static uint8_t buf[200 * VOLUME_BLOCK];

    memset(buf, byte, sizeof(buf));
    assert_int_equal(volume_write(v, lba, buf, blocks * VOLUME_BLOCK, fua), 0);
}

static void
test_lost_cache_keeps_what_was_flushed(void **state)
{
    char path[150];
    struct volume v;

    (void)state;
    snprintf(path, sizeof(path), "%s/cached", dir);
    assert_int_equal(fclose(fopen(path, "w")), 0);
    assert_int_equal(truncate(path, 1 << 20), 0);
    assert_int_equal(volume_open(&v, path, ""), 0);
    fill(&v, 0, 200, 1, false);
    volume_flush(&v, 0, v.blocks);
    fill(&v, 50, 150, 2, false);
    fill(&v, 60, 1, 3, true);
    fill(&v, 199, 1, 4, false);
    assert_int_equal(first_byte(&v, 199), 4);
    assert_int_equal(volume_lose_cache(&v), 0);
    assert_int_equal(first_byte(&v, 49), 1);
    assert_int_equal(first_byte(&v, 50), 1);
    assert_int_equal(first_byte(&v, 60), 3);
    assert_int_equal(first_byte(&v, 199), 1);
    volume_close(&v);
}

/* ---- any bytes ---------------------------------------------------------- */

/* A login, then one of each kind of PDU. */
static size_t
conversation(uint8_t *buf)
{
    static const char keys[] = "InitiatorName=iqn.a\0TargetName=iqn.t";
    static const struct {
        uint8_t opcode, flags;
        uint16_t len;
    } commands[] = {{SCSI_OPCODE_INQUIRY, 0xC0, 0},
                    {SCSI_OPCODE_READ16, 0xC0, 0},
                    {SCSI_OPCODE_WRITE16, 0xA0, 512},
                    {SCSI_OPCODE_WRITE_SAME16, 0xA0, 512},
                    {SCSI_OPCODE_UNMAP, 0xA0, 24},
                    {SCSI_OPCODE_SYNCHRONIZECACHE16, 0x80, 0},
                    {SCSI_OPCODE_PERSISTENT_RESERVE_IN, 0xC0, 0},
                    {SCSI_OPCODE_PERSISTENT_RESERVE_OUT, 0xA0, 24},
                    {SCSI_OPCODE_MODESENSE6, 0xC0, 0},
                    {SCSI_OPCODE_REPORTLUNS, 0xC0, 0},
                    {SCSI_OPCODE_MAINTENANCE_IN, 0xC0, 0},
                    {SCSI_OPCODE_READCAPACITY10, 0xC0, 0}};
    static const uint8_t others[] = {PDU_NOP_OUT, PDU_TASK, PDU_TEXT,
                                     PDU_DATA_OUT, 0x10};
    size_t at = PDU_HEADER + 40;

    memset(buf, 0, 8192);
    buf[0] = 0x40 | PDU_LOGIN;
    buf[1] = 0x87;
    buf[7] = sizeof(keys);
    memcpy(buf + PDU_HEADER, keys, sizeof(keys));
    for (size_t i = 0; i < sizeof(commands) / sizeof(commands[0]); i++) {
        uint8_t *h = buf + at;

        h[0] = PDU_COMMAND;
        h[1] = commands[i].flags;
        scsi_set_uint16(&h[6], commands[i].len);
        h[9] = 1;
        scsi_set_uint32(&h[20], commands[i].len ? commands[i].len : 512);
        h[32] = commands[i].opcode;
        h[32 + 8] = 24; /* the parameters' length, where it has any */
        h[32 + 13] = 1; /* a block */
        at += PDU_HEADER + commands[i].len;
    }
    for (size_t i = 0; i < sizeof(others); i++, at += PDU_HEADER) {
        buf[at] = others[i];
        buf[at + 1] = 0x85;
        buf[at + 9] = 1;
    }
    return at;
}

static void
listen_to(struct array *a, const uint8_t *bytes, size_t len)
{
    struct talk *t = calloc(1, sizeof(*t));
    uint8_t *in;

    t->fd = -1;
    login_init(&t->login);
    TAILQ_INSERT_TAIL(&a->talks, t, link);
    in = bytes_add(&t->in, len);
    memcpy(in, bytes, len);
    talk_take(a, t);
    talk_gone(a, t);
    TAILQ_REMOVE(&a->talks, t, link);
    free(t->in.bytes);
    free(t->out.bytes);
    free(t);
}

/* Whatever comes, it returns, and a sanitizer has nothing to say. */
static void
test_any_bytes_are_survived(void **state)
{
    static struct array a;
    static uint8_t good[16384];
    static uint8_t bad[16384];
    size_t len = conversation(good);
    char disk[150];
    char control[150];
    const char *files[] = {disk};
    const struct array_options opt = {
        .control = control, .volumes = files, .nvolumes = 1};
    unsigned seed = 1;

    (void)state;
    snprintf(disk, sizeof(disk), "%s/disk", dir);
    snprintf(control, sizeof(control), "%s/control", dir);
    assert_int_equal(fclose(fopen(disk, "w")), 0);
    assert_int_equal(truncate(disk, 1 << 20), 0);
    assert_int_equal(array_open(&a, &opt), 0);
    strcpy(a.ports[0].target, "iqn.t");
    listen_to(&a, good, len);
    assert_int_equal(a.logged, 13); /* twelve commands and a task */
    for (unsigned i = 0; i < 20000; i++) {
        memcpy(bad, good, len);
        for (unsigned n = 1 + (unsigned)rand_r(&seed) % 6; n > 0; n--)
            bad[(size_t)rand_r(&seed) % len] = (uint8_t)rand_r(&seed);
        listen_to(&a, bad, len - (size_t)rand_r(&seed) % 64);
    }
    array_close(&a);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_login_takes_the_smaller_burst_and_answers),
        cmocka_unit_test(test_login_refuses_what_makes_no_sense),
        cmocka_unit_test(test_rule_skips_and_counts),
        cmocka_unit_test(test_rule_is_about_all_that_it_names),
        cmocka_unit_test(test_rule_refuses_bad_words),
        cmocka_unit_test(test_reserve_lets_only_registrants_write),
        cmocka_unit_test(test_reserve_preempt_takes_over_from_the_holder),
        cmocka_unit_test(test_reserve_refuses_strangers_and_wrong_keys),
        cmocka_unit_test(test_reserve_ends_with_its_holders_registration),
        cmocka_unit_test(test_lost_cache_keeps_what_was_flushed),
        cmocka_unit_test(test_any_bytes_are_survived),
    };
    const char *tmp = getenv("TMPDIR");
    char clean[150];
    int failed;

    snprintf(dir, sizeof(dir), "%.80s/array.XXXXXX", tmp ? tmp : "/tmp");
    if (!mkdtemp(dir))
        return 1;
    failed = cmocka_run_group_tests_name("array_parts", tests, NULL, NULL);
    snprintf(clean, sizeof(clean), "rm -rf --one-file-system %s", dir);
    return system(clean) != 0 || failed;
}
