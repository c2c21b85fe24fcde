/* SPDX-License-Identifier: BSD-3-Clause */
/* A small iSCSI array for tests.  By itself it does what the standards say;
 * rules make it answer otherwise (rule.h), words change its state while it runs
 * (control.c).
 *
 * One thread, one poll loop: whatever is not held is carried out at once, in
 * the order in which it came.
 *
 *   server.c   sockets and their bytes
 *   talk.c     iSCSI: logins, commands with their data, answers
 *   command.c  a command's life: checks, rules, holding, aborting
 *   scsi.c     what commands do, disk.c those that move data
 *   control.c  the words of a test
 */
#ifndef DETOUR_TESTS_ARRAY_ARRAY_H
#define DETOUR_TESTS_ARRAY_ARRAY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>

#include "tests/array/login.h"
#include "tests/array/pdu.h"
#include "tests/array/rule.h"
#include "tests/array/volume.h"

#define ARRAY_PORTS    16
#define ARRAY_VOLUMES  16
#define ARRAY_LUNS     16
#define ARRAY_TRANSFER (16u << 20) /* bytes of one command */
#define ARRAY_LOG      65536u      /* commands that the log keeps */

/* A target port: an address, and the target that is reached there.  Each is a
 * target port group of its own, with the number that it has in the array,
 * counted from 1. */
struct port {
    char address[64]; /* HOST:PORT */
    char target[LOGIN_NAME_MAX];
    int fd;
    uint8_t state; /* asymmetric access state: 0 is active, optimized */
};

/* An I_T nexus.  It stays for as long as the array runs. */
struct nexus {
    TAILQ_ENTRY(nexus) link;
    uint32_t id;
    char initiator[LOGIN_NAME_MAX];
    uint8_t isid[6];
    unsigned port;
    struct talk *talk; /* NULL: not logged in */
    struct {
        unsigned lun;
        uint16_t code;
    } attentions[8]; /* unit attentions, the oldest first */
    size_t nattentions;
};

struct bytes {
    uint8_t *bytes;
    size_t len, room;
};

enum phase {
    PHASE_LOGIN,
    PHASE_FULL,    /* full-feature */
    PHASE_CONTROL, /* no initiator, but a test */
    PHASE_CLOSING, /* when all is sent */
    PHASE_DEAD,
};

/* A connection. */
struct talk {
    TAILQ_ENTRY(talk) link;
    int fd;
    enum phase phase;
    struct bytes in, out;
    unsigned port;
    struct login login;
    struct nexus *nexus; /* NULL until the login, and in discovery */
    uint32_t expected_sn, status_sn;
    uint64_t mute_ms;     /* nothing is sent before */
    char wire[RULE_NAME]; /* the rule that holds it with hold=wire, or empty */
};

struct reply {
    uint8_t status;
    uint8_t key; /* with CHECK CONDITION */
    uint16_t code;
    uint8_t *data;
    size_t len; /* of data */
    size_t room;
    size_t moved; /* bytes that the CDB asked to be moved */
};

enum stage {
    STAGE_DATA,   /* not all that it writes is here */
    STAGE_HELD,   /* before it is carried out */
    STAGE_KNOWN,  /* carried out, and not told */
    STAGE_QUEUED, /* not looked at: the LUN is being reset, or is serial */
    STAGE_WIRE,   /* not looked at: as if it were still in the network */
    STAGE_TASK,   /* a task management function whose response is held */
};

struct command {
    TAILQ_ENTRY(command) link;
    enum stage stage;
    struct nexus *nexus;
    struct talk *talk; /* NULL: nobody waits for the answer any more */
    uint32_t tag;
    unsigned lun;
    uint8_t cdb[16];
    uint8_t *out; /* what it writes */
    size_t out_len, got;
    size_t expected;    /* Expected Data Transfer Length */
    uint32_t transfers; /* R2Ts until now */
    char rule[RULE_NAME];
    struct rule_answer answer;
    struct reply reply;
    uint64_t entry;  /* in the log */
    uint64_t due_ms; /* held until then, at most */
    bool released;   /* command_release is about to let it go */
};

struct entry {
    const struct nexus *nexus;
    unsigned lun;
    uint8_t cdb[16];
    char result[24];
    uint64_t preempted; /* the key that it removed; 0: none */
};

struct array {
    struct port ports[ARRAY_PORTS];
    unsigned nports;
    struct volume volumes[ARRAY_VOLUMES];
    unsigned nvolumes;
    unsigned luns[ARRAY_LUNS]; /* volume, counted from 1; 0: none */
    char vendor[9], product[17], revision[5];
    uint32_t no_aptpl, serial, lun_names,
        skips_replace; /* tests/tools/array.c */
    uint32_t power_on; /* a new nexus gets POWER ON, not the general reset */
    uint32_t tas;      /* aborted commands are answered, with TASK ABORTED */
    uint32_t by_hba;   /* one key for each initiator name */
    uint32_t by_port;  /* one for each initiator port, on all target ports */
    uint32_t readonly;
    uint64_t reset_ms[ARRAY_LUNS]; /* when a slow reset ends */
    struct rules rules;
    TAILQ_HEAD(nexus_list, nexus) nexuses;
    TAILQ_HEAD(talk_list, talk) talks;
    TAILQ_HEAD(command_list, command)
    commands;          /* in the order in which they came */
    struct entry *log; /* a ring */
    uint64_t logged;
    int control_fd;
};

/* ---- server.c ----------------------------------------------------------- */

struct array_options {
    const char *target; /* for ports without one of their own */
    const char *control;
    const char *const *ports; /* HOST:PORT[,TARGET] */
    size_t nports;
    const char *const *volumes; /* files; the first becomes LUN 1, and so on */
    size_t nvolumes;
};

/* array_open - listen; prints to stderr what fails, and returns -errno. */
int array_open(struct array *a, const struct array_options *opt);
/* array_run - serve until a signal handler sets stop; -errno.  Signals that the
 * caller has blocked come through while it waits. */
int array_run(struct array *a, const volatile int *stop);
void array_close(struct array *a);

/* bytes_add - room for len more bytes at the end, which are zero; NULL. */
uint8_t *bytes_add(struct bytes *b, size_t len);
/* bytes_drop - the first bytes go. */
void bytes_drop(struct bytes *b, size_t len);

/* ---- talk.c ------------------------------------------------------------- */

/* talk_take - act on what stands in t->in; the phase tells when it is over. */
void talk_take(struct array *a, struct talk *t);
/* talk_answer - tell the initiator how its command ended. */
void talk_answer(const struct command *c);
/* talk_answer_task - send the response of a task management function. */
void talk_answer_task(struct talk *t, uint32_t tag, uint8_t response);
/* talk_gone - the connection has ended: nobody waits for answers. */
void talk_gone(struct array *a, struct talk *t);

/* ---- command.c ---------------------------------------------------------- */

struct command *command_create(struct array *a, struct talk *t, size_t out_len);
void command_free(struct array *a, struct command *c);
/* command_ready - all that it writes is here; it is freed when it is told. */
void command_ready(struct array *a, struct command *c);
/* command_is_held - by that rule, or "all"; with a block (-1: any). */
bool command_is_held(const struct command *c, const char *rule, int64_t lba);
/* command_release - let go of those; how many. */
unsigned command_release(struct array *a, const char *rule, int64_t lba);
/* command_release_due - let go of one command that was held for its time.
 *
 * returns: when it was due, or the next one is
 */
uint64_t command_release_due(struct array *a);
/* command_task - carry out a task management function and respond. */
void command_task(struct array *a, struct talk *t, const uint8_t *header);

/* Whose commands an abort is about, and what comes of them. */
struct command_abort {
    const struct nexus *by;
    const struct nexus *of; /* NULL: everybody's */
    unsigned lun;
    const uint32_t *tag; /* NULL: all of them */
    enum rule_abort how;
    bool wire;  /* also those of STAGE_WIRE: their connection is closed */
    bool reset; /* by a LUN RESET */
};
void command_abort(struct array *a, const struct command_abort *what);

/* command_attention - a unit attention for a nexus, or for all (NULL). */
void command_attention(struct array *a, struct nexus *n, unsigned lun,
                       uint16_t code);
/* command_who - the number by which reservations know a nexus. */
uint32_t command_who(const struct array *a, const struct nexus *n);

/* ---- scsi.c, disk.c ----------------------------------------------------- */

/* scsi_volume - what is behind a LUN; NULL: nothing. */
struct volume *scsi_volume(struct array *a, unsigned lun);
/* scsi_volume_of - the same for a command, about which a rule may have a say.
 */
struct volume *scsi_volume_of(struct array *a, const struct command *c);
/* scsi_carry_out - do what c->cdb says, and fill c->reply. */
void scsi_carry_out(struct array *a, struct command *c);
/* scsi_refuse - CHECK CONDITION, ILLEGAL REQUEST. */
void scsi_refuse(struct command *c, uint16_t code);

/* disk_range - the blocks that a command touches, of an UNMAP its first range;
 * false: none. */
bool disk_range(const struct command *c, uint64_t *lba, uint64_t *blocks);
/* disk_carry_out - the same for commands that move data; false: not one. */
bool disk_carry_out(const struct array *a, struct volume *v, struct command *c);

/* ---- control.c ---------------------------------------------------------- */

/* control_take - carry out whole lines of t->in. */
void control_take(struct array *a, struct talk *t);

#endif
