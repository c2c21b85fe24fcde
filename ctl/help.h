/* SPDX-License-Identifier: BSD-3-Clause */
/* The text of detourctl --help. */
#ifndef DETOUR_CTL_HELP_H
#define DETOUR_CTL_HELP_H

/* help_all - print all commands, by task, and all options. */
void help_all(void);

/* help_command - print a command's usage and example, and the heading for its
 * options. */
void help_command(const char *name);

/* help_option - print the line of the option with this long name. */
void help_option(const char *name);

#endif
