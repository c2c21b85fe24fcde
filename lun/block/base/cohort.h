/* SPDX-License-Identifier: BSD-3-Clause */
/* Counts the requests in flight that began before a chosen moment, without a lock
 * or a clock in the data path.
 *
 * threads: any
 */
#ifndef DETOUR_LUN_DROPPED_COHORT_H
#define DETOUR_LUN_DROPPED_COHORT_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

/* From the lowest bit: the newer requests, the older ones, the number of cuts. */
struct cohort {
    _Atomic uint64_t word;
};

#define COHORT_OLDER (1ULL << 20)
#define COHORT_CUT   (1ULL << 40)

/* cohort_join - a request begins.  Returns the ticket for cohort_leave. */
static inline unsigned
cohort_join(struct cohort *c)
{
    return (unsigned)(c->word++ / COHORT_CUT);
}

/* cohort_leave - that request has ended. */
static inline void
cohort_leave(struct cohort *c, unsigned ticket)
{
    uint64_t word = c->word;

    while (!atomic_compare_exchange_weak(
        &c->word, &word,
        word - (word / COHORT_CUT == ticket ? 1 : COHORT_OLDER)))
        ;
}

/* cohort_cut - all requests in flight count as older from now on. */
static inline void
cohort_cut(struct cohort *c)
{
    uint64_t word = c->word, newer;

    do
        newer = word % COHORT_OLDER;
    while (!atomic_compare_exchange_weak(
        &c->word, &word, word - newer + newer * COHORT_OLDER + COHORT_CUT));
}

/* cohort_has_older - is a request from before the last cut still in flight? */
static inline bool
cohort_has_older(const struct cohort *c)
{
    return c->word % COHORT_CUT >= COHORT_OLDER;
}

#endif
