/* SPDX-License-Identifier: BSD-3-Clause */
/* The text of detourctl --help. */
#ifndef DETOUR_CTL_HELP_H
#define DETOUR_CTL_HELP_H

/* What the help says about one command. */
struct help {
    const char *arguments, *summary, *example;
    const char *task; /* of the group that begins here, or NULL */
};

/* These print the parts of the overview: its first lines, the line of each
 * command, and all options. */
void help_usage(void);
void help_summary(const char *name, const struct help *h);
void help_options(void);

/* help_command - print a command's usage and example, and the heading for its
 * options. */
void help_command(const char *name, const struct help *h);

/* help_option - print the line of the option with this long name. */
void help_option(const char *name);

#endif
