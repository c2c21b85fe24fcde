/* SPDX-License-Identifier: BSD-3-Clause */
/* Writes HTML in which foreign text stays text. */
#ifndef DETOUR_HEALTH_MARKUP_H
#define DETOUR_HEALTH_MARKUP_H

#include <jansson.h>
#include <stdio.h>

/* markup_text - s, as it may stand between tags and in a quoted attribute.
 * An absurdly long text is cut off. */
void markup_text(FILE *f, const char *s);

/* markup - format as it is, and such text for each %s.  It knows no other
 * conversion. */
void markup(FILE *f, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* markup_level - the class for o's "status": pass, warn, fail or unknown. */
const char *markup_level(const json_t *o);

/* markup_sign - a symbol for that class, so that colour is not the only sign. */
const char *markup_sign(const char *class);

/* markup_mark - words as a label of that class. */
void markup_mark(FILE *f, const char *class, const char *words);

#endif
