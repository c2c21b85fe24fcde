/* SPDX-License-Identifier: BSD-3-Clause */
/* Strings, lists of strings and small files, for commands that run once. */
#include "ctl/system/text.h"

#include <ctype.h>
#include <errno.h>
#include <glob.h>
#include <regex.h>
#include <stdarg.h>
#include <stdio.h>
#include <unistd.h>

void *
text_need(void *memory)
{
    if (!memory) {
        fputs("detourctl: out of memory\n", stderr);
        exit(2);
    }
    return memory;
}

void *
text_array(size_t n, size_t size)
{
    return text_need(calloc(n + 1, size));
}

/* Formats the arguments that follow fmt into the new string to. */
#define FORMAT(to, fmt)                                                        \
    do {                                                                       \
        va_list ap;                                                            \
                                                                               \
        va_start(ap, fmt);                                                     \
        if (vasprintf(&(to), fmt, ap) < 0)                                     \
            text_need(NULL);                                                   \
        va_end(ap);                                                            \
    } while (0)

char *
text_format(const char *fmt, ...)
{
    char *text;

    FORMAT(text, fmt);
    return text;
}

void
text_append(char **text, const char *fmt, ...)
{
    char *old = *text, *more;

    FORMAT(more, fmt);
    *text = text_format("%s%s", old ? old : "", more);
    free(more);
    free(old);
}

static char *failure; /* for text_take_failure */

/* Files of the kernel have many ways to say that their object has gone.
 * returns: 0, with which glob goes on */
static int
note_failure(const char *path, int error)
{
    bool of_kernel = strstr(path, "/sys/") || strstr(path, "/proc/");
    bool exhausted = error == ENOMEM || error == EMFILE || error == ENFILE;

    if (!failure && error && error != ENOENT && error != ENOTDIR &&
        (exhausted || !of_kernel))
        failure = text_format("cannot read %s: %s", path, strerror(error));
    errno = error;
    return 0;
}

char *
text_take_failure(void)
{
    char *taken = failure;

    failure = NULL;
    return taken;
}

/* In small pieces: /proc/sys refuses a read of 4 MiB. */
static char *
read_file(const char *path)
{
    FILE *f = fopen(path, "re");
    TEXT *text = NULL;
    size_t room = 0;
    ssize_t len;
    int err;

    if (!f) {
        note_failure(path, errno);
        return NULL;
    }
    len = getdelim(&text, &room, '\0', f);
    err = ferror(f)             ? errno
          : len > TEXT_FILE_MAX ? EFBIG
          : feof(f)             ? 0
                                : EILSEQ;
    fclose(f);
    note_failure(path, err);
    /* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): TEXT frees it */
    return err ? NULL : text_format("%s", len < 0 ? "" : text);
}

char *
text_read(const char *fmt, ...)
{
    TEXT *path = NULL;

    FORMAT(path, fmt);
    return read_file(path); /* free keeps errno: POSIX.1-2024, glibc 2.33 */
}

char *
text_line(const char *fmt, ...)
{
    char *path, *text;
    size_t len;

    FORMAT(path, fmt);
    text = read_file(path);
    free(path);
    if (!text)
        return text_need(strdup(""));
    len = strcspn(text, "\n");
    while (len > 0 && isspace((unsigned char)text[len - 1]))
        len--;
    text[len] = '\0';
    return text;
}

json_t *
text_glob(const char *root, const char *fmt, ...)
{
    json_t *list = json_array();
    char *pattern = NULL, *below;
    glob_t found;

    FORMAT(below, fmt);
    for (const char *c = root; *c; c++)
        text_append(&pattern, "%s%c", strchr("*?[{\\", *c) ? "\\" : "", *c);
    text_append(&pattern, "%s", below);
    if (glob(pattern, GLOB_BRACE, note_failure, &found) == 0) {
        for (size_t i = 0; i < found.gl_pathc; i++)
            json_array_append_new(
                list, json_string_nocheck(found.gl_pathv[i] + strlen(root)));
        globfree(&found);
    }
    free(pattern);
    free(below);
    return list;
}

void
text_remove_folder(const char *path)
{
    json_auto_t *files = text_glob(path, "/{,.}*");

    TEXT_EACH(file, files) {
        TEXT *whole = text_format("%s%s", path, file);

        unlink(whole);
    }
    rmdir(path);
}

bool
text_exists(const char *root, const char *pattern)
{
    json_auto_t *found = text_glob(root, "%s", pattern);

    return json_array_size(found) > 0;
}

bool
text_matches(const char *regex, const char *text)
{
    bool matches;
    regex_t r;

    if (regcomp(&r, regex, REG_EXTENDED | REG_NOSUB) != 0)
        return false;
    matches = regexec(&r, text, 0, NULL, 0) == 0;
    regfree(&r);
    return matches;
}

bool
text_has(const json_t *list, const char *text)
{
    TEXT_EACH(item, list)
        if (strcmp(item, text) == 0)
            return true;
    return false;
}

void
text_add(json_t *list, const char *fmt, ...)
{
    char *text;

    FORMAT(text, fmt);
    if (!text_has(list, text) &&
        json_array_append_new(list, json_string_nocheck(text)) < 0)
        text_need(NULL);
    free(text);
}

char *
text_join(const json_t *list, size_t most)
{
    size_t n = json_array_size(list);
    char *text = text_need(strdup(""));

    for (size_t i = 0; i < n && i < most; i++)
        text_append(&text, "%s%s", i ? ", " : "", text_at(list, i));
    if (n > most)
        text_append(&text, " and %zu more", n - most);
    return text;
}
