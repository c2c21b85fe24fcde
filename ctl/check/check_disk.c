/* SPDX-License-Identifier: BSD-3-Clause */
/* /dev/detour/NAME: which disk it is, and whether it is as it should be. */
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "ctl/check/check.h"
#include "ctl/sweep.h"

/* The file below sysroot, one that pattern names, whose first line is want. */
static bool
find_file(const struct check *k, const char *pattern, const char *want,
          char *path, size_t len)
{
    char line[128];
    glob_t files = {0};
    bool found = false;

    snprintf(path, len, "%s%s", k->sysroot, pattern);
    if (glob(path, 0, NULL, &files) != 0)
        return false;
    for (size_t i = 0; i < files.gl_pathc && !found; i++) {
        check_first_line(files.gl_pathv[i], line, sizeof line);
        found = strcmp(line, want) == 0;
        snprintf(path, len, "%s", files.gl_pathv[i]);
    }
    globfree(&files);
    return found;
}

/* The nbd driver keeps the name; of ublk's disks a file tells. */
bool
check_find_disk(const struct check *k, const char *name, char *disk, size_t len)
{
    char want[128], path[400];

    snprintf(want, sizeof want, "detour/%s", name);
    if (find_file(k, "/sys/block/nbd*/backend", want, disk, len)) {
        *strrchr(disk, '/') = '\0';
        return true;
    }
    snprintf(want, sizeof want, "DETOUR_DEVICE=detour/%s", name);
    if (!find_file(k, "/run/detour/ublkb*", want, path, sizeof path))
        return false;
    snprintf(disk, len, "%s/sys/block%s", k->sysroot, strrchr(path, '/'));
    return true;
}

void
check_disks(struct check *k)
{
    for (size_t i = 0; i < k->nluns; i++) {
        const struct check_lun *l = &k->luns[i];
        char disk[400], path[420], line[32];
        unsigned long long sectors;

        if (!check_find_disk(k, l->config->name, disk, sizeof disk))
            continue;
        if (!sweep_is_in_order(disk))
            check_add(k, CHECK_WARNING, l->config->name,
                      "write mq-deadline (ublk: none) to its queue/scheduler, "
                      "and find the udev rule or tuned profile that has "
                      "changed it",
                      "/dev/detour/%s has an I/O scheduler with which "
                      "detourctl settled cannot say yes",
                      l->config->name);
        snprintf(path, sizeof path, "%s/size", disk);
        check_first_line(path, line, sizeof line);
        sectors = strtoull(line, NULL, 10);
        if (sectors > 0 && sectors < l->size / 512)
            check_add(k, CHECK_WARNING, l->config->name,
                      "if it stays so for a minute, as with ublk before Linux "
                      "6.16: restart its detour-device when nobody uses it",
                      "the LUN has grown to %llu bytes, and /dev/detour/%s has "
                      "%llu",
                      (unsigned long long)l->size, l->config->name,
                      sectors * 512);
    }
}
