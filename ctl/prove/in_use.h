/* SPDX-License-Identifier: BSD-3-Clause */
/* Whether the LUN given to detourctl prove is in use, as far as this host knows. */
#ifndef DETOUR_CTL_PROVE_IN_USE_H
#define DETOUR_CTL_PROVE_IN_USE_H

#include "ctl/base/ctl.h"
#include "ctl/prove/prove.h"

/* in_use - must the test stay off this LUN?  If so, why gives the reason.
 *
 * With fence = drain a LUN has no keys, so the array cannot tell.  A LUN is in
 * use if a process of this host serves it or writes to it.  Other hosts may
 * serve any LUN of c->config, so --overwrite is refused for those.
 *
 * shapes:  id is the identity that the device reports, or ""
 */
bool in_use(const struct ctl *c, const char *device, const char *id,
            char why[PROVE_TEXT]);

#endif
