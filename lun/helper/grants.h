/* SPDX-License-Identifier: BSD-3-Clause */
/* What a helper may do for its client: all that root's configuration has allowed
 * since the start.  Nothing is withdrawn, because a client keeps its old
 * configuration when it refuses a reload.
 *
 * threads: any, after grants_init
 */
#ifndef DETOUR_HELPER_GRANTS_H
#define DETOUR_HELPER_GRANTS_H

#include <sys/stat.h>

#include "common/config/config.h"

enum grant_kind {
    GRANT_FILE,  /* read detour.conf, a TLS file or a CHAP secret */
    GRANT_READ,  /* read a LUN, and query and manage its paths */
    GRANT_WRITE, /* write to it */
    GRANT_FENCE, /* change its reservation, and reset it */
    GRANT_CLOSE, /* close the iSCSI connections of its paths */
    GRANT_GROUP, /* give sockets to a group, whose number is the name */
    GRANT_OPEN,  /* see grants_note_open */
};

/* grants_init - allow what c names.  lun: only this LUN's device; NULL: those of
 * all the host's LUNs.  Both must live as long as the process. */
void grants_init(const struct config *c, const char *lun);

/* grants_find - the configured text with this helper_name.  The configuration
 * file is read again before a request is refused.
 *
 * returns: NULL if it is not granted; the text is never freed
 */
const char *grants_find(enum grant_kind kind, uint64_t name);

/* grants_note_open - the client gets the file st as the LUN at path.
 * grants_was_opened - has it got that file?  The path may be gone by now.
 *
 * errors:  -ENOMEM
 */
int grants_note_open(const char *path, const struct stat *st);
bool grants_was_opened(const char *path, const struct stat *st);

#endif
