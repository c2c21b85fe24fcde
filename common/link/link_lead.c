/* SPDX-License-Identifier: BSD-3-Clause */
/* Who runs libnbd's loop on a LIVE link: its thread, or a worker that waits.
 *
 * A worker whose command is the only one waits for its own answer, and so
 * leads: it polls the socket in place of the link's thread, which would only
 * have to wake it.  As soon as there are others whose answers it would have to
 * pass on, the thread leads, since it need not stop when one of them has come.
 *
 *   who leads    event                                     then leads
 *   ---------    -----                                     ----------
 *   the thread   about to sleep, nothing unanswered        nobody
 *   nobody       a command begins                          its worker
 *   nobody       the same, and no worker waits for it      the thread, woken
 *   a worker     its command has ended, nothing unanswered nobody
 *   a worker     its command has ended, others have not    the thread, woken
 *   a worker     the socket tells of an end, libnbd fails  the thread, woken
 *   nobody       a polled command begins                   nobody
 *   nobody       an event loop polls, something unanswered the loop
 *   a loop       its poll has ended, all are polled        nobody
 *   a loop       its poll has ended, some are not          the thread, woken
 *
 * So there is a leader whenever something is unanswered, or an event loop on
 * its way to be one.  The thread always
 * sees the end of the connection, and acts on it, whoever leads: the worker
 * leaves that, and its reason, to the thread.
 */
#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/eventfd.h>

#include "common/link/link_impl.h"

void
link_lead_begin_locked(struct link *k, struct link_wait *w)
{
    bool nobody = k->leader == LINK_LED_BY_NOBODY;

    atomic_fetch_add(&k->unanswered, 1);
    w->leads = nobody && !w->call;
    if (w->leads) {
        w->thread = pthread_self();
        k->leader = LINK_LED_BY_WORKER;
    } else if (nobody && !w->polled) {
        k->leader = LINK_LED_BY_THREAD;
        link_wake(k);
    }
}

/* link_conn_drop may wait for it. */
static void
hand_on_locked(struct link *k, struct link_wait *w, enum link_leader next)
{
    if (w)
        w->leads = false;
    k->leader = next;
    if (next == LINK_LED_BY_THREAD)
        link_wake(k);
    pthread_cond_broadcast(&k->cond);
}

void
link_lead_end_locked(struct link *k, struct link_wait *w)
{
    if (w->leads)
        hand_on_locked(k, w,
                       atomic_load(&k->unanswered) ? LINK_LED_BY_THREAD
                                                   : LINK_LED_BY_NOBODY);
}

bool
link_lead_by_thread(struct link *k)
{
    if (k->status.state != LINK_LIVE)
        return true;
    /* Nobody takes it from the thread. */
    if (k->leading && atomic_load(&k->unanswered) > 0)
        return true;
    SCOPED_LOCK(&k->lock);
    if (k->leader == LINK_LED_BY_THREAD && atomic_load(&k->unanswered) == 0)
        k->leader = LINK_LED_BY_NOBODY;
    k->leading = k->leader == LINK_LED_BY_THREAD;
    return k->leading;
}

void
link_lead_ended(struct link_wait *w)
{
    struct link *k = w->link;

    atomic_store(&w->ended, true);
    atomic_fetch_sub(&k->unanswered, 1);
    /* Its worker may be in poll, and the socket have nothing to say.  The
     * write cannot fail but for a counter that is full, and readable then. */
    if (w->leads && !pthread_equal(w->thread, pthread_self()))
        eventfd_write(k->lead_fd, 1);
}

static void
watch(struct link *k, struct pollfd fds[LINK_FDS])
{
    fds[0] = (struct pollfd){
        .fd = k->fd, .events = link_conn_events(nbd_aio_get_direction(k->nbd))};
    fds[1] = (struct pollfd){.fd = k->lead_fd, .events = POLLIN};
    atomic_store(&k->watching, (unsigned)fds[0].events);
}

/* After the poll; false when the connection is, or may be, at its end. */
static bool
act(struct link *k, const struct pollfd fds[LINK_FDS])
{
    uint64_t dummy;
    int r = 0;

    atomic_store(&k->watching, 0);
    if (fds[1].revents)
        eventfd_read(k->lead_fd, &dummy);
    if (fds[0].revents & ~(POLLIN | POLLOUT))
        return false;
    if (fds[0].revents & POLLIN)
        r = nbd_aio_notify_read(k->nbd);
    else if (fds[0].revents & POLLOUT)
        r = nbd_aio_notify_write(k->nbd);
    if (r == -1)
        link_conn_note_reason(k);
    return r == 0 && nbd_aio_get_direction(k->nbd) != 0;
}

void
link_poll_begin(struct link *k, struct pollfd fds[LINK_FDS])
{
    bool leads;

    pthread_mutex_lock(&k->lock);
    leads = k->leader == LINK_LED_BY_NOBODY && k->status.state == LINK_LIVE &&
            atomic_load(&k->unanswered) > 0;
    if (leads)
        k->leader = LINK_LED_BY_WORKER;
    pthread_mutex_unlock(&k->lock);
    fds[0] = fds[1] = (struct pollfd){.fd = -1};
    if (leads)
        watch(k, fds);
}

void
link_poll_end(struct link *k, const struct pollfd fds[LINK_FDS])
{
    const struct link_wait *w;
    bool loop_suffices;

    if (fds[1].fd < 0)
        return;
    loop_suffices = act(k, fds);
    SCOPED_LOCK(&k->lock);
    TAILQ_FOREACH(w, &k->waits, entry)
        loop_suffices &= w->polled || atomic_load(&w->ended);
    hand_on_locked(k, NULL,
                   loop_suffices ? LINK_LED_BY_NOBODY : LINK_LED_BY_THREAD);
}

void
link_lead_wait(struct link *k, struct link_wait *w)
{
    while (w->leads && !atomic_load(&w->ended)) {
        struct pollfd fds[LINK_FDS];

        watch(k, fds);
        poll(fds, LINK_FDS, -1);
        if (act(k, fds))
            continue;
        LOCKED(&k->lock, hand_on_locked(k, w, LINK_LED_BY_THREAD));
    }
    /* Posted last of all: w may go when this has returned. */
    while (sem_wait(&w->done) == -1 && errno == EINTR)
        ;
}
