/* SPDX-License-Identifier: BSD-3-Clause */
/* The faults of one run.  story.c describes each kind. */
#ifndef DETOUR_TESTS_SIM_STORY_H
#define DETOUR_TESTS_SIM_STORY_H

#include "tests/sim/base.h"

#define STORY_START (4 * SECOND) /* the cluster starts before that */
#define STORY_MAX   48
#define LEASE_TIME  (30 * SECOND)

enum fault_kind {
    CUT,
    UNPLUG,
    DROP,
    HANG,
    STALL,
    LOSE,
    TRANSITION,
    BUSY,
    FLAKY,
    LAG,
    SLOW,
    RESTART,
    FORGET,
    FOREIGN_KEY,
    FULL,
    CACHE,
    PROTECT,
    BAD_FLUSH,
    KILL_PLUGIN,
    STOP_PLUGIN,
    PAUSE_PLUGIN,
    KILL_PROXY,
    STOP_PROXY,
    PAUSE_PROXY,
    SLOW_DISK,
    BAD_DISK,
    REBOOT,
    SHUTDOWN,
    DEATH,
    VANISH,
    LEASE,
    ISOLATE,
    PARTITION,
    SPLIT,
    CRAWL,
    RESET_TCP,
    RESCAN,
    REDIRECT,
    REDIRECT_TO,
    RETURN,
    DRAIN,
    DRILL,
    START_VM,
    MIGRATE,
    KILL_VM,
    BURST,
    SLOW_BLOCK,
    HEAVY,
    OVERLOAD,
    TAIL,
    THROTTLE,
    REJECT,
    LOSSY,
    CALM,
    FAULT_KINDS
};

/* Sets of kinds. */
#define KINDS(first, last) (BIT((last) + 1) - BIT(first))
#define ANY_FAULT          KINDS(CUT, KILL_VM)
#define PATH_FAULTS        KINDS(CUT, LOSE)
#define ARRAY_FAULTS       KINDS(TRANSITION, BAD_FLUSH)
#define HOST_FAULTS        KINDS(KILL_PLUGIN, LEASE)
#define POWER_FAULTS       KINDS(REBOOT, LEASE)
#define PAUSES             (BIT(PAUSE_PLUGIN) | BIT(PAUSE_PROXY))
#define CRASHES            (POWER_FAULTS | BIT(KILL_PLUGIN))
#define PROXY_FAULTS       KINDS(KILL_PROXY, PAUSE_PROXY)
#define LOADS              KINDS(BURST, THROTTLE)
#define SAN_FAULTS         (PATH_FAULTS | ARRAY_FAULTS | KINDS(BURST, LOSSY))
/* Those that can hit single LUNs. */
#define LUN_FAULTS     (KINDS(HANG, STALL) | KINDS(LAG, SLOW) | KINDS(BURST, LOSSY))
#define NETWORK_FAULTS KINDS(ISOLATE, RESET_TCP)

struct fault {
    enum fault_kind kind;
    uint64_t hosts, paths, luns; /* sets */
    uint64_t start, length;      /* start counts from STORY_START */
    unsigned steps;        /* after start, wait for so many of fault_step() */
    uint64_t began, ended; /* 0: not yet */
};

extern struct story {
    size_t n;
    struct fault faults[STORY_MAX];
} story;

/* story_parse, story_draw - fill the story, for the present site. */
bool story_parse(const char *text);
void story_draw(void);
void story_print(FILE *f);
void story_help(FILE *f);
const char *fault_text(const struct fault *f);

/* story_has - will a fault of these kinds occur? */
bool story_has(uint64_t kinds);

/* story_spares - do faults name single LUNs, but none this one? */
bool story_spares(unsigned lun);

/* story_play - returns when every fault has ended. */
void story_play(void);

/* fault_step - a recovery has taken a step; a fault may strike here. */
void fault_step(void);

/* story_count - how many faults of these kinds have hit any of these hosts, and
 * had not ended by that time.
 * story_count_own - the same without the faults of the SAN that all share. */
#define ANY_HOST UINT64_MAX
unsigned story_count(uint64_t kinds, uint64_t hosts, uint64_t since);
unsigned story_count_own(uint64_t kinds, uint64_t hosts, uint64_t since);

#endif
