/* SPDX-License-Identifier: BSD-3-Clause */
/* No false error, and no hidden one. */
#include "tests/sim/judge/judge.h"
#include "tests/sim/vm.h"

/* For a process to act on a failure that it has received. */
#define NOTICE (50 * MS)

/* For the hosts to learn that a kernel has lifted its write protection. */
#define LIFTING (3 * SECOND)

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

/* On NVMe its own host adds FUA, unless the target flushes for all controllers. */
static bool
may_have_fua(const struct request *q)
{
    return (q->flags & LUN_FUA) || (site.transport == NVME && !site.spdk);
}

/* A write with FUA ends with a flush if Linux may have removed that flag. */
static bool
has_met_failed_flush(const struct vm_request *r)
{
    const struct host *own = r->vm->plugin->host;
    uint64_t senders = judge_carriers(own);

    if (may_have_fua(&r->request))
        senders |= own->bit;
    EACH_HOST(h) {
        if ((senders & h->bit) &&
            judge_last(h, r->vm->volume->lun, FLUSH_FAILED) >= r->began)
            return true;
    }
    return false;
}

static bool
looks_protected(const struct host *h, uint64_t time)
{
    return h->view.readonly || (h->view.protection_changed &&
                                time < h->view.protection_changed + LIFTING);
}

/* A kernel's outdated write protection fails writes with plain multipath too.
 * But it must not fail those of a VM that has written through a peer since, nor
 * those of another host's VM, while any peer can write. */
static bool
is_protected(const struct vm_request *r)
{
    const struct vm *v = r->vm;
    const struct host *own = v->plugin->host;

    if (story_count(BIT(PROTECT), ANY_HOST, r->began))
        return true;
    if (looks_protected(own, r->began) &&
        story_count(BIT(PROTECT), ANY_HOST, v->wrote))
        return true;
    EACH_HOST(peer) {
        if (peer != own && !looks_protected(peer, r->began))
            return false;
    }
    return true;
}

static bool
is_true_error(const struct vm_request *r, int error)
{
    const struct request *q = &r->request;
    const struct host *h = r->vm->plugin->host;

    if (lun_op_writes(q->op) && is_protected(r) &&
        (error == EPERM || error == EROFS || error == EREMOTEIO ||
         error == EIO))
        return true;
    if (error == ENOSPC)
        return q->op == LUN_WRITE && story_count(BIT(FULL), ANY_HOST, r->began);
    if (q->op == LUN_FLUSH)
        return is_shared_flush_error(r) && allow(ALLOW_SHARED_FLUSH);
    if (q->op == LUN_WRITE)
        return has_met_failed_flush(r);
    /* A zero or trim with FUA ends with a flush, and a proxy adds FUA. */
    return r->stamp.zeroes && (may_have_fua(q) || judge_carriers(h)) &&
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
    if (!error && r->request.op == LUN_WRITE)
        v->wrote = MAX(v->wrote, r->began);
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
