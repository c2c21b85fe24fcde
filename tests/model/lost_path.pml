/* SPDX-License-Identifier: BSD-3-Clause */
/* On SCSI, a write that may have been on a lost path is not over until there is
 * evidence: lun/block/io/ and lun/block/machine/.
 *
 * H sends one write after another over two paths.  Linux can give a path up and
 * repeat the write, while the first copy is in the network or in the array.  An
 * abort or reset ends only the copies that were in the array when it began, and
 * only when it completes.  Sets of paths are bit masks.
 *
 * -DFC: a path can return with its old login.  -DNO_ABORT: each fence needs a
 * LUN RESET.  -DPEER: a peer fences H at any time. */

#ifndef FAULTS
#define FAULTS 3
#endif

/* -DWITHOUT=NAME leaves out one of these rules. */
mtype = { NOTHING, LOST_PATH, CURRENT_VIEW, SUCCESSOR, ABORT_ENDED, KEY_LISTED,
          RESET_LAST, SHARED_BEGAN, SHARED_ENDED, FC_LOGIN, FC_KEEPS_KEY,
          FC_SECOND_ROUND, FC_ONLY_PATH, FC_SUCCESSOR, FC_EACH_KEY };
#ifndef WITHOUT
#define WITHOUT NOTHING
#endif
#define kept(rule) (WITHOUT != rule)

#ifdef FC
#define RETURN_IS_LOGIN false
#else
#define RETURN_IS_LOGIN true
#endif
#ifdef NO_ABORT
#define CAN_ABORT false
#else
#define CAN_ABORT true
#endif
#define trusts_return (RETURN_IS_LOGIN || !kept(FC_LOGIN))

#define BOTH 3
#define only(p) (1 << (p))
#define has(set, p) ((set) >> (p) & 1)

#define ORDINARY 1
#define temporary(p) (2 + (p))
#define paths_of(k) ((key[0] == (k)) | (key[1] == (k)) << 1)
#define registered (BOTH & ~paths_of(0))

/* Who has an abort or reset running. */
#define SELF  0
#define OTHER 1

/* The SAN. */
byte key[2] = ORDINARY;
byte up = BOTH;
byte in_network; /* copies that have not met the reservation yet */
byte in_array;   /* copies that have passed it */
byte covered[2]; /* copies that a running abort or reset will end */
bool other_resets;
#define can_land (in_array | in_network & registered)

/* H. */
mtype = { IDLE, SENT, HELD, FENCING, ABORTING, PREEMPTING, RESETTING };
mtype step = IDLE;
bool slow;       /* the write has taken over 0.5 s */
byte away;       /* paths that were lost under it, and lack evidence */
byte sampled;    /* away, at the last periodic look */
byte sender;     /* the path with the temporary key */
bool may_share;  /* the other host's running reset counts for H */
#define victim (1 - sender)
#define can_send (has(up, sender) && key[sender])

/* The peer's fence. */
byte peer_read[2]; /* the keys that it expects */
bool peer_aborted_ordinary;

byte faults = FAULTS;

inline end_copies(paths)
{
    in_array = in_array & ~(paths);
    covered[SELF] = covered[SELF] & in_array;
    covered[OTHER] = covered[OTHER] & in_array
}

inline stop_fence(next_step)
{
    step = next_step; sender = 0; covered[SELF] = 0; may_share = false
}

/* The write is acknowledged, or sent again.  key_order.pml has the details of the
 * next key. */
inline release()
{
    assert(!can_land);
    if
    :: step != SENT && step != HELD || paths_of(ORDINARY) != registered ->
       key[0] = has(up, 0) * ORDINARY; key[1] = has(up, 1) * ORDINARY
    :: else
    fi;
    stop_fence(IDLE); slow = false; away = 0; sampled = 0; peer_aborted_ordinary = false
}

inline path_events(p)
{
    if
    :: faults && has(up, p) ->
       faults--; up = up & ~only(p);
       if
       :: step == SENT ->
          in_network = in_network | only(p); away = away | only(p);
#ifndef QUICK
          slow = true /* Linux waits for fast_io_fail_tmo */
#endif
       :: else
       fi
    :: has(in_network, p) ->
       in_network = in_network & ~only(p);
       in_array = in_array | only(p) & registered
    :: !has(up, p) ->
       up = up | only(p); in_network = in_network & ~only(p);
       if :: RETURN_IS_LOGIN -> end_copies(only(p)) :: else fi;
       if :: trusts_return -> away = away & ~only(p) :: else fi
#ifdef BLIP
    /* Linux repeats the write on the same path, which it has never given up. */
    :: faults && step == SENT && has(up & registered, p) && !RETURN_IS_LOGIN ->
       faults--; in_array = in_array | only(p); slow = true
#endif
    fi
}

active proctype world()
{
end:
    do
    :: atomic { path_events(0) }
    :: atomic { path_events(1) }
    /* A fencer takes one of H's keys, and dies during its abort. */
    :: atomic { faults && paths_of(ORDINARY) ->
           faults--;
           key[0] = (key[0] == ORDINARY -> 0 : key[0]);
           key[1] = (key[1] == ORDINARY -> 0 : key[1]) }
#if !defined(FC) || !defined(PEER) || defined(RIVAL) /* see README.md */
    :: atomic { faults && key[sender] == temporary(sender) -> faults--; key[sender] = 0 }
#endif
    /* H's process crashes.  Its successor does not know which paths were away. */
    :: atomic { faults && step != IDLE ->
           faults--; stop_fence(HELD); slow = false; sampled = 0;
           if
           :: !kept(SUCCESSOR) -> away = 0
           :: else -> away = (trusts_return || !kept(FC_SUCCESSOR) -> BOTH & ~up : BOTH)
           fi }
    /* Another host resets the LUN. */
    :: atomic { !other_resets ->
           other_resets = true; covered[OTHER] = in_array;
           may_share = step == RESETTING && kept(RESET_LAST) }
    :: atomic { other_resets ->
           other_resets = false; end_copies(covered[OTHER]);
           if :: may_share -> release() :: else fi }
    od
}

/* The old-key fence begins a round on path p. */
inline take_temporary_key(p)
{
    has(up, p) && (!has(away, p) || !(up & ~away)) ->
    sender = p; key[p] = temporary(p); step = FENCING;
    if
    :: !kept(FC_KEEPS_KEY) && has(up, victim) ->
       key[victim] = temporary(p); away = away & ~only(victim)
    :: else
    fi
}

active proctype host()
{
end:
    do
    :: atomic { step == IDLE && up & registered -> step = SENT }
    :: atomic { step == IDLE && up & ~registered ->
           key[0] = (has(up, 0) -> ORDINARY : key[0]);
           key[1] = (has(up, 1) -> ORDINARY : key[1]); peer_aborted_ordinary = false }
    :: atomic { step == SENT && !kept(CURRENT_VIEW) -> sampled = away }
    /* Linux returns the write, with or without an error. */
    :: atomic { step == SENT ->
           if
           :: kept(LOST_PATH) && slow && (kept(CURRENT_VIEW) -> away : sampled) -> step = HELD
           :: else -> release()
           fi }
    :: atomic { step == HELD && !away -> release() }
    /* Time only ends the wait for a login, so the fence can begin at any moment. */
    :: atomic { step == HELD && away && up ->
           if :: take_temporary_key(0) :: take_temporary_key(1) fi }
    :: atomic { step == FENCING && can_send ->
           if
           :: !away -> release()
           :: has(away, victim) && key[victim] && CAN_ABORT ->
              covered[SELF] = in_array & only(victim); key[victim] = 0; step = ABORTING
           :: has(away, victim) && !key[victim] && CAN_ABORT && !kept(KEY_LISTED) ->
              step = ABORTING
           :: away == only(sender) && !has(up, victim) && !kept(FC_ONLY_PATH) -> release()
           :: away == only(sender) && has(up, victim) && CAN_ABORT -> stop_fence(HELD)
           :: else -> step = PREEMPTING
           fi }
    :: atomic { step == ABORTING ->
           if :: kept(ABORT_ENDED) -> end_copies(covered[SELF]) :: else fi;
           away = away & ~only(victim);
           if
           :: !away || !kept(FC_SECOND_ROUND) -> release()
           :: else -> stop_fence(HELD)
           fi }
    /* The array has no abort, the old key is gone, or no other path works. */
    :: atomic { step == PREEMPTING && can_send ->
           if :: kept(RESET_LAST) -> key[victim] = 0 :: else -> end_copies(in_array) fi;
           step = RESETTING;
           may_share = other_resets && !kept(SHARED_BEGAN) }
    :: atomic { step == RESETTING && can_send ->
           if :: kept(RESET_LAST) -> end_copies(in_array) :: else -> key[victim] = 0 fi;
           release() }
    :: atomic { step == RESETTING && may_share && !kept(SHARED_ENDED) -> release() }
    :: atomic { (step == FENCING || step == PREEMPTING || step == RESETTING) && !can_send ->
           stop_fence(HELD) }
    od
}

#ifdef PEER
/* The peer relies on the order of keys.  Its fence is complete when it has read an
 * ordinary key of H, and has itself aborted each key of that reading.  Otherwise it
 * resets the LUN. */
#define is_undisturbed (key[0] == peer_read[0] && key[1] == peer_read[1])

active proctype peer()
{
    byte k;

end:
    do
    :: atomic { paths_of(ORDINARY) ->
           peer_read[0] = key[0]; peer_read[1] = key[1]; peer_aborted_ordinary = false }
    :: atomic { registered && (is_undisturbed || !kept(FC_EACH_KEY)) ->
           if :: key[0] -> k = key[0] :: key[1] -> k = key[1] fi;
           end_copies(paths_of(k));
           key[0] = (key[0] == k -> 0 : key[0]); key[1] = (key[1] == k -> 0 : key[1]);
           peer_read[0] = key[0]; peer_read[1] = key[1];
           peer_aborted_ordinary = peer_aborted_ordinary || k == ORDINARY; k = 0;
           assert(registered || !peer_aborted_ordinary || !can_land) }
    od
}
#endif
