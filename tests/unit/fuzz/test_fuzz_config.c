/* SPDX-License-Identifier: BSD-3-Clause */
/* Replays the seeds of tests/fuzz/fuzz_config.c. */
#define CORPUS    "tests/fuzz/config"
#define MUTATIONS 200

#include "tests/unit/fuzz/replay.h"
