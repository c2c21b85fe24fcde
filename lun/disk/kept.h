/* SPDX-License-Identifier: BSD-3-Clause */
/* What detourctl prove has found about arrays: a file that one host has from
 * its own proofs, and the others from a copy. */
#ifndef DETOUR_LUN_KEPT_H
#define DETOUR_LUN_KEPT_H

#include "lun/lun.h"

#define KEPT_FILE "arrays" /* in the state directory; a LUN's have a dot */

enum kept_state {
    KEPT_NEVER,   /* no array of this vendor and product was proven */
    KEPT_CHANGED, /* one was, with another revision: of its firmware */
    KEPT_FIT,
    KEPT_UNFIT,
};

struct kept_proof {
    enum kept_state state;
    bool partial_abort; /* PREEMPT AND ABORT was seen to leave writes under way:
                           with this revision or, with KEPT_CHANGED, another */
    /* It is fit, and was seen to answer the commands that another host aborts. */
    bool drops_nothing;
    /* The same, and it has PREEMPT AND ABORT, so a fence can be cheap. */
    bool aborts_answered;
    /* Some revision was seen to drop them, and this one has not disproved that. */
    bool aborts_silent;
    bool plain_preempt; /* with aborts_silent: it has no PREEMPT AND ABORT */
    bool no_aptpl;      /* its keys do not survive a power loss */
    int error;          /* errno if the file exists but cannot be read, or 0 */
    unsigned bad_line;  /* the first line that was not understood, or 0 */
};

/* What a proof has seen of aborts and keys: bits. */
enum kept_abort {
    KEPT_ABORT_USUAL = 0,
    KEPT_ABORT_PARTIAL = 1,  /* kept_proof.partial_abort */
    KEPT_ABORT_ANSWERED = 2, /* kept_proof.aborts_answered */
    KEPT_ABORT_SILENT = 4,   /* kept_proof.aborts_silent */
    KEPT_NO_APTPL = 8,       /* kept_proof.no_aptpl */
    KEPT_DROPS_NOTHING = 16, /* KEPT_ABORT_ANSWERED implies it */
    KEPT_PLAIN_PREEMPT = 32, /* kept_proof.plain_preempt */
};

/* kept_write - what a proof of the array found, in place of an older one with
 * the same revision; but a partial abort that was seen once stays.  Silent aborts
 * stay until a proof sees answers.
 *
 * errors:  -errno, and the file is as it was
 */
int kept_write(const char *statedir, const struct lun_array *a, bool fit,
               unsigned aborts);

/* kept_read - by vendor, product and revision.  SCST names the product after the
 * LUN, so there the last result for any product counts.
 *
 * The file may have any form that config_text_load accepts, with tabs or
 * spaces. A file that cannot be read, and lines that are no proofs, say
 * nothing: they are logged.  If the fault is this process's or the disk's,
 * partial_abort is set.
 */
struct kept_proof kept_read(const char *statedir, const struct lun_array *a);

/* kept_is_roots_link - has root made the file in statedir a symbolic link? */
bool kept_is_roots_link(const char *statedir);

/* kept_names - vendor, product and revision of standard INQUIRY data; all
 * empty when len is too short. */
struct lun_array kept_names(const uint8_t *inquiry, size_t len);

#endif
