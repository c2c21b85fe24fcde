/* SPDX-License-Identifier: BSD-3-Clause */
/* Copies of the TLS files in memory, which change only to a usable version. */
#ifndef DETOUR_COMMON_TLSDIR_COPY_H
#define DETOUR_COMMON_TLSDIR_COPY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>

#include "common/config/config.h"
#include "common/file/stamp.h"

enum tlsdir_file {
    TLSDIR_CA,
    TLSDIR_CERT,
    TLSDIR_KEY,
    TLSDIR_CRL
};
#define TLSDIR_FILES 4

struct tlsdir_copy {
    const char *source; /* the configured file; NULL: there is none */
    int fd;             /* a memfd with its last good content, or -1 */
    char path[32];      /* leads to fd, whose number never changes */
    struct stamp seen;  /* of source when it was last judged */
    bool judged;
    uint64_t again_ms; /* when a refused version is judged again; 0: never */
};

/* tlsdir_copy_refresh - copy the files that have changed, if they are usable.
 *
 * Certificate and key change together, once they match.  A file that has not
 * changed costs one stat().  With a config, copies that work for its host are
 * only replaced by files that work too.
 *
 * returns: false: a changed file is not usable, and why names it.  Each version
 *          of a file is reported once.
 */
bool tlsdir_copy_refresh(struct tlsdir_copy all[TLSDIR_FILES],
                         const struct config *config, char *why, size_t len);

#endif
