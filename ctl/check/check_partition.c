/* SPDX-License-Identifier: BSD-3-Clause */
/* nbdkit's partition filter on a LUN whose blocks are larger than 512 bytes.
 *
 * Before nbdkit 1.36 the filter always counts sectors of 512 bytes.  Later
 * versions ask the layer below, but the blocksize filter, which has to stand
 * there, hides the LUN's block size.  An MBR does not record its sector size,
 * so the filter then serves a range that belongs to another partition. */
#include <stdlib.h>
#include <string.h>

#include "ctl/check/check.h"
#include "health/judge/fields.h"

static bool
assumes_small_sectors(FILE *command_line)
{
    static const char size[] = "partition-sectorsize=";
    bool filter = false, small = true;
    char *word = NULL;
    size_t room = 0;

    while (getdelim(&word, &room, '\0', command_line) > 0) {
        if (strncmp(word, "partition=", strlen("partition=")) == 0)
            filter = true;
        else if (strncmp(word, size, strlen(size)) == 0)
            small = strcmp(word + strlen(size), "512") == 0;
    }
    free(word);
    return filter && small;
}

void
check_partition_filter(struct check *k, const char *process,
                       const json_t *status)
{
    double block_size =
        field_number(json_object_get(status, "lun_status"), "block_size", 0);
    char path[4096];
    FILE *f;

    if (block_size <= 512)
        return;
    snprintf(path, sizeof path, "%s/proc/%.0f/cmdline", k->sysroot,
             field_number(status, "pid", 0));
    f = fopen(path, "re");
    if (!f)
        return;
    if (assumes_small_sectors(f))
        check_add(k, CHECK_PROBLEM, field_text(status, "lun"),
                  "Stop the VM and check the other partitions for damage. Use "
                  "a partition of /dev/detour/NAME or the offset filter "
                  "instead: see nbdkit-detour-plugin(1).",
                  "%s uses nbdkit's partition filter, which assumes 512-byte "
                  "sectors, on a LUN with %.0f-byte blocks. Its VM can "
                  "overwrite another partition.",
                  process, block_size);
    fclose(f);
}
