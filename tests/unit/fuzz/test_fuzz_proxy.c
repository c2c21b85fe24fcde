/* SPDX-License-Identifier: BSD-3-Clause */
/* Replays the seeds of tests/fuzz/fuzz_proxy.c. */
#define CORPUS    "tests/fuzz/proxy"
#define MUTATIONS 3000

#include "tests/unit/fuzz/replay.h"
