/* SPDX-License-Identifier: BSD-3-Clause */
/* Lists of LUN, host and process names in messages that cover many of them. */
#include "health/judge/names.h"

#include <ctype.h>
#include <stdbool.h>
#include <stdlib.h>

#include "health/judge/fields.h"

#define DIGITS    "0123456789"
#define ITEMS_MAX 6  /* names or ranges in one list */
#define RANGE_MIN 3  /* fewer names are listed */
#define RANGES_MAX 8  /* durations in one message; limits the work */
#define TAIL_ROOM 32 /* for " and N more" */

static const char *
name_at(const json_t *names, size_t i)
{
    const char *name = json_string_value(json_array_get(names, i));

    return name ? name : "";
}

/* From the end, since names mostly arrive in order. */
int
names_add(json_t *names, const char *name)
{
    size_t i = json_array_size(names);
    int order = 1;

    while (i > 0 && (order = strverscmp(name_at(names, i - 1), name)) > 0)
        i--;
    if (order == 0)
        return 0;
    return json_array_insert_new(names, i, json_string(name));
}

/* Do a and b differ only in one number, which is 1 higher in b? */
static bool
follows(const char *a, const char *b)
{
    char *rest_a, *rest_b;
    size_t i = 0;

    while (a[i] && a[i] == b[i])
        i++;
    while (i > 0 && isdigit((unsigned char)a[i - 1]))
        i--;
    return isdigit((unsigned char)a[i]) && isdigit((unsigned char)b[i]) &&
           strtoull(a + i, &rest_a, 10) + 1 == strtoull(b + i, &rest_b, 10) &&
           strcmp(rest_a, rest_b) == 0;
}

/* The index of the last name of the item that begins at first. */
static size_t
item_end(const json_t *names, size_t first)
{
    size_t last = first;

    while (last + 1 < json_array_size(names) &&
           follows(name_at(names, last), name_at(names, last + 1)))
        last++;
    return last - first + 1 >= RANGE_MIN ? last : first;
}

const char *
names_print(const json_t *names, char *text)
{
    size_t n = json_array_size(names), i = 0, used = 0;
    char item[NAMES_TEXT_MAX - TAIL_ROOM];

    text[0] = '\0';
    for (unsigned items = 0; i < n && items < ITEMS_MAX; items++) {
        size_t last = item_end(names, i);

        field_print(item, sizeof item, "%s%s%s%s",
                    i == 0         ? ""
                    : last + 1 < n ? ", "
                                   : " and ",
                    name_at(names, i), last > i ? " to " : "",
                    last > i ? name_at(names, last) : "");
        if (used + strlen(item) >= sizeof item)
            break;
        used = (size_t)(stpcpy(text + used, item) - text);
        i = last + 1;
    }
    if (i < n)
        snprintf(text + used, TAIL_ROOM, " and %zu more", n - i);
    return text;
}

const char *
names_count(const json_t *names, const char *plural, char *text)
{
    if (json_array_size(names) == 1)
        field_print(text, NAMES_TEXT_MAX, "%s", name_at(names, 0));
    else
        field_print(text, NAMES_TEXT_MAX, "%zu %s", json_array_size(names),
                    plural);
    return text;
}

void
names_mask(const char *message, const char *name, const char *mask, char *to,
           size_t room)
{
    const char *rest = message, *at = message;
    size_t len = strlen(name), used = 0;

    while (len > 0 && (at = strstr(at, name))) {
        if ((at > message && isalnum((unsigned char)at[-1])) ||
            isalnum((unsigned char)at[len])) {
            at++;
            continue;
        }
        field_print(to + used, room - used, "%.*s%s", (int)(at - rest), rest,
                    mask);
        used += strlen(to + used);
        rest = at += len;
    }
    field_print(to + used, room - used, "%s", rest);
}

/* The length of the number at text if a unit of time follows it, or 0. */
static size_t
duration_length(const char *text)
{
    static const char *const units[] = {" s", " ms", " us", " min"};
    size_t len = isdigit((unsigned char)*text) ? strspn(text, DIGITS ".") : 0;

    for (size_t i = 0; len > 0 && i < sizeof units / sizeof units[0]; i++)
        if (strncmp(text + len, units[i], strlen(units[i])) == 0 &&
            !isalnum((unsigned char)text[len + strlen(units[i])]))
            return len;
    return 0;
}

void
names_advise(const char *advice, const char *name, char *to, size_t room)
{
    names_mask(advice, name, "", to, room);
    field_print(
        to, room, "%s%s", advice,
        strcmp(to, advice) != 0 && strlen(advice) < room ? NAMES_LIKEWISE : "");
}

void
names_key(const char *message, const char *name, char *to, size_t room)
{
    const char *from = to;

    names_mask(message, name, "*", to, room);
    while (*(from += duration_length(from)))
        *to++ = *from++;
    *to = '\0';
}

/* The duration that has n others before it, or the end of text. */
static const char *
nth_duration(const char *text, size_t n)
{
    while (*text) {
        size_t len = duration_length(text);

        if (len > 0 && n-- == 0)
            break;
        text += len > 0 ? len : 1;
    }
    return text;
}

static void
append(char *to, size_t room, const char *text, size_t len)
{
    size_t used = strlen(to);

    field_print(to + used, room - used, "%.*s", (int)len, text);
}

static void
append_range(char *to, size_t room, const json_t *messages, size_t n)
{
    const char *least = nth_duration(name_at(messages, 0), n), *most = least;

    for (size_t i = 1; i < json_array_size(messages); i++) {
        const char *one = nth_duration(name_at(messages, i), n);

        if (*one && strtod(one, nullptr) < strtod(least, nullptr))
            least = one;
        if (*one && strtod(one, nullptr) > strtod(most, nullptr))
            most = one;
    }
    append(to, room, least, duration_length(least));
    if (most == least)
        return;
    append(to, room, " to ", strlen(" to "));
    append(to, room, most, duration_length(most));
}

void
names_ranges(const json_t *messages, char *to, size_t room)
{
    const char *rest = name_at(messages, 0);

    to[0] = '\0';
    for (size_t n = 0; *rest; n++) {
        const char *duration = nth_duration(rest, 0);

        append(to, room, rest, (size_t)(duration - rest));
        if (*duration && n < RANGES_MAX)
            append_range(to, room, messages, n);
        else if (*duration)
            append(to, room, "?", 1);
        rest = duration + duration_length(duration);
    }
}

void
names_this_host(const char *message, const char *name, char *to, size_t room)
{
    char host[NAMES_TEXT_MAX] = "each host";

    if (name)
        field_print(host, sizeof host, "host %s", name);
    names_mask(message, "this host", host, to, room);
}
