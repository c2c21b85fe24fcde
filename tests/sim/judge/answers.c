/* SPDX-License-Identifier: BSD-3-Clause */
/* No false error, and no hidden one. */
#include "tests/sim/judge/judge.h"
#include "tests/sim/vm.h"

/* For a process to act on a failure that it has received. */
#define NOTICE (50 * MS)

const char *
judge_op_name(const struct vm_request *r)
{
    static const char *const names[] = {[LUN_READ] = "read",
                                        [LUN_WRITE] = "write",
                                        [LUN_FLUSH] = "flush",
                                        [LUN_TRIM] = "trim",
                                        [LUN_ZERO] = "zero"};

    return names[r->request.op];
}

void
judge_flush_failed(void)
{
    trace("a flush has failed");
    EACH_VM(v) {
        if (v->server == current && !v->owed_error &&
            now > v->flush_failed + SECOND)
            v->owed_error = now + NOTICE;
    }
}

/* A VM hears once of each failure on its host or at its peers.  A report is
 * repeated if a failover or a restart may have lost it. */
static bool
is_shared_flush_error(const struct vm_request *r)
{
    const struct vm *v = r->vm;
    const struct host *h = v->plugin->host;
    unsigned failures = judge_count(h->bit | judge_carriers(h),
                                    r->vm->volume->lun, FLUSH_FAILED);
    unsigned repeats = judge_count(h->bit, r->vm->volume->lun, FAILED_OVER) +
                       story_count(HOST_FAULTS, h->bit, 0);

    return failures && v->flush_errors <= failures + repeats;
}

static bool
is_true_error(const struct vm_request *r, int error)
{
    const struct request *q = &r->request;
    const struct host *h = r->vm->plugin->host;

    if (error == ENOSPC)
        return q->op == LUN_WRITE && story_count(BIT(FULL), ANY_HOST, r->began);
    if (q->op == LUN_FLUSH)
        return is_shared_flush_error(r) && allow(ALLOW_SHARED_FLUSH);
    /* A zero or trim with FUA ends with a flush, and a proxy adds FUA. */
    return r->stamp.zeroes && ((q->flags & LUN_FUA) || judge_carriers(h)) &&
           judge_count(h->bit | judge_carriers(h), r->vm->volume->lun,
                       FLUSH_FAILED) &&
           story_count(BIT(BAD_FLUSH), ANY_HOST, r->began);
}

void
judge_answer(struct vm_request *r, int error)
{
    struct vm *v = r->vm;
    const struct host *h = v->plugin->host;

    result->requests++;
    waits_note(h, v->volume->lun, r->began);
    v->flush_errors +=
        error && r->request.op == LUN_FLUSH && r->began > v->flush_failed;
    if (error || now > r->began + SECOND)
        trace("a %s has taken %.1f s: %s", judge_op_name(r),
              seconds(now - r->began), strerror(error));
    if (error && !is_true_error(r, error))
        judge_fail(FALSE_ERROR, "a %s on %s fails: %s", judge_op_name(r),
                   h->name, strerror(error));
    if (!error)
        data_end(r);
    if (r->request.op != LUN_FLUSH)
        return;
    if (error) {
        v->owed_error = 0;
        v->flush_failed = now;
    } else if (v->owed_error && r->began > v->owed_error) {
        judge_fail(WRONG_DATA, "a flush on %s hides an earlier failure",
                   h->name);
    }
}
