/* SPDX-License-Identifier: BSD-3-Clause */
/* Splits a proxy or plugin in two: a small helper that stays root, and the
 * process itself, which becomes an unprivileged user.  Each exits with the other.
 *
 * threads: before there is a second one, and before any io_uring exists
 */
#ifndef DETOUR_HELPER_SEPARATE_H
#define DETOUR_HELPER_SEPARATE_H

#include "common/config/config.h"
#include "common/helper/user.h"

/* separate_is_wanted - user_find, and can that user use c's directories? */
bool separate_is_wanted(const struct config *c, struct user *u);

/* separate - fork the helper and become u.  lun: a plugin's; NULL for the proxy,
 * whose helper also serves it after daemon_again.
 *
 * errors:  false, which is logged; the caller must exit
 */
bool separate(const struct config *c, const char *lun, const struct user *u);

/* separate_resume - after daemon_again, use the same helper if there was one.
 *
 * errors:  as separate
 */
bool separate_resume(void);

#endif
