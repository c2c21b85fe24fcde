/* SPDX-License-Identifier: BSD-3-Clause */
/* An iscsi:// host loses one of its keys before a fence.  README.md explains it.
 *
 * Host H has two sessions, each with a key, and a write on one of them.  A
 * rival removes any key at any time, and its abort waits.  Peer B fences H.
 * Checked: when the fence completes, the write has ended.
 *
 * -DADDS: H also starts a third session.
 */
#define KEYS 5 /* that H may register in all */

/* A key is a bit.  No key is registered twice. */
byte session[3];
byte keys, registered;
byte write; /* the key under which the array holds it; 0: it has ended */

byte seen;     /* B's last reading */
byte expected; /* the same, after B's own preemptions */
byte missing;
bool fencing, accounted;

#define count(set) \
    ((set & 1) + (set >> 1 & 1) + (set >> 2 & 1) + (set >> 3 & 1) + (set >> 4 & 1))
#define lost  (seen & ~keys)
#define added (keys & ~seen)

inline register_session(i)
{
    session[i] = 1 << registered; keys = keys | session[i]; registered++
}

inline read_keys()
{
    missing = missing + count(lost);
#ifdef NO_RULE_EACH_KEY
    missing = (added -> 0 : missing);
#else
    missing = (missing > count(added) -> missing - count(added) : 0);
#endif
    accounted = accounted && !(expected & ~keys);
    seen = keys; expected = keys
}

inline preempt(key)
{
    write = (write == key -> 0 : write);
    keys = keys & ~key; expected = expected & ~key
}

/* A process ends its session before it registers another. */
proctype host(byte i)
{
end:
    do
    :: atomic { !write && (seen & keys & session[i]) -> write = session[i] }
    :: atomic { !(keys & session[i]) && registered < KEYS ->
           write = (write == session[i] -> 0 : write); register_session(i) }
    :: keys = keys & ~session[i] /* the rival */
    od
}

proctype peer()
{
end:
    do
    :: atomic { read_keys() }
    :: atomic { !fencing ->
           read_keys(); fencing = true;
#ifdef NO_RULE_MISSING
           accounted = keys != 0
#else
           accounted = keys != 0 && !missing
#endif
       }
    :: fencing = false /* the try times out */
    :: atomic { fencing && (seen & keys & session[0]) -> preempt(session[0]) }
    :: atomic { fencing && (seen & keys & session[1]) -> preempt(session[1]) }
    :: atomic { fencing && (seen & keys & session[2]) -> preempt(session[2]) }
    :: atomic { fencing && !keys ->
           read_keys();
           write = (accounted -> write : 0); /* LUN RESET */
           assert(!write);
           break }
    od
}

init
{
    atomic {
        register_session(0); register_session(1); seen = keys;
        run host(0); run host(1); run peer();
#ifdef ADDS
        run host(2)
#endif
    }
}
