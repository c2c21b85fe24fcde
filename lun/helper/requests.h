/* SPDX-License-Identifier: BSD-3-Clause */
/* The helper's answers.  It is root, and trusts nothing in a request. */
#ifndef DETOUR_HELPER_REQUESTS_H
#define DETOUR_HELPER_REQUESTS_H

#include <sys/types.h>

#include "common/config/config.h"
#include "common/helper/message.h"

/* requests_init - serve a client that runs as user.  c and lun: as grants_init. */
void requests_init(const struct config *c, const char *lun, uid_t user);

/* requests_answer - check a received request, run it, and send the reply.
 *
 * shapes:  m->head is a struct helper_request, and m has a descriptor
 * owns:    closes the descriptors of m
 * threads: any; may block for as long as a device does
 */
void requests_answer(struct helper_message *m);

#endif
