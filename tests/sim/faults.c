/* SPDX-License-Identifier: BSD-3-Clause */
/* Plays the story.  Most faults only raise a counter in a host and its paths,
 * which the kernel and the array consult. */
#include "common/point.h"
#include "tests/sim/judge/judge.h"
#include "tests/sim/net/tcp.h"
#include "tests/sim/san/array.h"
#include "tests/sim/vm.h"

#define STEP_PATIENCE     (12 * SECOND)
#define SHUTDOWN_PATIENCE (10 * SECOND)

static unsigned steps;

void
fault_step(void)
{
    steps++;
    wake(&steps);
    if (one_in(site.hosts))
        vm_hurry();
    sleep_for(100);
}

#ifdef DETOUR_RULES
REPLACE(void, point_pass, enum point p)
{
    if (p != POINT_LINK_WRITTEN && (p < POINT_WRITE_SENT || p > POINT_ANSWERED))
        fault_step();
}
#endif

static void
block_network(const struct fault *f, const struct host *h, int change)
{
    EACH_HOST(other) {
        bool named = f->hosts & other->bit;

        if (f->kind == ISOLATE || named == (f->kind == SPLIT))
            tcp_block(h, other, change);
    }
}

static void
count_on_path(const struct fault *f, struct path *p, int change)
{
    p->faults[f->kind] += change;
    EACH_LUN(lun) {
        if (f->luns & BIT(lun))
            p->lun_faults[p->side + lun][f->kind] += change;
    }
}

static void
count(const struct fault *f, struct host *h, int change)
{
    h->faults[f->kind] += change;
    wake(h);
    EACH_SIDE(side) {
        EACH_PATH_OF(p, h, side) {
            if (f->paths & BIT(p->index))
                count_on_path(f, p, change);
            path_changed(p);
        }
    }
    if (BIT(f->kind) & KINDS(ISOLATE, SPLIT))
        block_network(f, h, change);
    if (f->kind == FOREIGN_KEY && !(f->hosts & (h->bit - 1))) /* only once */
        keys_set_foreign(h->faults[FOREIGN_KEY] > 0);
    if (f->kind == CACHE && change < 0) /* the array empties it */
        for (unsigned lun = 0; lun < site.luns; lun++)
            data_flush(lun, NULL);
    array_changed();
}

/* One fault on one host. */
struct blow {
    struct fault *fault;
    struct host *host;
};

static void
pause_for(struct process *p, uint64_t time)
{
    if (!p)
        return;
    p->pauses++;
    sleep_for(time);
    p->pauses--;
    wake(p);
}

static void
stop_and_wait(struct service *s, uint64_t until)
{
    service_stop(s);
    while (s->process && s->process->threads && wait_on(s->process, until))
        ;
}

/* A VM that cannot migrate in time starts again after the boot. */
static void
shut_down(struct host *h)
{
    uint64_t until = now + SHUTDOWN_PATIENCE;

    while (vm_migrate(h, until) && now < until)
        ;
    until = now + SHUTDOWN_PATIENCE;
    EACH_PLUGIN(s, h) {
        stop_and_wait(s, until);
    }
    stop_and_wait(&h->proxy, until);
    host_power_off(h);
    vm_lose_host(h, REBOOT);
    sleep_for(SECOND);
}

static bool
has_power(const struct host *h)
{
    for (unsigned kind = 0; kind < FAULT_KINDS; kind++)
        if ((BIT(kind) & POWER_FAULTS) && h->faults[kind])
            return false;
    return true;
}

static void
strike(const struct fault *f, struct host *h)
{
    struct service *s = f->kind < KILL_PROXY ? h->plugins : &h->proxy;

    switch (f->kind) {
    case KILL_PLUGIN:
    case KILL_PROXY:
        if (s->process)
            process_kill(s->process);
        break;
    case STOP_PLUGIN:
    case STOP_PROXY:
        service_stop(s);
        break;
    case PAUSE_PLUGIN:
    case PAUSE_PROXY:
        pause_for(s->process, f->length);
        break;
    case REBOOT:
    case DEATH:
    case VANISH:
    case LEASE:
        host_power_off(h);
        vm_lose_host(h, f->kind);
        break;
    case SHUTDOWN:
        shut_down(h);
        break;
    case CRAWL:
        tcp_delay_all(h, now + f->length);
        break;
    case RESET_TCP:
        tcp_reset_all(h);
        break;
    case RESCAN:
        view_rescan(h);
        break;
    case REDIRECT:
        detourctl(h, "redirect " LUN_NAME " --for %.0fs",
                  1 + seconds(f->length));
        break;
    case REDIRECT_TO:
        detourctl(h, "redirect " LUN_NAME " %s --for %.0fs",
                  host_other_than(h)->name, 1 + seconds(f->length));
        break;
    case RETURN:
        detourctl(h, "return " LUN_NAME);
        break;
    case DRAIN:
        detourctl(h, "drain --force");
        break;
    case DRILL:
        detourctl(h, "drill --yes " LUN_NAME);
        break;
    case START_VM:
        vm_may_start(h, "--any", 30);
        break;
    case MIGRATE:
        vm_migrate(h, NEVER);
        break;
    case BURST:
        vm_burst(h, f->luns, now + f->length);
        break;
    case SLOW_BLOCK:
        vm_write_slow_block(h, f->luns);
        break;
    case KILL_VM:
        vm_kill(h);
        break;
    default:
        break;
    }
}

static void *
play_blow(void *arg)
{
    const struct fault *f = ((struct blow *)arg)->fault;
    struct host *h = ((struct blow *)arg)->host;

    count(f, h, 1);
    strike(f, h);
    sleep_for(MAX(f->began + f->length, now + MS) - now);
    count(f, h, -1);
    if (!h->on && has_power(h))
        host_boot(h);
    while (f->kind == DRAIN && detourctl(h, "undrain") != 0)
        sleep_for(SECOND);
    return NULL;
}

static void *
play_fault(void *arg)
{
    struct fault *f = arg;
    struct blow blows[HOSTS_MAX];
    struct thread *threads[HOSTS_MAX];
    size_t n = 0;

    sleep_for(f->start);
    if (f->steps) {
        unsigned wanted = steps + f->steps;

        for (uint64_t until = now + STEP_PATIENCE;
             steps < wanted && wait_on(&steps, until);)
            ;
    } else {
        array_gather();
    }
    trace("FAULT %s", fault_text(f));
    f->began = now;
    EACH_HOST(h) {
        if (f->hosts & h->bit) {
            blows[n] = (struct blow){f, h};
            threads[n] = thread_create(&world, play_blow, &blows[n]);
            n++;
        }
    }
    array_suffer(f->kind);
    while (n > 0)
        thread_join(threads[--n], NULL, NEVER);
    if (f->length)
        trace("END OF %s", fault_text(f));
    f->ended = now;
    return NULL;
}

/* Flap damping keeps a route for an hour, unless an administrator ends it. */
static void *
end_damping(void *host)
{
    for (;;) {
        sleep_for(20 * SECOND);
        EACH_LUN(lun) {
            detourctl(host, "return %s", lun_name(lun));
        }
    }
    return NULL;
}

void
story_play(void)
{
    struct thread *threads[STORY_MAX];
    size_t n = story.n;

    for (size_t i = 0; i < n; i++)
        threads[i] = thread_create(&world, play_fault, &story.faults[i]);
    for (size_t i = 0; i < n; i++)
        thread_join(threads[i], NULL, NEVER);
    EACH_HOST(h) {
        view_repair(h);
        if (site.damps_soon)
            spawn(&world, end_damping, h);
    }
}
