/* SPDX-License-Identifier: BSD-3-Clause */
/* Text that is cut where UTF-8 may be cut. */
#include "health/judge/fields.h"

#include <stdarg.h>
#include <stdio.h>

void
field_print(char *to, size_t room, const char *fmt, ...)
{
    va_list ap;
    size_t n;
    int len;

    va_start(ap, fmt);
    len = vsnprintf(to, room, fmt, ap);
    va_end(ap);
    if (len < 0)
        to[0] = '\0';
    if (len < 0 || (size_t)len < room)
        return;
    /* back over what may be the beginning of a character */
    n = room - 1;
    while (n > 0 && (to[n - 1] & 0xc0) == 0x80)
        n--;
    if (n > 0 && (to[n - 1] & 0x80))
        n--;
    to[n] = '\0';
}

json_t *
field_find(const json_t *array, const char *key, const char *text)
{
    JSON_EACH(o, array)
        if (field_is(o, key, text))
            return o;
    return NULL;
}

size_t
field_count(const json_t *array, const char *key, const char *text)
{
    size_t n = 0;

    JSON_EACH(o, array)
        n += field_is(o, key, text);
    return n;
}

double
field_sum(const json_t *array, const char *key)
{
    double sum = 0;

    JSON_EACH(o, array)
        sum += field_number(o, key, 0);
    return sum;
}

json_t *
field_list(json_t *o, const char *key)
{
    if (!json_object_get(o, key))
        json_object_set_new_nocheck(o, key, json_array());
    return json_object_get(o, key);
}

void
field_append(json_t **array, json_t *element)
{
    if (json_array_append_new(*array, element) < 0) {
        json_decref(*array);
        *array = NULL;
    }
}

void
field_join(char *to, size_t room, const json_t *names)
{
    JSON_EACH(name, names)
        field_print(to + strlen(to), room - strlen(to), "%s%s",
                    name_i ? ", " : "",
                    json_is_string(name) ? json_string_value(name) : "?");
}

void
field_fill(FILE *f, const json_t *o, const char *text,
           void (*put)(FILE *f, const json_t *o, const char *key))
{
    for (const char *name; (name = strchr(text, '{')); text++) {
        char key[32];

        fprintf(f, "%.*s", (int)(name - text), text);
        text = strchr(name, '}');
        snprintf(key, sizeof key, "%.*s", (int)(text - name) - 1, name + 1);
        put(f, o, key);
    }
    fprintf(f, "%s", text);
}

void
field_span(FILE *f, double seconds, enum field_spacing spacing)
{
    bool compact = spacing == FIELD_COMPACT;
    bool valid = seconds >= 0 && seconds <= 1e9;
    unsigned long n = valid ? (unsigned long)(seconds + 0.5) : 0;
    unsigned long minutes = (n + 30) / 60, hours = (n + 1800) / 3600;

    if (!valid)
        fputs("-", f);
    else if (seconds < 9.95)
        fprintf(f, compact ? "%.1fs" : "%.1f s", seconds);
    else if (n < 60)
        fprintf(f, compact ? "%lus" : "%lu s", n);
    else if (n < 3600)
        fprintf(f, compact ? "%lum%02lus" : "%lu min %02lu s", n / 60, n % 60);
    else if (minutes / 60 < 24)
        fprintf(f, compact ? "%luh%02lum" : "%lu h %02lu min", minutes / 60,
                minutes % 60);
    else
        fprintf(f, compact ? "%lud%02luh" : "%lu d %02lu h", hours / 24,
                hours % 24);
}
