/* SPDX-License-Identifier: BSD-3-Clause */
/* A mark in a command's buffer that shows whether data has arrived.
 *
 * libiscsi ignores the response code of a SCSI Response PDU, so that a target
 * failure looks like GOOD without a residual (RFC 7143 11.4.3). */
#ifndef DETOUR_LUN_READ_MARK_H
#define DETOUR_LUN_READ_MARK_H

#include <stdbool.h>
#include <stdint.h>

struct iscsi_command;

struct read_mark {
    unsigned char *at; /* NULL: the command reads nothing, or too little */
    uint64_t value;
};

/* read_mark_put - before c is sent.  The mark stands at the end of a range of
 * blocks, and at the start of a reply whose length may vary. */
void read_mark_put(struct read_mark *m, const struct iscsi_command *c);

/* read_mark_take - once the command has ended.
 *
 * returns: true if the mark was still there; zeroes replace it
 */
bool read_mark_take(const struct read_mark *m);

#endif
