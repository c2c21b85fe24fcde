/* SPDX-License-Identifier: BSD-3-Clause */
/* What each kind of nexus must do: for nexus.c and the files of the kinds. */
#ifndef DETOUR_LUN_NEXUS_IMPL_H
#define DETOUR_LUN_NEXUS_IMPL_H

#include <poll.h>

#include "ctl/nexus/nexus.h"

struct nexus_kind {
    struct nexus *(*open)(const struct lun_options *opt, size_t path,
                          char why[200]);
    void (*close)(struct nexus *n);
    void (*send)(struct nexus *n, struct nexus_command *c);
    /* what to wait for, and what to do when it is there */
    struct pollfd (*wants)(const struct nexus *n);
    void (*serve)(struct nexus *n, short events);
};

extern const struct nexus_kind nexus_iscsi;
extern const struct nexus_kind nexus_disk;

/* nexus_disk_paths - nexus_paths for a kernel device. */
int nexus_disk_paths(const char *device, char names[NEXUS_MAX][LUN_ID_MAX],
                     int *claim, char why[200]);

/* nexus_done - the command has its answer, or (error) will never have one. */
void nexus_done(struct nexus_command *c, int error);

#endif
