/* SPDX-License-Identifier: BSD-3-Clause */
/* An incident: the time from the first trouble until the local paths serve again.
 *
 * The process has one, which outlasts a reload's change of routers.  It decides
 * nothing; plugin/recorder.h reports it.  Any thread may call these functions.
 * Times are those of clock_real_ms. */
#ifndef DETOUR_PLUGIN_INCIDENT_H
#define DETOUR_PLUGIN_INCIDENT_H

#include <stdbool.h>
#include <stdint.h>

/* Holds no pointer, so that a successor can read it from a file. */
struct incident {
    uint64_t began_ms;  /* 0: there is none */
    uint64_t ended_ms;  /* since when the local paths serve; 0: they do not */
    uint64_t wait_ms;   /* the longest of a request */
    uint64_t absent_ms; /* since when no plugin has served; 0: one does */
    char cause[192];
    char peers[128], fenced[128]; /* names of hosts, joined by commas */
    uint64_t reason_ms; /* how long the longest reason to wait lasted */
    char reason[32];    /* its name; or "" */
};

struct incident_route {
    bool open;        /* the route takes requests */
    const char *peer; /* that carries them; or NULL */
    const char
        *cause; /* NULL: the local paths serve, or are being opened for the
                          first time */
};

/* incident_note_route - the route has taken a step. */
void incident_note_route(const struct incident_route *r);

/* incident_note_wait - the route has had this reason to wait for ms. */
void incident_note_wait(const char *name, uint64_t ms);

/* incident_note_fence - host was fenced for the route that opens now. */
void incident_note_fence(const char *host);

/* incident_inherit - the predecessor last ran at ran_ms, and had old then.
 * Requests are taken to have waited from then until the first route opens.
 * Without a crash, only a stall makes that an incident. */
void incident_inherit(const struct incident *old, uint64_t ran_ms,
                      bool crashed);

/* incident_take_absence_ms - that wait, once it has ended; 0 in later calls. */
uint64_t incident_take_absence_ms(void);

/* incident_stall_ms - how long a VM has waited for a request that this process
 * has had for waiting_ms.  One that came with the first route was sent again, and
 * has waited for the predecessor too. */
uint64_t incident_stall_ms(uint64_t waiting_ms);

/* incident_poll - account for requests, and copy the incident to *i.  A stall is
 * an incident even if the route notices nothing.
 *
 * answered_ms: the longest wait of those answered since the last call
 * waiting_ms:  the age of the oldest other one
 * returns:     true once, when it is over and its requests are answered */
bool incident_poll(uint64_t answered_ms, uint64_t waiting_ms,
                   struct incident *i);

#endif
