/* SPDX-License-Identifier: BSD-3-Clause */
/* How bad something is. */
#ifndef DETOUR_COMMON_LEVEL_H
#define DETOUR_COMMON_LEVEL_H

enum level {
    LEVEL_PASS,
    LEVEL_WARN, /* somebody should look: VMs run, but less is between them and
                   an outage than there should be */
    LEVEL_FAIL, /* VMs wait, or nobody knows, or a warning was let be */
};

/* level_name - "pass", "warn" or "fail". */
static inline const char *
level_name(enum level l)
{
    static const char *const names[] = {"pass", "warn", "fail"};

    return names[l];
}

static inline enum level
level_worse(enum level a, enum level b)
{
    return a > b ? a : b;
}

#endif
