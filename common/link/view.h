/* SPDX-License-Identifier: BSD-3-Clause */
/* What one host believes about a LUN, where hosts can differ.  Linux reads these
 * properties when it finds a disk, and then answers some requests by itself. */
#ifndef DETOUR_VIEW_H
#define DETOUR_VIEW_H

#include <stdbool.h>

enum view_cache {
    VIEW_CACHE_UNKNOWN,
    VIEW_CACHE_NONE,
    VIEW_CACHE_VOLATILE,
};

/* How a flush gets to the array. */
enum view_flush {
    VIEW_FLUSH_UNKNOWN, /* no disk has been seen */
    VIEW_FLUSH_NATIVE,  /* like any other request */
    VIEW_FLUSH_DIRECT,  /* Linux discards it, but detour can send the command */
    VIEW_FLUSH_NEVER,   /* Linux discards it, and detour cannot send it */
};

enum view_access {
    VIEW_ACCESS_UNKNOWN, /* also with readonly in detour.conf */
    VIEW_ACCESS_WRITABLE,
    VIEW_ACCESS_PROTECTED,
};

struct lun_view {
    enum view_access access;
    enum view_cache cache;
    enum view_flush flush;
    /* The multipath device builds larger requests than its disks take.  Linux
     * fails each path that gets one. */
    bool oversized;
};

/* view_access_name, view_cache_name, view_flush_name - the word for peers and for
 * JSON; "" if the value is unknown. */
static inline const char *
view_access_name(enum view_access access)
{
    static const char *const names[] = {"", "writable", "protected"};

    return names[access];
}

static inline const char *
view_cache_name(enum view_cache cache)
{
    static const char *const names[] = {"", "none", "volatile"};

    return names[cache];
}

static inline const char *
view_flush_name(enum view_flush flush)
{
    static const char *const names[] = {"", "native", "direct", "never"};

    return names[flush];
}

#endif
