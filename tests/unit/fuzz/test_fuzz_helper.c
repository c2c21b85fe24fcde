/* SPDX-License-Identifier: BSD-3-Clause */
/* Replays the seeds of tests/fuzz/fuzz_helper.c. */
#define CORPUS    "tests/fuzz/helper"
#define MUTATIONS 300

#include "tests/unit/fuzz/replay.h"
