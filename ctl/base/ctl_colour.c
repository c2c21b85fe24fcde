/* SPDX-License-Identifier: BSD-3-Clause */
/* Colour for the words that tell good from bad, on terminals only. */
#include "ctl/base/ctl_colour.h"

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static bool wanted;

static const struct {
    unsigned code;
    const char *words[20]; /* NULL ends them */
} meanings[] = {
    {32 /* green */,
     {"good", "local", "open to peers", "pass", "ready", "registered",
      "reserved", "serving"}},
    {33 /* yellow */,
     {"closing", "degraded", "drained", "draining", "none", "note", "off",
      "opening", "pending", "redirected", "registering", "returning", "slow",
      "unregistered", "waiting", "warn", "warning"}},
    {31 /* red */,
     {"fail", "failed", "fenced", "lost", "not ready", "problem", "queueing",
      "lossy", "silent", "stalled", "unknown", "unusable"}},
};

void
ctl_colour_choose(FILE *f)
{
    const char *no = getenv("NO_COLOR"), *term = getenv("TERM");

    wanted = isatty(fileno(f)) && !(no && *no) && term && *term &&
             strcmp(term, "dumb") != 0;
}

const char *
ctl_colour(const char *word)
{
    static char text[32];

    for (size_t i = 0; wanted && i < sizeof meanings / sizeof *meanings; i++)
        for (const char *const *w = meanings[i].words; *w; w++)
            if (strcmp(*w, word) == 0) {
                snprintf(text, sizeof text, "\033[%um%s\033[0m",
                         meanings[i].code, word);
                return text;
            }
    return word;
}
