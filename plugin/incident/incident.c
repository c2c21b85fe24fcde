/* SPDX-License-Identifier: BSD-3-Clause */
/* Collects the facts of the present incident: no I/O, no thread. */
#include "plugin/incident/incident.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/scoped.h"
#include "common/stall.h"

/* Clients send their requests again within this time of the first route. */
#define RESEND_MS 1000

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
/* guarded by lock */
static struct incident present;
static uint64_t resumed_ms; /* when a predecessor's absence ended; or 0 */
static _Atomic uint64_t absence_ms; /* its length, until that is taken */
/* When it began, or 0.  Fixed after incident_inherit, before any thread runs. */
static uint64_t left_ms;

static void
begin_locked(uint64_t began_ms, const char *cause)
{
    if (present.began_ms)
        return;
    present.began_ms = began_ms;
    snprintf(present.cause, sizeof present.cause, "%s", cause);
}

/* Each name is listed once, if it fits. */
static void
add_name(char *list, size_t room, const char *name)
{
    size_t used = strlen(list), len = strlen(name);

    for (const char *at = list; *at; at += *at == ',') {
        if (strcspn(at, ",") == len && strncmp(at, name, len) == 0)
            return;
        at += strcspn(at, ",");
    }
    if (used + 1 + len < room)
        snprintf(list + used, room - used, "%s%s", used ? "," : "", name);
}

void
incident_note_route(const struct incident_route *r)
{
    uint64_t now_ms = clock_real_ms();

    SCOPED_LOCK(&lock);
    if (present.absent_ms && r->open) {
        uint64_t wait_ms = now_ms - present.absent_ms;

        resumed_ms = now_ms;
        absence_ms = wait_ms;
        if (wait_ms >= STALL_WARN_MS)
            begin_locked(present.absent_ms, "the plugin was restarted");
        if (present.began_ms)
            present.wait_ms = MAX(present.wait_ms, wait_ms);
        present.absent_ms = 0;
    }
    if (r->open && !r->cause) {
        if (present.began_ms && !present.ended_ms)
            present.ended_ms = now_ms;
        return;
    }
    if (r->cause)
        begin_locked(now_ms, r->cause);
    present.ended_ms = 0;
    if (r->peer)
        add_name(present.peers, sizeof present.peers, r->peer);
}

void
incident_note_wait(const char *name, uint64_t ms)
{
    SCOPED_LOCK(&lock);
    if (!present.began_ms || ms < present.reason_ms)
        return;
    present.reason_ms = ms;
    snprintf(present.reason, sizeof present.reason, "%s", name);
}

void
incident_note_fence(const char *host)
{
    SCOPED_LOCK(&lock);
    begin_locked(clock_real_ms(), "the previous plugin left writes in flight");
    add_name(present.fenced, sizeof present.fenced, host);
}

void
incident_inherit(const struct incident *old, uint64_t ran_ms, bool crashed)
{
    SCOPED_LOCK(&lock);
    present = *old;
    present.cause[sizeof present.cause - 1] = '\0';
    present.peers[sizeof present.peers - 1] = '\0';
    present.reason[sizeof present.reason - 1] = '\0';
    present.fenced[sizeof present.fenced - 1] = '\0';
    present.ended_ms = 0;
    if (!present.absent_ms)
        present.absent_ms = ran_ms;
    left_ms = present.absent_ms;
    resumed_ms = 0;
    if (crashed)
        begin_locked(ran_ms, "the plugin was restarted after a crash");
}

uint64_t
incident_take_absence_ms(void)
{
    return atomic_exchange(&absence_ms, 0);
}

uint64_t
incident_stall_ms(uint64_t waiting_ms)
{
    uint64_t now_ms = clock_real_ms();

    if (waiting_ms == 0 || left_ms == 0)
        return waiting_ms;
    SCOPED_LOCK(&lock);
    if (resumed_ms && now_ms > resumed_ms + RESEND_MS + waiting_ms)
        return waiting_ms;
    return MAX(waiting_ms, now_ms - left_ms);
}

bool
incident_poll(uint64_t answered_ms, uint64_t waiting_ms, struct incident *i)
{
    uint64_t now_ms = clock_real_ms();
    bool over;

    SCOPED_LOCK(&lock);
    if (!present.began_ms && answered_ms >= STALL_WARN_MS) {
        begin_locked(now_ms - answered_ms, "a request completed late");
        present.ended_ms = now_ms;
    }
    if (present.began_ms)
        present.wait_ms = MAX(present.wait_ms, MAX(answered_ms, waiting_ms));
    over = present.ended_ms && present.ended_ms + waiting_ms <= now_ms;
    *i = present;
    if (over)
        present = (struct incident){0};
    return over;
}
