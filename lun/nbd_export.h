/* SPDX-License-Identifier: BSD-3-Clause */
/* A LUN in NBD's terms, for the proxy and for the plugin's socket. */
#ifndef DETOUR_LUN_NBD_EXPORT_H
#define DETOUR_LUN_NBD_EXPORT_H

#include "common/nbd/request.h"
#include "lun/lun.h"

/* request_export_init - what can be granted of a LUN; no structured replies
 * and no contexts yet. */
void request_export_init(struct request_export *x, const struct lun_status *st);

/* nbd_lun_op, nbd_lun_flags - of a read, write, flush, trim or zero. */
enum lun_op nbd_lun_op(const struct nbd_request *r);
unsigned nbd_lun_flags(const struct nbd_request *r);

#endif
