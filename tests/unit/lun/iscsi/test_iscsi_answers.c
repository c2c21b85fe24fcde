/* SPDX-License-Identifier: BSD-3-Clause */
/* The iscsi backend and answers that are about a path, or that only look so. */
#include "tests/unit/lun/iscsi/array_san.h"

static void
paths_are_good(const struct host *h)
{
    struct lun_path paths[2];

    assert_int_equal(lun_get_paths(h->lun, paths, 2), 2);
    for (int i = 0; i < 2; i++)
        if (paths[i].state != LUN_PATH_GOOD)
            fail_msg("path %s: %s", paths[i].name, paths[i].error);
}

/* What came in since the last time. */
struct news {
    long next;          /* entry of the array's log, from 1 */
    unsigned writes[4]; /* at each port */
};

static bool
hear(struct news *n)
{
    size_t room = 8u << 20;
    char *log = malloc(room);
    char line[40];
    char cdb[40];
    long entry;
    unsigned port;
    bool any = false;

    assert_non_null(log);
    memset(n->writes, 0, sizeof(n->writes));
    snprintf(line, sizeof(line), "log %ld", n->next);
    assert_int_equal(array_control(line, log, room), 0);
    for (char *l = log;
         sscanf(l, "%ld %*s %u %*d %39s", &entry, &port, cdb) == 3;
         l = strchr(l, '\n') + 1) {
        n->writes[port] += strncmp(cdb, "8a", 2) == 0;
        n->next = entry + 1;
        any = true;
    }
    free(log);
    return any;
}

/* Until the keeper has nothing left to ask: a unit attention is told to one
 * command, and those behind it in the same moment reach the other volume. */
static void
await_silence(struct news *n)
{
    do
        usleep(50000);
    while (hear(n));
}

/* Whatever the unit attention is that comes with it. */
static void
test_write_never_lands_on_another_volume(void **state)
{
    struct news n = {.next = 1};
    static const char *const hints[] = {"3f/0e", "3f/03", "3f/05", "29/00"};
    struct host h;

    (void)state;
    host_up_patiently(&h, 1, 2);
    for (size_t i = 0; i < sizeof(hints) / sizeof(hints[0]); i++) {
        await_silence(&n);
        array_do("map 1 2 %s", hints[i]);
        assert_int_equal(write_byte(&h, 0, 7), -ENOLINK);
        assert_int_equal(array_byte(2, 0), 0);
        array_do("map 1 1 %s", hints[i]);
        await(&h, st.paths_good == 2);
        assert_int_equal(lun_register(h.lun, soon()), 0);
        assert_int_equal(write_byte(&h, 0, 8), 0);
        assert_int_equal(array_byte(1, 0), 8);
    }
    assert_int_equal(host_down(&h), 0);
}

/* A path that is asked whether it has the same LUN goes on if it has. */
static void
test_unit_attention_costs_no_path(void **state)
{
    struct host h;

    (void)state;
    host_up_patiently(&h, 1, 2);
    for (int i = 0; i < 20; i++) {
        array_do("attention 3f/0e");
        assert_int_equal(write_byte(&h, 0, i), 0);
        assert_int_equal(array_byte(1, 0), i);
    }
    paths_are_good(&h);
    assert_int_equal(host_down(&h), 0);
}

/* Nor does an array that takes its time to say so. */
static void
test_slow_answer_after_a_unit_attention_costs_no_path(void **state)
{
    struct news n = {.next = 1};
    struct host h;
    struct lun_io *io;
    struct lun_io *back;

    (void)state;
    host_up(&h, 1, 2);
    await_silence(&n);
    /* On both paths: a probe may find the attention on the other one first. */
    array_do("rule name=slow op=inquiry hold=before port=1 count=1");
    array_do("rule name=slow2 op=inquiry hold=before port=2 count=1");
    array_do("attention 3f/0e");
    io = make_io(&h, LUN_WRITE, 0, BLOCK);
    memset(io->data, 1, BLOCK);
    lun_submit(h.q, io);
    assert_int_equal(lun_reap(h.q, &back, 1, clock_ms() + 2000), 0);
    array_do("forget all");
    array_do("release");
    assert_int_equal(lun_reap(h.q, &back, 1, soon()), 1);
    assert_int_equal(back->error, 0);
    lun_io_put(back);
    paths_are_good(&h);
    assert_int_equal(host_down(&h), 0);
}

static struct lun_io *
reap_one(struct host *h)
{
    struct lun_io *io;

    assert_int_equal(lun_reap(h->q, &io, 1, soon()), 1);
    return io;
}

static void
test_requests_avoid_a_path_that_verifies_the_lun(void **state)
{
    struct news n = {.next = 1};
    struct host h;

    (void)state;
    host_up(&h, 1, 2);
    await_silence(&n);
    array_do("rule name=slow op=inquiry hold=before count=1");
    array_do("rule op=write sense=6/3f/0e count=1");
    lun_submit(h.q, make_io(&h, LUN_WRITE, 0, BLOCK));
    array_await_held("slow", 1);
    for (int i = 0; i < 4; i++)
        assert_int_equal(read_byte(&h, BLOCK), 0);
    array_do("release");
    lun_io_put(reap_one(&h));
    assert_int_equal(host_down(&h), 0);
}

static void
host_open_one(struct host *h)
{
    struct lun_options opt =
        host_options(h, 1, "iscsi://127.0.0.2/" SAN_IQN "/1");

    host_open(h, &opt);
}

static void
up_on_one_path(struct host *h)
{
    struct news n = {.next = 1};

    host_open_one(h);
    assert_int_equal(lun_register(h->lun, soon()), 0);
    await_silence(&n);
}

static void
test_block_that_always_gets_an_attention_costs_no_path(void **state)
{
    struct host h;

    (void)state;
    host_up_patiently(&h, 1, 2);
    array_do("rule op=write lba=0 sense=6/3f/0e");
    assert_int_equal(write_byte(&h, 0, 1), -EBUSY);
    assert_int_equal(write_byte(&h, BLOCK, 1), 0);
    paths_are_good(&h);
    assert_int_equal(host_down(&h), 0);
}

static void
test_write_is_not_acknowledged_by_another_volume_after_a_run(void **state)
{
    struct news n = {.next = 1};
    struct host h;
    struct lun_io *io;

    (void)state;
    host_up(&h, 1, 2);
    await_silence(&n);
    array_do("rule op=write sense=6/3f/0e count=3");
    array_do("rule name=last op=write hold=before sense=6/3f/0e count=1");
    lun_submit(h.q, make_io(&h, LUN_WRITE, 0, BLOCK));
    array_await_held("last", 1);
    array_do("map 1 2");
    array_do("release");
    io = reap_one(&h);
    assert_int_equal(io->error, -ENOLINK);
    lun_io_put(io);
    array_do("map 1 1");
    host_down(&h);
}

/* A proxy may answer the refused write, but not the one that can still land. */
static void
test_conflict_is_final_only_for_the_refused_write(void **state)
{
    struct host h;

    (void)state;
    up_on_one_path(&h);
    array_do("rule op=write lba=0 status=conflict");
    array_do("rule name=stuck op=write hold=before");
    lun_submit(h.q, make_io(&h, LUN_WRITE, BLOCK, BLOCK));
    array_await_held("stuck", 1);
    lun_submit(h.q, make_io(&h, LUN_WRITE, 0, BLOCK));
    for (int i = 0; i < 2; i++) {
        struct lun_io *io = reap_one(&h);

        assert_int_equal(io->error, -EBADE);
        assert_int_equal(io->ended, io->offset == 0);
        lun_io_put(io);
    }
    array_do("release");
    host_down(&h);
}

/* LIO calls it a communication failure, though the path is as good as ever. */
static void
test_bad_block_of_lio_costs_no_path(void **state)
{
    struct host h;

    (void)state;
    host_up_patiently(&h, 1, 2);
    array_do("rule op=read lba=0-7 sense=2/08/00");
    assert_int_equal(read_byte(&h, 0), -EBUSY);
    assert_int_equal(read_byte(&h, BLOCK), 0);
    paths_are_good(&h);
    assert_int_equal(host_down(&h), 0);
}

/* And not asked again and again: each time costs a session, and a fence. */
static void
test_controller_without_the_lun_is_left(void **state)
{
    struct news n = {.next = 1};
    struct host h;

    (void)state;
    host_up_patiently(&h, 1, 2);
    for (unsigned port = 1; port < 3; port++) {
        uint64_t until_ms = clock_ms() + 1500;

        array_do("rule op=write port=%u sense=5/94/01", port);
        await_silence(&n);
        for (int i = 0; clock_ms() < until_ms; i++) {
            assert_int_equal(write_byte(&h, 0, 100), 0);
            assert_int_equal(write_byte(&h, 0, i % 100), 0);
            assert_int_equal(read_byte(&h, 0), i % 100);
        }
        hear(&n);
        assert_in_range(n.writes[port], 1, 2);
        array_do("forget all");
    }
    assert_int_equal(host_down(&h), 0);
}

/* At login, and when the LUN moves to the other controller. */
static void
test_optimized_ports_are_used_first(void **state)
{
    struct news n = {.next = 1};
    struct host h;

    (void)state;
    array_do("port 1 1");
    host_up_patiently(&h, 1, 2);
    for (int best = 2; best > 0; best--) {
        array_do("port %d 0", best);
        array_do("port %d 1", 3 - best);
        for (int i = 0; i < 4; i++) /* the paths hear of it */
            assert_int_equal(read_byte(&h, 0), best == 2 ? 0 : 9);
        await_silence(&n);
        for (int i = 0; i < 10; i++)
            assert_int_equal(write_byte(&h, 0, i), 0);
        hear(&n);
        assert_int_equal(n.writes[best], 10);
        assert_int_equal(n.writes[3 - best], 0);
    }
    array_do("port 1 3"); /* the other one does when there is nothing better */
    assert_int_equal(write_byte(&h, 0, 1), 0);
    assert_int_equal(host_down(&h), 0);
}

static void
await_error(const struct host *h, const char *error)
{
    struct lun_path paths[2];
    uint64_t until_ms = soon();

    do {
        size_t n = lun_get_paths(h->lun, paths, 2);

        if (n == 2 && strstr(paths[1].error, error))
            return;
        if (clock_ms() > until_ms)
            fail_msg("path %s: %s", paths[0].name, paths[0].error);
        usleep(1000);
    } while (!strstr(paths[0].error, error));
}

/* An array with one address for all of its ports. */
static void
test_login_goes_where_the_target_has_moved(void **state)
{
    struct host h;

    (void)state;
    array_do("rule op=login port=1 response=0101 address=127.0.0.3:3260");
    host_up_patiently(&h, 1, 2);
    assert_int_equal(write_byte(&h, 0, 1), 0);
    assert_int_equal(host_down(&h), 0);
    array_do("forget all");
    array_do("rule name=loop op=login port=1 response=0102 address=127.0.0.2,1");
    host_open_one(&h);
    await_error(&h, "too many login redirects, the last to 127.0.0.2:3260");
    array_do("rule op=login port=1 response=0101 address=array.example:3260");
    array_do("forget loop"); /* only now, or a login could succeed in between */
    await_error(&h,
                "moved to 'array.example:3260', which is not an IP address");
    array_do("forget all");
    await(&h, st.paths_good == 1);
    assert_int_equal(host_down(&h), 0);
}

static void
test_old_reservation_is_told(void **state)
{
    struct host h;

    (void)state;
    array_do("rule status=conflict");
    host_open_one(&h);
    await_error(&h, "another host holds the LUN with RESERVE (6)");
    array_do("forget all");
    await(&h, st.paths_good == 1);
    assert_int_equal(host_down(&h), 0);
}

/* As the kernel registers: the last one decides for all hosts. */
static void
test_keys_outlive_a_power_loss(void **state)
{
    struct host h;
    struct iscsi_context *ctx;
    struct scsi_task *task;

    (void)state;
    host_up_patiently(&h, 1, 2);
    ctx = san_observer(2);
    assert_non_null(ctx);
    task = iscsi_persistent_reserve_in_sync(
        ctx, 1, SCSI_PERSISTENT_RESERVE_REPORT_CAPABILITIES, 8);
    assert_non_null(task);
    assert_int_equal(task->status, SCSI_STATUS_GOOD);
    /* PTPL_A, of which libiscsi's own reading is wrong */
    assert_int_equal(task->datain.data[3] & 1, 1);
    scsi_free_scsi_task(task);
    iscsi_destroy_context(ctx);
    assert_int_equal(host_down(&h), 0);
}

/* An array that has a key for each initiator port, over whatever paths: each
 * session is one, also after another one of its path was lost. */
static void
test_key_for_each_initiator_port_serves_all_paths(void **state)
{
    struct news n = {.next = 1};
    struct host h;

    (void)state;
    array_do("set by-port on");
    host_up_patiently(&h, 1, 2);
    await_silence(&n);
    array_do("rule op=write port=1 count=1 sense=2/3a/00");
    for (int i = 0; i < 4; i++)
        assert_int_equal(write_byte(&h, 0, i), 0);
    await(&h, st.paths_good == 2);
    await_silence(&n);
    assert_int_equal(keys_over(2, 1), 2);
    assert_int_equal(write_byte(&h, 0, 5), 0);
    assert_int_equal(array_byte(1, 0), 5);
    paths_are_good(&h);
    assert_int_equal(host_down(&h), 0);
}

/* An array that knows keys by the initiator's name alone: one path serves. */
static void
test_one_key_for_an_initiator_is_told(void **state)
{
    struct host h;

    (void)state;
    array_do("rule op=pr-out sa=0 skip=1 status=conflict");
    host_up_patiently(&h, 1, 2);
    await_error(&h, "has one key for all sessions of an initiator");
    assert_int_equal(write_byte(&h, 0, 1), 0);
    array_do("forget all");
    assert_int_equal(host_down(&h), 0);
}

/* An array whose controllers are targets of their own. */
static void
test_targets_of_two_names_are_paths_of_one_lun(void **state)
{
    struct news n = {.next = 1};
    struct host h;
    struct lun_options opt = host_options(&h, 1,
                                          "iscsi://127.0.0.2/" SAN_IQN "/1, "
                                          "iscsi://127.0.0.4/" SAN_IQN "-b/1");

    (void)state;
    host_open(&h, &opt);
    await(&h, st.paths_good == 2);
    assert_int_equal(lun_register(h.lun, soon()), 0);
    await_silence(&n);
    for (int i = 0; i < 10; i++)
        assert_int_equal(write_byte(&h, 0, i), 0);
    hear(&n);
    /* A probe in flight makes a write take the other path. */
    assert_in_range(n.writes[1], 1, 9);
    assert_int_equal(n.writes[3], 10 - n.writes[1]);
    assert_int_equal(host_down(&h), 0);
}

/* However it is told: as NOT READY, or as a unit attention each time. */
static void
test_transition_is_no_final_answer(void **state)
{
    static const char *const told[] = {"2/04/0a", "6/04/0a"};
    struct host h;

    (void)state;
    host_up_patiently(&h, 1, 2);
    for (int i = 0; i < 2; i++) {
        array_do("rule op=write sense=%s", told[i]);
        assert_int_equal(write_byte(&h, 0, 9 + i), -EBUSY);
        array_do("forget all");
        assert_int_equal(write_byte(&h, 0, 9 + i), 0);
        assert_int_equal(array_byte(1, 0), 9 + i);
        paths_are_good(&h);
    }
    assert_int_equal(host_down(&h), 0);
}

/* The line may end, or the file. */
static void
test_longest_secret_is_taken(void **state)
{
    struct host h;
    struct lun_options opt =
        host_options(&h, 1, "iscsi://127.0.0.2/" SAN_IQN "/1");
    char path[200];

    (void)state;
    snprintf(path, sizeof(path), "%s/secret", h.state);
    opt.chap_user = "user";
    opt.chap_secret_file = path;
    for (int len = 254; len <= 257; len++)
        for (int end = 0; end < 2; end++) {
            FILE *f = fopen(path, "w");

            assert_non_null(f);
            fprintf(f, "%0*d%s", len, 7, end ? "\n" : "");
            fclose(f);
            h.lun = lun_create(&opt);
            assert_int_equal(h.lun != NULL, len <= 255);
            lun_destroy(h.lun, soon());
        }
}

int
main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        array_test(test_write_never_lands_on_another_volume),
        array_test(test_unit_attention_costs_no_path),
        array_test(test_slow_answer_after_a_unit_attention_costs_no_path),
        array_test(test_requests_avoid_a_path_that_verifies_the_lun),
        array_test(test_block_that_always_gets_an_attention_costs_no_path),
        array_test(
            test_write_is_not_acknowledged_by_another_volume_after_a_run),
        array_test(test_conflict_is_final_only_for_the_refused_write),
        array_test(test_bad_block_of_lio_costs_no_path),
        array_test(test_controller_without_the_lun_is_left),
        array_test(test_optimized_ports_are_used_first),
        array_test(test_login_goes_where_the_target_has_moved),
        array_test(test_targets_of_two_names_are_paths_of_one_lun),
        array_test(test_old_reservation_is_told),
        array_test(test_keys_outlive_a_power_loss),
        array_test(test_key_for_each_initiator_port_serves_all_paths),
        array_test(test_one_key_for_an_initiator_is_told),
        array_test(test_transition_is_no_final_answer),
        array_test(test_longest_secret_is_taken),
    };

    (void)argc;
    return array_tests("iscsi_answers", argv[0], tests,
                       sizeof(tests) / sizeof(tests[0]));
}
