/* SPDX-License-Identifier: BSD-3-Clause */
/* The LUN as a block device of this host's, by the kernel's ublk driver: its
 * requests come to threads here, which carry them out (loop.h), many with
 * one system call.
 *
 * detour-device makes the device, and asks for this.  One for the process.  The
 * driver lets requests wait while nobody serves them, and sends those that were
 * not answered again to whoever does next. */
#ifndef DETOUR_PLUGIN_UBLK_H
#define DETOUR_PLUGIN_UBLK_H

#include <stdbool.h>

#include "common/linux/ublk.h"
#include "plugin/io/request.h"

struct ublk_device {
    unsigned number; /* of /dev/ublkcN */
    unsigned depth;  /* requests at a time */
    unsigned max_io; /* bytes */
    bool through;    /* it has the mark of plugin/front/through.h */
};

/* ublk_parse - an export's name: false: it asks for no device. */
bool ublk_parse(const char *name, struct ublk_device *d);

/* ublk_count_threads - how many threads serve d on a host with this kernel release
 * and this many processors.  wanted: the key ublk_threads; 0 follows the host. */
unsigned ublk_count_threads(const struct ublk_device *d, unsigned wanted,
                            const char *release, unsigned processors);

/* ublk_serve - serve d; 0, too, if it is served here already.
 *
 * With a depth of 0: serve it no more; what is not answered is dropped here.
 * threads is the key ublk_threads.
 *
 * errors:  -EBUSY another one is served here, or whoever served d before has
 * not let go of it; others, as the kernel tells them */
int ublk_serve(const struct ublk_device *d, unsigned threads);

/* ublk_seal - before the process exits: wait for a ublk_serve that is taking a
 * device.  Later attempts fail with -ESHUTDOWN. */
void ublk_seal(void);

/* ublk_end - serve nothing any more; the router is closed. */
void ublk_end(void);

#endif
