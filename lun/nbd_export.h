/* SPDX-License-Identifier: BSD-3-Clause */
/* What an NBD server can offer of a LUN. */
#ifndef DETOUR_LUN_NBD_EXPORT_H
#define DETOUR_LUN_NBD_EXPORT_H

#include "common/nbd/request.h"
#include "lun/lun.h"

/* request_export_init - what can be granted of a LUN; no structured replies
 * and no contexts yet. */
void request_export_init(struct request_export *x, const struct lun_status *st);

#endif
