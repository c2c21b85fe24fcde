/* SPDX-License-Identifier: BSD-3-Clause */
/* Creates and frees the state of this directory. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "lun/block/disks/disks_impl.h"

int
block_disks_init(struct block *b, const struct lun_options *opt)
{
    b->disks = calloc(1, sizeof *b->disks);
    if (!b->disks)
        return -ENOMEM;
    b->disks->pauses = pause_open(opt->rundir);
    b->disks->rundir = opt->rundir ? strdup(opt->rundir) : nullptr;
    b->disks->read_jobs = job_group_create(1);
    if ((opt->rundir && !b->disks->rundir) || !b->disks->read_jobs ||
        block_cache_init(b) < 0)
        return -ENOMEM;
    return block_same_init(b, opt->probe_timeout_ms);
}

void
block_disks_fini(struct block *b)
{
    if (!b->disks)
        return;
    block_same_fini(b);
    block_cache_fini(b);
    path_reads_fini(b);
    job_group_destroy(b->disks->read_jobs);
    hostlock_close(&b->disks->pauses);
    free(b->disks->rundir);
    free(b->disks);
}
