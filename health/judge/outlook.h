/* SPDX-License-Identifier: BSD-3-Clause */
/* The effect of a fault on a plugin's VMs, its cause and the next step. */
#ifndef DETOUR_HEALTH_OUTLOOK_H
#define DETOUR_HEALTH_OUTLOOK_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>

#define OUTLOOK_MAX 1300

/* The advice for paths that are down. */
#define OUTLOOK_CHECK_PATHS                                                    \
    "Check this host's links, its mapping on the array, and that its "         \
    "initiator name is unique: detourctl paths"

/* The worst first. */
enum outlook_kind {
    OUTLOOK_ARRAY_DOWN,   /* stalled: no host that responds has a path */
    OUTLOOK_NO_ROUTE,     /* stalled: no path, and no peer takes over */
    OUTLOOK_UNSAVED,      /* the same, because of the state directory */
    OUTLOOK_NEVER_OPENED, /* stalled: the device was never reached */
    OUTLOOK_HUNG,         /* stalled: requests were sent and do not complete */
    OUTLOOK_UNFENCED,     /* stalled: the target has not completed a fence */
    OUTLOOK_QUEUED,       /* stalled although local paths work */
    OUTLOOK_PATHS_DOWN,   /* redirected, since all paths are down */
    OUTLOOK_PATHS_SLOW,   /* redirected, since the paths are slow */
    OUTLOOK_DAMPED,       /* redirected; flap damping prevents failback */
    OUTLOOK_MANUAL,       /* redirected by a command */
    OUTLOOK_FAILBACK_DUE, /* redirected; local paths work again */
    OUTLOOK_NO_FAILOVER,  /* local, and no peer is ready */
    OUTLOOK_FINE,
};

/* For people; programs have the fields. */
struct outlook_words {
    char text[800];   /* what happened, to what */
    char advice[430]; /* what to do */
};

/* outlook_kind - classify a plugin's /status. */
enum outlook_kind outlook_kind(const json_t *plugin);

/* outlook_name - a lower-case identifier, for JSON. */
const char *outlook_name(enum outlook_kind kind);

/* outlook_is_stall - does this entry of causes() say that VMs wait now? */
bool outlook_is_stall(const json_t *cause);

/* outlook_describe - one message for plugins, an array of /status answers that
 * are all of this kind; luns are the names of the LUNs that it covers.
 * stalled is as compare_stalled_hosts has it, or NULL. */
void outlook_describe(enum outlook_kind kind, const json_t *plugins,
                      const json_t *luns, const json_t *stalled,
                      struct outlook_words *w);

/* outlook - text and advice for one plugin; judge_vms() gives the severity.
 *
 * returns: false: there is nothing to report, and text is ""
 */
bool outlook(const json_t *plugin, const json_t *stalled, char *text,
             size_t len);

/* outlook_has_paths - do the local paths of the plugin with this status work? */
bool outlook_has_paths(const json_t *plugin);

#endif
