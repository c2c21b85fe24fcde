/* SPDX-License-Identifier: BSD-3-Clause */
/* The tables of metrics; metrics.c goes through them. */
#ifndef DETOUR_HEALTH_METRICS_IMPL_H
#define DETOUR_HEALTH_METRICS_IMPL_H

#include "health/judge/fields.h"
#include "health/daemon/sample.h"

static inline const json_t *
get(const json_t *o, const char *key)
{
    return json_object_get(o, key);
}

/* Of what JSON a metric is told. */
enum metrics_scope {
    METRICS_OF_PROCESS, /* its whole answer */
    METRICS_OF_PLUGIN,  /* likewise, of plugins only */
    METRICS_OF_LUN,     /* "lun_status", of plugin and proxy */
    METRICS_OF_SHARE,   /* one of the proxy's "luns" */
};

struct metric {
    const char *name, *type, *help;
    enum metrics_scope scope;
    /* What is told: a number, or a bool, of from (part: of that object in it);
     * a text as one of some states, ending in NULL; or whatever write does. */
    const char *part, *field;
    double scale;     /* of a number; 0: as it is */
    const char *word; /* 1 where the field is this text, else 0 */
    /* Told of each in this array of from (or of part), by its texts. */
    const char *each;
    struct {
        const char *label, *field;
    } by[2];
    const char *const *states;
    void (*write)(const struct sample *o, const json_t *from);
};

/* Each ends with a row without a name. */
extern const struct metric metrics_plugin[]; /* routes and requests */
extern const struct metric metrics_lun[];    /* a LUN's own paths */
extern const struct metric metrics_proxy[];  /* what peers are served */

#endif
