/* SPDX-License-Identifier: BSD-3-Clause */
/* An array proves on a scratch LUN that it does what fencing.md asks. */
#ifndef DETOUR_PROVE_PROVE_H
#define DETOUR_PROVE_PROVE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lun/lun.h"

#define PROVE_TEXT 400

enum prove_outcome {
    PROVE_PASS,
    PROVE_NOTE, /* it can be lived with: here is what it costs */
    PROVE_FAIL, /* data or VMs are in danger */
    PROVE_SKIP, /* not tried, for the reason that text gives */
};

/* What was found about one rule. */
struct prove_finding {
    const char *rule;
    enum prove_outcome outcome;
    char text[PROVE_TEXT]; /* what was seen */
    const char *detour;    /* what detour does about it; or NULL */
    const char *array;     /* what to set at the array; or NULL */
    bool incomplete;       /* this rule or one before could not be tested */
    bool partial_abort;    /* PREEMPT AND ABORT was seen to leave writes under
                              way, by this rule or one before */
    unsigned seen;         /* so far: bits of enum kept_abort, for kept_write */
};

struct prove_array {
    struct lun_array names;
    char id[LUN_ID_MAX]; /* "": not known */
    uint64_t size;       /* bytes */
    size_t paths;
};

struct prove_options {
    /* device, and how to log in: initiator, chap_user, chap_secret_file */
    struct lun_options lun;
    bool overwrite; /* whatever is on it may go */
    int stop_fd;    /* readable: end now; or -1 */
    /* What is known of the array, before anything is written.  false, and the
     * reason in why: the LUN must not be tested. */
    bool (*met)(void *opaque, const struct prove_array *a,
                char why[PROVE_TEXT]);
    /* Each finding, as it is made. */
    void (*found)(void *opaque, const struct prove_finding *f);
    void *opaque;
};

/* For a test without a verdict. */
struct prove_advice {
    char first[PROVE_TEXT];  /* what to do before the next test */
    char device[PROVE_TEXT]; /* to test then; "": the same */
};

/* prove_run - try all rules, and leave the LUN without keys, reservation and
 * data of ours.
 *
 * Takes at most PROVE_MAX_MS, whatever the array does.  Always sets *next.
 *
 * errors:  -errno and, in why, the reason: the LUN is not free or cannot be
 *          reached; the test was stopped; keys or data are still on the LUN
 * threads: none of its own; the caller's signals stay as they are
 */
#define PROVE_MAX_MS 170000
int prove_run(const struct prove_options *opt, char why[PROVE_TEXT],
              struct prove_advice *next);

#endif
