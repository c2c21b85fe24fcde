/* SPDX-License-Identifier: BSD-3-Clause */
/* Rules: which commands are answered otherwise than by the standard, and how.
 * Data, and functions of it; no I/O.
 *
 * A rule is a line of words.  What it is about (all must fit; left out: any):
 *
 *   op=NAME           read, write, flush, same, unmap, pr-in, pr-out, ...: see
 *                     rule.c; or an opcode, such as 8a; reset is the task
 *                     management function LOGICAL UNIT RESET, abort are ABORT
 *                     TASK and ABORT TASK SET; login is a login;
 *                     ping is a NOP-Out, which only this op fits
 *   sa=N              service action, hexadecimal
 *   lba=FIRST[-LAST]  touches one of these blocks
 *   initiator=GLOB    the initiator's name
 *   port=N lun=N      counted from 1, and the LUN's number
 *   skip=N count=N    not the first N that fit; only the N behind them
 *   again=yes         a command that is aborted does not count
 *
 * The answer (left out: as it would be):
 *
 *   status=NAME       good, check, busy, conflict, full, aborted; or a number
 *   sense=K/ASC/ASCQ  CHECK CONDITION with this, hexadecimal; sense=none: with
 *                     no sense data at all
 *   format=70         of the sense data: 70, 71 (deferred), 72, 73 (deferred)
 *   residual=N        so many bytes were not transferred; -N: so many more were
 *                     wanted; 0: it tells none, whatever happened
 *   response=N        the response code of the SCSI Response PDU, of a task
 *                     management response, or status class and detail of a
 *                     login (0101), hexadecimal
 *   address=HOST:PORT where a login is sent to, with response=0101
 *   do=yes|no         is it carried out?  Left out: unless an error is told
 *   check=no          whatever reservations say
 *   cdb=AT:HEX        carried out as if these bytes stood in its CDB
 *   data=AT:HEX       these bytes stand in the data that it reads
 *   volume=N          carried out on this volume, whatever the LUN is mapped
 *                     to: with initiator=, a host that sees another one
 *   hold=before|after it stays in the array until it is released: before it is
 *                     carried out, or before that is told
 *   hold=wire         it stays in the network with all that follows on its
 *                     connection, which answers nothing.  No abort reaches
 *                     them, and reservations are checked at their release.  A
 *                     login with the same ISID discards them.
 *   for=MS            with hold: it is released by itself after so long
 *                     With op=login, op=reset or op=abort the response is held;
 *                     a login needs for=, and so does a ping, which holds all
 *                     answers of its connection.  While a reset is held with
 *                     for=, all commands of the LUN wait.
 *   abort=HOW         what an abort among its effects does: all; none; holder:
 *                     only commands of the reservation's holder; late: they are
 *                     told as aborted, and land when they are released
 *   first=yes         try this rule before all earlier ones
 *   optional=yes      the test holds even if no command meets this rule
 *   name=NAME         to speak of the rule; left out: its number
 */
#ifndef DETOUR_TESTS_ARRAY_RULE_H
#define DETOUR_TESTS_ARRAY_RULE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define RULES_MAX      128
#define RULE_NAME      32
#define RULE_TEXT      128
#define RULE_PATCH_MAX 64

#define RULE_AS_IS INT64_MIN

#define RULE_OP_TASK  0x100u /* + the function */
#define RULE_OP_LOGIN 0x200u
#define RULE_OP_PING  0x201u

enum rule_hold {
    RULE_HOLD_NOT,
    RULE_HOLD_BEFORE,
    RULE_HOLD_AFTER,
    RULE_HOLD_WIRE,
};

enum rule_abort {
    RULE_ABORT_ALL,
    RULE_ABORT_NONE,
    RULE_ABORT_HOLDER,
    RULE_ABORT_LATE,
};

struct rule_patch {
    int64_t at;
    size_t len;
    uint8_t bytes[RULE_PATCH_MAX];
};

struct rule_answer {
    int64_t status, response; /* -1: as it is */
    int64_t sense;            /* key, ASC, ASCQ in a byte each; -1: none */
    int64_t format;           /* 0: no sense data */
    int64_t residual;         /* RULE_AS_IS: as it is */
    int64_t carry_out;        /* 1, 0; -1: unless an error is told */
    int64_t check;
    int64_t volume;  /* -1: as it is mapped */
    int64_t again;   /* 1: an aborted command does not count */
    int64_t hold;    /* enum rule_hold */
    int64_t hold_ms; /* 0: until it is released */
    int64_t abort;   /* enum rule_abort */
    struct rule_patch cdb, data;
    char address[64];
};

struct rule {
    char name[RULE_NAME];
    uint16_t ops[4];       /* as many as are not 0xFFFF; none: any */
    int64_t sa, port, lun; /* -1: any */
    int64_t first, last;   /* of the LBAs; last < 0: any */
    char initiator[224];   /* empty: any */
    int64_t skip, in_front;
    int64_t count; /* left; -1: no end */
    int64_t fired; /* a command has met it, or none has to */
    char text[RULE_TEXT];
    struct rule_answer answer;
};

struct rules {
    struct rule rules[RULES_MAX];
    size_t n;
    unsigned made;
    char unfired[RULE_TEXT]; /* the last one that was forgotten unfired */
};

/* What came. */
struct rule_event {
    uint16_t op;
    uint8_t sa;
    uint64_t lba, blocks; /* blocks 0: touches none */
    const char *initiator;
    unsigned port, lun;
};

/* rule_answer_init - nothing differs from the standard. */
void rule_answer_init(struct rule_answer *a);

/* rules_add - one more rule; line is cut up.
 *
 * returns: NULL, and *bad is the rule's name; or what is wrong with the word
 *          that *bad points to
 */
const char *rules_add(struct rules *rules, char *line, const char **bad);

/* rules_forget - by name, or "all"; how many. */
unsigned rules_forget(struct rules *rules, const char *name);

/* rules_match - the first rule that fits, which is counted; NULL: none. */
const struct rule *rules_match(struct rules *rules, const struct rule_event *e);

/* rule_holds_by_op - does it hold, and name an op?  Only such a rule holds a
 * login or a task management function. */
bool rule_holds_by_op(const struct rule *r);

/* rule_patch - put the bytes where they belong, as far as len allows. */
void rule_patch(const struct rule_patch *p, uint8_t *buf, size_t len);

#endif
