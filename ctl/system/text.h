/* SPDX-License-Identifier: BSD-3-Clause */
/* Strings, lists of strings and small files, for commands that run once.
 *
 * These functions exit with status 2 when memory runs out, so no daemon may use
 * them.  detourctl has jansson do the same.  A list is a JSON array of strings;
 * NULL is an empty list. */
#ifndef DETOUR_CTL_SYSTEM_TEXT_H
#define DETOUR_CTL_SYSTEM_TEXT_H

#include <jansson.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#define TEXT_FILE_MAX  (4 << 20)
#define TEXT_FORMAT(n) __attribute__((format(printf, n, (n) + 1)))

static inline void
text_free(void *variable)
{
    free(*(void **)variable);
}

/* FREED - declares a pointer that is freed at the end of its block. */
#define FREED __attribute__((cleanup(text_free)))
#define TEXT  FREED char

/* TEXT_EACH - a loop over a list, with item as a const char *. */
#define TEXT_EACH(item, list)                                                  \
    for (size_t item##_i = 0; item##_i < json_array_size(list); item##_i++)    \
        for (const char *(item) = text_at(list, item##_i); item; (item) = NULL)

static inline const char *
text_at(const json_t *list, size_t i)
{
    return json_string_value(json_array_get(list, i));
}

static inline bool
text_starts(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

static inline bool
text_ends(const char *text, const char *suffix)
{
    size_t len = strlen(text), tail = strlen(suffix);

    return len >= tail && strcmp(text + len - tail, suffix) == 0;
}

/* text_need - memory, unless it is NULL. */
void *text_need(void *memory);

/* text_array - n elements and one more, all zero; the caller frees them. */
void *text_array(size_t n, size_t size);

/* text_format - a new string, which the caller frees. */
char *text_format(const char *fmt, ...) TEXT_FORMAT(1);

/* text_append - extend *text, which may be NULL. */
void text_append(char **text, const char *fmt, ...) TEXT_FORMAT(2);

/* text_read - the contents of the file with that path; the caller frees them.
 *
 * errors:  NULL and errno; EFBIG above TEXT_FILE_MAX; EILSEQ with a NUL in it
 */
char *text_read(const char *fmt, ...) TEXT_FORMAT(1);

/* text_line - the first line of a file without trailing blanks, or "". */
char *text_line(const char *fmt, ...) TEXT_FORMAT(1);

/* text_glob - the sorted paths below root that match a pattern, which may have
 * braces.  root is taken literally and is not part of the results. */
json_t *text_glob(const char *root, const char *fmt, ...) TEXT_FORMAT(2);

/* text_take_failure - text_read, text_line and text_glob have the same result
 * for what is missing and what is unreadable.  This tells the two apart.
 *
 * returns: a new message about the first unreadable path since the last call;
 *          NULL if there was none */
char *text_take_failure(void);

/* text_remove_folder - remove a directory and the files in it. */
void text_remove_folder(const char *path);

/* text_exists - does any path below root match that pattern? */
bool text_exists(const char *root, const char *pattern);

/* text_matches - does an extended regular expression match?  An invalid one
 * does not. */
bool text_matches(const char *regex, const char *text);

/* text_has, text_add - a list as a set. */
bool text_has(const json_t *list, const char *text);
void text_add(json_t *list, const char *fmt, ...) TEXT_FORMAT(2);

/* text_join - "a, b, c"; beyond most items "a, b and 3 more". */
char *text_join(const json_t *list, size_t most);

#endif
