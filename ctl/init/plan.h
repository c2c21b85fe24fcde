/* SPDX-License-Identifier: BSD-3-Clause */
/* The changes that "detourctl init" will make, collected before any is made. */
#ifndef DETOUR_CTL_INIT_PLAN_H
#define DETOUR_CTL_INIT_PLAN_H

#include <jansson.h>
#include <stdbool.h>
#include <stdio.h>

#include "ctl/system/text.h"

struct plan {
    const char *root;  /* stands for "/"; or "" */
    char *scratch;     /* a private directory, removed by plan_fini */
    json_t *files;     /* {path, text, old, diff}; without text it is removed */
    json_t *commands;  /* run after the files are written; each is a list */
    json_t *reversals; /* the opposite of each command */
    size_t files_done, commands_done;
    json_t *next; /* commands that are left to the administrator */
    json_t *notes;
    char *error; /* the first; then nothing more is planned or applied */
};

/* plan_init - false: there is no scratch directory; plan_fini in any case. */
bool plan_init(struct plan *p, const char *root);
void plan_fini(struct plan *p);

/* plan_fail - record why the plan cannot be carried out; returns false. */
bool plan_fail(struct plan *p, const char *fmt, ...) TEXT_FORMAT(2);

/* plan_read - the text of a file, "" if it is missing; the caller frees it.
 *
 * errors:  NULL after plan_fail
 */
char *plan_read(struct plan *p, const char *path);

/* plan_scratch - write a file in the scratch directory; returns its path, which
 * the caller frees.
 *
 * errors:  NULL after plan_fail
 */
char *plan_scratch(struct plan *p, const char *name, const char *text);

/* plan_file - path is to hold text, or to be removed if text is NULL.
 *
 * returns: whether that changes its content
 */
bool plan_file(struct plan *p, const char *path, const char *text);

/* plan_owns - did plan_own_file write that file? */
bool plan_owns(const char *path);

/* plan_own_file - as plan_file, with a first line that marks the file as ours.
 *
 * errors:  plan_fail if text would replace a file without that line; such a
 *          file is not removed either
 */
bool plan_own_file(struct plan *p, const char *path, const char *text);

/* plan_command - add argv, which ends with NULL, to a list, once. */
void plan_command(json_t *list, const char *const *argv);

/* plan_step - add a command for plan_apply, and its opposite for plan_revert. */
void plan_step(struct plan *p, const char *const *argv,
               const char *const *reversal);

/* plan_changes - is there anything to write or to run? */
bool plan_changes(const struct plan *p);

/* plan_show - the diffs and commands.  plan_show_rest - notes and next steps.
 */
void plan_show(const struct plan *p, FILE *f);
void plan_show_rest(const struct plan *p, FILE *f);

/* plan_apply - write the files and run the commands.
 *
 * No file is replaced until all new ones are on disk, or if one has changed
 * since it was planned.
 *
 * errors:  false after plan_fail
 */
bool plan_apply(struct plan *p);

/* plan_revert - after plan_fail, take back what plan_apply has done.  p->error
 * then also says whether that has worked. */
void plan_revert(struct plan *p);

#endif
