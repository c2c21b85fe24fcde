/* SPDX-License-Identifier: BSD-3-Clause */
/* Replays the seeds of tests/fuzz/fuzz_state.c. */
#define CORPUS    "tests/fuzz/state"
#define MUTATIONS 20

#include "tests/unit/fuzz/replay.h"
