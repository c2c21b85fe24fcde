/* SPDX-License-Identifier: BSD-3-Clause */
/* Reads and extends the file of a plugin's recent incidents. */
#include "common/file/incident_file.h"

#include <errno.h>

#include "common/file/draft.h"
#include "common/file/shared.h"
#include "common/scoped.h"

json_t *
incident_file_read(const char *path)
{
    SCOPED_FILE *f = shared_fopen(path);
    json_auto_t *all = f ? json_loadf(f, 0, NULL) : NULL;

    return json_is_array(all) ? json_incref(all) : json_array();
}

int
incident_file_write(const char *path, const json_t *all)
{
    struct draft d;
    int e = draft_begin(&d, path, 0600);

    if (e == 0 && json_dumpfd(all, d.fd, JSON_COMPACT) < 0)
        e = errno ? -errno : -EIO;
    return draft_end(&d, e, DRAFT_SYNC);
}

int
incident_file_add(const char *path, json_t *incident)
{
    json_auto_t *all = incident_file_read(path);

    if (json_array_append(all, incident) < 0)
        return -ENOMEM;
    while (json_array_size(all) > INCIDENT_FILE_KEEP)
        json_array_remove(all, 0);
    return incident_file_write(path, all);
}
