/* SPDX-License-Identifier: BSD-3-Clause */
/* Extracts a peer's reason for refusing an option from libnbd's error text.
 *
 * The text is made by handle_reply_error in generator/states-newstyle.c:
 *
 *   FUNCTION: [handshake: ]SUMMARY[ 'EXPORT'][: REASON][: STRERROR]
 *
 * Our export names are percent-encoded, so they contain no quote.
 */
#include "common/link/link_refusal.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

bool
link_refusal_in_error(const char *version)
{
    return version && strverscmp(version, "1.22") >= 0;
}

/* If text begins with word, what follows its first ": "; otherwise text. */
static const char *
skip_label(const char *text, const char *word)
{
    const char *colon = strstr(text, ": ");

    return colon && strncmp(text, word, strlen(word)) == 0 ? colon + 2 : text;
}

/* Where text ends without the ": STRERROR" that libnbd appends. */
static const char *
end_of(const char *text, int error)
{
    const char *end = text + strlen(text);
    char suffix[128];
    size_t len;

    snprintf(suffix, sizeof suffix, ": %s", strerror(error));
    len = strlen(suffix);
    if (error != 0 && strlen(text) >= len && strcmp(end - len, suffix) == 0)
        end -= len;
    return end;
}

/* libnbd writes a byte that is not printable as \xNN, where link_text has '?'.
 */
static void
copy_reason(char *to, size_t size, const char *from, const char *end)
{
    size_t n = 0;

    while (from < end && n + 1 < size) {
        bool escape = end - from >= 4 && strncmp(from, "\\x", 2) == 0 &&
                      isxdigit((unsigned char)from[2]) &&
                      isxdigit((unsigned char)from[3]);

        to[n++] = (char)(escape ? '?' : *from);
        from += escape ? 4 : 1;
    }
    to[n] = '\0';
}

void
link_refusal(char *to, size_t size, const char *text, int error)
{
    const char *from = skip_label(skip_label(text, "nbd_"), "handshake: ");
    const char *end = end_of(from, error);
    const char *at = from + strcspn(from, ":'");
    const char *quote = *at == '\'' ? strchr(at + 1, '\'') : NULL;
    const char *reason = strstr(quote ? quote : at, ": ");

    if (reason && reason < end)
        copy_reason(to, size, reason + 2, end);
    else if (quote)
        snprintf(to, size, "the peer does not offer this LUN");
    else
        snprintf(to, size, "%.*s", (int)(end - from), from);
}
