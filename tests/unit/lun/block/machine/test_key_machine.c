/* SPDX-License-Identifier: BSD-3-Clause */
/* The key's state machine under any events and answers. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "lun/block/machine/machine.h"
#include "lun/keys/key.h"

#define PATHS 3
#define WALKS 1000
#define STEPS 300

/* A host and an array that do anything. */
struct walk {
    unsigned seed;
    struct key_machine m;
    struct key_result r;
    uint64_t epoch_key;
    uint64_t keys[PATHS]; /* on the array */
    bool held[PATHS];     /* the array holds a failed write of that path */
    bool exclusive;       /* the host's lock */
    uint64_t forbidden;   /* this key and older ones must not write again */
};

static unsigned
draw(struct walk *w, unsigned below)
{
    return (unsigned)rand_r(&w->seed) % below;
}

static struct key_listing
list_keys(const struct walk *w, uint64_t key)
{
    static struct lun_keys k = {.reserved = true, .usable = true, .n = PATHS};

    for (size_t i = 0; i < PATHS; i++)
        k.keys[i] = w->keys[i];
    return key_listing_of(&k, 1, 1, key);
}

static bool
holds_a_write(const struct walk *w)
{
    return memchr(w->held, true, sizeof w->held) != NULL;
}

/* Without the doubted key, a fence resets the LUN. */
static bool
fence(struct walk *w, const struct key_action *a)
{
    bool resets =
        !(a->options & KEY_ALL_OVER) && !key_among(w->keys, PATHS, a->from[0]);

    for (size_t i = 0; i < PATHS; i++) {
        bool victim = w->keys[i] && w->keys[i] != a->key;

        w->held[i] &= a->what == KEY_DO_REMOVE || (!victim && !resets);
        w->keys[i] = victim ? 0 : w->keys[i];
    }
    return resets;
}

static void
keep_ledger(struct walk *w, const struct key_action *a)
{
    struct ledger *g = &w->r.ledger;

    if (a->what == KEY_DO_DRAW) {
        g->over = a->options & KEY_ALL_OVER ? g->drawn : g->over;
        g->drawn = ++w->epoch_key;
    } else if (a->what == KEY_DO_SEAL) {
        g->used = g->first = g->last = g->drawn;
        g->paths = a->paths;
    }
    w->r.doubt = (struct writer_doubt){0};
    if (a->what == KEY_DO_ASSESS && w->m.debt.causes)
        writer_doubt_add(&w->r.doubt, g, w->m.debt.key, w->m.debt.disks);
}

static int
command(struct walk *w, const struct key_action *a)
{
    uint64_t *key = &w->keys[a->path[0] - 'a'];
    bool has = key_among(a->from, a->nfrom, *key);

    if (!w->r.paths.paths[key - w->keys].logged_in)
        return -ENOLINK;
    if (a->what == KEY_DO_REGISTER) {
        assert_true(w->exclusive);
        assert_int_equal(a->key & ~(uint64_t)KEY_TWIN_BIT, w->epoch_key);
        assert_true(!key_is_ordinary(a->key) || !holds_a_write(w));
        *key = a->key;
        return has;
    }
    assert_true(a->nfrom > 0 && a->from[0] != 0);
    *key = has ? a->key : *key;
    return has ? 0 : -EBADE;
}

static int
answer(struct walk *w, const struct key_action *a)
{
    static const int errors[] = {-EIO, -ENOLINK, -ETIMEDOUT, -EBADE};

    w->exclusive &= a->what != KEY_DO_READ && key_machine_needs_lock(&w->m);
    if (draw(w, 12) == 0)
        return errors[draw(w, 4)];
    if (a->what == KEY_DO_CHANGE || a->what == KEY_DO_REGISTER)
        return command(w, a);
    if (a->what == KEY_DO_ASK_PEERS)
        return draw(w, 2) ? -EINPROGRESS : -ENOENT;
    w->exclusive |= a->what == KEY_DO_DRAIN;
    bool reset =
        (a->what == KEY_DO_FENCE || a->what == KEY_DO_REMOVE) && fence(w, a);

    keep_ledger(w, a);
    w->r.listing = list_keys(w, w->r.doubt.oldest ?: w->epoch_key);
    return reset && a->what == KEY_DO_FENCE;
}

static void
disturb(struct walk *w)
{
    static const enum key_event_kind kinds[] = {
        KEY_EV_REGISTER,       KEY_EV_REGISTER,         KEY_EV_RELEASE,
        KEY_EV_WRITE_REPEATED, KEY_EV_WRITE_CONFLICTED, KEY_EV_WRITE_FAILED,
        KEY_EV_READING,        KEY_EV_PEER_FENCE,
    };
    const struct key_listing listing = list_keys(w, w->epoch_key);
    struct key_event ev = {.kind = kinds[draw(w, 8)],
                           .no = w->m.no,
                           .now_ms = w->r.now_ms,
                           .deadline_ms = w->r.now_ms + 1000,
                           .news = draw(w, 4) ? LUN_FENCE_REQUESTED
                                              : LUN_FENCE_CONFIRMED,
                           .listing = &listing,
                           .paths = &w->r.paths};
    bool writes = w->m.registration == LUN_REGISTERED &&
                  w->m.state == KEY_IDLE && w->m.key > w->forbidden;
    struct key_path *p = &w->r.paths.paths[draw(w, PATHS)];

    p->link = draw(w, 2) ? KEY_LINK_UP : (enum key_link)draw(w, 2);
    p->logged_in = p->link == KEY_LINK_UP;
    for (size_t i = 0; i < PATHS; i++) {
        const struct key_path *each = &w->r.paths.paths[i];
        bool lost = ev.kind == KEY_EV_WRITE_FAILED ||
                    (ev.kind == KEY_EV_WRITE_REPEATED && each == p);

        ev.disks |= lost ? path_bit(each->name) : 0;
        w->held[i] |= lost && writes && w->keys[i];
        w->held[i] &= !each->logged_in || each->keeps_login;
    }
    if (draw(w, 16) == 0)
        memset(w->keys, 0, sizeof w->keys);
    if (ev.kind == KEY_EV_PEER_FENCE && ev.news == LUN_FENCE_REQUESTED)
        w->forbidden = w->m.key;
    else if (ev.kind == KEY_EV_PEER_FENCE)
        memset(w->held, 0, sizeof w->held);
    key_machine_event(&w->m, &ev);
}

static void
step(struct walk *w)
{
    bool asked = w->m.wish == KEY_WANTS_REGISTRATION;

    w->r.now_ms += 100;
    key_machine_step(&w->m, &w->r);
    if (asked && w->m.wish == KEY_WANTS_TO_WRITE && w->m.result == 0) {
        assert_true(w->m.key > w->forbidden);
        assert_int_equal(w->m.debt.causes & KEY_OWES_OLD_KEY, 0);
        assert_false(holds_a_write(w));
    }
    if (w->m.action.what == KEY_DO_FENCE)
        assert_true(w->exclusive && !key_is_ordinary(w->m.action.key));
    w->r.error = answer(w, &w->m.action);
}

static void
test_no_order_of_events_undoes_a_fence_or_reuses_a_key(void **state)
{
    static struct walk w;
    unsigned reached = 0, second_rounds = 0;

    (void)state;
    for (unsigned seed = 0; seed < WALKS; seed++) {
        uint64_t first = key_pack((struct key){1, 1, 1});

        w = (struct walk){.seed = seed,
                          .epoch_key = first,
                          .r.paths.n = PATHS,
                          .r.ledger = {.drawn = first, .used = first}};
        for (size_t i = 0; i < PATHS; i++) {
            w.r.paths.paths[i] = (struct key_path){.name = {(char)('a' + i)},
                                                   .link = KEY_LINK_UP,
                                                   .in_use = true,
                                                   .logged_in = true,
                                                   .keeps_login = seed % 2,
                                                   .ports = i};
            w.keys[i] = first;
        }
        key_machine_event(&w.m, &(struct key_event){.kind = KEY_EV_START,
                                                    .causes = KEY_OWES_CRASH,
                                                    .key = first});
        for (unsigned i = 0; i < STEPS; i++) {
            if (draw(&w, 4) == 0)
                disturb(&w);
            step(&w);
            reached |= 1U << w.m.state;
            second_rounds += w.m.run.sender != 0;
        }
    }
    assert_int_equal(reached, (1U << KEY_STOPPING) - 1);
    assert_true(second_rounds > 0);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(
            test_no_order_of_events_undoes_a_fence_or_reuses_a_key),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
