/* SPDX-License-Identifier: BSD-3-Clause */
/* gzip as an HTTP content coding, with zlib. */
#include "health/daemon/gzip.h"

#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define ZLIB_CONST
#include <zlib.h>

#define GZIP_WINDOW_BITS (15 + 16) /* 16 selects the gzip format */
#define MEMORY_LEVEL     8         /* zlib's default */

struct gzip {
    z_stream z;
    FILE *to;
    bool failed;
};

bool
gzip_is_accepted(const char *header)
{
    for (const char *at = header; at && *at; at += strcspn(at, ",")) {
        const char *weight;

        at += strspn(at, ", \t");
        if (strcspn(at, ",; \t") != 4 || strncasecmp(at, "gzip", 4) != 0)
            continue;
        weight = at + strcspn(at, ",=");
        return *weight != '=' || strtod(weight + 1, NULL) > 0;
    }
    return false;
}

static void
compress_input(struct gzip *g, int flush)
{
    unsigned char out[8192];

    do {
        size_t len;

        g->z.next_out = out;
        g->z.avail_out = sizeof out;
        g->failed |= deflate(&g->z, flush) == Z_STREAM_ERROR;
        len = sizeof out - g->z.avail_out;
        g->failed |= fwrite(out, 1, len, g->to) != len;
    } while (g->z.avail_out == 0 && !g->failed);
}

static ssize_t
gzip_write(void *cookie, const char *text, size_t len)
{
    struct gzip *g = cookie;

    g->failed |= len > UINT_MAX;
    g->z.next_in = (const unsigned char *)text;
    g->z.avail_in = (unsigned)len;
    compress_input(g, Z_NO_FLUSH);
    return g->failed ? 0 : (ssize_t)len;
}

static int
gzip_close(void *cookie)
{
    struct gzip *g = cookie;
    bool failed;

    g->z.avail_in = 0;
    compress_input(g, Z_FINISH);
    failed = g->failed;
    deflateEnd(&g->z);
    free(g);
    return failed ? EOF : 0;
}

FILE *
gzip_open(FILE *to)
{
    const cookie_io_functions_t io = {.write = gzip_write, .close = gzip_close};
    struct gzip *g = calloc(1, sizeof *g);
    FILE *f;

    if (!g || deflateInit2(&g->z, Z_BEST_SPEED, Z_DEFLATED, GZIP_WINDOW_BITS,
                           MEMORY_LEVEL, Z_DEFAULT_STRATEGY) != Z_OK) {
        free(g);
        return NULL;
    }
    g->to = to;
    f = fopencookie(g, "w", io);
    if (!f) {
        deflateEnd(&g->z);
        free(g);
    }
    return f;
}
