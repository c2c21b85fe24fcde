/* SPDX-License-Identifier: BSD-3-Clause */
/* How far this host's shutdown is, as detour-down.service records it. */
#include "common/control/shutdown.h"

#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <unistd.h>

static bool
exists(const char *rundir, const char *file)
{
    char path[PATH_MAX];
    int len = snprintf(path, sizeof path, "%s-down/%s", rundir, file);

    return len < (int)sizeof path && access(path, F_OK) == 0;
}

enum shutdown_phase
shutdown_phase(const char *rundir)
{
    if (exists(rundir, "vms"))
        return SHUTDOWN_VMS;
    return exists(rundir, "") ? SHUTDOWN_SERVICES : SHUTDOWN_NONE;
}
