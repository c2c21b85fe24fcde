/* SPDX-License-Identifier: BSD-3-Clause */
/* Only the abort of a host's one ordinary key is a complete fence: lun/fence/ and
 * lun/block/machine/.
 *
 * H has two paths.  A path can die while the array holds its write.  Two peers
 * fence H at any time.  An abort removes a key at once, and ends the writes of
 * that key's paths only when it completes.  Sets of paths are bit masks.
 *
 * H is on a kernel device, and takes no new key before its old writes are over.  With
 * -DSESSIONS it uses iscsi:// instead, and all its keys are temporary. */

#ifndef FAULTS
#define FAULTS 2
#endif
#ifndef EPOCHS
#define EPOCHS 3
#endif

/* -DWITHOUT=NAME leaves out one of these rules. */
mtype = { NOTHING, MARK, BOOT_MARK, LEDGER, LEDGER_FIRST, RESUME,
          TEMPORARY, UNSEAL, IN_PLACE, ABORT_ENDED, LEFTOVERS, UNBROKEN, ORDINARY,
          COMPLETED, REQUESTED, RECEIPT_KEY, NO_GAP, SAME_READING, SESSION,
          NO_SESSION };
#ifndef WITHOUT
#define WITHOUT NOTHING
#endif
#define kept(rule) (WITHOUT != rule)

/* A key is twice its epoch, plus one if it is temporary. */
#define ordinary(k) ((k) % 2 == 0)
#define paths_of(k) ((key[0] == (k)) | (key[1] == (k)) << 1)
#define max(a, b) ((a) > (b) -> (a) : (b))
#define newest max(key[0], key[1])
#define has(set, p) ((set) >> (p) & 1)
#define all_up(set) (((set) & ~up) == 0)
#define SELF 2

/* The array. */
#ifdef SESSIONS
byte key[2];
#else
byte key[2] = 2;
#endif
#ifdef UPGRADED
bool old_key = true; /* an ordinary key of a closed session, from before an upgrade */
#else
bool old_key;
#endif
byte up = 3;      /* paths that are logged in */
byte held;        /* paths whose write can still land */
byte covered[3];  /* writes that a peer's or H's running abort or reset will end */

/* H's files. */
byte epoch = 1, ledger_key = 2, ledger_paths = 3;
byte sealed = 2; /* the key that may carry writes, or 0 */
bool doubt;

/* The process of H that holds the exclusive lock. */
mtype = { IDLE, TO_TEMPORARY, ENDING, TO_ORDINARY, SEALING };
mtype step = IDLE;
byte todo, given; /* paths that still need the new key, and those that got it */
byte unreplaced;  /* registrations of the old key */
bool was_listed;

/* The peers. */
byte owed[2];    /* writes from before the fence began */
byte receipt;    /* H has had this key fenced, and so all earlier ones */
bool proof;      /* a fence has completed, and PRGENERATION has not changed since */
bool changed[2]; /* H has registered since the peer's abort or reset began */

byte faults = FAULTS;

inline end_writes(paths)
{
    held = held & ~(paths);
    owed[0] = owed[0] & held; owed[1] = owed[1] & held;
    covered[0] = covered[0] & held; covered[1] = covered[1] & held;
    covered[SELF] = covered[SELF] & held
}

inline preempt(k)
{
    key[0] = (key[0] == k -> 0 : key[0]); key[1] = (key[1] == k -> 0 : key[1])
}

inline register(p, k)
{
    key[p] = k; changed[0] = true; changed[1] = true;
    proof = proof && !kept(SAME_READING)
}

inline unlock()
{
    step = IDLE; todo = 0; given = 0; unreplaced = 0; was_listed = false;
    covered[SELF] = 0
}

inline end_doubt()
{
    assert(!held); doubt = false; unlock()
}

inline next_key(next_step)
{
    step = next_step; epoch++; todo = up; sealed = (kept(UNSEAL) -> 0 : sealed)
}

/* The array loses its keys, or a fencer dies during its abort. */
#define lose_keys faults && newest -> faults--; key[0] = 0; key[1] = 0; old_key = false

#ifdef SESSIONS
/* Each path is a session.  It registers at any time, with a key of its own. */
inline session_events(p)
{
    if
    :: !has(given, p) ->
       given = given | 1 << p; epoch++; register(p, 2 * epoch + kept(SESSION))
    :: faults && has(up, p) && key[p] ->
       faults--; up = up & ~(1 << p); held = held | 1 << p
    /* The other session aborts a dead one. */
    :: !has(up, p) && key[p] && has(up, 1 - p) && key[1 - p] ->
       covered[SELF] = held & 1 << p; key[p] = 0
    fi
}

active proctype world()
{
end:
    do
    :: atomic { lose_keys }
    od
}

active proctype host()
{
end:
    do
    :: atomic { session_events(0) }
    :: atomic { session_events(1) }
    :: atomic { covered[SELF] -> end_writes(covered[SELF]) }
    od
}

#define promised(k) false
#else
/* Linux sends a write on any path, and the array accepts it under any key. */
inline path_events(p)
{
    if
    :: faults && has(up, p) && step == IDLE && sealed && paths_of(sealed) && key[p] ->
       faults--; up = up & ~(1 << p); held = held | 1 << p; doubt = true
    :: faults && has(up, p) -> faults--; up = up & ~(1 << p)
    /* A login ends the commands of the old session. */
    :: !has(up, p) -> up = up | 1 << p; end_writes(1 << p)
#ifdef LATE_REGISTER
    :: faults && !has(up, p) && epoch > 1 -> faults--; register(p, 2)
#endif
    fi
}

active proctype world()
{
end:
    do
    :: atomic { path_events(0) }
    :: atomic { path_events(1) }
    :: atomic { lose_keys }
    /* A process of H crashes, or gives up waiting. */
    :: atomic { faults -> faults--; unlock(); doubt = kept(MARK) }
    /* H loses power.  After the boot, Linux has no disk for a dead path. */
    :: atomic { faults ->
           faults--; unlock(); sealed = 0; doubt = kept(BOOT_MARK);
           ledger_paths = (kept(LEDGER) -> ledger_paths : up) }
    od
}

#define new_key (2 * epoch + (step == TO_TEMPORARY && kept(TEMPORARY)))
#define leftover(p) (key[p] && key[p] != new_key && kept(LEFTOVERS))

inline give_key(p)
{
    todo = todo & ~(1 << p);
    if
    :: has(up, p) ->
       unreplaced = unreplaced & ~((key[p] == ledger_key) << p);
       given = given | 1 << p; register(p, new_key)
    :: else
    fi
}

active proctype host()
{
end:
    do
    /* Evidence that needs no command.  If the key is still sealed, H resumes. */
    :: atomic { step == IDLE && doubt &&
                (all_up(ledger_paths) || (!kept(RESUME) && paths_of(ledger_key))) ->
           end_doubt() }
    :: atomic { doubt && receipt &&
                (receipt >= ledger_key || !kept(RECEIPT_KEY)) -> end_doubt() }
    :: atomic { doubt && proof -> end_doubt() }

    :: atomic { step == IDLE && doubt && up && epoch < EPOCHS ->
           next_key(TO_TEMPORARY);
           unreplaced = paths_of(ledger_key); was_listed = unreplaced }
    :: atomic { has(todo, 0) -> give_key(0) }
    :: atomic { todo == 2 -> give_key(1) }
    :: atomic { step == TO_TEMPORARY && !todo ->
           if
           :: was_listed && (kept(IN_PLACE) -> !unreplaced : !paths_of(ledger_key)) ->
              end_doubt()
           /* PREEMPT AND ABORT */
           :: paths_of(ledger_key) && paths_of(new_key) ->
              covered[SELF] = held & paths_of(ledger_key); preempt(ledger_key);
              if :: kept(ABORT_ENDED) -> step = ENDING :: else -> end_doubt() fi
           /* LUN RESET */
           :: !paths_of(ledger_key) -> covered[SELF] = held; step = ENDING
           :: else -> unlock()
           fi }
    :: atomic { step == ENDING -> end_writes(covered[SELF]); end_doubt() }

    :: atomic { step == IDLE && !doubt && up && epoch < EPOCHS ->
           assert(!held); next_key(TO_ORDINARY);
           if
           :: ledger_key = new_key; ledger_paths = todo
           :: !kept(LEDGER_FIRST) /* a power loss will take the update */
           fi }
    :: atomic { step == TO_ORDINARY && !todo ->
           if
           :: leftover(0) -> key[0] = 0
           :: leftover(1) -> key[1] = 0
           :: else -> step = SEALING
           fi }
    :: atomic { step == SEALING ->
           sealed = (paths_of(new_key) == given || !kept(UNBROKEN) -> new_key : 0);
           unlock() }
    od
}

/* The code ends a promise earlier, with the first temporary key. */
#define promised(k) ((k) == ledger_key)
#endif

#define me (_pid - 2)

inline complete(lasts)
{
    assert(!owed[me]); proof = proof || lasts;
    receipt = max(receipt, (kept(REQUESTED) -> requested : ledger_key));
    requested = 0; aborted = 0; changed[me] = true; break
}

active [2] proctype peer()
{
    byte victim;
    byte requested; /* H's key when it asked for this fence */
    byte aborted;   /* the newest key whose abort counts */

    atomic { owed[me] = held; requested = (me == 0 -> sealed : 0) };
    do
    /* The oldest key is preempted first. */
    :: atomic { old_key ->
           old_key = false; aborted = (!newest || !kept(NO_SESSION) -> 2 : 0) }
    /* READ KEYS, and then PREEMPT AND ABORT, which conflicts if the key is gone. */
    :: if
       :: atomic { key[0] && !old_key -> victim = key[0] }
       :: atomic { key[1] && !old_key -> victim = key[1] }
       fi;
       if
       :: atomic { !paths_of(victim) -> victim = 0 }
       :: atomic { paths_of(victim) ->
              covered[me] = held & paths_of(victim); preempt(victim);
              changed[me] = (changed[me] && !ordinary(victim)) || newest > victim;
              receipt = (kept(COMPLETED) -> receipt : requested) };
          atomic { end_writes(covered[me]);
              if
              :: ordinary(victim) || !kept(ORDINARY) -> aborted = max(aborted, victim)
              :: else -> changed[me] = true
              fi;
              victim = 0 }
       fi
    :: atomic { !newest && aborted ->
           complete(!changed[me] || !kept(NO_GAP) || promised(aborted)) }
    :: atomic { !newest && proof -> complete(true) }
    /* LUN RESET */
    :: atomic { !newest && !old_key && !aborted ->
           covered[me] = held; changed[me] = false };
       atomic { end_writes(covered[me]); complete(!changed[me]) }
    od
}
