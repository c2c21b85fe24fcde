/* SPDX-License-Identifier: BSD-3-Clause */
/* Selects seeds by what they draw.  Drawing costs far less than running. */
#ifndef DETOUR_TESTS_SIM_MATCH_H
#define DETOUR_TESTS_SIM_MATCH_H

#include <stdbool.h>

/* match_require - add extended regular expressions, separated by spaces.
 *
 * returns: false if one is invalid, or there are too many */
bool match_require(const char *patterns);

/* match_holds - does each of them match one of the present settings or faults,
 * from its start? */
bool match_holds(void);

#endif
