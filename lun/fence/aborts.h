/* SPDX-License-Identifier: BSD-3-Clause */
/* The PREEMPT AND ABORT commands of a process, and their results.
 *
 * An array may remove the key at once, and then wait for a slow write for longer
 * than a fence's caller does.  The next try finds no key.  It learns here that
 * the abort is ours, and waits for it instead of resetting the LUN.
 *
 * No lock and no clock: the backend's lock guards the table. */
#ifndef DETOUR_LUN_ABORTS_H
#define DETOUR_LUN_ABORTS_H

#include <stdbool.h>
#include <stdint.h>

/* An abort that the table has no room for proves nothing if it is late. */
#define ABORTS_MAX 64

/* Linux has begun its own error recovery by then. */
#define ABORTS_WAIT_MS 60000

/* Starts zeroed. */
struct aborts {
    struct abort {
        uint64_t victim;
        uint64_t sent_ms;      /* of the last command */
        uint64_t succeeded_ms; /* 0: none has */
        unsigned running;
    } list[ABORTS_MAX];
};

/* aborts_sent - an abort of the key victim is about to be sent.
 * aborts_ended - it has ended with error, which is 0 or -errno. */
void aborts_sent(struct aborts *t, uint64_t victim, uint64_t now_ms);
void aborts_ended(struct aborts *t, uint64_t victim, int error,
                  uint64_t now_ms);

/* aborts_result - of victim, which was still registered at seen_ms.
 *
 * returns: 0 an abort has succeeded since then
 * errors:  -EINPROGRESS one is running; -ENOENT neither
 */
int aborts_result(const struct aborts *t, uint64_t victim, uint64_t seen_ms,
                  uint64_t now_ms);

#endif
