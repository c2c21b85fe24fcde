/* SPDX-License-Identifier: BSD-3-Clause */
/* Draws a story.  Only the outline of each kind is written down here.
 * Faults tend to hit one host, the focus, and the peer that it prefers. */
#include "tests/sim/site.h"
#include "tests/sim/story.h"

static const uint8_t weights[FAULT_KINDS] = {
    [CUT] = 20,        [UNPLUG] = 8,      [DROP] = 10,        [HANG] = 10,
    [STALL] = 3,       [TRANSITION] = 2,  [BUSY] = 4,         [SLOW] = 2,
    [RESTART] = 2,     [FORGET] = 2,      [FULL] = 2,         [BAD_FLUSH] = 3,
    [KILL_PLUGIN] = 8, [STOP_PLUGIN] = 3, [PAUSE_PLUGIN] = 2, [KILL_PROXY] = 6,
    [STOP_PROXY] = 3,  [PAUSE_PROXY] = 5, [SLOW_DISK] = 2,    [BAD_DISK] = 2,
    [REBOOT] = 5,      [DEATH] = 4,       [VANISH] = 4,       [LEASE] = 1,
    [CRAWL] = 5,       [ISOLATE] = 5,     [PARTITION] = 1,    [SPLIT] = 3,
    [RESET_TCP] = 5,   [REDIRECT] = 8,    [DRAIN] = 2,        [DRILL] = 4,
    [START_VM] = 4,    [KILL_VM] = 4,     [FLAKY] = 3,        [LOSE] = 1,
    [MIGRATE] = 5,     [LAG] = 1,         [FOREIGN_KEY] = 2,  [SHUTDOWN] = 3,
    [REDIRECT_TO] = 3, [RETURN] = 2,      [BURST] = 4,        [HEAVY] = 1,
    [OVERLOAD] = 3,    [TAIL] = 2,        [THROTTLE] = 1,     [REJECT] = 1,
    [LOSSY] = 1,       [SLOW_BLOCK] = 3,
};

#define INSTANT                                                                \
    (BIT(FORGET) | BIT(RESET_TCP) | BIT(RETURN) | KINDS(DRILL, KILL_VM))
#define RESTARTS                                                               \
    (KINDS(KILL_PLUGIN, STOP_PLUGIN) | KINDS(KILL_PROXY, STOP_PROXY))

/* Those faults of the array that can also hit single ports or hosts. */
#define PORT_FAULTS KINDS(BUSY, SLOW)

#define HOLDS (BIT(CUT) | BIT(HANG))

#define AMNESIA                                                                \
    (KINDS(KILL_PLUGIN, PAUSE_PROXY) | KINDS(REBOOT, VANISH) | BIT(ISOLATE) |  \
     BIT(UNPLUG) | BIT(MIGRATE))

#define SILENCES (PROXY_FAULTS | BIT(ISOLATE) | BIT(SHUTDOWN))

/* The time in which the hosts learn the usual latency. */
#define LEARNING (15 * SECOND)

/* Each may get a straggler, and both a report. */
#define DRAWN_MAX (STORY_MAX / 4 - 1)

static uint64_t focus, peer; /* sets of one host */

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
draw_hosts(enum fault_kind kind)
{
    uint64_t all = BIT(site.hosts) - 1;

    if ((BIT(kind) & ARRAY_FAULTS & ~PORT_FAULTS) ||
        ((BIT(kind) & (PATH_FAULTS | PORT_FAULTS)) &&
         one_in(kind == CUT || kind == HANG ? 8 : 2)))
        return all;
    if (kind == SPLIT)
        return focus | peer;
    if (kind == PARTITION || (kind < REDIRECT && one_in(10)))
        return dice(all) | focus;
    if (one_in(6))
        return BIT(dice(site.hosts));
    return one_in(3) != ((BIT(kind) & PROXY_FAULTS) != 0) ? peer : focus;
}

static uint64_t
draw_paths(enum fault_kind kind)
{
    uint64_t all = BIT(site.paths) - 1;

    return (BIT(kind) & (PATH_FAULTS | PORT_FAULTS)) && one_in(2)
               ? 1 + dice(all)
               : all;
}

static uint64_t
draw_length(enum fault_kind kind)
{
    static const unsigned most_ms[] = {1000,  3000,  6000,  6000,
                                       12000, 12000, 16000, 40000};

    if ((BIT(kind) & INSTANT) || ((BIT(kind) & RESTARTS) && !one_in(4)))
        return 0;
    return (dice(most_ms[dice(COUNT(most_ms))]) +
            (BIT(kind) & POWER_FAULTS ? 1000 : 1)) *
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

static struct fault *
add(uint64_t among)
{
    struct fault *f = &story.faults[story.n++];

    *f = (struct fault){.kind = draw_kind(among), .luns = BIT(site.luns) - 1};
    f->hosts = draw_hosts(f->kind);
    f->paths = draw_paths(f->kind);
    f->length = draw_length(f->kind);
    return f;
}

/* A fault whose place and time the caller chooses. */
static struct fault *
place(uint64_t among, uint64_t hosts, uint64_t start, uint64_t length)
{
    struct fault *f = add(among);

    f->hosts = hosts;
    f->paths = BIT(site.paths) - 1;
    f->start = start;
    f->length = BIT(f->kind) & INSTANT ? 0 : length;
    return f;
}

static uint64_t
between(unsigned least_s, unsigned most_s)
{
    return least_s * SECOND + dice((most_s - least_s) * MS) * MS;
}

/* Any faults, each during or right after another. */
static void
draw_day(void)
{
    static const unsigned sizes[] = {1, 1, 1, 2, 2, 2, 3, 3, 4, 6};

    add(one_in(2) ? PATH_FAULTS : ANY_FAULT);
    for (size_t n = sizes[dice(COUNT(sizes))]; story.n < n;) {
        const struct fault *other = &story.faults[dice(story.n)];

        draw_start(add(ANY_FAULT), other);
    }
    if (one_in(3)) { /* VMs start at any time */
        struct fault *f = add(BIT(START_VM));

        f->hosts = BIT(dice(site.hosts));
        draw_start(f, story.faults);
    }
    if (site.cache && one_in(6)) /* only such an array gets flushes */
        place(BIT(BAD_FLUSH), BIT(site.hosts) - 1, between(0, 3),
              between(5, 15));
    if (one_in(6)) /* the focus is redirected meanwhile */
        place(BIT(UNPLUG), focus, 0, between(5, 20));
}

/* Something holds the focus's writes, at home or at its peer.  Other faults
 * strike, and the writes stay until the recovery may have overtaken them. */
static void
draw_disaster(void)
{
    struct fault *away =
        one_in(2) ? add(BIT(UNPLUG) | BIT(REDIRECT) | BIT(DRILL)) : NULL;
    struct fault *hold =
        add(HOLDS | (away ? BIT(CRAWL) | BIT(PAUSE_PROXY) : 0));
    uint64_t giving_up = (site.noop_s + site.fast_io_fail_s) * SECOND;
    uint64_t end = hold->start = away ? 1500 * MS : 0;

    if (away || !one_in(4))
        hold->hosts = away && hold->kind != CRAWL ? peer : focus;
    if (one_in(6)) { /* the focus crashes while the array delays the fence */
        end += between(3, 7);
        place(BIT(BUSY), BIT(site.hosts) - 1, hold->start, end - hold->start);
        place(CRASHES, focus, hold->start + between(1, 3), SECOND);
    }
    for (unsigned n = 1 + dice(3); n > 0; n--) {
        struct fault *f =
            add(one_in(2) ? ANY_FAULT : HOST_FAULTS | NETWORK_FAULTS);

        f->start =
            hold->start + dice(one_in(3) ? giving_up / MS + 2000 : 900) * MS;
        f->steps = one_in(4) ? 1 + dice(12) : 0;
        f->length = MIN(f->length, 9 * SECOND);
        end = MAX(end, f->start + (f->kind == LEASE ? LEASE_TIME : f->length));
    }
    hold->length =
        MAX(end - hold->start, dice(2) * giving_up) + (1000 + dice(6000)) * MS;
    if (away) {
        away->hosts = focus;
        away->paths = BIT(site.paths) - 1;
        away->length = hold->start + dice(2 * hold->length / MS) * MS;
    }
}

static void
strike_at_step(struct fault *f, uint64_t start)
{
    f->start = start;
    f->steps = 1 + dice(12);
}

/* One path of the peer keeps a write, and site.c makes its abort slow.  Other
 * faults then destroy what the hosts know about that abort. */
static void
draw_hard(void)
{
    uint64_t all = BIT(site.hosts) - 1, path = BIT(dice(site.paths));
    uint64_t start = 2 * SECOND;
    unsigned span_s = site.abort_ms > 60000 ? 45 : 12;

    if (!one_in(3))
        place(BIT(UNPLUG) | BIT(REDIRECT), focus, 0, between(4, span_s + 8));
    place(BIT(CUT), one_in(3) ? all : peer, start, (span_s + 20) * SECOND)
        ->paths = path;
    if (!one_in(3) && site.paths > 1)
        place(BIT(CUT), one_in(2) ? all : peer, start, between(5, 8))->paths &=
            ~path;
    for (unsigned n = 2 + dice(3); n > 0; n--) {
        uint64_t at = start + between(0, one_in(3) ? 2 : span_s);

        if (one_in(10))
            place(BIT(FORGET), all, at, 0);
        else if (one_in(6)) /* in the middle of a change of keys */
            strike_at_step(add(PATH_FAULTS | PORT_FAULTS | HOST_FAULTS), at);
        else
            place(one_in(5) ? BIT(REBOOT) : AMNESIA, BIT(dice(site.hosts)), at,
                  between(1, span_s));
    }
}

/* Nobody repairs a fault, and others strike when the cluster has settled. */
static void
draw_lasting(void)
{
    uint64_t among = one_in(2) ? PATH_FAULTS : ANY_FAULT & ~INSTANT;
    struct fault *lasting = add(one_in(5) ? BIT(LOSE) : among);
    uint64_t settled = between(20, one_in(4) ? 130 : 70);

    lasting->length = settled;
    if (lasting->kind == LOSE) {
        lasting->paths = BIT(dice(site.paths));
        if (!one_in(3)) /* multipath fails it before a request is lost there */
            place(BIT(DROP), lasting->hosts, 0,
                  (site.fast_io_fail_s + site.polling_s) * SECOND)
                ->paths = lasting->paths;
    }
    for (unsigned n = 1 + dice(3); n > 0; n--) {
        struct fault *f = add(ANY_FAULT);

        f->start = settled + between(0, 5);
        lasting->length =
            MAX(lasting->length, f->start + f->length + between(3, 15));
    }
}

/* The same faults return, during the recovery or after it. */
static void
draw_recurring(void)
{
    uint64_t period = 0, shift = 0;
    size_t n;

    if (one_in(3)) {
        draw_disaster();
    } else {
        add(one_in(2) ? PATH_FAULTS : ANY_FAULT);
        if (one_in(2))
            draw_start(add(ANY_FAULT), story.faults);
    }
    for (n = 0; n < story.n; n++)
        period = MAX(period, story.faults[n].start + story.faults[n].length);
    do {
        shift += period + between(0, site.failback_s + site.polling_s + 8);
        for (size_t i = 0; i < n; i++) {
            story.faults[story.n] = story.faults[i];
            story.faults[story.n++].start += shift;
        }
    } while (shift + period < 50 * SECOND && story.n + n <= DRAWN_MAX - 1);
    if (!(BIT(story.faults[0].kind) & PATH_FAULTS) && one_in(2))
        place(BIT(UNPLUG), focus, 0, shift + period);
}

/* A VM is killed while its write hangs, at home or in its peer, and while its host's
 * proxy is silent.  That host may then die. */
static void
draw_killed_behind_silence(void)
{
    bool carried = one_in(3);
    uint64_t at = between(3, 5);

    place(PROXY_FAULTS, focus, between(0, 3), between(15, 25));
    if (carried)
        place(BIT(UNPLUG), focus, 0, between(5, 20));
    place(HOLDS, carried ? peer : focus, at, between(12, 20));
    place(BIT(KILL_VM), focus, at += between(0, 2), 0);
    if (one_in(2))
        place(CRASHES & ~BIT(LEASE), focus, at + between(1, 5), between(1, 10));
}

/* Hosts are out of reach while others start VMs.  One of them may then die. */
static void
draw_starts_in_silence(void)
{
    uint64_t silent = one_in(2) ? focus | peer : focus, at = 0;
    struct fault *silence =
        place(one_in(2) ? BIT(PARTITION) : SILENCES, silent, 0, 0);

    if (one_in(2))
        place(BIT(UNPLUG), focus, between(0, 10), between(20, 60));
    for (unsigned n = 1 + dice(3); n > 0; n--) {
        uint64_t host = BIT(dice(site.hosts));

        while ((host & silent) && !one_in(8))
            host = BIT(dice(site.hosts));
        place(BIT(START_VM), host, at += between(2, 15), 0);
    }
    at += between(2, 20);
    if (!one_in(4)) {
        place(HOLDS, one_in(2) ? focus : peer, at, between(10, 30));
        place(BIT(DEATH) | BIT(VANISH), focus, at + between(0, 1),
              between(5, 30));
    }
    silence->length = at + between(0, 30);
}

static void
draw_silence(void)
{
    if (one_in(3))
        draw_killed_behind_silence();
    else
        draw_starts_in_silence();
}

/* A fault without a weight, which no other kind of story draws. */
static void
put(enum fault_kind kind, uint64_t hosts, uint64_t start, uint64_t length)
{
    story.faults[story.n++] = (struct fault){.kind = kind,
                                             .hosts = hosts,
                                             .paths = BIT(site.paths) - 1,
                                             .luns = BIT(site.luns) - 1,
                                             .start = start,
                                             .length = length};
}

/* The array's cache is turned on, and only the focus boots.  Then it fails over,
 * and any other faults strike. */
static void
draw_new_cache(void)
{
    struct fault *away = place(BIT(UNPLUG) | BIT(REDIRECT) | BIT(CUT), focus,
                               between(2, 12), between(5, 20));

    put(CACHE, BIT(site.hosts) - 1, 0, 45 * SECOND);
    place(BIT(REBOOT), focus, SECOND, SECOND);
    if (one_in(3))
        put(RESCAN, BIT(dice(site.hosts)), between(0, 15), 0);
    for (unsigned n = dice(3); n > 0; n--)
        draw_start(add(ANY_FAULT), away);
}

/* The focus is redirected.  It or its peer looks at the LUN during a short write
 * protection, and services restart afterwards. */
static void
draw_protection(void)
{
    uint64_t all = BIT(site.hosts) - 1, at = between(12, 16);

    if (one_in(2)) {
        place(BIT(UNPLUG), focus, 0, at);
        place(BIT(REBOOT), focus, SECOND, SECOND);
    } else {
        place(BIT(REDIRECT), focus, 0, at + between(3, 15));
        put(RESCAN, one_in(2) ? focus : peer, at + SECOND, 0);
    }
    put(PROTECT, all, at, between(2, 4));
    if (one_in(2))
        place(RESTARTS, one_in(2) ? focus : peer, at + between(5, 20), 0);
    put(CALM, all, at, (site.failback_s + 25) * SECOND);
}

static void
draw_views(void)
{
    if (one_in(2))
        draw_new_cache();
    else
        draw_protection();
}

/* The array is under load, and up to two faults strike meanwhile. */
static void
draw_busy(void)
{
    struct fault *load = place(KINDS(BURST, LOSSY), focus, 0, between(1, 15));

    if (BIT(load->kind) & KINDS(HEAVY, TAIL))
        load->hosts = BIT(site.hosts) - 1;
    else
        load->luns = BIT(dice(site.luns));
    if (load->kind == SLOW_BLOCK)
        load->length = site.block_ms * MS;
    /* The burst uses up the limit of all hosts. */
    if (load->kind == BURST && site.lun_qos)
        place(BIT(THROTTLE), BIT(site.hosts) - 1, 0, between(10, 30));
    if (load->kind == THROTTLE && site.lun_qos)
        load->hosts = BIT(site.hosts) - 1;
    for (unsigned n = dice(3); n > 0; n--)
        draw_start(add(one_in(2) ? PATH_FAULTS : ANY_FAULT), load);
}

/* One link, one host or a shared port keeps losing commands or holding writes.
 * Other faults strike while the hosts compare their evidence, or later. */
static void
draw_links(void)
{
    static const enum fault_kind kinds[] = {LOSSY, LOSSY, LOSE, HANG};
    uint64_t victim = one_in(4) ? peer : focus, length = between(10, 70);
    struct fault *bad =
        place(BIT(kinds[dice(COUNT(kinds))]),
              one_in(4) ? BIT(site.hosts) - 1 : victim, SECOND, length);

    if (bad->kind == LOSE || one_in(2))
        bad->paths = BIT(dice(site.paths));
    if (victim == peer)
        place(BIT(UNPLUG) | BIT(REDIRECT), focus, 0, between(5, 60));
    for (unsigned n = dice(3); n > 0; n--)
        add(ANY_FAULT)->start = between(5, 30);
}

/* Ports fall silent one after another, each until Linux has given it up.  Most are
 * shared, so no failover hides the loss.  The evidence of one must not end the next. */
static void
draw_ports(void)
{
    uint64_t all = BIT(site.hosts) - 1, at = 0;
    uint64_t giving_up = (site.noop_s + site.fast_io_fail_s) * SECOND;

    for (unsigned n = 2 + dice(2); n > 0; n--) {
        struct fault *cut = place(BIT(CUT), one_in(4) ? focus : all, at,
                                  giving_up + between(2, 10));

        /* On Fibre Channel, all paths can be in doubt after their return. */
        if (one_in(3) == site_has_fc())
            cut->paths = BIT(dice(site.paths));
        at += cut->length + between(1, site.transport == NVME ? 14 : 8);
    }
    if (one_in(3))
        draw_start(add(ANY_FAULT), &story.faults[dice(story.n)]);
}

/* The focus loses power while its peer carries a write.  Its proxy returns first, and
 * is the only one that knows of that carrier. */
static void
draw_boot_behind_carrier(uint64_t at, uint64_t length)
{
    place(BIT(PAUSE_PROXY), peer, at, length);
    place(BIT(VANISH), focus, at + 100 * MS, between(0, 1) + 200 * MS);
    place(BIT(STOP_PLUGIN), focus, at + 200 * MS, length);
    if (one_in(2))
        place(BIT(KILL_PROXY), focus, at + between(1, 6), 0);
}

/* A process ends while its write hangs in the kernel, so only locks and files tell
 * its successor of that write.  The device may be without paths meanwhile. */
static void
draw_crashes(void)
{
    bool carried = !one_in(3);
    uint64_t host = carried ? peer : focus, length = between(6, 25);
    uint64_t at = carried ? 1500 * MS : 0;
    struct fault *hang = place(BIT(HANG), host, at, length);

    if (carried)
        place(BIT(REDIRECT), focus, 0, at + between(2, 25));
    at += 200 * MS + dice(300) * MS;
    if (carried && one_in(2)) {
        draw_boot_behind_carrier(at, length);
        return;
    }
    if (one_in(3))
        hang->paths = BIT(dice(site.paths));
    if (one_in(2))
        place(BIT(UNPLUG), host, at, between(1, 4));
    place(carried ? KINDS(KILL_PROXY, STOP_PROXY) : BIT(KILL_PLUGIN), host,
          at + dice(2000) * MS, 0);
    if (one_in(3))
        draw_start(add(ANY_FAULT), hang);
}

/* Fibre Channel has no pings, so Linux gives up a path soon only if the fabric
 * reports its loss. */
static void
draw_report(const struct fault *f)
{
    uint64_t delay = dice(1500) * MS;

    if (f->kind == CUT && delay < f->length && !one_in(6))
        place(BIT(UNPLUG), f->hosts, f->start + delay, f->length - delay)
            ->paths = f->paths;
}

/* One path of a fault returns later than the others. */
static void
draw_straggler(struct fault *f)
{
    uint64_t path = BIT(dice(site.paths));
    struct fault *late = &story.faults[story.n];

    if (f->kind != CUT || !(f->paths & path) || f->paths == path)
        return;
    *late = *f;
    late->paths = path;
    late->length += dice(8000) * MS;
    f->paths &= ~path;
    story.n++;
}

void
story_draw(void)
{
    static void (*const draws[])(void) = {[STORIES_DAY] = draw_day,
                                          [STORIES_DISASTER] = draw_disaster,
                                          [STORIES_HARD] = draw_hard,
                                          [STORIES_LASTING] = draw_lasting,
                                          [STORIES_RECURRING] = draw_recurring,
                                          [STORIES_SILENCE] = draw_silence,
                                          [STORIES_VIEWS] = draw_views,
                                          [STORIES_BUSY] = draw_busy,
                                          [STORIES_LINKS] = draw_links,
                                          [STORIES_PORTS] = draw_ports,
                                          [STORIES_CRASHES] = draw_crashes};
    unsigned host = dice(site.hosts);
    /* A cluster that has been calm for a minute asks less often. */
    uint64_t start = dice(1000) * MS + (one_in(40) ? 65 * SECOND : 0);

    focus = BIT(host);
    peer = BIT((host + site.hosts / 2) % site.hosts);
    story.n = 0;
    if (site.misnumbered)
        add(BIT(REDIRECT))->hosts = BIT(dice(2));
    else
        draws[site.stories]();
    if (site.when_slow)
        start += LEARNING + between(0, 8);
    for (size_t i = story.n; i-- > 0;) {
        story.faults[i].start += start;
        if (one_in(2))
            draw_straggler(&story.faults[i]);
    }
    if (site.when_slow)
        place(BIT(LAG), focus, LEARNING, between(3, 25));
    for (size_t i = story.n; i-- > 0 && site_has_fc();)
        draw_report(&story.faults[i]);
}
