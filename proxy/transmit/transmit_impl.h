/* SPDX-License-Identifier: BSD-3-Clause */
/* The inside of a connection's data path, for transmit*.c only.
 *
 * One thread runs it: transmit.c is its loop, transmit_receive.c makes jobs of
 * what the stream brings, transmit_lun.c has them carried out.  Others reach
 * it through *order and wake_fd.
 *
 * A job is in one place at a time: free, taking its payload, under way at
 * the LUN (running, oldest first), in settling or in statuses, or in the
 * outbox.
 */
#ifndef DETOUR_PROXY_TRANSMIT_IMPL_H
#define DETOUR_PROXY_TRANSMIT_IMPL_H

#include <sys/queue.h>

#include "common/nbd/inbox.h"
#include "common/nbd/status.h"
#include "lun/course.h"
#include "lun/lun.h"
#include "proxy/transmit/transmit.h"

struct job {
    struct nbd_request r;
    struct reply reply;
    struct lun_io *io;    /* ours unless running; or NULL */
    struct course course; /* from transmit_lun_run on */
    struct flush flush;
    bool reports;     /* flushes_end is due when its reply has left */
    uint64_t sent_ms; /* to the LUN; valid while running */
    uint32_t charged; /* bytes of the host's that are its own */
    bool accepted;    /* it counts in the session's load */
    bool running;
    TAILQ_ENTRY(job) entry; /* of at_lun */
    struct job *next;       /* of free, or of settling */
};

struct transmit {
    const struct transmit_options *opt;
    struct lun_queue *queue;
    char *why;
    size_t whylen;
    enum transmit_end end;
    bool ended;

    struct job *jobs, *free;
    struct job *settling;     /* flushes that wait for flushes_is_settled */
    TAILQ_HEAD(, job) at_lun; /* oldest first */
    unsigned busy;            /* not free */
    unsigned running;         /* at the LUN */
    uint64_t held;            /* bytes of payloads */

    bool readable;        /* the stream may have more */
    bool blocked;         /* the stream takes no more now */
    bool quitting;        /* DISC came: answer what is left, then go */
    uint64_t drain_ms;    /* since when we drain; 0: we do not */
    uint64_t protected_ms; /* since when this host refuses writes; or 0 */
    uint64_t received_ms; /* last request */
    struct job *writing;  /* takes its payload, or discards it ... */
    int refusal;          /* ... and is then answered with this; or 0 */

    struct status_queue statuses;
    struct inbox inbox;
    struct outbox outbox;
};

/* transmit_stop - the connection ends; the first reason counts. */
void transmit_stop(struct transmit *t, enum transmit_end how, const char *fmt,
                   ...) __attribute__((format(printf, 3, 4)));

/* ---- transmit_job.c ---------------------------------------------------- */

/* transmit_payload - how many bytes a request brings or asks for. */
uint32_t transmit_payload(const struct nbd_request *r);

/* transmit_job_take - the job of a request.
 *
 * shapes:  t->free is not NULL
 * owns:    t; it is free again when its answer has gone to the stream
 */
struct job *transmit_job_take(struct transmit *t, const struct nbd_request *r);

/* transmit_job_charge - j's payload counts as its host's from now on.
 *
 * returns: what all of its connections hold now */
uint64_t transmit_job_charge(struct transmit *t, struct job *j);

/* transmit_job_discharge - it does not any more; more than once is fine. */
void transmit_job_discharge(struct transmit *t, struct job *j);

/* transmit_job_answer - 0 or -errno to the client.
 *
 * owns:    j goes to the outbox, and so does what a READ has read */
void transmit_job_answer(struct transmit *t, struct job *j, int error);

/* transmit_job_gone - the answer of j has left, and j is free. */
void transmit_job_gone(struct transmit *t, struct job *j);

/* ---- transmit_lun.c ---------------------------------------------------- */

/* transmit_lun_run - send j to the LUN; j->io has its payload, or room. */
void transmit_lun_run(struct transmit *t, struct job *j);

/* transmit_lun_forget - the connection ends before j is answered, which comes
 * back no more: was it a flush that the LUN has failed? */
void transmit_lun_forget(struct transmit *t, struct job *j);

/* transmit_lun_collect - go on with what has come back; returns how many.
 * Once the connection has ended, nobody is answered. */
size_t transmit_lun_collect(struct transmit *t);

/* ---- transmit_receive.c ------------------------------------------------ */

/* transmit_receive - turn what the stream brings into jobs, as far as they may
 * be taken on, and for no more than a turn. */
void transmit_receive(struct transmit *t);

/* transmit_wants_more - is anything of the stream wanted now? */
bool transmit_wants_more(const struct transmit *t);

/* transmit_can_parse - would transmit_receive get on with what was read?
 * Answers that have gone may have made room for it. */
bool transmit_can_parse(const struct transmit *t);

#endif
