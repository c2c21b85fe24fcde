/* SPDX-License-Identifier: BSD-3-Clause */
/* The inside of a proof: what its rules are made of.
 *
 * Two hosts, a and b, are two nexuses with a key each.  A rule begins from a
 * known state (trial_begin), has them do something, and says what it found
 * (trial_say).  Commands are judged as lun/disk/sense.c judges them for VMs.
 */
#ifndef DETOUR_PROVE_TRIAL_H
#define DETOUR_PROVE_TRIAL_H

#include "ctl/prove/prove.h"
#include "lun/disk/pr_wire.h"
#include "ctl/nexus/nexus.h"

/* ---- the time there is: PROVE_MAX_MS ------------------------------------ */

/* A command.  Three without an answer, and the array hangs. */
#define TRIAL_COMMAND_MS 10000
#define TRIAL_SILENCES   3
/* Rules begin no later than this; then comes what cleans up. */
#define TRIAL_RULES_MS 130000
#define TRIAL_CLEAN_MS 25000
/* So long a write that was cut off may take to land after all. */
#define TRIAL_LINGER_MS 1500

/* ---- the part of the LUN that is written to, from its start -------------- */

#define TRIAL_CHUNK (64u << 10)
/* Writes that are cut off: so many times so many chunks. */
#define TRIAL_ROUNDS 4
#define TRIAL_WRITES 32
/* Then a chunk for rules that need a place of their own, and detour's part. */
#define TRIAL_MARK_AT ((uint64_t)TRIAL_ROUNDS * TRIAL_WRITES * TRIAL_CHUNK)
#define TRIAL_LUN_AT  (TRIAL_MARK_AT + TRIAL_CHUNK)
#define TRIAL_AREA    (TRIAL_LUN_AT + (uint64_t)TRIAL_WRITES * TRIAL_CHUNK)
#define TRIAL_CHUNKS  (TRIAL_AREA / TRIAL_CHUNK)
#define TRIAL_SAMPLES 64 /* chunks that are looked at behind the area */

/* A path, or a host of the trial. */
struct way {
    size_t path;
    struct nexus *nexus; /* NULL: to be opened */
    uint64_t key;        /* of its REGISTER; 0: none */
    unsigned attentions; /* unit attentions of the last command */
    uint16_t attention;  /* ASC and ASCQ of the last one */
    bool shut;           /* of a path: it may lead elsewhere */
    bool standby;        /* of a path: its port is in ALUA standby */
    char why[200];       /* why it could not be opened */
};

struct trial {
    const struct prove_options *opt;
    struct prove_array array;
    char names[NEXUS_MAX][LUN_ID_MAX]; /* of the paths */
    struct way paths[NEXUS_MAX];
    struct way a, b;
    /* sessions of a's that were cut off with writes under way */
    struct way parked[TRIAL_ROUNDS];
    uint8_t inquiry[96];
    size_t inquiry_len;
    const char *signature; /* of the data found on the LUN, or NULL */
    uint32_t block;        /* bytes */
    uint64_t end_ms;
    unsigned silences; /* commands without an answer */
    bool stopped;      /* by the user */
    bool cleaning;     /* nobody can stop it any more */
    uint64_t last_key;
    uint64_t foreign; /* a key of somebody else; 0: none */
    bool newcomer;    /* somebody has begun to write to it */
    bool nvme;        /* the LUN is an NVMe namespace */
    bool no_power;    /* REGISTER with APTPL is refused */
    bool alone;       /* and so this host cannot play two */
    bool incomplete;  /* a rule could not be tested */
    bool one_key;     /* both hosts have the same registration */
    /* PREEMPT AND ABORT has left writes under way */
    bool partial_abort;
    bool no_abort;        /* it is refused, or known to be partial */
    bool serial;          /* all I/O waits while a key changes */
    bool verbatim;        /* nexus_command.verbatim, for pr_out */
    bool keys_everywhere; /* so every path leads to this LUN */
    bool made_up;         /* rule_detour has begun to register its hosts */
    /* writes that a fence has aborted: with a status, and without any answer */
    unsigned aborted, dropped;
    unsigned aborts_passed; /* rules */
    /* writes that were under way when the LUN was reset, and those of them
     * that were never answered */
    unsigned reset_open, reset_silent;
    uint8_t *buf; /* TRIAL_CHUNK bytes, for whoever needs them now */
};

#define TRIAL_KEYS (LUN_KEYS_MAX - 1)

/* ---- scsi.c: one command each; 0 or -errno ------------------------------- */

/* way_open - log in, unless it is; way_close - what is under way is lost. */
int way_open(struct trial *t, struct way *w);
void way_close(struct way *w);

/* way_is_active - may this path carry reads and writes? */
static inline bool
way_is_active(const struct way *w)
{
    return !w->shut && !w->standby;
}

/* way_next_active - the first active path after this one, round the end; the
 * same one if there is no other. */
size_t way_next_active(const struct trial *t, size_t path);

/* trial_poll - let answers come in; until something happens, or the time. */
void trial_poll(struct trial *t, uint64_t until_ms);
/* trial_pause - let answers come in for so long. */
void trial_pause(struct trial *t, unsigned ms);
/* trial_over - the user, the time or the array's silence end it. */
bool trial_over(const struct trial *t);

/* scsi_run - send c again for as long as its answers ask for that.
 *
 * errors:  as lun/disk/sense.h; -ETIMEDOUT, -ENOLINK: w is closed
 */
int scsi_run(struct trial *t, struct way *w, struct nexus_command *c);

/* scsi_data - READ or WRITE of count bytes at t->buf. */
enum {
    SCSI_FUA = 1,
    SCSI_WRITE = 2,
};
int scsi_data(struct trial *t, struct way *w, unsigned flags, uint64_t offset,
              uint32_t count);
/* scsi_prepare - the same as a command, to be sent by the caller. */
void scsi_prepare(const struct trial *t, struct nexus_command *c,
                  unsigned flags, uint64_t offset, void *data, uint32_t count);
/* scsi_chunks - n chunks at once, from or to t->buf.  Chunks are numbered from
 * the LUN's start; from TRIAL_CHUNKS on they are the samples. */
#define SCSI_CHUNKS 32
int scsi_chunks(struct trial *t, struct way *w, unsigned flags, size_t first,
                size_t n);
/* scsi_mark, scsi_sees - fill the block at TRIAL_MARK_AT with a byte; does such
 * a block stand at offset?  1, 0 or -errno. */
int scsi_mark(struct trial *t, struct way *w, uint8_t byte);
int scsi_sees(struct trial *t, struct way *w, uint64_t offset, uint8_t byte);

/* scsi_is_standby - does the port say so to TEST UNIT READY? */
bool scsi_is_standby(struct trial *t, struct way *w);
/* scsi_inquire - page 0: standard data; returns bytes that came. */
int scsi_inquire(struct trial *t, struct way *w, uint8_t page, uint8_t *buf,
                 uint8_t len);
int scsi_capacity(struct trial *t, struct way *w, uint64_t *size,
                  uint32_t *block);

int scsi_flush(struct trial *t, struct way *w);
bool scsi_knows_fua(struct trial *t, struct way *w);
/* scsi_same, scsi_unmap - of that block; -EOPNOTSUPP, -EINVAL: unknown. */
int scsi_same(struct trial *t, struct way *w, uint8_t byte);
int scsi_unmap(struct trial *t, struct way *w);

/* pr_keys - sets only the keys, their number and the generation. */
int pr_keys(struct trial *t, struct way *w, struct lun_keys *k);
bool pr_has(const struct lun_keys *k, uint64_t key);
/* pr_type - of the reservation; 0: there is none. */
int pr_type(struct trial *t, struct way *w, unsigned *type);
/* pr_prepare - the command of pr_out, to be sent by the caller. */
void pr_prepare(const struct trial *t, struct nexus_command *c,
                uint8_t list[PR_WIRE_LIST_LEN], struct pr_wire_command out);
int pr_out(struct trial *t, struct way *w, uint8_t action, uint64_t key,
           uint64_t other);
int lun_reset(struct trial *t, struct way *w);

/* ---- trial.c ------------------------------------------------------------- */

/* trial_register - under a new key, which outlives a power loss if it can. */
int trial_register(struct trial *t, struct way *w);

/* trial_begin - both hosts are registered, and holder has the reservation.
 *
 * Nothing is under way.  errors: -errno, and the rule has been told
 */
int trial_begin(struct trial *t, struct way *holder);

struct advice {
    const char *detour, *array;
};

static const struct advice none = {NULL, NULL};

/* trial_say - what the rule that runs now has found. */
void trial_say(struct trial *t, enum prove_outcome outcome, struct advice a,
               const char *fmt, ...) __attribute__((format(printf, 4, 5)));
/* trial_untested - the rule could not be tested, so the array is not proven. */
void trial_untested(struct trial *t, const char *what, const char *why);
/* trial_is_wrong - is err an answer that counts against the array?  No answer
 * is not, nor is the state of the LUN or of this host. */
bool trial_is_wrong(int err);
/* trial_error - a command failed: the rule fails, or could not be tested. */
void trial_error(struct trial *t, const char *what, int err);

/* trial_identify - what w's LUN calls itself; as identity_from_vpd83. */
int trial_identify(struct trial *t, struct way *w, char id[LUN_ID_MAX]);

/* ---- the rules ----------------------------------------------------------- */

/* trial.c has their order, and what each needs. */
void rule_paths(struct trial *t);
void rule_identity(struct trial *t);
void rule_size(struct trial *t);
void rule_same_data(struct trial *t);
void rule_flush(struct trial *t);
void rule_fua(struct trial *t);
void rule_latency(struct trial *t);

void rule_reserve(struct trial *t);
void rule_power_loss(struct trial *t);
void rule_key_each(struct trial *t);
void rule_keys_everywhere(struct trial *t);
void rule_generation(struct trial *t);
void rule_registered(struct trial *t);
void rule_strangers(struct trial *t);
void rule_strangers_zero(struct trial *t);
void rule_cut_off(struct trial *t);
void rule_reservation_stays(struct trial *t);
void rule_fenced_fences(struct trial *t);
void rule_late_preempt(struct trial *t);
void rule_attention(struct trial *t);
void rule_return(struct trial *t);

void rule_abort_holder(struct trial *t);
void rule_abort_other(struct trial *t);
void rule_reset(struct trial *t);
void rule_reset_keys(struct trial *t);
void rule_reset_told(struct trial *t);
void rule_abort_told(struct trial *t);
void rule_fence_cost(struct trial *t);
void rule_lost_path(struct trial *t);

/* trial_storm - a has writes in flight, fence cuts it off, and b overwrites them.
 *
 * returns: how many of a's writes landed after that; or -errno */
int trial_storm(struct trial *t, int (*fence)(void *opaque), void *opaque);

/* trial_median - of n values, which it sorts. */
uint64_t trial_median(uint64_t *values, size_t n);

/* Keys of detour's own are a proof's where one of ours is beside them. */
#define TRIAL_CLUSTER 4095
#define TRIAL_HOST_A  4094
#define TRIAL_HOST_B  4095

void rule_detour(struct trial *t);

#endif
