/* SPDX-License-Identifier: BSD-3-Clause */
/* What the kernel tells of any disk, and may be told. */
#include "device/driver.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/scoped.h"

static FILE *
open_file(const struct driver *d, int n, const char *file, const char *mode)
{
    char path[96];

    snprintf(path, sizeof path, "/sys/block/%s%d/%s", d->disk, n, file);
    return fopen(path, mode);
}

bool
driver_read(const struct driver *d, int n, const char *file, char *line,
            int len)
{
    SCOPED_FILE *f = open_file(d, n, file, "re");

    if (!f)
        return false;
    errno = ENODATA;
    if (!fgets(line, len, f))
        return false;
    *strchrnul(line, '\n') = '\0';
    return line[0] != '\0';
}

int
driver_search(const char *directory, const char *prefix, const char *mark,
              int (*has_mark)(int n, const char *mark))
{
    struct dirent **entries;
    int count = scandir(directory, &entries, NULL, NULL), found = -ENOENT;

    if (count < 0)
        return -errno;
    for (int i = 0; i < count; i++) {
        const char *name = entries[i]->d_name;

        if (found < 0 && strncmp(name, prefix, strlen(prefix)) == 0) {
            int n = (int)strtol(name + strlen(prefix), NULL, 10);
            int has = has_mark(n, mark);

            if (has > 0)
                found = n;
            else if (has < 0)
                found = has == -ENOENT ? -ENXIO : has;
        }
        free(entries[i]);
    }
    free(entries);
    return found;
}

uint64_t
driver_size(const struct driver *d, int n)
{
    char sectors[32];

    if (!driver_read(d, n, "size", sectors, sizeof sectors))
        return 0;
    return strtoull(sectors, NULL, 10) * 512;
}

int
driver_write(const struct driver *d, int n, const char *file, const char *line)
{
    FILE *f = open_file(d, n, file, "we");
    bool good = f && fputs(line, f) >= 0;

    if (f && fclose(f) != 0)
        good = false;
    return good ? 0 : -errno;
}
