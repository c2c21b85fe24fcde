/* SPDX-License-Identifier: BSD-3-Clause */
/* What plugin and proxy say to each other inside plain NBD: the export name
 * that asks for a session, and the export description that answers INFO.
 * Pure functions; everything parsed here came from a peer. */
#ifndef DETOUR_EXPORT_H
#define DETOUR_EXPORT_H

#include <inttypes.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define EXPORT_NAME_MAX  4096 /* NBD proto.md, string length limit */
#define EXPORT_WORD_MAX  128  /* a LUN's, client's or host's name, an id */
#define EXPORT_FENCE_MAX 32
/* Filler of a heartbeat: longer than an Ethernet frame of 1500 bytes and, with
 * all else, shorter than EXPORT_NAME_MAX.  A network whose switches drop what
 * its hosts believe to fit (jumbo frames, tunnels) passes short questions
 * and no data. */
#define EXPORT_PAD 3000

/* A key that is named in a description was there so shortly before.  It is
 * looked for each second (lun/paths/monitor.c), in half a second. */
#define EXPORT_KEY_MS 3000

/* A proxy probes the client of a quiet session this often. */
#define EXPORT_KEEPALIVE_S 1

/* <lun>?client=<name>&generation=<n>&id=<wwid>&fence=<host>,<host>&pad=<filler>
 *
 * Every part behind the LUN's name may be missing, in any order, none twice.
 * Values are percent-encoded where they hold anything but letters, digits
 * and "._-:".  A name without '?' is what a plain NBD client asks for; "" asks
 * for the default export.  Control characters are refused, encoded or not.  A
 * host that is to be fenced is "name" or "number:name". */
struct export_name {
    char lun[EXPORT_WORD_MAX];
    char client[EXPORT_WORD_MAX]; /* "": none given */
    uint64_t generation;          /* 0: none given */
    char id[EXPORT_WORD_MAX];     /* "": none given */
    char fence[EXPORT_FENCE_MAX][EXPORT_WORD_MAX];
    size_t nfence;
    unsigned pad; /* characters of filler; 0: none */
    /* "ask=writes", for NBD_OPT_INFO only: the description is to be the JSON
     * of status_writes() in proxy/status.h. */
    bool ask_writes;
    /* "conflicts=1": report a reservation conflict as NBD_EOVERFLOW, which has
     * no other use between plugin and proxy, instead of NBD_ESHUTDOWN.  Only
     * for a proxy whose description offers it. */
    bool conflicts;
};

/* export_name_parse - take apart a name of len bytes (not NUL-terminated).
 *
 * errors:  -EINVAL and a message in err (what is wrong, where); e is
 *          undefined then.  Unknown keys are an error: a session rule that
 *          this side does not know must not be passed over.
 */
int export_name_parse(const char *name, size_t len, struct export_name *e,
                      char *err, size_t errlen);

/* export_name_format - the reverse; buf holds EXPORT_NAME_MAX + 1 bytes.
 *
 * errors:  -ENAMETOOLONG
 */
int export_name_format(const struct export_name *e, char *buf);

/* "detour 1 id=<wwid> state=<word> load=<n> sessions=<n>", perhaps " slow=1",
 * " lag=<ms>", " final=1" and " conflicts=1",
 * with reservations " key=<hex> held=<ms> yours=<hex>" and perhaps
 * " unreserved=1", and " pad=<filler>": as
 * much filler as the name that asked had, at the end, so that whoever has no
 * room for it cuts nothing else off */
struct export_info {
    char id[EXPORT_WORD_MAX];
    char state[32];    /* serving, ... (proxy's words) */
    uint64_t load;     /* requests under way for peers */
    unsigned sessions; /* open sessions of this LUN */
    bool slow;         /* its paths are slower than usual */
    uint64_t lag_ms;   /* how long its commands take now; 0: hardly any time */
    bool final_errors; /* a write that it fails is not in flight any more */
    bool conflicts;    /* it knows export_name.conflicts */
    bool tells_keys;   /* the next three are told; older peers do not */
    /* Registered on its LUN, which it saw no longer than EXPORT_KEY_MS ago: one
     * of its own, there for at least held_ms, and one of the host that asks.
     * 0: none. */
    uint64_t key, held_ms, yours;
    bool
        unreserved; /* with tells_keys: it cannot fence without a reservation */
    unsigned pad;   /* characters of filler; not parsed */
};

/* export_info_parse - errors: -EINVAL not such a description; unknown words
 * are passed over.  export_info_format - errors: -ENAMETOOLONG. */
int export_info_parse(const char *text, struct export_info *i);
int export_info_format(const struct export_info *i, char *buf, size_t len);

/* What a proxy says to a generation (the first) lower than the newest that it
 * has seen of that client, and the newest out of this; 0: it says something
 * else, or none that could be gone on from. */
#define EXPORT_STALE "generation %" PRIu64 " is older than %" PRIu64
uint64_t export_newest_generation(const char *refusal);

/* What a proxy's refusal says about the sessions that it has or had. */
enum export_refusal {
    EXPORT_REFUSES,   /* nothing */
    EXPORT_STALLED,   /* it keeps them, but no command completes */
    EXPORT_RECOVERING /* it lost its registration and is about to serve again */
};
#define EXPORT_STALLED_TEXT "not serving: stalled"
enum export_refusal export_refusal_kind(const char *refusal);

/* export_preferred_size - the preferred block size to tell for a device that
 * likes wish bytes and has blocks of block_size: NBD wants a power of two, at
 * least 512 and a block, and so do its clients.  At most most, one as well. */
uint32_t export_preferred_size(uint32_t wish, uint32_t block_size,
                               uint32_t most);

#endif
