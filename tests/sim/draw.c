/* SPDX-License-Identifier: BSD-3-Clause */
/* Draws a story.  No combination of faults is written down here.  Faults only
 * tend to hit one host and its peer, and to begin while another is handled. */
#include "tests/sim/site.h"
#include "tests/sim/story.h"

static const uint8_t weights[FAULT_KINDS] = {
    [CUT] = 30,        [UNPLUG] = 8,      [DROP] = 10,        [HANG] = 10,
    [STALL] = 3,       [TRANSITION] = 2,  [BUSY] = 4,         [SLOW] = 2,
    [RESTART] = 2,     [FORGET] = 2,      [FULL] = 2,         [BAD_FLUSH] = 3,
    [KILL_PLUGIN] = 8, [STOP_PLUGIN] = 3, [PAUSE_PLUGIN] = 2, [KILL_PROXY] = 6,
    [STOP_PROXY] = 3,  [PAUSE_PROXY] = 5, [SLOW_DISK] = 2,    [BAD_DISK] = 2,
    [REBOOT] = 5,      [DEATH] = 4,       [VANISH] = 4,       [ISOLATE] = 5,
    [PARTITION] = 1,   [SPLIT] = 3,       [RESET_TCP] = 5,    [REDIRECT] = 8,
    [DRAIN] = 2,       [DRILL] = 2,       [START_VM] = 4,     [KILL_VM] = 4,
};

#define INSTANT (BIT(FORGET) | BIT(RESET_TCP) | KINDS(DRILL, KILL_VM))
#define RESTARTS                                                               \
    (KINDS(KILL_PLUGIN, STOP_PLUGIN) | KINDS(KILL_PROXY, STOP_PROXY))
#define PROXY_FAULTS KINDS(KILL_PROXY, PAUSE_PROXY)

static enum fault_kind
draw_kind(uint64_t among)
{
    enum fault_kind kind = CUT;
    unsigned total = 0;

    for (unsigned k = 0; k < FAULT_KINDS; k++)
        if ((among & BIT(k)) && dice(total += weights[k]) < weights[k])
            kind = k;
    return kind;
}

static uint64_t
draw_hosts(enum fault_kind kind, unsigned focus)
{
    uint64_t all = BIT(site.hosts) - 1;
    uint64_t peer = BIT((focus + site.hosts / 2) % site.hosts);

    if ((BIT(kind) & ARRAY_FAULTS) ||
        ((BIT(kind) & PATH_FAULTS) &&
         one_in(kind == CUT || kind == HANG ? 8 : 2)))
        return all;
    if (kind == SPLIT)
        return BIT(focus) | peer;
    if (kind == PARTITION || (kind < REDIRECT && one_in(10)))
        return dice(all) | BIT(focus);
    if (one_in(6))
        return BIT(dice(site.hosts));
    return one_in(3) != ((BIT(kind) & PROXY_FAULTS) != 0) ? peer : BIT(focus);
}

static uint64_t
draw_paths(enum fault_kind kind)
{
    uint64_t all = BIT(site.paths) - 1;

    return (BIT(kind) & PATH_FAULTS) && one_in(2) ? 1 + dice(all) : all;
}

static uint64_t
draw_length(enum fault_kind kind)
{
    static const unsigned most_ms[] = {1000, 4000, 10000, 20000, 20000, 45000};

    if ((BIT(kind) & INSTANT) || ((BIT(kind) & RESTARTS) && !one_in(4)))
        return 0;
    return (dice(most_ms[dice(COUNT(most_ms))]) +
            (BIT(kind) & POWER_FAULTS ? 3000 : 1)) *
           MS;
}

static void
draw_start(struct fault *f, const struct fault *other)
{
    f->start = other->start;
    switch (dice(5)) {
    case 0:
        f->start += dice(300) * MS;
        break;
    case 1:
        f->start += dice(3000) * MS;
        break;
    case 2:
        f->start += other->length + dice(3000) * MS;
        break;
    default:
        f->start += dice(other->length / MS + 1000) * MS;
    }
    if (one_in(4))
        f->steps = 1 + dice(16);
}

void
story_draw(void)
{
    static const unsigned sizes[] = {1, 1, 2, 2, 3, 3, 3, 4, 4, 5, 6, 8};
    unsigned focus = dice(site.hosts);

    story.n = sizes[dice(COUNT(sizes))];
    for (size_t i = 0; i < story.n; i++) {
        struct fault *f = &story.faults[i];
        bool redirects = i == 0 && story.n > 2 && one_in(2);

        *f = (struct fault){
            .kind = draw_kind(redirects ? KINDS(CUT, DROP) | BIT(REDIRECT)
                                        : ANY_FAULT)};
        f->hosts = redirects ? BIT(focus) : draw_hosts(f->kind, focus);
        f->paths = redirects ? BIT(site.paths) - 1 : draw_paths(f->kind);
        f->length = draw_length(f->kind) + (redirects ? 5 * SECOND : 0);
        if (i > 0)
            draw_start(f, one_in(2) ? f - 1 : &story.faults[dice(i)]);
        else /* A calm cluster asks less often. */
            f->start = dice(1000) * MS + (one_in(25) ? 65 * SECOND : 0);
    }
}
