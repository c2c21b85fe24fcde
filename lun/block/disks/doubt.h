/* SPDX-License-Identifier: BSD-3-Clause */
/* Which disks of a kernel device must confirm the LUN's identity, and what I/O
 * does meanwhile.  Pure: block_same.c asks the disks and device mapper.
 *
 * The kernel chooses the path of each request, so I/O can avoid a disk only if
 * dm-multipath has failed it.
 *
 *   the disk                                   I/O
 *   has just been doubted                      waits, for patience_ms at most
 *   confirms, however late, or is removed      continues
 *   has no LUN, so that it can write to none   continues
 *   is silent, and the kernel does not use it  continues
 *   is silent while this host pauses a disk    waits; patience begins afterwards
 *   is silent, and another path is usable      waits until the disk is failed
 *   is silent, and is the last path            waits; probes time out
 *   shows another volume                       fails on the whole device
 *
 * The first row includes a failed path: multipathd's own test collects the unit
 * attention, and reinstates the path at once.  For the same reason, failing a
 * disk that shows another volume would not keep writes away from it.
 */
#ifndef DETOUR_LUN_DOUBT_H
#define DETOUR_LUN_DOUBT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "lun/disk/sysfs.h"
#include "lun/lun.h"

#define DOUBT_SOON_MS  50   /* between questions, and steps, while I/O waits */
#define DOUBT_AGAIN_MS 1000 /* between questions otherwise */
#define DOUBT_OPEN_MAX 4    /* questions in flight to one disk */
/* A silent disk that keeps reporting pauses I/O at most once in this time. */
#define DOUBT_RENEW_MS 5000

/* Only DOUBT_REPORTED makes I/O avoid a silent disk. */
enum doubt_reason {
    DOUBT_EVENTS_LOST, /* I/O does not wait at all */
    DOUBT_OPENED,      /* an earlier process may have received the report */
    DOUBT_REPORTED,    /* a unit attention */
};

enum doubt_answer {
    DOUBT_NO_ANSWER,
    DOUBT_SAME,
    DOUBT_OTHER,
    DOUBT_NO_LUN,
};

struct doubt {
    char disk[SYSFS_NAME_MAX];
    uint64_t serial;               /* of the newest reason */
    uint64_t open[DOUBT_OPEN_MAX]; /* the serials that are being asked about */
    size_t nopen;
    uint64_t question, asked_ms; /* the newest of them, and its time */
    uint64_t since_ms;           /* patience counts from then */
    uint64_t ended_ms; /* of the last question; 0: none since since_ms */
    bool reported;     /* DOUBT_REPORTED, and no answer since */
    bool other;        /* the last answer was DOUBT_OTHER */
    bool holds;        /* I/O waits for it */
    bool logged;       /* the caller's: its silence is in the log */
};

/* All zero but for patience_ms at first. */
struct doubts {
    unsigned patience_ms;
    uint64_t serial;       /* counts the reasons */
    uint64_t confirmed_ms; /* of the last DOUBT_SAME */
    size_t n;
    struct doubt of[LUN_PATH_MAX];
};

struct doubt_disk {
    char name[SYSFS_NAME_MAX];
    dev_t dev, map; /* map 0: no multipath table is known to have it */
    bool used;      /* the kernel may send requests to it */
    bool standby;   /* by its ALUA state it cannot replace another path */
    /* set by doubt_step */
    bool overdue; /* I/O still waits for it after patience_ms */
    bool fail;    /* fail it in its map */
};

/* The device's disks. */
struct doubt_view {
    uint64_t serial; /* of the doubts, before the disks were listed */
    bool paused;     /* this host has stopped one of them: pause.h */
    size_t n;
    struct doubt_disk disks[LUN_PATH_MAX];
};

/* doubt_find - the doubt about a disk; NULL: there is none. */
struct doubt *doubt_find(struct doubts *all, const char *disk);

/* doubt_raise - disk must confirm.  A question in flight no longer can. */
void doubt_raise(struct doubts *all, const char *disk, enum doubt_reason why,
                 uint64_t now_ms);

/* doubt_next_question - a disk to ask now, or NULL.  The caller must end each
 * question with doubt_answered.  A reset or a fence can drop one, so a disk that
 * does not answer gets a few more, at growing intervals. */
const struct doubt *doubt_next_question(struct doubts *all, uint64_t now_ms);

/* doubt_answered - the question with this number has ended. */
void doubt_answered(struct doubts *all, uint64_t question,
                    enum doubt_answer answer, uint64_t now_ms);

/* doubt_step - apply the table above, and mark the disks to fail in view. */
void doubt_step(struct doubts *all, struct doubt_view *view, uint64_t now_ms);

/* doubt_is_substitute - can this disk carry the I/O of a silent one in its map? */
bool doubt_is_substitute(struct doubts *all, const struct doubt_disk *disk);

/* doubt_holds_io - must I/O wait? */
bool doubt_holds_io(const struct doubts *all);

/* doubt_found_other - does a disk show another volume? */
bool doubt_found_other(const struct doubts *all);

#endif
