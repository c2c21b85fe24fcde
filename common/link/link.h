/* SPDX-License-Identifier: BSD-3-Clause */
/* One NBD connection to a peer's proxy: parked before NBD_OPT_GO, then live.
 *
 * A thread runs libnbd's state machine: one for all standby links of the
 * process, and one for each live link.  Commands
 * are issued from any thread; an event loop that waits for answers polls the
 * socket in place of the link's.
 */
#ifndef DETOUR_COMMON_LINK_H
#define DETOUR_COMMON_LINK_H

#include <stdatomic.h>
#include <poll.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/command.h"

struct link;

/* Why an attempt to connect, up to LINK_PARKED, did not succeed. */
enum link_failure {
    LINK_FAIL_CERTIFICATE, /* the peer's: not of our CA, ended, revoked, or
                              without the address (GnuTLS does not say which) */
    LINK_FAIL_REFUSED,     /* it was reached, and ended the handshake: it does
                              not accept our certificate, or is no proxy */
    LINK_FAIL_UNREACHABLE, /* nobody answers at the address, or not in time */
    LINK_FAIL_FILES,       /* our own certificate, key, CA or CRL */
};
#define LINK_FAILURES 4

/* How many of each. */
struct link_failures {
    atomic_ulong of[LINK_FAILURES];
};

enum link_state {
    LINK_CONNECTING, /* TCP, TLS, options; tried again for ever */
    LINK_PARKED,     /* negotiated up to before NBD_OPT_GO, asked
                        NBD_OPT_INFO regularly */
    LINK_GOING,      /* NBD_OPT_GO sent, not answered */
    LINK_LIVE,       /* GO was granted: commands may be issued */
    LINK_DEAD,       /* was LIVE or GOING and broke; never comes back */
};

struct link_options {
    const char *peer;    /* the host's name, for messages */
    const char *address; /* IP literal; the certificate must carry it */
    uint16_t port;
    const char *tls_dir;   /* ca-cert.pem, client-cert.pem, client-key.pem and
                              perhaps ca-crl.pem; NULL: no TLS (tests only) */
    const char *info_name; /* export name asked for in NBD_OPT_INFO; long
                              enough to show that data would come through */
    unsigned link_timeout_ms;     /* unacknowledged data, late INFO answer */
    unsigned open_timeout_ms;     /* connect up to LINK_PARKED; GO */
    unsigned standby_interval_ms; /* between two NBD_OPT_INFO */
    /* The state or the INFO answer changed.  From the link's thread, without
     * locks; must not block. */
    void (*changed)(void *opaque);
    void *opaque;
    /* For heartbeats: the clock_real_ms at which this host's oldest write began,
     * or 0.  From the link's thread, without locks.  Or NULL. */
    uint64_t (*oldest_write_ms)(void *writer);
    void *writer;
    /* Where failed attempts are counted, by several links perhaps, before
     * changed tells of them; must outlive the link.  NULL: nowhere. */
    struct link_failures *failures;
};

struct link_status {
    enum link_state state;
    uint64_t since_ms;     /* of the last change of state */
    char error[256];       /* why it is CONNECTING again or DEAD, or was before
                              it was PARKED and has not answered yet; or "" */
    bool silent;           /* nobody answered, nor has an INFO been since */
    bool port_closed;      /* if silent: its host refused the connection */
    bool would_serve;      /* the last INFO was answered without an error, and
                              no GO has been refused since */
    char refusal[256];     /* why not: see export_refusal_parse */
    char description[1024]; /* of the export; only its filler is cut off */
    uint64_t info_ms;      /* when the last INFO was answered; 0: none was on
                              this connection */
    uint64_t info_sent_ms; /* when an INFO left that is not answered; 0: none */
    bool refreshing;       /* no INFO was answered since link_refresh */
    unsigned rtt_us;       /* of the last INFO */
    uint64_t size;         /* of the export, when would_serve or LIVE */
    uint16_t flags;        /* its NBD transmission flags */
    uint32_t block_min, block_max; /* 0: not told */
};

/* link_create - begin to connect; returns at once.
 *
 * errors:  NULL and errno
 * owns:    opt is copied, but for opaque; ended with link_destroy
 */
struct link *link_create(const struct link_options *opt);

/* link_end - begin what link_destroy does, without waiting: so that several
 * links end at the same time.  Only link_destroy may follow. */
void link_end(struct link *k);

/* link_destroy - close and free; NULL is fine.
 *
 * A LIVE link without commands under way says NBD_CMD_DISC first; otherwise
 * the connection is reset (SO_LINGER 0: nothing unsent leaves the host) and
 * its commands end with -ENOTCONN.  Bounded by 500 ms.
 * No thread may be inside another call on k.
 */
void link_destroy(struct link *k);

/* link_try_destroy - after link_end: link_destroy, if it need not wait.
 *
 * returns: false: not yet, and k is as it was */
bool link_try_destroy(struct link *k);

/* link_get_status - copy; never blocks on the network.  threads: any */
void link_get_status(struct link *k, struct link_status *st);

/* link_refresh - ask a parked peer NBD_OPT_INFO now; opt.changed reports the
 * answer even if it is the same as before.
 *
 * name:    asked for in place of opt.info_name, or NULL; must outlive the link
 * threads: any */
void link_refresh(struct link *k, const char *name);

/* link_set_calm - while calm, a peer that has been willing to serve for
 * TIMERS_CALM_MS is asked TIMERS_CALM_FACTOR times less often.  An
 * overdue question is asked as soon as the calm ends, and before a GO.
 * threads: any */
void link_set_calm(struct link *k, bool calm);

/* link_query - replace opt.info_name, then link_refresh.  The status describes
 * that export once link_status.refreshing is false.
 *
 * errors:  0; -ENOMEM; -EBUSY  the link is not LINK_PARKED, or awaits an answer
 * threads: any
 */
int link_query(struct link *k, const char *info_name);

/* link_address - the peer's, as it was given; lent.  threads: any */
const char *link_address(const struct link *k);

/* link_failure_name - one lower-case word, as status and metrics have it. */
const char *link_failure_name(enum link_failure f);

/* link_go_begin - ask a parked peer for an export, to go live; opt.changed
 * tells when the answer is there.
 *
 * errors:  0; -EBUSY  the link is not LINK_PARKED; -ENOMEM
 * units:   deadline_ms as clock_ms
 * threads: one at a time
 */
int link_go_begin(struct link *k, const char *export_name,
                  uint64_t deadline_ms);

/* link_go_result - what became of the last GO.
 *
 * errors:  0; -EINPROGRESS  nothing yet
 *             -EACCES  refused: the connection stays parked, the reason
 *                      stands in link_status.refusal
 *             -EBUSY   the link was LINK_PARKED no more
 *             -ETIMEDOUT, -ENOTCONN  the link is LINK_DEAD
 */
int link_go_result(struct link *k);

/* link_break - reset the connection now; commands end with -ENOTCONN.
 * threads: any */
void link_break(struct link *k);

struct link_call {
    struct lun_command command;
    /* The caller is an event loop.  It calls link_push before it waits, and
     * waits between link_poll_begin and link_poll_end, until done is called. */
    bool polled;
    /* Called once, from any thread: the one in link_start too, before that
     * returns.  It must not block, and make no call on a link.
     *
     * error: 0, or -errno as the peer answered
     *        -ENOTCONN   not LIVE, or the connection broke before the answer;
     *                    with sent, the peer may still carry it out
     *        -ESHUTDOWN  the peer is draining and did not carry it out
     *        -EBADE      the same after a reservation conflict */
    void (*done)(struct link_call *c, int error, bool sent);
};

/* link_start - send one command on a LIVE link.
 *
 * owns:    c stays the caller's; it, its data, and the link must be there until
 *          c->done is called
 * threads: many at once */
void link_start(struct link *k, struct link_call *c);

/* Commands in flight up to which one connection costs less than several. */
#define LINK_BATCH 16

/* link_push - send the polled commands that were held back to share packets.
 *
 * returns: true if there were any, and more than LINK_BATCH are in flight */
bool link_push(struct link *k);

#define LINK_FDS 2

/* link_poll_begin - fill in what to poll for replies; descriptors of -1 if none
 * is awaited or another thread waits for them.
 *
 * link_poll_end - must follow the poll at once: reads the replies. */
void link_poll_begin(struct link *k, struct pollfd fds[LINK_FDS]);
void link_poll_end(struct link *k, const struct pollfd fds[LINK_FDS]);

/* link_oldest_ms - when the oldest unanswered command left; 0: none.
 * threads: any */
uint64_t link_oldest_ms(struct link *k);

#endif
