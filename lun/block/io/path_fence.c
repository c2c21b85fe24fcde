/* SPDX-License-Identifier: BSD-3-Clause */
/* Holds slow writes until the host's failed paths are fenced.
 *
 * One thread runs while writes are held. */
#include "lun/block/io/path_fence.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "common/clock.h"
#include "common/log.h"
#include "lun/block/disks/disks.h"
#include "lun/block/io/io_impl.h"
#include "lun/block/key/key.h"
#include "lun/disk/kept.h"
#include "lun/error_text.h"

#define REVIEW_MS  60000
#define READING_MS 500 /* and the time that the last one took */

void
path_fence_review(struct block *b, uint64_t deadline_ms)
{
    struct path_fence *p = &b->io->path_fence;
    struct lun_array array = {.vendor = ""};
    struct stat st = {0};
    char path[PATH_MAX];
    struct kept_proof proof = {0};
    bool exists, same, due;

    if (!b->wants_path_fence)
        return;
    snprintf(path, sizeof path, "%s/" KEPT_FILE, b->opt->statedir);
    exists = stat(path, &st) == 0;
    pthread_mutex_lock(&p->lock);
    same = memcmp(&st.st_ctim, &p->recorded, sizeof p->recorded) == 0;
    due = !same || clock_ms() >= p->review_ms;
    pthread_mutex_unlock(&p->lock);
    if (!due || (exists && block_pr_array(b, &array, deadline_ms) < 0))
        return;
    SCOPED_LOCK(&p->lock);
    p->review_ms = clock_ms() + REVIEW_MS;
    if (same && memcmp(&array, &p->array, sizeof array) == 0)
        return;
    p->recorded = st.st_ctim;
    if (array.vendor[0])
        proof = kept_read(b->opt->statedir, &array);
    /* After an error, the next review reads the file again. */
    p->array = proof.error ? (struct lun_array){.vendor = ""} : array;
    if (proof.error ||
        atomic_exchange(&b->path_fence, proof.path_fence) == proof.path_fence)
        return;
    if (proof.path_fence)
        log_info("lun %s: single failed paths are fenced", b->name);
    else
        log_warning("lun %s: single failed paths are no longer fenced: repeat "
                    "detourctl prove",
                    b->name);
}

/* ---- the writes ---------------------------------------------------------- */

static bool
is_unfenced(struct block *b)
{
    struct lun_status st = {0};

    key_owner_status(b->key, &st);
    return st.unfenced_path;
}

/* The fence also fails if a peer has fenced the whole host, which only the keys
 * show.  That is no cause for a warning. */
static void
give_up(struct block *b, uint64_t no, int error)
{
    struct lun_keys keys;

    if (is_unfenced(b))
        return;
    if (block_enter(b)) {
        (void)block_look(b, &keys,
                         clock_ms() + READING_MS + block_pr_keys_ms(b));
        block_leave(b);
    }
    key_owner_note(b->key,
                   (struct key_event){.kind = KEY_EV_WRITE_UNFENCED, .no = no});
    if (is_unfenced(b))
        log_warning("lun %s: cannot fence a failed path: %s; I/O continues as "
                    "with plain multipath, and the array may hold stale writes",
                    b->name, lun_error_text(error));
}

/* The host takes no new key while a write is held. */
static int
fence_failed_paths(struct block *b, uint64_t deadline_ms)
{
    const struct key_event ev = {.kind = KEY_EV_WRITE_SLOW,
                                 .no = key_owner_view(b->key).no,
                                 .deadline_ms = deadline_ms};
    int err;

    if (!b->path_fence && block_enter(b)) { /* before the first key check */
        path_fence_review(b, deadline_ms);
        block_leave(b);
    }
    err = b->path_fence ? key_owner_ask(b->key, ev) : 0;
    if (err)
        give_up(b, ev.no, err);
    return err;
}

/* The key's table has no NVMe controllers, because they all share one key. */
static bool
has_lost_path(struct block *b, const struct block_request *r)
{
    if (r->device->nvme)
        return block_controllers_changed(b, r->device, r->sent_ms);
    return key_owner_has_lost_path(b->key, r->sent_ms);
}

/* A write that has conflicted is sent again by us, so it cannot pass unfenced.  The
 * fence that has taken its key may not have completed. */
static void
release(struct block *b, struct block_list *held, int fence_error)
{
    for (struct block_request *r; (r = block_list_take(held));) {
        r->has_copy =
            r->io.error == -EBADE && (fence_error || has_lost_path(b, r));
        r->sent_ms = 0; /* it is held only once */
        block_queue_returned(r, r->io.error);
    }
}

static void *
serve(void *opaque)
{
    struct block *b = opaque;

    pthread_mutex_lock(&b->io->worker_lock);
    while (b->io->slow.first) {
        struct block_list held = b->io->slow;
        unsigned ms = MIN(PATH_FENCE_WAIT_MS + 2 * block_pr_keys_ms(b),
                          PATH_FENCE_WAIT_MOST_MS);

        b->io->slow = (struct block_list){0};
        pthread_mutex_unlock(&b->io->worker_lock);
        release(b, &held, fence_failed_paths(b, clock_ms() + ms));
        pthread_mutex_lock(&b->io->worker_lock);
    }
    b->io->path_fence.running = false;
    pthread_mutex_unlock(&b->io->worker_lock);
    block_thread_end(b);
    return NULL;
}

int
path_fence_give(struct block *b, struct block_request *r)
{
    SCOPED_LOCK(&b->io->worker_lock);
    if (!b->io->path_fence.running && block_thread(b, serve) < 0)
        return -EAGAIN;
    b->io->path_fence.running = true;
    block_list_add(&b->io->slow, r);
    return 0;
}
