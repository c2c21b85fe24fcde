/* SPDX-License-Identifier: BSD-3-Clause */
/* A connection to a plugin's NBD socket, ready for the kernel to take over. */
#ifndef DETOUR_DEVICE_SERVED_H
#define DETOUR_DEVICE_SERVED_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "common/nbd/through.h"
#include "common/topology.h"

/* Where to connect to. */
struct served_by {
    const char *path; /* a Unix socket */
    int stop;         /* ends a wait when it can be read; -1: none */
};

struct served {
    int fd; /* negotiated, and silent since; -1: none */
    struct served_by by;
    pid_t pid; /* of the process that serves this connection */
    uid_t uid;
    uint64_t size;
    uint32_t block_size;      /* bytes; the smallest request */
    struct topology topology; /* unchecked */
    bool readonly;            /* the LUN is, at present */
    bool no_cache;            /* it has none, as far as the plugin knows */
    bool through;             /* the export's name ends in THROUGH_SUFFIX */
    bool follows;   /* the connection follows growth and write protection */
    uint64_t flags; /* NBD_FLAG_* for a new device, which keeps them for good */
    char error[300]; /* why served_open failed */
};

/* served_open - connect, and ask for export; "": what is there.
 *
 * reads: wait until the server answers a read, too; its error is ours
 *
 * Takes as long as the server does, which may know the LUN's size only when it
 * has found a way to it; or until by->stop can be read.
 *
 * errors:  -EINTR it was stopped; others: s->error says what it was
 * owns:    the caller ends it with served_close; what by has must outlive that
 */
int served_open(const struct served_by *by, const char *export, bool reads,
                struct served *s);

/* served_look - ask the server of s what it offers now, on a connection that is closed
 * again.  It is as served_open, but also stops when the server closes s, because the
 * path may lead to a successor by then. */
[[nodiscard]] int served_look(const struct served *s, bool reads,
                              struct served *now);

/* served_flush - flush the LUN, on a connection of its own.  It waits for a route, or
 * for by->stop.
 *
 * errors:  -errno */
[[nodiscard]] int served_flush(const struct served_by *by);

/* served_is_alive - is the connection still open at the server's end? */
bool served_is_alive(const struct served *s);

/* served_close - let go of it; nothing if there is none.  A kernel that has it
 * goes on with it. */
void served_close(struct served *s);

#endif
