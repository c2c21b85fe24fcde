/* SPDX-License-Identifier: BSD-3-Clause */
/* How the iscsi backend recovers commands and sessions, on an array with TAS = 0
 * that may lose keys and whose aborts may end nothing.  README.md explains it.
 *
 * Two hosts each write a block of their own N times.  Checked: no stale write,
 * every write is acknowledged, and no more LUN RESETs than faults.
 */
#define N 3
#ifndef FAULTS
#define FAULTS 3
#endif
#define bit(n) (1 << (n))

/* The newest copy of a host's write. */
#define WAIT    0 /* to be sent */
#define NET     1
#define LUN     2 /* in the target, past its check of the reservation */
#define DONE    3 /* carried out; the answer is on its way */
#define DROPPED 4 /* by a reset, without an answer */

typedef host_state {
    byte cur = 1; /* the write that is to be acknowledged next */
    byte live;
    byte extra;            /* older copies in the target, on the live session */
    bool lost;             /* a lost session may hold a write */
    bool lost_key;         /* its key is on the LUN */
    byte lost_net, lost_lun /* its copies, as sets of writes */
}

host_state s[2];
bool honest; /* the array's aborts and reinstatements end commands */
byte faults = FAULTS;
byte resets;

#define running(h) (s[h].cur <= N)
#define in_flight(h) (s[h].live != WAIT)

#ifdef NO_RULE_TRUST
#define trusted true
#else
#define trusted honest
#endif

#ifdef NO_RULE_RESEND
#define aborts false
#else
#define aborts honest
#endif

inline apply(h, w) { assert(w >= s[h].cur - 1) }

inline clear(h)
{
    s[h].live = (s[h].live == LUN -> DROPPED : s[h].live);
    s[h].extra = 0; s[h].lost_lun = 0
}

inline reset()
{
    resets++;
    assert(resets <= FAULTS - faults); /* recovery causes no further reset */
    clear(0); clear(1)
}

inline lose_session(h)
{
    s[h].lost = true; s[h].lost_key = true;
    s[h].lost_net = (s[h].live == NET -> bit(s[h].cur) : 0);
    s[h].lost_lun = s[h].extra | (s[h].live == LUN -> bit(s[h].cur) : 0);
    s[h].extra = 0; s[h].live = WAIT
}

/* ABORT TASK follows the command on its connection. */
inline resend(h)
{
    if
    :: s[h].live == LUN && !aborts -> s[h].extra = s[h].extra | bit(s[h].cur)
    :: else
    fi;
    s[h].live = WAIT
}

inline end_lost(h, ends)
{
    s[h].lost_lun = (ends -> 0 : s[h].lost_lun);
    s[h].lost_net = 0; /* without a key it meets a conflict */
    s[h].lost = false; s[h].lost_key = false
}

#define EACH_COPY(w) \
    :: atomic { s[h].lost_net & bit(w) -> \
           s[h].lost_net = s[h].lost_net & ~bit(w); \
           s[h].lost_lun = s[h].lost_lun | (s[h].lost_key -> bit(w) : 0) } \
    :: atomic { s[h].lost_lun & bit(w) -> \
           s[h].lost_lun = s[h].lost_lun & ~bit(w); apply(h, w) } \
    :: atomic { s[h].extra & bit(w) -> \
           s[h].extra = s[h].extra & ~bit(w); apply(h, w) }

proctype host(byte h)
{
end:
    do
    :: atomic { running(h) && s[h].live == WAIT && !s[h].lost ->
           s[h].live = NET }
    :: atomic { s[h].live == NET -> s[h].live = LUN }
    :: atomic { s[h].live == LUN -> s[h].live = DONE }
    :: atomic { s[h].live == DONE -> s[h].live = WAIT; s[h].cur++ }
    EACH_COPY(1)
    EACH_COPY(2)
    EACH_COPY(3)
    /* a unit attention tells of the reset */
#ifdef NO_RULE_SAME_SESSION
    :: atomic { s[h].live == DROPPED -> lose_session(h) }
#else
    :: atomic { s[h].live == DROPPED -> resend(h) }
#endif
    /* the lost session: PREEMPT AND ABORT, reinstatement, or a LUN RESET */
    :: atomic { s[h].lost && s[h].lost_key && trusted -> end_lost(h, honest) }
#ifdef NO_RULE_REINSTATE
    :: atomic { s[h].lost && !s[h].lost_key -> end_lost(h, false) }
#else
    :: atomic { s[h].lost && !s[h].lost_key && trusted -> end_lost(h, honest) }
#endif
    :: atomic { s[h].lost && (!trusted || !s[h].lost_key) ->
           end_lost(h, false); reset() }
    /* faults: a command times out, a session or a key is lost, another reset */
    :: atomic { faults && s[h].live >= LUN && trusted -> faults--; resend(h) }
    :: atomic { faults && in_flight(h) -> faults--; lose_session(h) }
    :: atomic { faults && s[h].lost_key -> faults--; s[h].lost_key = false }
    :: atomic { faults && in_flight(h) -> faults--; reset() }
    od
}

init
{
    if
    :: honest = true
    :: honest = false
    fi;
    atomic { run host(0); run host(1) };
    timeout -> assert(!running(0) && !running(1))
}
