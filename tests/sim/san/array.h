/* SPDX-License-Identifier: BSD-3-Clause */
/* The array: one thread for each command, and the reservations of tests/array. */
#ifndef DETOUR_TESTS_SIM_SAN_ARRAY_H
#define DETOUR_TESTS_SIM_SAN_ARRAY_H

#include "tests/sim/host.h"

/* A command in the array.  Its address is woken when it changes. */
struct task {
    TAILQ_ENTRY(task) entry;
    unsigned refs;
    uint64_t sent;
    struct command command;
    struct path *path;
    unsigned connection;
    bool arrived;
    bool admitted;    /* it has passed the reservation, and will take effect */
    bool unreserved;  /* there was none at that time */
    uint64_t aborted; /* when the first abort began; 0: none has */
    bool abort_failed;
    bool silenced; /* the initiator is not told of the abort */
    bool outlived; /* its path has returned without a new login */
    bool ended, answered;
    uint64_t ends; /* an abort ends it then */
    enum outcome outcome;

    /* For the judge: when and how the kernel returned the request. */
    uint64_t returned;
    int error;
    bool abandoned;    /* another host had completed the same write by then */
    bool resent;       /* its own host has since completed the same write */
    bool asker_exited; /* its plugin, before any answer about the abort */
};

/* Those of detour's LUN that the array or the initiator still has. */
extern TAILQ_HEAD(tasks, task) tasks;
extern struct tasks control_tasks; /* the same for the control LUN */

/* array_submit - send a copy of c.  task_put must follow. */
struct task *array_submit(struct path *p, const struct command *c);
void task_put(struct task *t);

static inline bool
task_is_connected(const struct task *t)
{
    return t->connection == t->path->connection;
}

/* array_abort_task - ABORT TASK. */
void array_abort_task(struct task *t);

/* array_end_session - end the commands of the path's connections so far. */
void array_end_session(const struct path *p);

/* array_resume_session - the path is back with its old login.  The commands that
 * Linux has failed meanwhile end by themselves, some seconds later. */
void array_resume_session(const struct path *p);

/* array_changed - a fault has begun or ended.
 * array_suffer - carry out what a fault does once. */
void array_changed(void);
void array_suffer(enum fault_kind kind);

/* array_gather - real VMs always have writes in the array.  To simulate fewer
 * requests, busy ones send a write just before each fault and abort. */
void array_gather(void);

bool array_is_optimized(const struct path *p);

static inline bool
array_is_standby(const struct path *p)
{
    return site.alua == ALUA_STANDBY && !array_is_optimized(p);
}

/* array_abort - abort the other tasks of these nexuses (NULL: of all), and wait
 * for them.  false: the array has given up. */
bool array_abort(const struct task *by, const bool *nexuses);

/* ---- reconnect.c ---- */

/* counters_add - the task has completed.
 * counters_read - the disk's attribute of that name, or NULL. */
void counters_add(const struct task *t);
const char *counters_read(const struct path *p, const char *name);

/* counters_hold_back - has a request got a unit attention, while the disk has other
 * commands of which none has completed since?  p is woken when one does. */
bool counters_hold_back(const struct path *p, unsigned lun);

/* ---- keys.c ---- */

#define FOREIGN_NEXUS (1 + HOSTS_MAX * PATHS_MAX)
#define NEXUSES       (FOREIGN_NEXUS + 1)

extern struct reserve reservations;

/* keys_nexus - who registers: a SCSI path, or an NVMe host. */
uint32_t keys_nexus(const struct path *p);
uint64_t keys_of(const struct path *p);

/* keys_execute - PERSISTENT RESERVE OUT or LUN RESET. */
enum outcome keys_execute(const struct task *t);

/* keys_take_attention - the path's unit attention, or GOOD. */
enum outcome keys_take_attention(const struct path *p);
void keys_restart(void);

/* keys_set_foreign - register or unregister an initiator that is no host. */
void keys_set_foreign(bool registered);

#endif
