/* SPDX-License-Identifier: BSD-3-Clause */
/* Looking into JSON that somebody else wrote: whatever it is, there is an
 * answer. */
#ifndef DETOUR_HEALTH_FIELDS_H
#define DETOUR_HEALTH_FIELDS_H

#include <jansson.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

/* JSON_EACH - json_array_foreach that declares its variables: item, and its
 * index item_i. */
#define JSON_EACH(item, array)                                                 \
    for (size_t item##_i = 0, item##_once = 1; item##_once; item##_once = 0)   \
        for (json_t * (item); ((item) = json_array_get(array, item##_i));      \
             item##_i++)

/* field_text - a field's text; "" when it is none. */
static inline const char *
field_text(const json_t *o, const char *key)
{
    const char *text = json_string_value(json_object_get(o, key));

    return text ? text : "";
}

/* field_number - a field's number; otherwise when it is none. */
static inline double
field_number(const json_t *o, const char *key, double otherwise)
{
    const json_t *v = json_object_get(o, key);

    return json_is_number(v) ? json_number_value(v) : otherwise;
}

/* field_is - is the field this text? */
static inline bool
field_is(const json_t *o, const char *key, const char *text)
{
    return strcmp(field_text(o, key), text) == 0;
}

/* field_true - is the field true? */
static inline bool
field_true(const json_t *o, const char *key)
{
    return json_is_true(json_object_get(o, key));
}

/* field_has - is there such a field, and not null? */
static inline bool
field_has(const json_t *o, const char *key)
{
    const json_t *v = json_object_get(o, key);

    return v && !json_is_null(v);
}

/* field_value - a new reference to a field, or NULL. */
static inline json_t *
field_value(const json_t *o, const char *key)
{
    return json_incref(json_object_get(o, key));
}

/* field_find - the first of an array whose field is this text, or NULL. */
json_t *field_find(const json_t *array, const char *key, const char *text);

/* field_count - how many of an array have this text in the field. */
size_t field_count(const json_t *array, const char *key, const char *text);

/* field_sum - the sum of a field over an array. */
double field_sum(const json_t *array, const char *key);

/* field_list - the array under key, which is added if it is missing; NULL
 * without memory. */
json_t *field_list(json_t *o, const char *key);

/* field_append - append element, which is taken.  If it is NULL or memory runs
 * out, *array is released and becomes NULL: no list has a gap. */
void field_append(json_t **array, json_t *element);

/* field_join - append an array of names to the text in to: "h2, h3". */
void field_join(char *to, size_t room, const json_t *names);

/* field_is_time - is it a number of seconds?  Their names end in "_s". */
static inline bool
field_is_time(const json_t *o, const char *key)
{
    size_t len = strlen(key);

    return json_is_number(json_object_get(o, key)) && len > 2 &&
           strcmp(key + len - 2, "_s") == 0;
}

enum field_spacing {
    FIELD_COMPACT, /* "0.4s", "3m05s", "2h05m" */
    FIELD_SPACED,  /* "0.4 s", "3 min 05 s", "2 h 05 min" */
};

/* field_span - print a duration, rounded; "-" if it is negative or absurd. */
void field_span(FILE *f, double seconds, enum field_spacing spacing);

/* field_fill - text, with what put writes of a field for its name in braces:
 * "{pid} on {host}". */
void field_fill(FILE *f, const json_t *o, const char *text,
                void (*put)(FILE *f, const json_t *o, const char *key));

/* field_print - like snprintf, but what has no room never leaves half a
 * character: JSON takes no text that is not UTF-8. */
void field_print(char *to, size_t room, const char *fmt, ...)
    __attribute__((format(printf, 3, 4)));

#endif
