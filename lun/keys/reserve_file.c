/* SPDX-License-Identifier: BSD-3-Clause */
/* Stores a struct reserve_memory as "GENERATION KEYS ID" (slots.h). */
#include "lun/keys/reserve_file.h"

#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/file/slots.h"
#include "common/log.h"

static const struct slots_kind kind = {"detour-reserved", 4096};

int
reserve_file_load(const char *statedir, const char *lun,
                  struct reserve_memory *memory)
{
    char path[PATH_MAX];
    int err = slots_path(path, statedir, lun, "reserved");
    char *text = err ? NULL : slots_read(path, &kind);
    char *at;

    *memory = (struct reserve_memory){.id = ""};
    if (err)
        return err;
    if (!text)
        return errno == ENOENT || errno == EUCLEAN ? 0 : -errno;
    memory->generation = (uint32_t)strtoul(text, &at, 10);
    memory->keys = (uint32_t)strtoul(at, &at, 10);
    if (*at == ' ')
        snprintf(memory->id, sizeof(memory->id), "%s", at + 1);
    free(text);
    return 0;
}

int
reserve_file_save(const char *statedir, const char *lun,
                  const struct reserve_memory *memory)
{
    char path[PATH_MAX];
    char text[LUN_ID_MAX + 32];
    int err = slots_path(path, statedir, lun, "reserved");

    snprintf(text, sizeof(text), "%" PRIu32 " %" PRIu32 " %s",
             memory->generation, memory->keys, memory->id);
    return err ? err : slots_make(path, statedir, &kind, text, true);
}

int
reserve_file_remove(const char *statedir, const char *lun)
{
    char path[PATH_MAX];
    int err = slots_path(path, statedir, lun, "reserved");

    if (err)
        return err;
    if (unlink(path) < 0)
        return errno == ENOENT ? 0 : -errno;
    return slots_sync_folder(statedir);
}

void
reserve_file_forget_others(const struct config *c)
{
    DIR *dir = opendir(c->statedir);
    struct dirent *e;

    while (dir && (e = readdir(dir))) {
        char *at = strchr(e->d_name, '@');
        const struct config_lun *l;

        if (!at || strcmp(at, "@.reserved") != 0)
            continue;
        *at = '\0';
        l = config_lun(c, e->d_name);
        if ((!l || !config_lun_has(l, c->self)) &&
            reserve_file_remove(c->statedir, e->d_name) == 0)
            log_info("lun %s: no longer configured; its reservation will not "
                     "be restored",
                     e->d_name);
    }
    if (dir)
        closedir(dir);
}
