/* SPDX-License-Identifier: BSD-3-Clause */
/* The course of a VM's request: what is done next, given what came of the last
 * step, and whose fault an error is.  No I/O, no lock and no clock.  Plugin and
 * proxy both follow it, so they agree on every error. */
#ifndef DETOUR_LUN_COURSE_H
#define DETOUR_LUN_COURSE_H

#include "common/command.h"

struct flushes;

/* Bytes in one write, where a route cannot zero a range. */
#define COURSE_ZEROES_MAX (128u << 10)

enum course_state {
    COURSE_ENTER, /* wait at the gate for a route, and for resume_ms */
    COURSE_SEND,  /* the next piece: send it, and wait for what comes */
    COURSE_LOOK,  /* whose error was it?  Over our own paths a test block is
                     read, a peer is asked to flush */
    COURSE_DONE,  /* the VM gets its answer */
};

/* What a request meets where it goes. */
struct course_route {
    bool local;              /* our own paths; else a peer */
    bool in_proxy;           /* local, for a peer, which repeats what fails */
    uint64_t size;           /* local: bytes of the LUN */
    uint32_t test_size;      /* local: bytes of a test block */
    uint64_t max_io;         /* bytes in one piece; 0: no limit is known */
    struct lun_pieces bulk;  /* of a trim or zero; most 0: as max_io */
    bool can_trim, can_zero; /* of a peer */
    bool final_errors;       /* of a peer: as in export_info */
    bool drill;              /* a peer, while the local paths would work */
    bool failing;            /* it fails every probe, and none is better */
    uint64_t serial;         /* of its opening; 0: not known */
};

struct course {
    /* fixed after course_begin */
    enum lun_op op;
    unsigned flags; /* LUN_FUA, LUN_NO_HOLE */
    uint64_t offset, count;
    /* COURSE_SEND: the range that is to be sent */
    uint64_t piece_offset, piece_count;
    bool writes_zeroes; /* a LUN_ZERO whose pieces are writes of zeroes */
    /* COURSE_DONE: 0 or -errno */
    int answer;
    bool lost; /* that is of a flush, and the LUN's own fault */
    /* COURSE_ENTER: it is not sent before resume_ms, and paused first at
     * waits_ms; 0: it has not paused */
    uint64_t resume_ms, waits_ms;
    /* its own */
    uint64_t now_ms, entered_ms; /* of the last event, and the last ENTERED */
    enum course_state state;
    struct course_route route;
    int doubted;       /* COURSE_LOOK: the error that it is about */
    unsigned looks;    /* COURSE_LOOK: test blocks that have failed */
    bool of_flush;     /* COURSE_LOOK: the error may be that of a flush */
    bool ended;        /* the last piece that failed cannot take effect */
    bool repeated;     /* after an EIO on this route */
    bool steady;       /* it has entered the same opening as before */
    bool on_trial;     /* it pauses on the next route, */
    uint64_t trial_ms; /* for so long */
    unsigned breaks;   /* routes that broke under it */
    unsigned proofs;   /* of these the last ones in a row, by its own fault */
};

enum course_event_kind {
    COURSE_ENTERED,  /* ENTER: it is inside route */
    COURSE_NO_ROOM,  /* it is inside; there is no memory to send it */
    COURSE_STOPPED,  /* it was not sent, since the route is being left */
    COURSE_GIVEN_UP, /* the same, but it was sent, and may take effect */
    COURSE_CAME,     /* error: 0 or -errno */
    COURSE_SUSPENDED, /* a flush has completed, but flushes_must_wait */
};

struct course_event {
    enum course_event_kind kind;
    uint64_t now_ms;
    int error;
    bool flush_failed; /* CAME over our own paths: as lun_io's */
    bool ended;        /* likewise */
    bool sent;         /* CAME by way of a peer: as link_call's */
    struct course_route route;
};

/* Why a route is of no more use. */
enum course_report {
    COURSE_NO_REPORT,
    COURSE_LOCAL_ERROR,
    COURSE_FENCED,
    COURSE_PEER_LOST,
    COURSE_PEER_ERROR,
    COURSE_PEER_DRAINS,
};

/* What is to be done before course.state's turn, in this order. */
struct course_step {
    int running;        /* to be added to flushes.running */
    bool doubts;        /* flushes_doubt */
    bool judges;        /* flushes_judge, with */
    int flush_error;    /* the LUN's, or 0 */
    bool notes;         /* gate_note_answer */
    bool leaves, dirty; /* gate_leave */
    bool backs_off;     /* it leaves only to wait for a final answer */
    enum course_report report;
    int error; /* that led to the report */
};

/* course_begin - a request has come; it is in COURSE_ENTER.
 *
 * shapes:  offset, count as they are to be sent; count may be 0 */
void course_begin(struct course *c, enum lun_op op, unsigned flags,
                  uint64_t offset, uint64_t count);

/* course_next - what ev means for c, whose state is the next one then. */
struct course_step course_next(struct course *c, const struct course_event *ev);

/* course_note_flushes - do the part of s that concerns f. */
void course_note_flushes(const struct course_step *s, struct flushes *f);

/* course_answer - end c with 0 or -errno; not in COURSE_LOOK. */
void course_answer(struct course *c, int e);

/* course_command - what to send in COURSE_SEND or COURSE_LOOK, without data. */
struct lun_command course_command(const struct course *c);

/* course_flush_lost - does this result of a flush on a peer's session mean that
 * the LUN failed the flush? */
bool course_flush_lost(int e);

#endif
