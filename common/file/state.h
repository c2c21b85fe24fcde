/* SPDX-License-Identifier: BSD-3-Clause */
/* What a plugin leaves on disk for its successor: generation, where its
 * writes may still travel, and what the LUN looked like. */
#ifndef DETOUR_COMMON_FILE_STATE_H
#define DETOUR_COMMON_FILE_STATE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define STATE_HOSTS_MAX 64
#define STATE_NAME_MAX  128
#define STATE_ID_MAX    128

#define STATE_PROOFS_MAX 32

/* What was found out of a peer's LUN: plugin/route/peers/proof.h. */
struct state_proof {
    uint32_t host; /* slots_sum of its name */
    uint64_t key;  /* as it told; 0: none yet */
    bool other;    /* it is not ours; else it is */
};

struct state {
    uint64_t generation; /* the last one that may have been used */
    bool local;          /* writes may be under way over our own paths */
    /* hosts whose proxies may hold writes of ours */
    char peers[STATE_HOSTS_MAX][STATE_NAME_MAX];
    size_t npeers;
    char id[STATE_ID_MAX]; /* ""; not known yet */
    uint64_t size;         /* bytes; 0: not known yet */
    uint32_t block_size;

    /* Not in files of the first release, which passes over them. */
    struct state_proof proofs[STATE_PROOFS_MAX];
    size_t nproofs;
    uint64_t own_key; /* of our host on the LUN; 0: none known */
    bool keyless; /* local or peers may have sent those writes without a key */
    bool found_protected; /* as in struct protection of the router */
    uint32_t device;      /* slots_sum of the device that they are about */
    uint64_t unfenced;    /* bit i: the fence of peers[i] has failed */
};

struct state_file;

/* How long a plugin waits at its start for a predecessor that was killed.
 * Longer than systemd counts the starts of a unit (5 in 10 s), so that it
 * goes on trying; short enough that a mistake shows. */
#define STATE_PATIENCE_MS 12000

/* state_open - open or make STATEDIR/LUN.CLIENT and read what is there.
 *
 * A new file (common/file/slots.h) holds the time, in seconds, as its generation,
 * and nothing else.  The file is locked for this process; as long as another
 * one has it, waits until deadline_ms, with one warning.
 *
 * errors:  NULL, errno and a message in err: EBUSY another process still has
 *          it locked; EUCLEAN both slots are damaged; else of the file system
 * owns:    ended with state_close
 */
struct state_file *state_open(const char *statedir, const char *lun,
                              const char *client, uint64_t deadline_ms,
                              struct state *s, char *err, size_t errlen);

/* state_peek - read a file of the state directory without its lock.
 *
 * errors:  -ENOMSG it is no state file; -EUCLEAN it is a damaged one; else of
 *          the file system */
int state_peek(int fd, struct state *s);

/* state_save - on disk (fdatasync) when it returns 0; else -errno, and a
 * successor finds s or what was saved before.  Saving the same again costs
 * nothing. */
[[nodiscard]] int state_save(struct state_file *f, const struct state *s);

/* state_close - unlock and free; NULL is fine. */
void state_close(struct state_file *f);

#endif
