/* SPDX-License-Identifier: BSD-3-Clause */
/* Writes JSON's brackets and plain ASCII, and leaves the rest to jansson.
 *
 * jansson enters each array and object in a hash table to find cycles, and
 * decodes each character.  On a quiet host that was the largest single cost. */
#include "common/control/compact.h"

#include <stdbool.h>
#include <stdio.h>
#include <stdio_ext.h>
#include <stdlib.h>
#include <string.h>

static bool put_value(FILE *f, json_t *value);

static bool
put_char(FILE *f, char c)
{
    return putc_unlocked(c, f) != EOF;
}

static bool
put_string(FILE *f, const char *text, size_t len)
{
    for (size_t i = 0; i < len; i++) {
        char c = text[i];

        if (c < ' ' || c > '~' || c == '"' || c == '\\') {
            json_auto_t *string = json_stringn(text, len);

            return json_dumpf(string, f, COMPACT_FLAGS) == 0;
        }
    }
    return put_char(f, '"') && fwrite(text, 1, len, f) == len &&
           put_char(f, '"');
}

static bool
put_array(FILE *f, json_t *array)
{
    bool ok = put_char(f, '[');

    for (size_t i = 0; ok && i < json_array_size(array); i++)
        ok = (i == 0 || put_char(f, ',')) &&
             put_value(f, json_array_get(array, i));
    return ok && put_char(f, ']');
}

static bool
put_object(FILE *f, json_t *object)
{
    void *first = json_object_iter(object);
    bool ok = put_char(f, '{');

    for (void *i = first; ok && i; i = json_object_iter_next(object, i)) {
        const char *key = json_object_iter_key(i);

        ok = (i == first || put_char(f, ',')) &&
             put_string(f, key, strlen(key)) && put_char(f, ':') &&
             put_value(f, json_object_iter_value(i));
    }
    return ok && put_char(f, '}');
}

static bool
put_value(FILE *f, json_t *value)
{
    if (json_is_object(value))
        return put_object(f, value);
    if (json_is_array(value))
        return put_array(f, value);
    if (json_is_string(value))
        return put_string(f, json_string_value(value),
                          json_string_length(value));
    if (json_is_integer(value))
        return fprintf(f, "%" JSON_INTEGER_FORMAT, json_integer_value(value)) >
               0;
    return json_dumpf(value, f, COMPACT_FLAGS) == 0;
}

char *
compact_json(const json_t *value)
{
    char *text = NULL;
    size_t len;
    FILE *f = open_memstream(&text, &len);
    bool ok;

    if (!f)
        return NULL;
    __fsetlocking(f, FSETLOCKING_BYCALLER);
    ok = put_value(f, (json_t *)value);
    if (fclose(f) == 0 && ok)
        return text;
    free(text);
    return NULL;
}
