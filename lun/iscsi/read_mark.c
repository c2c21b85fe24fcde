/* SPDX-License-Identifier: BSD-3-Clause */
/* The value differs each time, so that no data on the LUN can pass for it. */
#include "lun/iscsi/read_mark.h"

#include <string.h>

#include "common/clock.h"
#include "lun/iscsi/iscsi_impl.h"

void
read_mark_put(struct read_mark *m, const struct iscsi_command *c)
{
    m->at = NULL;
    if (c->dir != SCSI_XFER_READ || c->len < sizeof m->value)
        return;
    m->value = (clock_us() ^ (uintptr_t)m) * UINT64_C(0x9E3779B97F4A7C15);
    m->at = c->data;
    if (c->cdb[0] == SCSI_OPCODE_READ16)
        m->at += c->len - sizeof m->value;
    memcpy(m->at, &m->value, sizeof m->value);
}

bool
read_mark_take(const struct read_mark *m)
{
    if (!m->at || memcmp(m->at, &m->value, sizeof m->value) != 0)
        return false;
    memset(m->at, 0, sizeof m->value);
    return true;
}
