/* SPDX-License-Identifier: BSD-3-Clause */
/* Replays the seeds of tests/fuzz/fuzz_scsi.c. */
#define CORPUS    "tests/fuzz/scsi"
#define MUTATIONS 3000

#include "tests/unit/fuzz/replay.h"
