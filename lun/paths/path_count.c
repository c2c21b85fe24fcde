/* SPDX-License-Identifier: BSD-3-Clause */
/* Stores the expected number of paths as "COUNT ID".  No data depends on the
 * file, so it is not synced, and a damaged one counts as none. */
#include "lun/paths/path_count.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/file/draft.h"
#include "common/file/shared.h"
#include "common/file/slots.h"
#include "common/scoped.h"

/* 0: there is no count for this identity. */
static unsigned
load(const char *statedir, const char *lun, const char *id)
{
    char path[PATH_MAX], line[LUN_ID_MAX + 16], *rest;
    SCOPED_FILE *f =
        slots_path(path, statedir, lun, "paths") ? NULL : shared_fopen(path);
    unsigned long count;

    if (!f || !fgets(line, sizeof line, f))
        return 0;
    line[strcspn(line, "\n")] = '\0';
    count = strtoul(line, &rest, 10);
    return count <= LUN_PATH_MAX && *rest == ' ' && strcmp(rest + 1, id) == 0
               ? (unsigned)count
               : 0;
}

int
path_count_store(const char *statedir, const char *lun, const char *id,
                 unsigned count)
{
    char path[PATH_MAX];
    struct draft d;
    int err = slots_path(path, statedir, lun, "paths");

    if (err)
        return err;
    err = draft_begin(&d, path, 0644);
    if (!err && dprintf(d.fd, "%u %s\n", count, id) < 0)
        err = -errno;
    return draft_end(&d, err, 0);
}

void
path_count_update(struct path_count *c, const char *statedir, const char *lun,
                  const struct lun_status *st)
{
    unsigned good = st->paths_good, stored;

    if (!st->known || st->wrong_id || good == 0 || good == c->expected)
        return;
    stored = load(statedir, lun, st->id);
    if (stored != 0 && stored != c->stored)
        c->expected = c->stored = stored;
    if (good <= c->expected)
        return;
    c->expected = good;
    if (good > 1 && path_count_store(statedir, lun, st->id, good) == 0)
        c->stored = good;
}
