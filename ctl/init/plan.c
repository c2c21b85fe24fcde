/* SPDX-License-Identifier: BSD-3-Clause */
/* The changes that "detourctl init" will make, collected before any is made. */
#include "ctl/init/plan.h"

#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/scoped.h"
#include "ctl/system/tool.h"
#include "health/judge/fields.h"

#define WORDS_MAX 16 /* of a command */

/* multipath reads *.conf only, so it does not see a file with this suffix. */
#define STAGED ".detour-new"

#define OWN_HEAD "# Written by detourctl init, which replaces this file."

bool
plan_init(struct plan *p, const char *root)
{
    const char *tmp = getenv("TMPDIR");

    *p = (struct plan){
        .root = root,
        .scratch =
            text_format("%s/detourctl.XXXXXX", tmp && *tmp ? tmp : P_tmpdir),
        .files = json_array(),
        .commands = json_array(),
        .reversals = json_array(),
        .next = json_array(),
        .notes = json_array(),
    };
    if (mkdtemp(p->scratch))
        return true;
    plan_fail(p, "cannot create %s: %s", p->scratch, strerror(errno));
    free(p->scratch);
    p->scratch = NULL;
    return false;
}

void
plan_fini(struct plan *p)
{
    if (p->scratch)
        text_remove_folder(p->scratch);
    free(p->scratch);
    free(p->error);
    json_decref(p->files);
    json_decref(p->commands);
    json_decref(p->reversals);
    json_decref(p->next);
    json_decref(p->notes);
}

bool
plan_fail(struct plan *p, const char *fmt, ...)
{
    va_list ap;

    va_start(ap, fmt);
    if (!p->error && vasprintf(&p->error, fmt, ap) < 0)
        text_need(NULL);
    va_end(ap);
    return false;
}

/* ---- planning ------------------------------------------------------------ */

char *
plan_read(struct plan *p, const char *path)
{
    char *text = text_read("%s", path);

    if (!text && errno == ENOENT)
        return text_format("%s", "");
    if (!text)
        plan_fail(p, "cannot read %s: %s", path,
                  errno == EILSEQ ? "it has NUL bytes; save it as UTF-8"
                                  : strerror(errno));
    return text;
}

/* like: the file whose owner and mode it gets, or NULL. */
static bool
write_file(struct plan *p, const char *path, const char *text,
           const struct stat *like)
{
    SCOPED_FILE *f = NULL;
    bool good;

    unlink(path);
    f = fopen(path, "wxe");
    good = f && fchmod(fileno(f), like ? like->st_mode & 0777 : 0644) == 0 &&
           (!like || fchown(fileno(f), like->st_uid, like->st_gid) == 0) &&
           fputs(text, f) >= 0 && fflush(f) == 0 && fsync(fileno(f)) == 0;
    return good || plan_fail(p, "cannot write %s: %s", path, strerror(errno));
}

char *
plan_scratch(struct plan *p, const char *name, const char *text)
{
    char *path = text_format("%s/%s", p->scratch, name);

    if (write_file(p, path, text, NULL))
        return path;
    free(path);
    return NULL;
}

/* JSON output needs UTF-8, and a comment in an old file may be Latin-1. */
static json_t *
printable(char *text)
{
    json_t *string = json_string(text);

    for (char *c = text; !string && *c; c++)
        if (*c & 0x80)
            *c = '?';
    return string ? string : json_string(text);
}

bool
plan_file(struct plan *p, const char *path, const char *text)
{
    TEXT *old = plan_read(p, path);
    TEXT *draft = NULL;
    TEXT *diff = NULL;
    const char *content = text ? text : "";
    struct stat st;

    if (!old || strcmp(old, content) == 0 ||
        !(draft = plan_scratch(p, "draft", content)))
        return false;
    if (stat(path, &st) == 0 && !S_ISREG(st.st_mode))
        return plan_fail(p, "%s is not a regular file", path);
    if (tool_run(&(struct tool){TOOL_ARGV("diff", "-uN", "--label", path,
                                          "--label", path, "--", path, draft),
                                .also_good = 1},
                 &diff) < 0)
        return plan_fail(p, "%s", diff);
    json_array_append_new(
        p->files, text_need(json_pack(
                      "{so so* so* so}", "path", json_string_nocheck(path),
                      "text", text ? json_string_nocheck(text) : NULL, "old",
                      access(path, F_OK) == 0 ? json_string_nocheck(old) : NULL,
                      "diff", printable(diff))));
    return true;
}

bool
plan_owns(const char *path)
{
    TEXT *first = text_line("%s", path);

    return text_starts(first, OWN_HEAD);
}

bool
plan_own_file(struct plan *p, const char *path, const char *text)
{
    TEXT *marked = text ? text_format(OWN_HEAD "\n%s", text) : NULL;

    if (access(path, F_OK) < 0 || plan_owns(path))
        return plan_file(p, path, marked);
    return text &&
           plan_fail(p, "%s was not written by detourctl init: rename it",
                     path);
}

void
plan_command(json_t *list, const char *const *argv)
{
    json_auto_t *words = json_array();

    for (; *argv; argv++)
        json_array_append_new(words, json_string_nocheck(*argv));
    JSON_EACH(old, list)
        if (json_equal(old, words))
            return;
    json_array_append(list, words);
}

void
plan_step(struct plan *p, const char *const *argv, const char *const *reversal)
{
    plan_command(p->commands, argv);
    plan_command(p->reversals, reversal);
}

bool
plan_changes(const struct plan *p)
{
    return json_array_size(p->files) + json_array_size(p->commands) > 0;
}

/* ---- showing ------------------------------------------------------------- */

static void
show_commands(const char *heading, const json_t *list, FILE *f)
{
    JSON_EACH(words, list) {
        fprintf(f, "%s   ", words_i == 0 ? heading : "");
        TEXT_EACH(word, words)
            fprintf(f, strpbrk(word, " *") ? " '%s'" : " %s", word);
        fputc('\n', f);
    }
}

void
plan_show(const struct plan *p, FILE *f)
{
    JSON_EACH(file, p->files)
        fputs(field_text(file, "diff"), f);
    show_commands("Commands to be run:\n", p->commands, f);
}

void
plan_show_rest(const struct plan *p, FILE *f)
{
    show_commands("Run these commands next:\n", p->next, f);
    TEXT_EACH(note, p->notes)
        fprintf(f, "%s\n", note);
}

/* ---- applying ------------------------------------------------------------ */

static void
make_parents(char *path)
{
    for (char *c = path + 1; (c = strchr(c, '/')); c++) {
        *c = '\0';
        if (mkdir(path, 0755) == 0)
            chmod(path, 0755);
        *c = '/';
    }
}

/* A symbolic link stays, and its target changes. */
static char *
target_of(const json_t *file)
{
    char *real = realpath(field_text(file, "path"), NULL);

    return real ? real : text_format("%s", field_text(file, "path"));
}

static void
stage(struct plan *p, const json_t *file)
{
    TEXT *path = target_of(file);
    TEXT *staged = text_format("%s" STAGED, path);
    TEXT *now = plan_read(p, path);
    struct stat st;

    if (now && strcmp(now, field_text(file, "old")) != 0)
        plan_fail(p, "%s has changed meanwhile: run this command again", path);
    make_parents(staged);
    write_file(p, staged, field_text(file, "text"),
               stat(path, &st) == 0 ? &st : NULL);
}

static void
commit(struct plan *p, const json_t *file)
{
    TEXT *path = target_of(file);
    TEXT *staged = text_format("%s" STAGED, path);

    if (!p->error &&
        (field_has(file, "text") ? rename(staged, path) : unlink(path)) < 0)
        plan_fail(p, "cannot replace %s: %s", path, strerror(errno));
    p->files_done += !p->error;
    unlink(staged);
}

static void
run(struct plan *p, const json_t *words)
{
    const char *argv[WORDS_MAX + 1] = {NULL};
    TEXT *lvm_dir = text_format("%s/etc/lvm", p->root);
    TEXT *why = NULL;

    for (size_t i = 0; i < WORDS_MAX; i++)
        argv[i] = text_at(words, i);
    if (tool_run(&(struct tool){argv, .lvm_dir = lvm_dir}, &why) < 0)
        plan_fail(p, "%s. Correct the cause and run this command again", why);
    else
        p->commands_done++;
}

bool
plan_apply(struct plan *p)
{
    JSON_EACH(item, p->files)
        stage(p, item);
    JSON_EACH(item, p->files)
        commit(p, item);
    JSON_EACH(item, p->commands)
        if (!p->error)
            run(p, item);
    return !p->error;
}

/* Commands go first, while the files that they ran with are in place. */
void
plan_revert(struct plan *p)
{
    json_auto_t *files = json_array();
    struct plan back = {.root = p->root, .files = files};

    if (p->files_done + p->commands_done == 0)
        return;
    while (p->commands_done > 0 && !back.error)
        run(&back, json_array_get(p->reversals, --p->commands_done));
    while (p->files_done > 0) {
        const json_t *file = json_array_get(p->files, --p->files_done);

        json_array_append_new(files,
                              json_pack("{sO sO* sO*}", "path",
                                        json_object_get(file, "path"), "text",
                                        json_object_get(file, "old"), "old",
                                        json_object_get(file, "text")));
    }
    if (plan_apply(&back))
        text_append(&p->error, ". All changes were reverted");
    else
        text_append(&p->error, ". Some changes could not be reverted: %s",
                    back.error);
    free(back.error);
}
