/* SPDX-License-Identifier: BSD-3-Clause */
/* The file that holds a CHAP secret. */
#include "common/config/config_secret.h"

#include <ctype.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/config/config_text.h"

static bool
is_padded(const char *text, size_t len)
{
    return len > 0 && (isspace((unsigned char)text[0]) ||
                       isspace((unsigned char)text[len - 1]));
}

static const char *
take_secret(const char *text, size_t size, char *secret)
{
    size_t len = strcspn(text, "\n");

    if (len < size && text[len] == '\0')
        return "the secret contains a NUL character; save the file as UTF-8";
    if (len == 0)
        return "the secret is the first line, and the first line is empty";
    if (is_padded(text, len))
        return "the secret begins or ends with a space; remove the space, or "
               "put the secret in double quotes to keep it";
    if (len > 2 && text[0] == '"' && text[len - 1] == '"' &&
        is_padded(text + 1, len - 2)) {
        text++;
        len -= 2;
    }
    if (len > CONFIG_SECRET_MAX)
        return "the secret, its first line, is longer than 255 characters";
    memcpy(secret, text, len);
    secret[len] = '\0';
    return NULL;
}

const char *
config_secret_read(const char *path, char secret[CONFIG_SECRET_MAX + 1])
{
    const char *wrong;
    char *text;
    size_t len;
    int r = config_text_load(path, &text, &len);

    if (r < 0)
        return strerror(-r);
    wrong = take_secret(text, len, secret);
    explicit_bzero(text, len);
    free(text);
    return wrong;
}

const char *
config_secret_shown_path(const char *path)
{
    const char *slash = strchr(path + strspn(path, "/"), '/');
    char top[PATH_MAX];

    if (!slash)
        return "the file";
    snprintf(top, sizeof top, "%.*s/", (int)(slash - path), path);
    return access(top, F_OK) == 0 ? path : "the file";
}
