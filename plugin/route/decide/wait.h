/* SPDX-License-Identifier: BSD-3-Clause */
/* The reasons for which a route keeps requests waiting.  wait.c has their table. */
#ifndef DETOUR_PLUGIN_WAIT_H
#define DETOUR_PLUGIN_WAIT_H

#include <stdint.h>

/* For all optional waits together.  A failover must fit between this and the
 * 30 s after which some guests give up. */
#define WAIT_BUDGET_MS 20000

/* For how long one route's requests have waited for Linux to save a fence.  It is
 * forgotten after WAIT_FORGET_MS without such a wait. */
#define WAIT_FORGET_MS 600000
struct wait_account {
    uint64_t total_ms, until_ms;
};

/* If peers are ruled out for different reasons, the first one is reported. */
enum wait_reason {
    WAIT_NONE,
    WAIT_START,
    WAIT_FENCE,
    WAIT_LOST_PATH,
    WAIT_RECONNECT,
    WAIT_PEER_RETRY,
    WAIT_MULTIPATH,
    WAIT_DROPPED,
    WAIT_PATH_RETRY,
    WAIT_BUSY,
    WAIT_KEY_QUEUE,
    WAIT_RECOVERY,
    WAIT_SAME_PEER,
    WAIT_DRAIN,
    WAIT_KEY,
    WAIT_OLD_WRITES,
    WAIT_STATE,
    WAIT_ROUTE,
    WAIT_REASONS
};

enum wait_kind {
    WAIT_SAFETY,   /* to go on could cause a stale write */
    WAIT_OPTIONAL, /* it saves a fence or a failover, and ends with the budget */
    WAIT_PLAIN,    /* plain multipath waits too */
};

struct wait_row {
    const char *name;
    enum wait_kind kind;
    const char *what, *until; /* "waits for WHAT", "ends when UNTIL" */
};

extern const struct wait_row wait_table[WAIT_REASONS];

#endif
