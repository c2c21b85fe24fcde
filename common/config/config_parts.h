/* SPDX-License-Identifier: BSD-3-Clause */
/* The steps of config_load: text to values, then values against each other. */
#ifndef DETOUR_CONFIG_PARTS_H
#define DETOUR_CONFIG_PARTS_H

#include <errno.h>
#include <string.h>

#include "common/config/config.h"
#include "common/config/config_file.h"

/* Whose files must be there, and readable. */
enum config_files {
    CONFIG_FILES_OWN,    /* [self]'s and the LUNs' */
    CONFIG_FILES_HEALTH, /* [health]'s */
    CONFIG_FILES_LUN,    /* one LUN's; errors in those of [self] are warnings */
    CONFIG_FILES_NONE,
};

/* A configuration that is being made. */
struct config_draft {
    struct config *c;
    struct config_file *f; /* its text; f->error is set without memory */
    enum config_files files;
    const char *lun; /* with CONFIG_FILES_LUN */
};

/* config_need - p; without it there is no memory, and d is of no use. */
static inline void *
config_need(struct config_draft *d, void *p)
{
    if (!p)
        d->f->error = -ENOMEM;
    return p;
}

/* config_same - are two strings equal, or both NULL? */
static inline bool
config_same(const char *a, const char *b)
{
    return a && b ? strcmp(a, b) == 0 : a == b;
}

/* config_read - fill d->c from the sections of d->f.
 *
 * What is missing or wrong is told and has its default, NULL or 0. */
void config_read(struct config_draft *d);

/* config_check - hold values against each other and against the host: timers,
 * doubled numbers and addresses, files.  Passes over what is NULL or 0. */
void config_check(struct config_draft *d);

/* config_section - the nth (from 0) section of a kind, or NULL. */
const struct config_section *config_section(const struct config_file *f,
                                            const char *kind, size_t n);

/* config_load_lun - config_load with CONFIG_FILES_LUN, unless lun is NULL. */
struct config *config_load_lun(const char *file, const char *lun, FILE *errors);

/* config_load_draft - what can be read of file, without any message.
 *
 * If *faulty is set, the file has errors and any field but file, rundir and
 * statedir may be NULL, 0 or its default.
 *
 * errors:  NULL and errno: the file cannot be read, or is far from valid
 */
struct config *config_load_draft(const char *file, bool *faulty);

#endif
