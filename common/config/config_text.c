/* SPDX-License-Identifier: BSD-3-Clause */
/* A configuration file as lines of UTF-8, however it was saved. */
#include "common/config/config_text.h"

#include <errno.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "common/config/config_last.h"
#include "common/file/guarded.h"
#include "common/file/shared.h"
#include "common/scoped.h"

/* Two bytes of UTF-16 are at most three of UTF-8. */
#define GROWTH(len) ((len) / 2 * 3)

static int
read_all(int fd, uint8_t *bytes, size_t *len)
{
    for (*len = 0; *len <= CONFIG_TEXT_MAX;) {
        ssize_t n = TEMP_FAILURE_RETRY(
            read(fd, bytes + *len, CONFIG_TEXT_MAX + 1 - *len));

        if (n <= 0)
            return n < 0 ? -errno : 0;
        *len += (size_t)n;
    }
    return -EFBIG;
}

/* ---- UTF-16 -------------------------------------------------------------- */

/* Which byte of a pair is the high one: 0 or 1; -1: it is not UTF-16.  Without
 * a mark its first character, which is ASCII in every valid file, tells. */
static int
high_byte(const uint8_t *b, size_t len)
{
    if (len < 2)
        return -1;
    if ((b[0] == 0xFE && b[1] == 0xFF) || (b[0] == 0 && b[1] != 0))
        return 0;
    if ((b[0] == 0xFF && b[1] == 0xFE) || (b[0] != 0 && b[1] == 0))
        return 1;
    return -1;
}

static size_t
put_utf8(char *to, uint32_t c)
{
    static const uint8_t lead[] = {0x00, 0xC0, 0xE0, 0xF0};
    size_t following = c < 0x80 ? 0 : c < 0x800 ? 1 : c < 0x10000 ? 2 : 3;

    for (size_t i = following; i > 0; i--, c >>= 6)
        to[i] = (char)(0x80 | (c & 0x3F));
    to[0] = (char)(lead[following] | c);
    return following + 1;
}

/* RFC 2781, 2.2.  Returns the length, or -EILSEQ. */
static int
from_utf16(const uint8_t *b, size_t len, int high, char *to)
{
    size_t n = 0;

    if (len % 2)
        return -EILSEQ;
    for (size_t i = 0; i < len; i += 2) {
        uint32_t c =
            (uint32_t)b[i + (size_t)high] << 8 | b[i + 1 - (size_t)high];

        if (c >= 0xD800 && c < 0xDC00 && i + 3 < len) {
            uint32_t low = (uint32_t)b[i + 2 + (size_t)high] << 8 |
                           b[i + 3 - (size_t)high];

            if (low < 0xDC00 || low > 0xDFFF)
                return -EILSEQ;
            c = 0x10000 + ((c - 0xD800) << 10) + (low - 0xDC00);
            i += 2;
        } else if (c >= 0xD800 && c < 0xE000) {
            return -EILSEQ;
        }
        n += put_utf8(to + n, c);
    }
    return (int)n;
}

/* ---- marks, line ends, blanks -------------------------------------------- */

static size_t
tidy(char *text, size_t len)
{
    static const char mark[] = "\xEF\xBB\xBF", no_break[] = "\xC2\xA0";
    size_t n = 0;

    for (size_t i = 0; i < len; i++) {
        /* Concatenated files have a mark at the start of later lines too. */
        if ((n == 0 || text[n - 1] == '\n') && i + 2 < len &&
            memcmp(text + i, mark, 3) == 0) {
            i += 2;
        } else if (text[i] == '\r') {
            text[n++] = '\n';
            i += i + 1 < len && text[i + 1] == '\n';
        } else if (i + 1 < len && memcmp(text + i, no_break, 2) == 0) {
            text[n++] = ' ';
            i++;
        } else {
            text[n++] = text[i];
        }
    }
    explicit_bzero(text + n, len - n + 1);
    return n;
}

int
config_text_read(int fd, char **text, size_t *len)
{
    uint8_t *bytes = malloc(CONFIG_TEXT_MAX + 2);
    int r = bytes ? read_all(fd, bytes, len) : -ENOMEM;
    int high = r == 0 ? high_byte(bytes, *len) : -1;

    *text = NULL;
    if (high >= 0) {
        char *wide = malloc(GROWTH(*len) + 1);

        r = wide ? from_utf16(bytes, *len, high, wide) : -ENOMEM;
        explicit_bzero(bytes, *len); /* it may be a secret */
        free(bytes);
        bytes = (uint8_t *)wide;
        *len = r < 0 ? 0 : (size_t)r;
    }
    if (r < 0) {
        free(bytes);
        return r;
    }
    *text = (char *)bytes;
    *len = tidy(*text, *len);
    return 0;
}

int
config_text_load(const char *path, char **text, size_t *len)
{
    SCOPED_FD fd = strcmp(basename(path), CONFIG_LAST_FILE) == 0
                       ? shared_open_trusted(path)
                       : guarded_open(path);

    *text = NULL;
    *len = 0;
    return fd < 0 ? -errno : config_text_read(fd, text, len);
}

size_t
config_text_control(const char *text)
{
    const uint8_t *c = (const uint8_t *)text;

    if (c[0] == 0xC2 && c[1] >= 0x80 && c[1] <= 0x9F)
        return 2;
    return (c[0] != 0 && c[0] < ' ' && c[0] != '\t') || c[0] == 0x7F;
}
