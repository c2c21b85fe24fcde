/* SPDX-License-Identifier: BSD-3-Clause */
/* A configuration file as lines of UTF-8, however it was saved. */
#include "common/config/config_text.h"

#include <errno.h>
#include <iconv.h>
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

/* returns: the name of its byte order for iconv, or nullptr if it is not UTF-16.
 * Without a mark the first character tells, which is ASCII in every valid file. */
static const char *
utf16_encoding(const uint8_t *b, size_t len)
{
    if (len < 2)
        return nullptr;
    if ((b[0] == 0xFE && b[1] == 0xFF) || (b[0] == 0 && b[1] != 0))
        return "UTF-16BE";
    if ((b[0] == 0xFF && b[1] == 0xFE) || (b[0] != 0 && b[1] == 0))
        return "UTF-16LE";
    return nullptr;
}

/* returns: the length of to, which has room for GROWTH(len); or -errno */
static int
to_utf8(const char *encoding, char *from, size_t len, char *to)
{
    iconv_t converter = iconv_open("UTF-8", encoding);
    size_t room = GROWTH(len);
    char *end = to;
    size_t converted;

    if (converter == (iconv_t)-1)
        return -errno;
    converted = iconv(converter, &from, &len, &end, &room);
    iconv_close(converter);
    return converted == (size_t)-1 ? -EILSEQ : (int)(end - to);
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
    const char *encoding = r == 0 ? utf16_encoding(bytes, *len) : nullptr;

    *text = NULL;
    if (encoding) {
        char *wide = calloc(1, GROWTH(*len) + 1);

        r = wide ? to_utf8(encoding, (char *)bytes, *len, wide) : -ENOMEM;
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
