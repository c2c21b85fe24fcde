/* SPDX-License-Identifier: BSD-3-Clause */
/* A volume group that LVM finds twice: on the LUN's own device, and on the one
 * that detour makes of it. */
#include <glob.h>
#include <regex.h>
#include <stdio.h>
#include <string.h>

#include "ctl/check/check.h"

#define FILTER_MAX 4096

/* ---- lvm.conf ------------------------------------------------------------ */

/* What stands between the brackets of its last global_filter; "" if none does.
 * lvm.conf(5): # begins a comment. */
static void
read_filter(FILE *f, char *filter)
{
    char line[1024], *at;
    bool within = false;
    size_t n = 0;

    filter[0] = '\0';
    while (fgets(line, sizeof line, f)) {
        at = line + strspn(line, " \t");
        if (*at == '#')
            continue;
        if (strncmp(at, "global_filter", 13) == 0) {
            within = true;
            n = 0;
        }
        if (!within)
            continue;
        for (bool quoted = false; *at && n < FILTER_MAX - 1; at++) {
            if (!quoted && (*at == ']' || *at == '#'))
                break;
            quoted ^= *at == '"';
            filter[n++] = *at;
        }
        filter[n] = '\0';
        within = *at != ']';
    }
}

/* A pattern as "r|^/dev/sda|": a or r, any sign, what it is about, the same
 * sign. Leaves it in pattern and returns a or r; 0: there are no more. */
static char
next_pattern(char **filter, char **pattern)
{
    char *at = strchr(*filter, '"'), *end, verdict;

    if (!at || !at[1] || !at[2])
        return 0;
    verdict = at[1];
    *pattern = at + 3;
    end = strchr(*pattern, at[2]);
    if (!end)
        return 0;
    *end = '\0';
    *filter = strchr(end + 1, '"');
    if (!*filter)
        *filter = end;
    else
        ++*filter;
    return verdict;
}

/* The first pattern that fits decides; what none fits is taken. */
static bool
refuses(char *filter, const char *device)
{
    char *pattern, verdict;
    regex_t r;

    while ((verdict = next_pattern(&filter, &pattern))) {
        bool fits;

        if (regcomp(&r, pattern, REG_EXTENDED | REG_NOSUB) != 0)
            continue;
        fits = regexec(&r, device, 0, NULL, 0) == 0;
        regfree(&r);
        if (fits)
            return verdict == 'r';
    }
    return false;
}

/* ---- devices ---------------------------------------------------------------
 */

/* Has udev found a physical volume there?  dev: a file that holds its number.
 */
static bool
is_volume(const struct check *k, const char *dev)
{
    char number[32], path[400], line[512];
    bool found = false;
    FILE *f;

    check_first_line(dev, number, sizeof number);
    snprintf(path, sizeof path, "%s/run/udev/data/b%s", k->sysroot, number);
    f = fopen(path, "re");
    while (f && !found && fgets(line, sizeof line, f))
        found = strcmp(line, "E:ID_FS_TYPE=LVM2_member\n") == 0;
    if (f)
        fclose(f);
    return found;
}

/* Is there one on that disk, or a partition of it? */
static bool
has_volume(const struct check *k, const char *name)
{
    char disk[400], pattern[440];
    glob_t parts = {0};
    bool found = false;

    if (!check_find_disk(k, name, disk, sizeof disk))
        return false;
    snprintf(pattern, sizeof pattern, "%s{,/nbd*,/ublkb*}/dev", disk);
    if (glob(pattern, GLOB_BRACE, NULL, &parts) != 0)
        return false;
    for (size_t i = 0; i < parts.gl_pathc && !found; i++)
        found = is_volume(k, parts.gl_pathv[i]);
    globfree(&parts);
    return found;
}

void
check_lvm(struct check *k)
{
    char path[300], filter[FILTER_MAX], copy[FILTER_MAX];
    FILE *f;

    snprintf(path, sizeof path, "%s/etc/lvm/lvm.conf", k->sysroot);
    f = fopen(path, "re");
    if (!f)
        return; /* no LVM here */
    read_filter(f, filter);
    fclose(f);
    for (size_t i = 0; i < k->nluns; i++) {
        const struct config_lun *l = k->luns[i].config;

        memcpy(copy, filter, sizeof copy);
        if (check_kernel_device(l) && has_volume(k, l->name) &&
            !refuses(copy, l->device))
            check_add(
                k, CHECK_WARNING, l->name,
                "refuse it in global_filter of lvm.conf: docs/devices.md",
                "LVM finds the volumes of /dev/detour/%s on %s too, and may "
                "use those, which fail without paths",
                l->name, l->device);
    }
}
