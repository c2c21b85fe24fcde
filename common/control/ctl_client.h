/* SPDX-License-Identifier: BSD-3-Clause */
/* Asking detour's processes on this host, and other hosts, many at once. */
#ifndef DETOUR_HEALTH_CTL_CLIENT_H
#define DETOUR_HEALTH_CTL_CLIENT_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>

#include "common/config/config.h"

/* A process that has not answered by then is reported as not answering. */
#define CTL_TIMEOUT_MS 2000
/* Enough for any process, and for a host's /status?summary. */
#define CTL_REPLY_MAX (4u << 20)
/* Enough for /cluster and a whole /status at the supported size. */
#define CTL_LARGE_REPLY_MAX (16u << 20)

#define CTL_INVALID "the response is not valid detour JSON"

/* Room for "https://[address]:port". */
#define CTL_ORIGIN_MAX 96

struct ctl_call {
    /* set by the caller, whose they stay */
    const char *socket_path;
    const char *address; /* of a detour-health to ask instead; or NULL */
    const struct config *config; /* with an address: for port and TLS */
    unsigned timeout_ms;         /* 0: CTL_TIMEOUT_MS */
    const char *method;          /* "GET" or "POST"; NULL: "GET" */
    const char *path;            /* NULL: "/status" */
    const json_t *body;          /* or NULL */
    size_t max_bytes;            /* of the answer; 0: CTL_REPLY_MAX */
    /* Called with an answer of status 200 and its size before the next one is
     * parsed, to keep memory low; it may replace c->reply.  Or NULL. */
    void (*parsed)(struct ctl_call *c, size_t bytes);
    void *opaque;
    /* Called with the text of an answer of status 200.  If it returns true, the
     * text is not parsed, and reply stays NULL.  Or NULL. */
    bool (*defer)(struct ctl_call *c, const char *text, size_t bytes);

    /* the answer */
    unsigned status; /* HTTP's; 0: there was no answer */
    json_t *reply;   /* an object, or NULL; freed with ctl_call_fini */
    char error[300]; /* why not 200; "" with 200 */
    char origin[CTL_ORIGIN_MAX]; /* where address was asked */
};

/* ctl_ask - make n calls at once; returns after the longest timeout.
 *
 * errors:  -ENOMEM; everything else is told in the calls
 */
int ctl_ask(struct ctl_call *calls, size_t n);

/* ctl_call_fini - free the answer. */
void ctl_call_fini(struct ctl_call *c);

/* ctl_find - the paths of the control sockets in a folder, in natural order.
 *
 * returns: how many, or -errno
 * owns:    the caller frees each and the array; on errors there is nothing
 */
int ctl_find(const char *rundir, char ***paths);

/* ctl_health_of - the addresses of a host's detour-health: this one's may have
 * some of its own. */
static inline const struct config_host *
ctl_health_of(const struct config *c, const struct config_host *h)
{
    return h == c->self && c->health.at.naddresses ? &c->health.at : h;
}

/* ctl_origin - "http://10.0.0.1:10811" for an address of a detour-health. */
void ctl_origin(const struct config *c, const char *address,
                char to[CTL_ORIGIN_MAX]);

#endif
