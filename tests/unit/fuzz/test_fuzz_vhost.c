/* SPDX-License-Identifier: BSD-3-Clause */
/* Replays the seeds of tests/fuzz/fuzz_vhost.c. */
#define CORPUS    "tests/fuzz/vhost"
#define MUTATIONS 1000

#include "tests/unit/fuzz/replay.h"
