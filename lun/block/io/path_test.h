/* SPDX-License-Identifier: BSD-3-Clause */
/* Reads hundreds of times from each path in use, to show that none loses commands.
 *
 * Probes cannot show that: they are few, and Linux sends them around a path on
 * which a request hangs.
 *
 * threads: the monitor only */
#ifndef DETOUR_LUN_BLOCK_IO_PATH_TEST_H
#define DETOUR_LUN_BLOCK_IO_PATH_TEST_H

#include "lun/block/base/base.h"
#include "lun/block/base/job.h"

/* A path that loses one command in 100 passes one test in 170. */
#define PATH_TEST_READERS 4   /* for each path */
#define PATH_TEST_READS   128 /* of each reader */

/* A reader gives up with -EBUSY after so many slow reads in a row. */
constexpr unsigned PATH_TEST_SLOW_READS = 5;
constexpr unsigned PATH_TEST_SLOW_MS = 200;

/* Starts zeroed. */
struct path_test {
    struct job_group *jobs;
    struct job_call *readers[PATH_TEST_READERS * LUN_PATH_MAX];
    size_t n;  /* that have not been collected */
    int error; /* of those that have */
};

/* path_test_fini - abandon the reads in flight. */
void path_test_fini(struct path_test *t);

#endif
