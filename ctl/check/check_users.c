/* SPDX-License-Identifier: BSD-3-Clause */
/* VMs and volumes that use a LUN without going through detour. */
#include "ctl/check/check.h"
#include "ctl/system/text.h"
#include "ctl/system/users.h"

#define MOVE "Move VMs with detour-move-vm, and LVM volumes with detourctl init"

void
check_users(struct check *k)
{
    struct users *all = users_create(k->sysroot);

    for (size_t i = 0; i < k->nluns; i++) {
        const struct config_lun *l = k->luns[i].config;
        json_auto_t *users = users_of(all, l->device);
        TEXT *names = text_join(users, CHECK_NAMED_MAX);
        bool early =
            l->fence == CONFIG_FENCE_PR && k->luns[i].stage == CHECK_ADOPTING;

        if (json_array_size(users) > 0)
            check_add(
                k, k->luns[i].bypassed ? CHECK_WARNING : CHECK_BYPASS, l->name,
                early ? MOVE ", before you reserve the LUN." : MOVE ".",
                "In use without detour by %s. These have no failover%s.", names,
                l->fence == CONFIG_FENCE_PR
                    ? ", and a reservation or a fence can fail their "
                      "writes"
                    : "");
    }
    users_destroy(all);
}
