/* SPDX-License-Identifier: BSD-3-Clause */
/* The plugin's end: nbdkit quits, or a signal asks for it.
 *
 * Threads: one waits for a signal or for nbdkit to quit, and keeps the clock
 * going until then; nbdkit's call ending_stop.
 */
#include "plugin/ending.h"

#define NBDKIT_API_VERSION 2

#include <nbdkit-plugin.h>

#include <errno.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/control/restarts.h"
#include "common/control/tick.h"
#include "common/log.h"
#include "common/linux/submitters.h"
#include "lun/flushes.h"
#include "plugin/front/clients.h"
#include "plugin/front/door.h"
#include "plugin/front/front.h"
#include "plugin/ublk/ublk.h"

#define NOTICE_MS 200 /* for nbdkit to notice that a client has gone */
#define ANSWER_MS 100 /* for requests in flight to be answered */
#define QUIT_S    1   /* nbdkit may take so long when it is told to quit */
#define END_S     2 /* then we go, however the route is left: as when killed */

/* fixed after ending_start */
static struct control *control;
static const char *lun_name;
static pthread_t end_watcher;
static bool started;
static pthread_mutex_t end_lock = PTHREAD_MUTEX_INITIALIZER;
static bool ending; /* guarded by end_lock; once set, the router stays */
/* by themselves */
static sem_t end_asked;
static atomic_bool cleaning;

/* nbdkit waits for requests before cleanup: those that are held, or hang, are
 * let go. */
static void
let_go(void)
{
    pthread_mutex_lock(&end_lock);
    if (!ending) /* or the router ends already */
        router_close(door_router());
    ending = true;
    pthread_mutex_unlock(&end_lock);
}

/* Waits for a signal or for ending_stop.
 *
 * nbdkit also quits for reasons of its own, such as SIGQUIT or a filter, and
 * has no callback for that.  nbdkit_nanosleep fails from then on.  No thread
 * sleeps in that function, because it logs an error at every shutdown and can
 * be woken in no other way. */
static void
wait_until_asked(void)
{
    bool asked;

    pthread_setname_np(pthread_self(), "ending");
    do {
        struct timespec next;

        clock_beat();
        next = clock_deadline(clock_ms() + tick_left_ms(CLOCK_BEAT_MS));
        asked = sem_clockwait(&end_asked, CLOCK_MONOTONIC, &next) == 0;
    } while (!asked && nbdkit_nanosleep(0, 0) == 0);
    clock_skip_pauses(); /* what follows can block */
    if (asked)
        return;
    let_go();
    while (sem_wait(&end_asked) < 0)
        ;
}

static void
ask_for_end(int signal)
{
    int saved = errno;

    (void)signal;
    sem_post(&end_asked); /* may be called from a signal handler */
    errno = saved;
}

/* What makes nbdkit quit; restored before the plugin is unloaded. */
static const int end_signals[] = {SIGTERM, SIGINT, SIGHUP};
#define END_SIGNALS (sizeof end_signals / sizeof end_signals[0])
static struct sigaction nbdkits_own[END_SIGNALS];

static const struct flushes *_Atomic flushes; /* that end_now waits for */

static void
end_now(int signal)
{
    static atomic_int extensions = FLUSHES_END_MS / 1000 / END_S;
    const struct flushes *f = flushes;
    int saved = errno;

    (void)signal;
    if (!f || !flushes_in_flight(f) || extensions-- == 0)
        submitters_exit(EXIT_SUCCESS);
    alarm(END_S);
    errno = saved;
}

/* The router may be waiting for an array that is slow to register or fence. */
static void
hand_over(void)
{
    struct sigaction act = {.sa_handler = end_now};
    bool alive;

    sigaction(SIGALRM, &act, NULL);
    alarm(END_S);
    pthread_mutex_lock(&end_lock);
    ending = true;
    flushes = lun_flushes(router_own_lun(door_router()));
    pthread_mutex_unlock(&end_lock);
    ublk_seal();
    clients_hand_over();
    /* VMs that are left without a disk are told of until it is served again. */
    if (clients_count(&alive) > 0)
        control_leave(control);
    else
        control_stop(control);
    fronts_leave_lun(ANSWER_MS);
    router_hand_over(door_router());
    clients_save(); /* a flush may have failed whose VM gets no answer */
    submitters_exit(EXIT_SUCCESS);
}

/* false: nbdkit has not come to our cleanup by deadline. */
static bool
wait_for_cleanup(const struct timespec *deadline)
{
    while (!atomic_load(&cleaning)) {
        if (sem_clockwait(&end_asked, CLOCK_MONOTONIC, deadline) < 0 &&
            errno == ETIMEDOUT)
            return false;
    }
    return true;
}

/* nbdkit --run ends us at once after the last client, whose end nbdkit may not
 * have noticed yet.  Returns how many connections there are. */
static unsigned
count_connections(void)
{
    const struct timespec moment = {.tv_nsec = 2000000};
    unsigned n, tries = NOTICE_MS / 2;
    bool alive;

    while ((n = clients_count(&alive)) > 0 && !alive && tries-- > 0)
        nanosleep(&moment, NULL);
    return n;
}

/* SIGTERM is an upgrade, or a restart by the administrator, and must not be an
 * I/O error to a VM.  But from the moment that nbdkit knows of it, nbdkit
 * answers ESHUTDOWN to all that comes, and waits for ever for clients that ask
 * nothing (server/protocol.c, server/sockets.c).  So it is never told while VMs
 * are connected: the route is left in good order, what has no answer then gets
 * none, and the process ends; a client with reconnect-delay asks the successor.
 * exit(3) would run the destructors of libraries beneath nbdkit's threads. */
static void *
end_when_asked(void *opaque)
{
    struct timespec deadline;
    unsigned n;

    (void)opaque;
    wait_until_asked();
    restarts_end();
    if (atomic_load(&cleaning))
        return NULL;
    n = count_connections();
    if (n > 0) {
        log_info("lun %s: stopping with %u open connection%s; clients must "
                 "resend incomplete requests after they reconnect",
                 lun_name, n, n == 1 ? "" : "s");
        hand_over();
    }
    nbdkit_shutdown();
    let_go();
    /* it waits also for a client that has only begun to talk */
    clock_gettime(CLOCK_MONOTONIC, &deadline);
    deadline.tv_sec += QUIT_S;
    if (!wait_for_cleanup(&deadline))
        hand_over();
    return NULL;
}

int
ending_start(struct control *c, const char *lun)
{
    struct sigaction act = {.sa_handler = ask_for_end, .sa_flags = SA_RESTART};

    control = c;
    lun_name = lun;
    if (sem_init(&end_asked, 0, 0) < 0 ||
        pthread_create(&end_watcher, NULL, end_when_asked, NULL) != 0) {
        nbdkit_error("cannot start a thread");
        return -1;
    }
    for (size_t i = 0; i < END_SIGNALS; i++)
        sigaction(end_signals[i], &act, &nbdkits_own[i]);
    started = true;
    return 0;
}

void
ending_stop(void)
{
    if (!started)
        return;
    for (size_t i = 0; i < END_SIGNALS; i++)
        sigaction(end_signals[i], &nbdkits_own[i], NULL);
    atomic_store(&cleaning, true);
    sem_post(&end_asked);
    pthread_join(end_watcher, NULL);
    let_go();
    started = false;
}

bool
ending_hold(void)
{
    pthread_mutex_lock(&end_lock);
    if (!ending)
        return true;
    pthread_mutex_unlock(&end_lock);
    return false;
}

void
ending_go_on(void)
{
    pthread_mutex_unlock(&end_lock);
}
