/* SPDX-License-Identifier: BSD-3-Clause */
/* The last configuration without errors, so that a typo does not stop I/O. */
#include "common/config/config_last.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/config/config_parts.h"
#include "common/config/config_show.h"
#include "common/config/config_text.h"
#include "common/file/draft.h"
#include "common/helper/helper.h"
#include "common/scoped.h"

/* ---- saving -------------------------------------------------------------- */

static bool
holds(const char *path, const char *text, size_t len)
{
    char *old;
    size_t old_len;
    bool same = config_text_load(path, &old, &old_len) == 0 && old_len == len &&
                memcmp(old, text, len) == 0;

    free(old);
    return same;
}

/* The file may have been edited since c was read from it. */
static bool
is_good(const char *path, const struct config *c)
{
    bool faulty;
    struct config *copy = config_load_draft(path, &faulty);
    bool good =
        copy && !faulty && config_digest(copy, NULL) == config_digest(c, NULL);

    config_destroy(copy);
    return good;
}

static void
save_in(const char *dir, const struct config *c, const char *text, size_t len)
{
    char path[PATH_MAX], written[32];
    struct draft d;
    struct stat st;
    bool good;

    snprintf(path, sizeof path, "%s/" CONFIG_LAST_FILE, dir);
    if (holds(path, text, len) || stat(c->file, &st) < 0)
        return;
    good = draft_begin(&d, path, 0600) == 0 &&
           write(d.fd, text, len) == (ssize_t)len;
    /* It may be read by whoever may read the original. */
    if (good && fchown(d.fd, (uid_t)-1, st.st_gid) == 0)
        (void)fchmod(d.fd, st.st_mode & 0644);
    snprintf(written, sizeof written, "/proc/self/fd/%d", d.fd);
    draft_end(&d, good && is_good(written, c) ? 0 : -EINVAL, DRAFT_SYNC);
}

void
config_last_save(const struct config *c)
{
    char *text;
    size_t len;

    if (helper_is_used()) { /* root trusts only its own copy */
        struct helper_request r = {.op = HELPER_SAVE_CONFIG,
                                   .args = {config_digest(c, NULL)}};

        helper_call(&(struct helper_call){.request = r});
        return;
    }
    if (config_text_load(c->file, &text, &len) < 0)
        return;
    save_in(c->statedir, c, text, len);
    save_in(c->rundir, c, text, len);
    free(text);
}

static pthread_mutex_t refusal_lock = PTHREAD_MUTEX_INITIALIZER;
static char refusal[700];

void
config_last_refuse(const char *why)
{
    LOCKED(&refusal_lock, snprintf(refusal, sizeof refusal, "%s", why));
}

void
config_last_refusal(char *why, size_t len)
{
    LOCKED(&refusal_lock, snprintf(why, len, "%s", refusal));
}

/* ---- does a file with errors still mean the same? ------------------------ */

static bool
lun_agrees(const struct config_lun *last, const struct config *draft)
{
    const struct config_lun *l = config_lun(draft, last->name);

    if (!l || !config_same(l->device, last->device) ||
        !config_same(l->wwid, last->wwid) || l->fence != last->fence ||
        l->reserve != last->reserve || l->readonly != last->readonly ||
        l->nhosts != last->nhosts)
        return false;
    for (size_t i = 0; i < l->nhosts; i++) {
        const struct config_host *h = config_host(draft, last->hosts[i]->name);

        if (!h || h->number != last->hosts[i]->number || !config_lun_has(l, h))
            return false;
    }
    return true;
}

/* If the error is in the line of statedir, the default directory may still hold
 * the copy and the state of an earlier time. */
static bool
names_other_directory(const char *file, const struct config *last)
{
    char *text, *line, *save;
    size_t len;
    bool found = false;

    if (config_text_load(file, &text, &len) < 0)
        return true;
    for (line = strtok_r(text, "\n", &save); line && !found;
         line = strtok_r(NULL, "\n", &save)) {
        char *path = line + strcspn(line, "/#;");
        struct stat st;

        if (*path != '/')
            continue;
        path[strcspn(path, " \t\"'")] = '\0';
        found = stat(path, &st) == 0 && S_ISDIR(st.st_mode) &&
                !config_same(path, last->statedir) &&
                !config_same(path, last->rundir);
    }
    free(text);
    return found;
}

static bool
agrees(const struct config *last, const struct config *draft, const char *lun)
{
    if (!draft->self || !config_same(draft->self->name, last->self->name) ||
        draft->cluster_number != last->cluster_number ||
        !config_same(draft->rundir, last->rundir) ||
        !config_same(draft->statedir, last->statedir) ||
        (lun && !config_lun(last, lun)))
        return false;
    for (size_t i = 0; i < last->nluns; i++)
        if ((!lun || config_same(last->luns[i].name, lun)) &&
            !lun_agrees(&last->luns[i], draft))
            return false;
    return !names_other_directory(draft->file, last);
}

/* ---- loading ------------------------------------------------------------- */

/* After file was refused: what can be read of it, and in path the copy.  NULL
 * if there is no copy, or if the errors are not in the text of file. */
static struct config *
find_copy(const char *file, char path[PATH_MAX])
{
    bool faulty = false;
    struct config *draft =
        errno == EINVAL ? config_load_draft(file, &faulty) : NULL;

    for (int i = 0; draft && faulty && i < 2; i++) {
        snprintf(path, PATH_MAX, "%s/" CONFIG_LAST_FILE,
                 i == 0 ? draft->statedir : draft->rundir);
        if (access(path, R_OK) == 0)
            return draft;
    }
    if (draft)
        errno = EINVAL;
    config_destroy(draft);
    return NULL;
}

/* Ends draft.  last stands for the original file, which a reload reads. */
static struct config *
substitute(struct config *last, struct config *draft, FILE *errors)
{
    if (last) {
        char *copy = last->file;

        fprintf(errors,
                "%s has errors; using the last good configuration, %s\n",
                draft->file, copy);
        last->file = draft->file;
        draft->file = copy;
    }
    config_destroy(draft);
    errno = EINVAL;
    return last;
}

struct config *
config_last_serve(const char *file, const char *lun, FILE *errors)
{
    struct config *c = config_load_lun(file, lun, errors), *draft;
    char path[PATH_MAX];

    if (c) {
        config_last_save(c);
        return c;
    }
    draft = find_copy(file, path);
    if (!draft)
        return NULL;
    c = config_load_lun(path, lun, errors);
    if (c && !agrees(c, draft, lun)) {
        fprintf(errors,
                "%s: not used, because the LUN, its hosts or [self] differ\n",
                path);
        config_destroy(c);
        c = NULL;
    }
    return substitute(c, draft, errors);
}

struct config *
config_last_observe(struct config *(*load)(const char *, FILE *),
                    const char *file, FILE *errors)
{
    struct config *c = load(file, errors);
    char path[PATH_MAX];
    struct config *draft = c ? NULL : find_copy(file, path);

    return draft ? substitute(load(path, errors), draft, errors) : c;
}

static bool
covers(const struct config *last, const struct config *draft)
{
    for (size_t i = 0; i < draft->nhosts; i++)
        if (!config_host(last, draft->hosts[i].name))
            return false;
    for (size_t i = 0; i < draft->nluns; i++) {
        const struct config_lun *l = &draft->luns[i];
        const struct config_lun *old = config_lun(last, l->name);

        if (!old)
            return false;
        for (size_t j = 0; j < l->nhosts; j++)
            if (!config_lun_has(old, config_host(last, l->hosts[j]->name)))
                return false;
    }
    return true;
}

struct config *
config_last_complete(struct config *(*load)(const char *, FILE *),
                     const char *file, FILE *errors)
{
    struct config *c = load(file, errors);
    char path[PATH_MAX];
    struct config *draft = c ? NULL : find_copy(file, path);

    if (!draft)
        return c;
    c = load(path, errors);
    if (c && !covers(c, draft)) {
        fprintf(errors, "%s: not used, because it lacks a host or LUN of %s\n",
                path, file);
        config_destroy(c);
        c = NULL;
    }
    return substitute(c, draft, errors);
}
