/* SPDX-License-Identifier: BSD-3-Clause */
/* The configuration file as text: sections, keys, values and their lines.
 * What they mean is for config_read.c. */
#ifndef DETOUR_CONFIG_FILE_H
#define DETOUR_CONFIG_FILE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>

struct config_entry {
    const char *key;     /* in lower case, '_' for '-' */
    char *value;         /* never empty */
    const char *comment; /* what followed it in its line, or "" */
    unsigned line;
};

struct config_section {
    const char *kind; /* "lun" of [lun vm1] */
    const char *name; /* "vm1", or "" */
    unsigned line;
    struct config_entry *entries;
    size_t nentries;
};

struct config_file {
    const char *path;
    FILE *errors; /* where mistakes are told; or NULL */
    bool flat;    /* it has no [SECTION] lines: all keys are in sections[0] */
    unsigned mistakes;
    int error;  /* -errno that made it impossible to go on, or 0 */
    char *text; /* holds the strings of all sections and entries */
    struct config_section *sections;
    size_t nsections;
};

/* config_file_read - read all of the file at f->path into f.
 *
 * f holds path, errors and flat, and is zero otherwise.  What is no section, no
 * comment and no "key = value" is a mistake and is left out.  A value may stand
 * in quotes; one that ends in a comma goes on in the next line, if that is
 * indented.
 *
 * errors:  as config_text_load; -EINVAL after so many mistakes that the rest is
 *          not looked at; fewer are only counted
 * owns:    f is ended with config_file_fini in any case
 */
int config_file_read(struct config_file *f);

/* config_file_fini - free what config_file_read has stored; path and errors
 * are the caller's. */
void config_file_fini(struct config_file *f);

/* config_file_mistake - tell one and count it; line 0: the whole file.
 *
 * After 20 of them f->error is set, and no more is told.
 *
 * A secret can be pasted anywhere, so a message must not quote the file: no
 * value, comment, section name, or unknown key or kind.  Name a line instead. */
void config_file_mistake(struct config_file *f, unsigned line, const char *fmt,
                         ...) __attribute__((format(printf, 3, 4)));

/* config_file_warning - the same for what is taken all the same. */
void config_file_warning(struct config_file *f, unsigned line, const char *fmt,
                         ...) __attribute__((format(printf, 3, 4)));

/* config_file_unquote - text without the quotes around all of it, if any.
 *
 * Changes text in place, and answers a part of it. */
char *config_file_unquote(char *text);

/* config_file_line - where s sets key; where s begins if it does not. */
unsigned config_file_line(const struct config_section *s, const char *key);

#endif
