/* SPDX-License-Identifier: BSD-3-Clause */
/* Asking detour's processes on this host, and other hosts, many at once. */
#ifndef DETOUR_HEALTH_CTL_CLIENT_H
#define DETOUR_HEALTH_CTL_CLIENT_H

#include <jansson.h>
#include <stddef.h>

#include "common/config/config.h"

/* A process that has not answered by then is reported as not answering. */
#define CTL_TIMEOUT_MS 2000
/* Enough for any process, and for a host's /status?summary. */
#define CTL_REPLY_MAX (4u << 20)
/* Enough for /cluster and a whole /status at the supported size. */
#define CTL_LARGE_REPLY_MAX (16u << 20)

struct ctl_call {
    /* set by the caller, whose they stay */
    const char *socket_path;
    const char *origin; /* "http://10.0.0.1:10811": asked over the network
                           instead; NULL: over socket_path */
    const struct config *config; /* with an origin: whose [health] tells what
                                    https:// takes */
    unsigned timeout_ms;         /* 0: CTL_TIMEOUT_MS */
    const char *method;          /* "GET" or "POST" */
    const char *path;
    const json_t *body; /* or NULL */
    size_t max_bytes;   /* of the answer; 0: CTL_REPLY_MAX */
    /* Called with an answer of status 200 and its size before the next one is
     * parsed, to keep memory low; it may replace c->reply.  Or NULL. */
    void (*parsed)(struct ctl_call *c, size_t bytes);
    void *opaque;

    /* the answer */
    unsigned status; /* HTTP's; 0: there was no answer */
    json_t *reply;   /* an object, or NULL; freed with ctl_call_fini */
    char error[300]; /* why not 200; "" with 200 */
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

#endif
