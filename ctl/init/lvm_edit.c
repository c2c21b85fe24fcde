/* SPDX-License-Identifier: BSD-3-Clause */
/* Adds settings to LVM's configuration files, and takes them out again. */
#include "ctl/init/lvm_edit.h"

#include <errno.h>
#include <regex.h>
#include <unistd.h>

#define MARK " # detourctl init"
/* The first line of a file that did not exist, which is removed again. */
#define CREATED "# Created by" MARK "\n"

/* One LUN's patterns, as add_patterns and hide in init_lvm.c make them. */
#define PARTS "\\(-part\\[0-9]\\+\\)\\?\\$\\|\""
#define PATTERNS                                                               \
    " ?\"r\\|\\^\\(/dev/detour/[^\"()|]+\\)\\$\\|\",?|"                        \
    " ?\"a\\|\\^/dev/detour/[^\"(]+" PARTS "(, *\"r\\|\\^[^\"(]+" PARTS ")?"   \
    "(, *\"r\\|\\^/dev/disk/by-id/dm-uuid-\\(part[^\"]+\")?,?"

static const char *const names[LVM_EDIT_FILES] = {"lvm.conf", "lvmlocal.conf"};

static char *
path_of(const struct lvm_edit *e, int file)
{
    return text_format("%s/etc/lvm/%s", e->p->root, names[file]);
}

static char *
line_start(char *text, char *at)
{
    while (at > text && at[-1] != '\n')
        at--;
    return at;
}

/* A line is added with a newline before it, after a "[" or at the file's end.
 */
static void
remove_marked(struct lvm_edit *e, char *text)
{
    char *mark;

    while ((mark = strstr(text, MARK))) {
        char *from = line_start(text, mark), *to = strchrnul(mark, '\n');

        text_append(&e->removed, "%.*s\n", (int)(to - from), from);
        if (from == text + 1 || (from > text && strchr("[\n", from[-2])))
            from--;
        to += *to == '\n';
        memmove(from, to, strlen(to) + 1);
    }
}

static bool
in_comment(char *text, char *at)
{
    bool quoted = false;

    for (char *c = line_start(text, at); c < at; c++) {
        if (*c == '#' && !quoted)
            return true;
        quoted ^= *c == '"';
    }
    return false;
}

static void
remove_patterns(struct lvm_edit *e, char *text)
{
    regex_t regex;
    regmatch_t m;

    if (regcomp(&regex, PATTERNS, REG_EXTENDED | REG_NEWLINE) != 0)
        text_need(NULL);
    for (char *at = text; regexec(&regex, at, 1, &m, 0) == 0;) {
        char *from = at + m.rm_so, *to = at + m.rm_eo;

        at = in_comment(text, from) ? to : from;
        if (at == to)
            continue;
        text_append(&e->removed, "%.*s\n", (int)(to - from), from);
        memmove(from, to, strlen(to) + 1);
    }
    regfree(&regex);
}

/* What LVM makes of the texts, with one of them replaced; as lvm_init. */
static int
evaluate(struct lvm_edit *e, int file, const char *text, struct lvm *result,
         char **why)
{
    for (int i = 0; i < LVM_EDIT_FILES; i++)
        free(plan_scratch(e->p, names[i], i == file ? text : e->texts[i]));
    return lvm_init(result, e->p->scratch, why);
}

/* Host tags bring in more files, and the devices file lies beside them. */
static void
link_the_rest(struct plan *p)
{
    json_auto_t *rest = text_glob(p->root, "/etc/lvm/{lvm_*.conf,devices}");

    TEXT_EACH(path, rest) {
        TEXT *below_root = text_format("%s%s", p->root, path);
        TEXT *target = realpath(below_root, NULL);
        TEXT *link = text_format("%s%s", p->scratch, strrchr(path, '/'));

        if (target && symlink(target, link) < 0)
            plan_fail(p, "cannot create %s", link);
    }
}

/* LVM read copies, but the administrator has to correct the original. */
static void
fail_with_real_path(struct plan *p, const char *why)
{
    TEXT *copies = text_format("%s/", p->scratch);
    const char *at = strstr(why, copies);

    plan_fail(p, "%s/etc/lvm: %.*s%s", p->root,
              (int)(at ? (size_t)(at - why) : strlen(why)), why,
              at ? at + strlen(copies) : "");
}

bool
lvm_edit_init(struct lvm_edit *e, struct plan *p)
{
    TEXT *why = NULL;

    *e = (struct lvm_edit){.p = p, .removed = text_format("%s", "")};
    for (int i = 0; i < LVM_EDIT_FILES; i++) {
        TEXT *path = path_of(e, i);

        if (!(e->texts[i] = plan_read(p, path)))
            return false;
        e->created[i] =
            access(path, F_OK) < 0 || text_starts(e->texts[i], CREATED);
        remove_marked(e, e->texts[i]);
        remove_patterns(e, e->texts[i]);
    }
    link_the_rest(p);
    if (evaluate(e, LVM_EDIT_MAIN, e->texts[LVM_EDIT_MAIN], &e->lvm, &why) < 0)
        fail_with_real_path(p, why);
    return !p->error;
}

void
lvm_edit_fini(struct lvm_edit *e)
{
    for (int i = 0; i < LVM_EDIT_FILES; i++)
        free(e->texts[i]);
    free(e->removed);
    lvm_fini(&e->lvm);
}

/* Keeps words at that offset of the file if the settings are then as wanted. */
static bool
try_insert(struct lvm_edit *e, int file, size_t offset, const char *words,
           const json_t *wanted)
{
    char *text = text_format("%.*s%s%s", (int)offset, e->texts[file], words,
                             e->texts[file] + offset);
    TEXT *why = NULL;
    struct lvm lvm;
    int err = evaluate(e, file, text, &lvm, &why);

    if (err == -ETIMEDOUT)
        plan_fail(e->p, "%s", why);
    if (err < 0 || !json_equal(lvm.settings, wanted)) {
        lvm_fini(&lvm);
        free(text);
        return false;
    }
    free(e->texts[file]);
    lvm_fini(&e->lvm);
    e->texts[file] = text;
    e->lvm = lvm;
    return true;
}

static bool
try_lists(struct lvm_edit *e, int file, const char *key, const char *words,
          const json_t *wanted)
{
    char *text = e->texts[file];

    for (char *at = text; (at = strstr(at, key)); at++) {
        char *after = at + strlen(key);

        after += strspn(after, " \t\r\n=");
        if (*after == '[' && !in_comment(text, at) &&
            try_insert(e, file, (size_t)(after + 1 - text), words, wanted))
            return true;
    }
    return false;
}

static bool
try_section(struct lvm_edit *e, int file, const char *key,
            const json_t *setting, const json_t *wanted)
{
    TEXT *value = text_need(json_dumps(setting, JSON_ENCODE_ANY));
    TEXT *line = text_format("\ndevices { %s = %s }" MARK "\n", key, value);

    return try_insert(e, file, strlen(e->texts[file]), line, wanted);
}

/* LVM warns in every command about a key that one file sets twice. */
static bool
try_local(struct lvm_edit *e, const char *key, const json_t *setting,
          const json_t *wanted)
{
    TEXT *assignment = text_format("(^|\n)[^#\n]*\\<%s", key);

    return !text_matches(assignment, e->texts[LVM_EDIT_LOCAL]) &&
           try_section(e, LVM_EDIT_LOCAL, key, setting, wanted);
}

bool
lvm_edit_prepend(struct lvm_edit *e, const char *key, const json_t *patterns)
{
    json_auto_t *wanted = text_need(json_deep_copy(e->lvm.settings));
    json_auto_t *list = text_need(json_deep_copy(patterns));
    json_auto_t *old = lvm_filter(&e->lvm, key);
    TEXT *words = text_need(json_dumps(patterns, JSON_EMBED));
    TEXT *first = text_format(" %s,", words);
    bool done;

    json_array_extend(list, old);
    json_object_set(wanted, key, list);
    /* LVM joins the two files' filter, but not their global_filter. */
    if (strcmp(key, "filter") == 0 && try_local(e, key, patterns, wanted))
        return true;
    if (json_object_get(e->lvm.settings, key))
        done = try_lists(e, LVM_EDIT_LOCAL, key, first, wanted) ||
               try_lists(e, LVM_EDIT_MAIN, key, first, wanted);
    else
        done = try_section(e, LVM_EDIT_MAIN, key, patterns, wanted);
    return done || plan_fail(e->p,
                             "cannot extend LVM's %s: make it a list in "
                             "brackets that begins with %s",
                             key, words);
}

bool
lvm_edit_set(struct lvm_edit *e, const char *key, const char *value)
{
    json_auto_t *wanted = text_need(json_deep_copy(e->lvm.settings));

    json_object_set_new(wanted, key, json_loads(value, JSON_DECODE_ANY, NULL));
    return json_equal(wanted, e->lvm.settings) ||
           try_local(e, key, json_object_get(wanted, key), wanted) ||
           plan_fail(e->p, "set %s = %s in /etc/lvm/%s first", key, value,
                     names[LVM_EDIT_LOCAL]);
}

bool
lvm_edit_plan(struct lvm_edit *e)
{
    bool changes = false;

    for (int i = 0; i < LVM_EDIT_FILES; i++) {
        TEXT *path = path_of(e, i);
        TEXT *text = e->created[i] && !*e->texts[i]
                         ? NULL
                         : text_format("%s%s", e->created[i] ? CREATED : "",
                                       e->texts[i]);

        changes |= plan_file(e->p, path, text);
    }
    return changes;
}
