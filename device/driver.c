/* SPDX-License-Identifier: BSD-3-Clause */
/* What the kernel tells of any disk, and may be told. */
#include "device/driver.h"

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

    if (!f || !fgets(line, len, f))
        return false;
    line[strcspn(line, "\n")] = '\0';
    return line[0] != '\0';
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
