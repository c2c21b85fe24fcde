/* SPDX-License-Identifier: BSD-3-Clause */
/* Reads the files that libvirt writes for its pools, so it need not run. */
#include "ctl/system/pools.h"

#include "ctl/system/disk.h"
#include "ctl/system/text.h"

#define DEVICE "<device path='"

static bool
names_disk(const char *root, const char *xml, const char *disk)
{
    while ((xml = strstr(xml, DEVICE))) {
        const char *value = xml + strlen(DEVICE);
        TEXT *path = text_format("%.*s", (int)strcspn(value, "'"), value);
        TEXT *name = disk_name(root, path);

        if (name && strcmp(name, disk) == 0)
            return true;
        xml = value;
    }
    return false;
}

json_t *
pools_naming(const char *root, const char *disk)
{
    json_auto_t *files =
        disk ? text_glob(root, "/{etc,run}/libvirt/storage/*.xml") : NULL;
    json_t *pools = json_array();

    TEXT_EACH(file, files) {
        TEXT *xml = text_read("%s%s", root, file);
        const char *name = strrchr(file, '/') + 1;

        if (xml && disk && strstr(xml, "<pool type='logical'>") &&
            names_disk(root, xml, disk))
            text_add(pools, "%.*s", (int)(strlen(name) - strlen(".xml")), name);
    }
    return pools;
}
