/* SPDX-License-Identifier: BSD-3-Clause */
/* Who runs libnbd's loop on a LIVE link: its thread, or an event loop.
 *
 * An event loop that waits for replies leads: it polls the socket in place of
 * the link's thread, which would only have to wake it.
 *
 *   who leads    event                                     then leads
 *   ---------    -----                                     ----------
 *   the thread   about to sleep, nothing unanswered        nobody
 *   nobody       a polled command begins                   nobody
 *   nobody       another command begins                    the thread, woken
 *   nobody       an event loop polls, something unanswered the loop
 *   a loop       its poll has ended, all are polled        nobody
 *   a loop       its poll has ended, some are not          the thread, woken
 *   a loop       its poll has ended, another loop sleeps   the thread, woken
 *   a loop       the socket tells of an end, libnbd fails  the thread, woken
 *
 * So there is a leader whenever something is unanswered, or an event loop on
 * its way to be one.  The thread always sees the end of the connection, and
 * acts on it, whoever leads.
 */
#include <poll.h>
#include <sys/eventfd.h>

#include "common/link/link_impl.h"

void
link_lead_begin_locked(struct link *k, const struct link_wait *w)
{
    atomic_fetch_add(&k->unanswered, 1);
    if (k->leader == LINK_LED_BY_NOBODY && !w->call->polled) {
        k->leader = LINK_LED_BY_THREAD;
        link_wake(k);
    }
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
    if (fds[0].revents)
        r = link_transfer(k, fds[0].revents);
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
        k->leader = LINK_LED_BY_LOOP;
    k->followed = !leads && k->leader == LINK_LED_BY_LOOP;
    pthread_mutex_unlock(&k->lock);
    fds[0] = fds[1] = (struct pollfd){.fd = -1};
    if (!leads)
        return;
    fds[0] = (struct pollfd){
        .fd = k->fd, .events = link_conn_events(nbd_aio_get_direction(k->nbd))};
    fds[1] = (struct pollfd){.fd = k->lead_fd, .events = POLLIN};
    atomic_store(&k->watching, (unsigned)fds[0].events);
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
        loop_suffices &=
            (w->call->polled && !k->followed) || atomic_load(&w->ended);
    k->leader = loop_suffices ? LINK_LED_BY_NOBODY : LINK_LED_BY_THREAD;
    if (!loop_suffices)
        link_wake(k);
    pthread_cond_broadcast(&k->cond); /* link_conn_drop may wait for it */
}
