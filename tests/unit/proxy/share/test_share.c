/* SPDX-License-Identifier: BSD-3-Clause */
/* Letting sessions in: the order of the steps, what refuses, and the keeper
 * that registers, against a LUN and a monitor held by the test. */
#include <errno.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/clock.h"
#include "common/nbd/nbd.h"
#include "common/scoped.h"
#include "common/thread.h"
#include "lun/backend.h"
#include "lun/keys/key.h"
#include "proxy/share/share.h"
#include "proxy/share/share_fence.h"
#include "tests/unit/moved_clock.h"

#define PATIENCE_MS 25000 /* the share's own timers run out after 30 s */

/* ---- the LUN and the monitor ------------------------------------------- */

static struct fake {
    pthread_mutex_t lock;
    pthread_cond_t changed;
    struct lun_status st;
    struct lun_keys keys;
    uint64_t unread_key; /* the next reading finds it */
    bool usable;
    bool blocked; /* in the kernel; the monitor has not noticed */
    unsigned registers, releases, fences;
    int create_error, register_error, fence_error;
    unsigned register_takes_ms;
    unsigned fenced[8];
    bool finished;        /* the old session's write has come back */
    bool fenced_too_soon; /* before that */
    struct monitor_options monitor;
} fake;

struct lun *__wrap_lun_create(const struct lun_options *opt);
unsigned __wrap_lun_destroy(struct lun *l, uint64_t deadline_ms);
void __wrap_lun_get_status(struct lun *l, struct lun_status *st);
int __wrap_lun_register(struct lun *l, uint64_t deadline_ms);
void __wrap_lun_release(struct lun *l);
int __wrap_lun_fence(struct lun *l, unsigned host, uint64_t deadline_ms);
bool __wrap_lun_get_keys(struct lun *l, struct lun_keys *k);
bool __wrap_lun_has_fenced(struct lun *l, unsigned host);
bool __wrap_lun_paths_are_down(struct lun *l);
struct monitor *__wrap_monitor_start(struct lun *l,
                                     const struct monitor_options *opt);
void __wrap_monitor_stop(struct monitor *m);
void __wrap_monitor_get(struct monitor *m, struct monitor_status *st);

struct lun *
__wrap_lun_create(const struct lun_options *opt)
{
    pthread_mutex_lock(&fake.lock);
    fake.st.spoiled = opt->spoiled;
    pthread_mutex_unlock(&fake.lock);
    errno = fake.create_error;
    return errno ? NULL : (struct lun *)&fake;
}

unsigned
__wrap_lun_destroy(struct lun *l, uint64_t deadline_ms)
{
    (void)l;
    (void)deadline_ms;
    return 0;
}

void
__wrap_lun_get_status(struct lun *l, struct lun_status *st)
{
    (void)l;
    pthread_mutex_lock(&fake.lock);
    *st = fake.st;
    pthread_mutex_unlock(&fake.lock);
}

int
__wrap_lun_register(struct lun *l, uint64_t deadline_ms)
{
    int rc;

    (void)l;
    pthread_mutex_lock(&fake.lock);
    fake.registers++;
    rc = fake.register_error;
    if (clock_ms() + fake.register_takes_ms > deadline_ms)
        rc = -ETIMEDOUT;
    if (!rc && fake.st.registration != LUN_REGISTERED) {
        fake.st.registration = LUN_REGISTERED;
        fake.st.registration_no++;
    }
    pthread_cond_broadcast(&fake.changed);
    pthread_mutex_unlock(&fake.lock);
    return rc;
}

void
__wrap_lun_release(struct lun *l)
{
    (void)l;
    pthread_mutex_lock(&fake.lock);
    fake.releases++;
    pthread_cond_broadcast(&fake.changed);
    pthread_mutex_unlock(&fake.lock);
}

int
__wrap_lun_fence(struct lun *l, unsigned host, uint64_t deadline_ms)
{
    int rc;

    (void)l;
    (void)deadline_ms;
    pthread_mutex_lock(&fake.lock);
    rc = fake.fence_error;
    fake.fenced[fake.fences++] = host;
    fake.fenced_too_soon |= !fake.finished;
    pthread_mutex_unlock(&fake.lock);
    return rc;
}

bool
__wrap_lun_get_keys(struct lun *l, struct lun_keys *k)
{
    (void)l;
    pthread_mutex_lock(&fake.lock);
    *k = fake.keys;
    pthread_mutex_unlock(&fake.lock);
    return k->n > 0;
}

void __wrap_monitor_stay_alert(struct monitor *m);

void
__wrap_monitor_stay_alert(struct monitor *m)
{
    (void)m;
}

bool
__wrap_lun_paths_are_down(struct lun *l)
{
    (void)l;
    return fake.blocked;
}

bool
__wrap_lun_has_fenced(struct lun *l, unsigned host)
{
    (void)l;
    (void)host;
    return false;
}

struct monitor *
__wrap_monitor_start(struct lun *l, const struct monitor_options *opt)
{
    (void)l;
    fake.monitor = *opt;
    return (struct monitor *)&fake;
}

void
__wrap_monitor_stop(struct monitor *m)
{
    (void)m;
}

void
__wrap_monitor_get(struct monitor *m, struct monitor_status *st)
{
    (void)m;
    *st = (struct monitor_status){0};
    pthread_mutex_lock(&fake.lock);
    st->verdict.state = fake.usable ? VERDICT_GOOD : VERDICT_LOST;
    pthread_mutex_unlock(&fake.lock);
    snprintf(st->verdict.reason, sizeof st->verdict.reason, "as told");
}

/* ---- the bench --------------------------------------------------------- */

static struct config_host hosts[] = {
    {.name = (char *)"a", .number = 1},
    {.name = (char *)"b", .number = 2},
    {.name = (char *)"c", .number = 3},
};

static const struct config_host *members[] = {hosts, hosts + 1, hosts + 2};

static struct config_lun lun = {
    .hosts = members,
    .nhosts = 3,
    .name = (char *)"vm1",
    .device = (char *)"none",
    .fence = CONFIG_FENCE_PR,
    .timers = {.io_timeout = 1000, .open_timeout = 5000},
};

static struct config config = {
    .hosts = hosts,
    .nhosts = 3,
    .self = &hosts[0],
    .statedir = (char *)"/dev/null",
};

struct peer {
    struct session_member member; /* first */
    _Atomic int told;
};

static void
told(struct session_member *m, enum session_order o)
{
    atomic_store(&((struct peer *)m)->told, (int)o);
}

static void
change(enum lun_registration registration, bool usable)
{
    pthread_mutex_lock(&fake.lock);
    fake.st.registration = registration;
    fake.usable = usable;
    pthread_mutex_unlock(&fake.lock);
    fake.monitor.changed(fake.monitor.opaque);
}

static bool
state_is(struct share *s, enum serve_state wanted)
{
    uint64_t deadline_ms = clock_ms() + PATIENCE_MS;
    struct share_status st;

    do {
        struct timespec pause = {.tv_nsec = 1000000};

        share_get_status(s, &st);
        if (st.serve.state == wanted)
            return true;
        nanosleep(&pause, NULL); /* between two looks */
    } while (clock_ms() < deadline_ms);
    return false;
}

static void
set_keys(uint64_t read_ms, uint64_t one, uint64_t another)
{
    pthread_mutex_lock(&fake.lock);
    fake.keys = (struct lun_keys){.asked_ms = read_ms,
                                  .answered_ms = read_ms,
                                  .n = 2,
                                  .keys = {one, another}};
    pthread_mutex_unlock(&fake.lock);
}

static int
setup(void **state)
{
    struct share *s;

    fake = (struct fake){.usable = true};
    fake.st = (struct lun_status){.known = true,
                                  .id = "naa.1",
                                  .size = 1 << 20,
                                  .block_size = 512,
                                  .max_io = 65536};
    pthread_mutex_init(&fake.lock, NULL);
    pthread_cond_init(&fake.changed, NULL);
    s = share_create(&config, &lun);
    *state = s;
    return s && state_is(s, SERVE_SERVING) ? 0 : -1;
}

static int
teardown(void **state)
{
    share_stop(*state, 0);
    share_destroy(*state);
    return 0;
}

struct asked {
    struct share *share;
    struct peer *peer;
    struct export_name name;
    struct refusal why;
    struct share_request request;
    int rc;
};

/* The keeper asks this whenever it finds a write in flight. */
static unsigned
never_silent(const struct session_member *m)
{
    (void)m;
    return 0;
}

static void *
ask(void *opaque)
{
    struct asked *a = opaque;

    a->peer->member.order = told;
    a->peer->member.silent_ms = never_silent;
    a->request = (struct share_request){
        .peer = &hosts[1],
        .name = &a->name,
        .deadline_ms = a->request.deadline_ms,
        .member = &a->peer->member,
    };
    a->rc = share_open(a->share, &a->request, &a->why);
    return NULL;
}

static struct asked
question(struct share *s, struct peer *p, uint64_t generation,
         const char *fence)
{
    struct asked a = {.share = s, .peer = p};

    snprintf(a.name.lun, sizeof a.name.lun, "vm1");
    a.request.deadline_ms = clock_ms() + PATIENCE_MS;
    if (generation) {
        snprintf(a.name.client, sizeof a.name.client, "vm");
        a.name.generation = generation;
    }
    if (fence) {
        snprintf(a.name.fence[0], sizeof a.name.fence[0], "%s", fence);
        a.name.nfence = 1;
    }
    return a;
}

static int
come(struct share *s, struct peer *p, uint64_t generation, const char *fence,
     struct refusal *why)
{
    struct asked a = question(s, p, generation, fence);

    ask(&a);
    if (why)
        *why = a.why;
    return a.rc;
}

static void
assert_refused(struct share *s, uint64_t generation, const char *fence,
               uint32_t code, const char *words)
{
    struct refusal why;
    struct peer p = {0};

    assert_int_equal(come(s, &p, generation, fence, &why), -EACCES);
    assert_int_equal(why.code, code);
    if (!strstr(why.text, words))
        fail_msg("no '%s' in '%s'", words, why.text);
    assert_int_equal(why.cause == EXPORT_DRAINING,
                     strcmp(words, "draining") == 0);
    assert_null(p.member.session);
}

static bool
was_told(struct peer *p, enum session_order o)
{
    uint64_t deadline_ms = clock_ms() + PATIENCE_MS;

    while (atomic_load(&p->told) != (int)o && clock_ms() < deadline_ms) {
        struct timespec pause = {.tv_nsec = 1000000};

        nanosleep(&pause, NULL);
    }
    return atomic_load(&p->told) == (int)o;
}

static void
assert_fences(struct share *s, unsigned long done, unsigned long failed)
{
    struct share_status st;

    share_get_status(s, &st);
    assert_int_equal(st.fences, done);
    assert_int_equal(st.fences_failed, failed);
}

/* ---- tests ------------------------------------------------------------- */

static void
test_share_session_is_let_in(void **state)
{
    struct share *s = *state;
    struct export_info info;
    struct lun_status st;
    struct refusal why;
    struct peer p = {0};

    assert_int_equal(come(s, &p, 1, "c", NULL), 0);
    assert_int_equal(fake.fences, 1);
    assert_int_equal(fake.fenced[0], 3);
    assert_fences(s, 1, 0);
    atomic_store(&p.member.inflight, 5);
    assert_int_equal(share_info(s, &hosts[1], "naa.1", &st, &info, &why), 0);
    assert_int_equal(info.sessions, 1);
    assert_int_equal(info.load, 5);
    assert_string_equal(info.state, "serving");
    assert_string_equal(info.id, "naa.1");
    share_leave(s, &p.member);
}

/* A key of this host and one of the peer's; only what was there just now. */
static void
test_share_names_keys_that_it_has_seen(void **state)
{
    const uint64_t ours = key_pack((struct key){0, 1, 8});
    const uint64_t theirs = key_pack((struct key){0, 2, 5});
    uint64_t now_ms = clock_ms();
    struct export_info info;
    struct lun_status st;
    struct refusal why;

    set_keys(now_ms, ours, theirs);
    assert_int_equal(share_info(*state, &hosts[1], "", &st, &info, &why), 0);
    assert_true(info.tells_keys);
    assert_int_equal(info.key, ours);
    assert_int_equal(info.yours, theirs);
    assert_true(info.held_ms <= clock_ms() - now_ms);
    assert_int_equal(share_info(*state, &hosts[2], "", &st, &info, &why), 0);
    assert_int_equal(info.key, ours);
    assert_int_equal(info.yours, 0);
    /* the same one as long as it is there */
    set_keys(now_ms, ours + 1, ours);
    assert_int_equal(share_info(*state, &hosts[1], "", &st, &info, &why), 0);
    assert_int_equal(info.key, ours);
    set_keys(now_ms - 2 * EXPORT_KEY_MS - 1, ours, theirs);
    assert_int_equal(share_info(*state, &hosts[1], "", &st, &info, &why), 0);
    assert_true(info.tells_keys);
    assert_int_equal(info.key, 0);
    assert_int_equal(info.yours, 0);
}

static void
test_share_wrong_names_do_nothing(void **state)
{
    struct share *s = *state;

    assert_refused(s, 0, "c", NBD_REP_ERR_INVALID, "need a client");
    assert_refused(s, 1, "a", NBD_REP_ERR_INVALID, "own host");
    assert_refused(s, 1, "1:a", NBD_REP_ERR_INVALID, "own host");
    assert_refused(s, 1, "z", NBD_REP_ERR_INVALID, "no such host");
    assert_refused(s, 1, "0:z", NBD_REP_ERR_INVALID, "no such host");
    assert_refused(s, 1, "4096:z", NBD_REP_ERR_INVALID, "no such host");
    assert_int_equal(fake.fences, 0);
}

static void
test_share_fences_a_host_that_is_configured_no_more(void **state)
{
    struct share *s = *state;
    struct peer p = {0};

    assert_int_equal(come(s, &p, 1, "7:z", NULL), 0);
    assert_int_equal(fake.fences, 1);
    assert_int_equal(fake.fenced[0], 7);
    share_leave(s, &p.member);
}

/* The plugin that asks may have read the configuration before it changed. */
static void
test_share_fences_a_host_of_two_numbers_as_both(void **state)
{
    struct share *s = *state;
    struct peer p = {0};

    assert_int_equal(come(s, &p, 1, "7:c", NULL), 0);
    assert_int_equal(fake.fences, 2);
    assert_int_equal(fake.fenced[0], 7);
    assert_int_equal(fake.fenced[1], 3);
    share_leave(s, &p.member);
    assert_refused(s, 2, "7:a", NBD_REP_ERR_INVALID, "own host");
}

static void
test_share_another_identity_is_refused(void **state)
{
    struct share *s = *state;
    struct export_info info;
    struct lun_status st;
    struct refusal why;

    assert_int_equal(share_info(s, &hosts[1], "naa.2", &st, &info, &why),
                     -EACCES);
    assert_int_equal(why.code, NBD_REP_ERR_INVALID);
    assert_non_null(strstr(why.text, "another LUN"));
}

static void
test_share_stale_generation_fences_nobody(void **state)
{
    struct share *s = *state;
    struct peer p = {0};

    assert_int_equal(come(s, &p, 5, NULL, NULL), 0);
    assert_refused(s, 4, "c", NBD_REP_ERR_POLICY, "older than 5");
    assert_int_equal(fake.fences, 0);
    assert_int_equal(p.told, SESSION_RUN);
    share_leave(s, &p.member);
}

static void
test_share_fences_after_the_old_session_has_finished(void **state)
{
    struct lun_io io = {.op = LUN_WRITE};
    struct share *s = *state;
    struct peer old = {0}, new = {0};
    struct asked a;
    pthread_t thread;

    assert_int_equal(come(s, &old, 1, NULL, NULL), 0);
    io.tally = old.member.session->tally;
    lun_tally_begin(&io);
    a = question(s, &new, 2, "c");
    pthread_create(&thread, NULL, ask, &a);
    assert_true(was_told(&old, SESSION_FINISH));
    share_leave(s, &old.member);
    pthread_mutex_lock(&fake.lock);
    assert_int_equal(fake.fences, 0);
    fake.finished = true;
    pthread_mutex_unlock(&fake.lock);
    lun_tally_end(&io);
    pthread_join(thread, NULL);
    assert_int_equal(a.rc, 0);
    assert_int_equal(fake.fences, 1);
    assert_false(fake.fenced_too_soon);
    share_leave(s, &new.member);
}

static void
test_share_hung_old_write_refuses_in_time(void **state)
{
    struct lun_io io = {.op = LUN_WRITE};
    struct share *s = *state;
    struct peer old = {0}, new = {0};
    struct asked a;

    assert_int_equal(come(s, &old, 1, NULL, NULL), 0);
    io.tally = old.member.session->tally;
    lun_tally_begin(&io);
    share_leave(s, &old.member);
    a = question(s, &new, 2, "c");
    a.request.deadline_ms = clock_ms() + 50;
    ask(&a);
    assert_int_equal(a.rc, -EACCES);
    assert_non_null(strstr(a.why.text, "generation 1 are still in flight"));
    assert_int_equal(fake.fences, 0);
    lun_tally_end(&io);
    assert_int_equal(come(s, &new, 3, NULL, NULL), 0);
    share_leave(s, &new.member);
}

static void
test_share_old_connection_that_stays_refuses_in_time(void **state)
{
    struct share *s = *state;
    struct peer old = {0}, new = {0};
    struct asked a;

    assert_int_equal(come(s, &old, 1, NULL, NULL), 0);
    a = question(s, &new, 2, NULL);
    a.request.deadline_ms = clock_ms() + 50;
    ask(&a);
    assert_int_equal(a.rc, -EACCES);
    assert_int_equal(old.told, SESSION_FINISH);
    share_leave(s, &old.member);
}

static void
test_share_failed_fence_refuses(void **state)
{
    struct share *s = *state;

    fake.fence_error = -ETIMEDOUT;
    assert_refused(s, 1, "c", NBD_REP_ERR_UNKNOWN, "cannot fence c");
    assert_fences(s, 0, 1);
}

bool __wrap_lun_as_rival(struct lun *l, unsigned host, struct rival *r);

bool
__wrap_lun_as_rival(struct lun *l, unsigned host, struct rival *r)
{
    (void)l, (void)host, (void)r;
    return false;
}

int __wrap_lun_refresh_keys(struct lun *l, uint64_t deadline_ms);

/* Without a registration, it fails when the fence's time is over. */
int
__wrap_lun_refresh_keys(struct lun *l, uint64_t deadline_ms)
{
    (void)l, (void)deadline_ms;
    SCOPED_LOCK(&fake.lock);
    if (fake.st.registration != LUN_REGISTERED) {
        moved_ms += SHARE_FENCE_MS;
        return -EBADE;
    }
    if (fake.unread_key)
        fake.keys.keys[fake.keys.n++] = fake.unread_key;
    fake.unread_key = 0;
    return 0;
}

uint32_t __wrap_lun_aborted_epoch(struct lun *l, unsigned host);
bool __wrap_lun_lacks_receipt(struct lun *l, unsigned host);

uint32_t
__wrap_lun_aborted_epoch(struct lun *, unsigned)
{
    return 0;
}

bool
__wrap_lun_lacks_receipt(struct lun *, unsigned)
{
    return false;
}

/* returns: the age of the last fence of c, once this request has ended */
static double
request_fence(struct share *s, bool saw_no_key)
{
    struct export_name e = {.fence = {"3:c"},
                            .nfence = 1,
                            .ask = EXPORT_ASK_FENCE,
                            .saw_no_key = saw_no_key};
    static const _Atomic uint64_t heard_ms[3];
    uint64_t deadline_ms = clock_ms() + PATIENCE_MS;

    for (; clock_ms() < deadline_ms; usleep(1000)) {
        json_auto_t *answer = share_fence_ask(s, &hosts[1], &e, heard_ms);
        const char *state;
        double age_s;

        assert_int_equal(json_unpack(answer, "{s:{s:s, s:F}}", "fence", "state",
                                     &state, "age_s", &age_s),
                         0);
        if (strcmp(state, "done") == 0)
            return age_s;
        e.ask = EXPORT_ASK_FENCED;
    }
    fail_msg("the fence has not completed");
    return 0;
}

static void
test_share_key_that_the_asker_has_not_seen_is_not_fenced(void **state)
{
    set_keys(clock_ms(), key_pack((struct key){0, 1, 8}),
             key_pack((struct key){0, 2, 5}));
    request_fence(*state, true);
    time_passes(20000);
    LOCKED(&fake.lock, fake.unread_key = key_pack((struct key){0, 3, 2}));
    assert_true(request_fence(*state, true) >= 20);
    assert_int_equal(fake.fences, 0);
    request_fence(*state, false);
    assert_int_equal(fake.fences, 1);
}

static void
test_share_fence_without_paths_blames_no_conflict(void **state)
{
    struct export_name e = {
        .fence = {"3:c"}, .nfence = 1, .ask = EXPORT_ASK_FENCE};
    static const _Atomic uint64_t heard_ms[3];
    json_auto_t *answer = NULL;
    const char *error = "";

    change(LUN_UNREGISTERED, false);
    time_passes(2000);
    for (int i = 0; i < 500 && !*error; i++) {
        json_decref(answer);
        answer = share_fence_ask(*state, &(struct config_host){.number = 2}, &e,
                                 heard_ms);
        json_unpack(answer, "{s:{s:s}}", "fence", "error", &error);
        e.ask = EXPORT_ASK_FENCED;
        time_passes(50);
    }
    assert_string_equal(error, "no working path");
}

static void
test_share_fenced_cuts_and_registers_anew(void **state)
{
    struct share *s = *state;
    struct peer p = {0};
    unsigned before = fake.registers;

    assert_int_equal(come(s, &p, 1, NULL, NULL), 0);
    change(LUN_FENCED, true);
    assert_true(was_told(&p, SESSION_ABANDON));
    assert_true(state_is(s, SERVE_CLOSING));
    assert_refused(s, 2, NULL, NBD_REP_ERR_UNKNOWN, "not serving");
    assert_int_equal(fake.registers, before);
    share_leave(s, &p.member);
    assert_true(state_is(s, SERVE_SERVING));
    assert_int_equal(fake.registers, before + 1);
}

/* An array whose LUN RESET takes long. */
static void
test_share_registering_gets_more_time(void **state)
{
    struct share *s = *state;
    struct peer p = {0};

    assert_int_equal(come(s, &p, 1, NULL, NULL), 0);
    fake.register_takes_ms = 2000;
    change(LUN_FENCED, true);
    assert_true(was_told(&p, SESSION_ABANDON));
    share_leave(s, &p.member);
    assert_true(state_is(s, SERVE_SERVING));
}

static void
test_share_lost_paths_cut_and_release(void **state)
{
    struct share *s = *state;
    struct peer p = {0};

    assert_int_equal(come(s, &p, 0, NULL, NULL), 0);
    change(LUN_REGISTERED, false);
    assert_true(was_told(&p, SESSION_ABANDON));
    share_leave(s, &p.member);
    assert_true(state_is(s, SERVE_WAITING));
    pthread_mutex_lock(&fake.lock);
    while (fake.releases == 0)
        assert_true(
            wait_cond(&fake.changed, &fake.lock, clock_ms() + PATIENCE_MS));
    pthread_mutex_unlock(&fake.lock);
    assert_refused(s, 0, NULL, NBD_REP_ERR_UNKNOWN, "as told");
    change(LUN_REGISTERED, true);
    assert_true(state_is(s, SERVE_SERVING));
}

static void
test_share_lost_while_it_waits_refuses(void **state)
{
    struct share *s = *state;
    struct peer old = {0}, new = {0};
    struct asked a;
    pthread_t thread;

    assert_int_equal(come(s, &old, 1, NULL, NULL), 0);
    a = question(s, &new, 2, "c");
    pthread_create(&thread, NULL, ask, &a);
    assert_true(was_told(&old, SESSION_FINISH));
    change(LUN_REGISTERED, false);
    pthread_join(thread, NULL);
    assert_int_equal(a.rc, -EACCES);
    assert_int_equal(fake.fences, 0);
    share_leave(s, &old.member);
}

/* A proxy serves one session, and is restarted in good order. */
static bool
successor_is_spoiled(void **state, bool write_fails)
{
    struct peer p = {0};

    assert_int_equal(come(*state, &p, 1, NULL, NULL), 0);
    LOCKED(&fake.lock, fake.st.spoiled = write_fails);
    share_leave(*state, &p.member);
    teardown(state);
    assert_int_equal(setup(state), 0);
    return LOCKED(&fake.lock, fake.st.spoiled);
}

static void
test_share_tells_its_successor_of_a_failed_write(void **state)
{
    static char rundir[] = "/tmp/share.XXXXXX";
    char booted[64];

    config.rundir = mkdtemp(rundir);
    assert_true(successor_is_spoiled(state, true));
    assert_false(successor_is_spoiled(state, false));
    snprintf(booted, sizeof booted, "%s/proxy-vm1.booted", rundir);
    assert_int_equal(unlink(booted), 0);
    assert_int_equal(rmdir(rundir), 0);
}

static void
test_share_refuses_as_soon_as_its_paths_are_blocked(void **state)
{
    struct share *s = *state;
    struct peer p = {0};

    fake.blocked = true;
    assert_refused(s, 1, NULL, NBD_REP_ERR_UNKNOWN, "no path");
    assert_refused(s, 1, "c", NBD_REP_ERR_UNKNOWN, "no path");
    assert_int_equal(fake.fences, 0);
    fake.blocked = false;
    assert_int_equal(come(s, &p, 1, NULL, NULL), 0);
    share_leave(s, &p.member);
}

static void
test_share_drain_refuses_and_undrain_serves(void **state)
{
    struct share *s = *state;
    struct peer p = {0};

    assert_int_equal(come(s, &p, 1, NULL, NULL), 0);
    share_drain(s, true);
    assert_refused(s, 2, NULL, NBD_REP_ERR_UNKNOWN, "draining");
    assert_true(was_told(&p, SESSION_DRAIN));
    share_leave(s, &p.member);
    assert_true(state_is(s, SERVE_DRAINED));
    share_drain(s, false);
    assert_true(state_is(s, SERVE_SERVING));
}

static void
test_share_tells_the_monitor_of_the_oldest_request(void **state)
{
    struct share *s = *state;
    struct peer p = {0};

    assert_int_equal(come(s, &p, 1, NULL, NULL), 0);
    assert_int_equal(fake.monitor.requests(fake.monitor.opaque).oldest_ms, 0);
    atomic_store(&p.member.oldest_ms, 77);
    atomic_store(&p.member.answered_ms, 78);
    assert_int_equal(fake.monitor.requests(fake.monitor.opaque).oldest_ms, 77);
    assert_int_equal(fake.monitor.requests(fake.monitor.opaque).answered_ms,
                     78);
    share_leave(s, &p.member);
}

static void
test_share_that_cannot_be_opened_says_so(void **state)
{
    struct share_status st;
    struct share *s;

    (void)state;
    fake.create_error = EUCLEAN;
    s = share_create(&config, &lun);
    assert_non_null(s);
    assert_refused(s, 1, NULL, NBD_REP_ERR_UNKNOWN, "not serving");
    share_drain(s, true);
    assert_true(state_is(s, SERVE_DRAINED));
    share_drain(s, false);
    assert_true(state_is(s, SERVE_WAITING));
    share_get_status(s, &st);
    assert_false(st.open);
    assert_true(st.rebooted); /* since its state directory is unreadable */
    share_stop(s, 0);
    share_destroy(s);
}

static void
test_share_with_a_wrong_configuration_is_none(void **state)
{
    (void)state;
    fake.create_error = EINVAL;
    assert_null(share_create(&config, &lun));
    assert_int_equal(errno, EINVAL);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int
main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_share_session_is_let_in),
        TEST(test_share_names_keys_that_it_has_seen),
        TEST(test_share_wrong_names_do_nothing),
        TEST(test_share_fences_a_host_that_is_configured_no_more),
        TEST(test_share_fences_a_host_of_two_numbers_as_both),
        TEST(test_share_another_identity_is_refused),
        TEST(test_share_stale_generation_fences_nobody),
        TEST(test_share_fences_after_the_old_session_has_finished),
        TEST(test_share_hung_old_write_refuses_in_time),
        TEST(test_share_old_connection_that_stays_refuses_in_time),
        TEST(test_share_failed_fence_refuses),
        TEST(test_share_key_that_the_asker_has_not_seen_is_not_fenced),
        TEST(test_share_fence_without_paths_blames_no_conflict),
        TEST(test_share_fenced_cuts_and_registers_anew),
        TEST(test_share_registering_gets_more_time),
        TEST(test_share_lost_paths_cut_and_release),
        TEST(test_share_lost_while_it_waits_refuses),
        TEST(test_share_tells_its_successor_of_a_failed_write),
        TEST(test_share_refuses_as_soon_as_its_paths_are_blocked),
        TEST(test_share_drain_refuses_and_undrain_serves),
        TEST(test_share_tells_the_monitor_of_the_oldest_request),
        TEST(test_share_that_cannot_be_opened_says_so),
        TEST(test_share_with_a_wrong_configuration_is_none),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
