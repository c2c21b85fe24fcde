/* SPDX-License-Identifier: BSD-3-Clause */
/* Compares the site and the story with the patterns of match=. */
#include "tests/sim/match.h"

#include <regex.h>

#include "tests/sim/site.h"
#include "tests/sim/story.h"

static regex_t required[16];
static size_t nrequired;

bool
match_require(const char *patterns)
{
    while (*(patterns += strspn(patterns, " "))) {
        int len = (int)strcspn(patterns, " ");
        char word[200];

        if (nrequired == COUNT(required) ||
            snprintf(word, sizeof word, " (%.*s)", len, patterns) >=
                (int)sizeof word ||
            regcomp(&required[nrequired++], word, REG_EXTENDED | REG_NOSUB))
            return false;
        patterns += len;
    }
    return true;
}

bool
match_holds(void)
{
    char *text;
    size_t len, i = 0;
    FILE *f = open_memstream(&text, &len);

    if (!f)
        abort();
    site_print(f, true);
    fputc(' ', f);
    story_print(f);
    if (fclose(f) != 0)
        abort();
    while (i < nrequired && regexec(&required[i], text, 0, NULL, 0) == 0)
        i++;
    free(text);
    return i == nrequired;
}
