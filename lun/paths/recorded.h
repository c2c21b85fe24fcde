/* SPDX-License-Identifier: BSD-3-Clause */
/* The identity (WWID) that this host has recorded for a LUN.
 *
 * A wrong mapping on the array can put another volume behind the configured
 * device.  The first identity that any process of the host sees is therefore
 * stored in STATEDIR/LUN@wwid, and every later process accepts only that one.
 * The administrator changes it by setting wwid in the configuration, or by
 * setting device to another path, target or LUN number. */
#ifndef DETOUR_HEALTH_RECORDED_H
#define DETOUR_HEALTH_RECORDED_H

#include <limits.h>
#include <stdbool.h>

#include "common/config/config.h"
#include "lun/lun.h"
#include "lun/paths/path_count.h"

struct recorded {
    const struct config *cfg;
    const struct config_lun *lun;
    char id[LUN_ID_MAX];   /* the only acceptable identity; "": any */
    char source[PATH_MAX]; /* the file that id is from; "": configuration */
    bool done;             /* the record needs no update */
    bool refusal_logged;
    struct path_count paths;
};

/* What a plugin's own state file says about the LUN. */
struct recorded_client {
    const char *name;
    const char *id;      /* "": nothing */
    bool in_flight;      /* writes to that LUN may still be in flight */
    bool device_changed; /* the file was written for another device string */
};

/* recorded_init - find the identity that the LUN must have.
 *
 * In this order: wwid; the LUN that client has writes in flight to; a change
 * that the administrator made; the LUN that client used last; the host's
 * record.  An unreadable record is logged and ignored.
 *
 * shapes:  client is NULL for the proxy
 * owns:    cfg and lun must outlive r
 */
void recorded_init(struct recorded *r, const struct config *cfg,
                   const struct config_lun *lun,
                   const struct recorded_client *client);

/* recorded_expected - for lun_options.expected_id; NULL: any. */
const char *recorded_expected(const struct recorded *r);

/* recorded_update - record the identity once it is known, or log once how to
 * accept a LUN that was refused; and update r->paths.  May block on the state directory; a failure
 * to write there is logged and stops nothing. */
void recorded_update(struct recorded *r, const struct lun_status *st);

#endif
