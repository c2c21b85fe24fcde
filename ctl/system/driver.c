/* SPDX-License-Identifier: BSD-3-Clause */
/* Compares the configured drivers with the running kernel and its modules. */
#include "ctl/system/driver.h"

#include "common/linux/kernel.h"
#include "ctl/system/disk.h"
#include "ctl/system/text.h"

static bool
has_ublk(const char *root, const char *release)
{
    TEXT *no_io_uring = text_line("%s/proc/sys/kernel/io_uring_disabled", root);
    json_auto_t *files = text_glob(
        root, "/lib/modules/%s/kernel/drivers/block/ublk_drv.ko*", release);

    return json_array_size(files) > 0 && *no_io_uring != '2';
}

/* An existing device keeps its driver. */
static bool
leaves_choice_to_auto(const char *root, const struct config_lun *l)
{
    TEXT *disk = disk_of_detour(root, l->name);

    return l->driver == CONFIG_DRIVER_AUTO &&
           !(disk && text_starts(disk, "ublkb"));
}

bool
driver_is_slower(const char *root, const struct config *c)
{
    TEXT *release = text_line("%s/proc/sys/kernel/osrelease", root);

    if (!kernel_ublk_lacks_only_growth(release) || !has_ublk(root, release))
        return false;
    for (size_t i = 0; i < c->nluns; i++)
        if (config_lun_has(&c->luns[i], c->self) &&
            leaves_choice_to_auto(root, &c->luns[i]))
            return true;
    return false;
}
