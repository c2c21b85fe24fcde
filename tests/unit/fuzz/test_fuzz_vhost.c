/* SPDX-License-Identifier: BSD-3-Clause */
/* Replays the seeds of tests/fuzz/fuzz_vhost.c. */
#define CORPUS    "tests/fuzz/vhost"
#define MUTATIONS 1000
#ifdef __SANITIZE_THREAD__
/* Its runtime deadlocks on a SIGBUS within an atomic operation. */
#define SKIP_REASON "needs a build without the thread sanitizer"
#endif

#include "tests/unit/fuzz/replay.h"
