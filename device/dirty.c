/* SPDX-License-Identifier: BSD-3-Clause */
/* A limit on the dirty pages of an nbd device. */
#include "device/dirty.h"

#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/log.h"
#include "common/scoped.h"
#include "device/driver.h"

#define DEFAULT_RATIO 20
#define ALL           100

/* share: in percent of the host's dirty pages */
static void
apply(int n, unsigned share)
{
    static unsigned applied;
    static int applied_to = -1;
    char text[16];
    int e;

    if (share == (n == applied_to ? applied : ALL))
        return;
    applied = share;
    applied_to = n;
    snprintf(text, sizeof text, "%u", share);
    e = driver_write(&driver_nbd, n, "bdi/max_ratio", text);
    if (e < 0)
        log_warning("/dev/nbd%d: cannot limit its dirty pages: %s: lower "
                    "vm.dirty_ratio",
                    n, strerror(-e));
    /* Linux 6.1 lacks this file.  Its limit begins at a host-wide threshold. */
    driver_write(&driver_nbd, n, "bdi/strict_limit", share < ALL ? "1" : "0");
}

static unsigned long
dirty_ratio(void)
{
    SCOPED_FILE *f = fopen("/proc/sys/vm/dirty_ratio", "re");
    char text[16];

    return f && fgets(text, sizeof text, f) ? strtoul(text, NULL, 10) : 0;
}

/* A device of another program that uses netlink counts too. */
static size_t
count_devices(void)
{
    glob_t found = {0};
    size_t n;

    glob("/sys/block/nbd*/backend", GLOB_NOSORT, NULL, &found);
    n = MAX(found.gl_pathc, 1);
    globfree(&found);
    return n;
}

void
dirty_limit(int n)
{
    unsigned long ratio = dirty_ratio();
    unsigned long share = ALL;

    if (ratio / 2 >= DEFAULT_RATIO)
        share = share * DEFAULT_RATIO / ratio / count_devices();
    apply(n, (unsigned)MAX(share, 1));
}

void
dirty_unlimit(int n)
{
    apply(n, ALL);
}
