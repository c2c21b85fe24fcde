/* SPDX-License-Identifier: BSD-3-Clause */
/* A command on its way from a system call to the array, and back. */
#ifndef DETOUR_TESTS_SIM_SAN_COMMAND_H
#define DETOUR_TESTS_SIM_SAN_COMMAND_H

#include "tests/array/reserve.h"
#include "tests/sim/judge/data.h"

/* The two sides, each named by its first LUN.  The control has a copy of each LUN and
 * path, without detour. */
enum {
    DETOUR,
    CONTROL = LUNS_MAX,
    LUNS = 2 * LUNS_MAX
};

static inline unsigned
side_of(unsigned lun)
{
    return lun < CONTROL ? DETOUR : CONTROL;
}

#define EACH_LUN(n) for (unsigned n = 0; n < site.luns; n++)
#define EACH_SIDE(s) for (unsigned s = DETOUR; s < LUNS; s += LUNS_MAX)
#define EACH_LUN_OF(n, side)                                                   \
    for (unsigned n = side; n < (side) + site.luns; n++)

enum op {
    OP_READ,
    OP_WRITE,
    OP_FLUSH,
    OP_INQUIRY,
    OP_TEST, /* TEST UNIT READY */
    OP_PR_IN,
    OP_PR_OUT,
    OP_RESET
};

/* From SENSE on, CHECK CONDITION: sense key, ASC and ASCQ. */
enum outcome {
    GOOD,
    CONFLICT,
    ABORTED,
    DISRUPTED, /* the connection was lost */
    OFFLINE,   /* the kernel has given the path up */
    TIMED_OUT,
    TASK_SET_FULL,
    TARGET_BUSY,
    SENSE = 0x010000,
    IN_TRANSITION = 0x02040A,
    ON_STANDBY = 0x02040B,
    WRITE_ERROR = 0x030C00,
    INTERNAL_ERROR = 0x044400,
    INVALID_CDB = 0x052400,
    INVALID_PARAMETER = 0x052600,
    ATTENTION = 0x060000,
    WAS_RESET = 0x062900,
    WRITE_PROTECTED = 0x072700,
    NO_SPACE = 0x072707,
};

static inline bool
is_attention(enum outcome o)
{
    return (o & 0xFF0000) == ATTENTION;
}

static inline bool
is_pushback(enum outcome o)
{
    return o == TASK_SET_FULL || o == TARGET_BUSY;
}

#define PR_IN_MAX (8 + 8 * (HOSTS_MAX * PATHS_MAX + 1))

struct command {
    enum op op;
    unsigned lun;
    uint64_t id; /* shared by the copies of one request; 0: passthrough */
    uint64_t lot; /* of a VM's request, the same on both sides; else 0 */
    uint64_t began;
    uint64_t work;  /* the time that it takes beyond the latency */
    bool by_kernel; /* from error recovery or multipathd, not from detour */
    bool fua;
    struct stamp stamp;         /* what is written, or was read */
    struct reserve_order order; /* of OP_PR_IN only the action */
    uint8_t *reply; /* OP_PR_IN: PR_IN_MAX bytes, which the caller frees */
    size_t reply_len;
};

#endif
