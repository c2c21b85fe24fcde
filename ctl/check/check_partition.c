/* SPDX-License-Identifier: BSD-3-Clause */
/* nbdkit's partition filter on a LUN whose blocks are larger than 512 bytes.
 *
 * Before nbdkit 1.36 the filter always counts sectors of 512 bytes.  Later
 * versions ask the layer below, but the blocksize filter, which has to stand
 * there, hides the LUN's block size.  An MBR does not record its sector size,
 * so the filter then serves a range that belongs to another partition. */
#include <string.h>

#include "ctl/check/check.h"
#include "ctl/system/text.h"
#include "ctl/system/users.h"
#include "health/judge/fields.h"

static bool
assumes_small_sectors(const char *root, const json_t *status)
{
    static const char size[] = "partition-sectorsize=";
    TEXT *pid = text_format("%.0f", field_number(status, "pid", 0));
    json_auto_t *words = users_command_line(root, pid);
    bool filter = false, small = true;

    TEXT_EACH(word, words)
        if (text_starts(word, "partition="))
            filter = true;
        else if (text_starts(word, size))
            small = strcmp(word + strlen(size), "512") == 0;
    return filter && small;
}

void
check_partition_filter(struct check *k, const char *process,
                       const json_t *status)
{
    double block_size =
        field_number(json_object_get(status, "lun_status"), "block_size", 0);

    if (block_size > 512 && assumes_small_sectors(k->sysroot, status))
        check_add(k, CHECK_PROBLEM, field_text(status, "lun"),
                  "Stop the VM and check the other partitions for damage. Its "
                  "data is not where the partition table says: see EXAMPLES in "
                  "nbdkit-detour-plugin(1).",
                  "%s uses nbdkit's partition filter, which assumes 512-byte "
                  "sectors, on a LUN with %.0f-byte blocks. Its VM can "
                  "overwrite another partition.",
                  process, block_size);
}
