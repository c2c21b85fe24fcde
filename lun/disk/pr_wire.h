/* SPDX-License-Identifier: BSD-3-Clause */
/* PERSISTENT RESERVE IN and OUT as bytes: commands and replies.  No I/O.
 *
 * source:  SPC-4 6.15 and 6.16
 */
#ifndef DETOUR_LUN_PR_WIRE_H
#define DETOUR_LUN_PR_WIRE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define PR_WIRE_CDB_LEN         10
#define PR_WIRE_LIST_LEN        24 /* parameters of PERSISTENT RESERVE OUT */
#define PR_WIRE_RESERVATION_LEN 24 /* reply to READ RESERVATION */
#define PR_WIRE_KEYS_LEN(n)     (8 + 8 * (n)) /* reply to READ KEYS */

enum pr_wire_in {
    PR_READ_KEYS = 0,
    PR_READ_RESERVATION = 1,
};

enum pr_wire_out {
    PR_REGISTER = 0,
    PR_RESERVE = 1,
    PR_CLEAR = 3,
    PR_PREEMPT = 4,
    PR_PREEMPT_ABORT = 5,
    PR_REGISTER_IGNORE = 6,
};

/* The two "write exclusive" types under which every registrant may write. */
enum {
    PR_TYPE_REGISTRANTS = 5,
    PR_TYPE_ALL_REGISTRANTS = 7,
};

struct pr_wire_command {
    enum pr_wire_out action;
    uint64_t key;   /* our own; 0: we have none */
    uint64_t other; /* the new key, or the one to preempt */
    bool persists;  /* APTPL; counts only when registering */
};

struct pr_wire_reservation {
    uint32_t generation;
    unsigned type; /* 0: there is none */
    uint64_t holder;
    bool usable; /* every registrant may write, and nobody else */
};

/* pr_wire_in - the CDB that asks for a reply of at most max bytes. */
void pr_wire_in(uint8_t cdb[PR_WIRE_CDB_LEN], enum pr_wire_in action,
                uint16_t max);

/* pr_wire_out - CDB and parameter list of c, with PR_TYPE_REGISTRANTS. */
void pr_wire_out(uint8_t cdb[PR_WIRE_CDB_LEN], uint8_t list[PR_WIRE_LIST_LEN],
                 struct pr_wire_command c);

/* pr_wire_keys - read the reply to READ KEYS.
 *
 * shapes:  reply holds len bytes as the target sent them, not to be trusted;
 *          keys has room for max
 * returns: the number of keys
 * errors:  -EOVERFLOW the target has more than max; -EPROTO the reply is cut
 *          short.  keys and *generation are unchanged then.
 */
int pr_wire_keys(const uint8_t *reply, size_t len, uint64_t *keys, size_t max,
                 uint32_t *generation);

/* pr_wire_reservation - read the reply to READ RESERVATION.
 *
 * errors:  -EPROTO the reply is cut short; *r is all zeroes then
 */
int pr_wire_reservation(const uint8_t *reply, size_t len,
                        struct pr_wire_reservation *r);

#endif
