/* SPDX-License-Identifier: BSD-3-Clause */
/* Flushes that failed, and who is still to be told.
 *
 * A device that could not keep what was written gives it up, says so once, and
 * calls the next flush a success; so does a file, whose pages are clean by
 * then. Whatever was written before may be lost, whoever wrote it.  So each
 * failure is kept here until every client has heard of it in the answer to a
 * flush of its own, as Linux keeps it for every open file.
 *
 * Only the LUN's own word makes a failure: a flush that lun/course.c has judged,
 * or a loss that a backend reports.  A flush without an answer is sent again,
 * however its route or process ends.
 *
 * If a volatile cache has lost writes, two more rules apply:
 *
 * - The host's other processes learn of it (lun/losses.h).  It is a failure for
 *   each of them that had unflushed writes.
 * - The VMs on a block device share one client, so only the first would get the
 *   error.  If the device had unflushed writes, its later flushes are *suspended*:
 *   they wait until an administrator has confirmed the loss.
 *
 * This module owns that record and the answer to every flush.  Plugin and proxy
 * only mark a flush's steps, from flushes_begin to flushes_end.
 *
 * source:  Linux lib/errseq.c, mm/filemap.c file_check_and_advance_wb_err(),
 *          block/blk-flush.c flush_end_io()
 */
#ifndef DETOUR_LUN_FLUSHES_H
#define DETOUR_LUN_FLUSHES_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

#include "common/limit.h"
#include "common/link/view.h"

#define FLUSHES_END_MS 20000 /* systemd kills a service after 30 s */

/* One flush of a client; zeroes before flushes_begin. */
struct flush {
    struct flush_client *client;
    unsigned failures; /* when it began */
    uint64_t written;  /* likewise */
    bool owed;         /* its client was, then */
    uint64_t ended[2]; /* flushes.writes[].ended, then */
    uint64_t ticket;   /* while a peer has it; else 0 */
    uint64_t follows;  /* the last ticket when it succeeded */
    TAILQ_ENTRY(flush) entry;
};

/* Counts of clients' writes without FUA. */
struct flush_writes {
    _Atomic uint64_t begun, ended;
    _Atomic uint64_t covered; /* had ended before a flush that is answered */
};

/* What outlasts a reload or a restart. */
struct flush_state {
    uint64_t losses; /* of the host, as far as they are dealt with */
    bool has_device; /* a block device has been a client */
    bool suspended;
};

struct flushes {
    const char *lun; /* its name, for the log; fixed */
    char *losses;    /* the path for lun/losses.h, or nullptr; fixed */
    _Atomic enum view_cache cache; /* lun_cache */
    atomic_uint cache_changes;     /* counts each after it is in cache */
    void (*_Atomic notify_cache)(void);
    struct flush_writes writes[2]; /* by flush_client.is_device */
    pthread_mutex_t lock;
    pthread_cond_t judged;
    /* Writes that local iSCSI paths left in a volatile cache, ever, and how many
     * of these a flush on any route has covered. */
    _Atomic uint64_t written, flushed;
    /* Flushes in flight.  A route or process that ends in good order waits for
     * them, for up to FLUSHES_END_MS: the array reports a loss only once. */
    atomic_int running;
    _Atomic uint64_t gather_ms; /* until then; see flushes_gather */
    /* changed under lock */
    atomic_uint doubts;          /* failures that are not judged yet */
    atomic_uint failures;        /* of the LUN's own, ever */
    atomic_bool began_suspended; /* by flushes_inherit */
    /* guarded by lock */
    int error;      /* of the last one */
    bool inherited; /* the first one is our predecessor's */
    bool unheard;   /* the last one has failed no client's flush yet */
    struct flush_state state;
    TAILQ_HEAD(, flush) at_peer; /* oldest first */
    uint64_t tickets;            /* ever */
    void (*notify)(void);
    struct limit lines; /* in the log: a VM may flush again and again */
};

/* Does Linux drop a block device's flushes?  See plugin/front/through.h. */
enum flush_mark {
    FLUSH_UNMARKED,
    FLUSH_MARKED,
    FLUSH_MARKED_UNTIL_FLUSH,
};

/* What one client has heard; all zeroes before the first flushes_join.  It may
 * ask over several connections and threads, and go and come back. */
struct flush_client {
    bool is_device; /* a block device; fixed before its first request */
    _Atomic enum flush_mark mark;
    /* guarded by the lock of its flushes */
    unsigned connections;
    unsigned told;  /* failures, in answers */
    unsigned heard; /* of these, before it last flushed: the answer has come */
    bool owed;      /* it left with a failure unheard of, or in doubt */
};

/* flushes_init, flushes_fini - lun stays the caller's, and must outlive f. */
void flushes_init(struct flushes *f, const char *lun);
void flushes_fini(struct flushes *f);

/* flushes_share - exchange losses with the other processes that use rundir.  Call
 * it before any other thread knows f.
 *
 * errors:  -ENOMEM */
int flushes_share(struct flushes *f, const char *rundir);

/* flushes_state, flushes_inherit - pass the state on to a successor.  That one
 * assumes that there are unflushed writes. */
struct flush_state flushes_state(struct flushes *f);
void flushes_inherit(struct flushes *f, struct flush_state state);

/* flushes_set_cache - what the host may assume from now on.  threads: one at a time */
void flushes_set_cache(struct flushes *f, enum view_cache cache);

/* flushes_watch_cache - have notify called when that has changed.  It is called
 * with the LUN's lock held, so it must only wake another thread. */
void flushes_watch_cache(struct flushes *f, void (*notify)(void));

/* flushes_note_device - c is a block device. */
void flushes_note_device(struct flushes *f, struct flush_client *c);

/* flushes_write - c begins a write without FUA.
 *
 * returns: the count to raise when it has ended */
_Atomic uint64_t *flushes_write(struct flushes *f,
                                const struct flush_client *c);

/* flushes_must_wait - the LUN has completed x, but its client must not be told so
 * yet.  A flush that is going to report a failure does not wait. */
bool flushes_must_wait(struct flushes *f, struct flush *x);

/* flushes_are_troubled - would a flush of the block device c fail or wait, even if
 * the LUN completed it? */
bool flushes_are_troubled(struct flushes *f, const struct flush_client *c);

/* flushes_resume - end the suspension.
 *
 * returns: whether there was one */
bool flushes_resume(struct flushes *f);

/* flushes_join, flushes_leave - a connection of c begins, and ends.
 *
 * A newcomer hears of an earlier failure only if no client has yet; who comes
 * back does, of those that were before he left, judged or not, and once more if
 * he may not have got the answer.
 *
 * If c is expected back, it is to hear of later failures too */
void flushes_join(struct flushes *f, struct flush_client *c);
void flushes_leave(struct flushes *f, struct flush_client *c, bool expected);

/* flushes_owed - is c still to hear of a failure? */
bool flushes_owed(struct flushes *f, const struct flush_client *c);

/* flushes_pending - the -errno that flushes_end would return now, or 0.  It
 * does not count as reported. */
int flushes_pending(struct flushes *f, const struct flush_client *c);

/* flushes_count - how many failures there have been. */
unsigned flushes_count(struct flushes *f);

/* flushes_owe - c, before it joins, is to hear of the last failure; of our
 * predecessor's, if there was none yet. */
void flushes_owe(struct flushes *f, struct flush_client *c);

/* flushes_expect - c, before it joins, is to hear of all failures but our
 * predecessor's.  Call it after every flushes_owe. */
void flushes_expect(struct flushes *f, struct flush_client *c);

/* flushes_begin - c asks for the flush x. */
void flushes_begin(struct flushes *f, struct flush *x, struct flush_client *c);

/* flushes_run - so many more flushes are in flight, or fewer. */
void flushes_run(struct flushes *f, int more);

/* flushes_in_flight - is there any?  May be called in a signal handler. */
bool flushes_in_flight(const struct flushes *f);

/* flushes_gather - a flush in flight has failed at a peer.  A proxy reports one
 * loss to all flushes in flight, so all are in doubt until none is left, for up
 * to a second.  Each client then gets one error for them. */
void flushes_gather(struct flushes *f);

/* flushes_send, flushes_return - x goes to a peer, and its answer has been
 * noted.  The latter does nothing if x is not there. */
void flushes_send(struct flushes *f, struct flush *x);
void flushes_return(struct flushes *f, struct flush *x);

/* flushes_complete - the LUN has answered x with 0 or -errno.
 *
 * returns: true: the reply must wait until flushes_is_settled.  A proxy reports
 *          a loss once to our whole process, and that answer can arrive after a
 *          later success. */
bool flushes_complete(struct flushes *f, struct flush *x, int error);
bool flushes_is_settled(struct flushes *f, const struct flush *x);

/* flushes_cover - so many of f->written need no flush any more. */
void flushes_cover(struct flushes *f, uint64_t written);

/* flushes_doubt - a flush has failed; whether the LUN is to blame is being
 * found out.  Until flushes_judge nobody is told that a flush went well. */
void flushes_doubt(struct flushes *f);

/* flushes_judge - ends a flushes_doubt; error: the LUN's, which is logged, or
 * 0: the path's. */
void flushes_judge(struct flushes *f, int error);

/* flushes_lose - the LUN has reported lost writes, and not to a client's flush:
 * by a deferred error, or to a flush that was abandoned.  Every client's next
 * flush fails with error (-errno), on any route.
 *
 * flushes_presume_lost - the same without such a report, as after a power-on.  It
 * suspends nothing, and other processes do not learn of it.
 *
 * threads: any
 */
void flushes_lose(struct flushes *f, int error);
void flushes_presume_lost(struct flushes *f, int error);

/* flushes_watch - have notify called when flushes_owed or flushes_state may have
 * changed, without the lock of f.  It must not call into the LUN. */
void flushes_watch(struct flushes *f, void (*notify)(void));

/* flushes_in_doubt - must who has flushed well ask again before it says so? */
bool flushes_in_doubt(struct flushes *f);
#define FLUSHES_SETTLE_MS 1 /* between two such questions of an event loop */

/* flushes_settle - wait until nothing is in doubt. */
void flushes_settle(struct flushes *f);

/* flushes_end - the client of x gets its reply.  covers: earlier writes need no
 * flush any more.
 *
 * returns: 0, or the -errno of a failure that the client has not heard of, or
 *          that came while x was in flight
 */
int flushes_end(struct flushes *f, const struct flush *x, bool covers);

#endif
