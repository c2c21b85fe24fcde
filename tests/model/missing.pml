/* SPDX-License-Identifier: BSD-3-Clause */
/* An iscsi:// host loses one of its keys before a fence.  README.md explains it.
 *
 * Host H has two sessions, each with a key, and a write on one of them.  A
 * rival removes any key at any time, and its abort waits.  Peer B fences H.
 * Checked: when the fence completes, the write has ended.
 *
 * -DADDS: H also starts a third session.
 * -DMERGES: H has a kernel device, and may put one new key on all its paths.
 * -DOWN: that host fences its own old key on a dead path, and the abort waits.
 * -DADOPTS: a new process of B fences H too, while B's own fence runs.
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
byte merged;  /* the new key of a kernel host */
byte doubled; /* a key that is listed for two paths */
bool adopted; /* the result of B's other process */

#define count(set) \
    ((set & 1) + (set >> 1 & 1) + (set >> 2 & 1) + (set >> 3 & 1) + (set >> 4 & 1))
#define lost  (seen & ~keys)
#define added (keys & ~seen)
#ifdef NO_RULE_MERGED
#define listed(set) count(set)
#else
#define listed(set) (count(set) + (set & doubled -> 1 : 0))
#endif
#ifdef NO_RULE_FEWER
#define least 0
#else
#define least (listed(keys) < listed(seen) -> 1 : 0)
#endif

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
    missing = (missing > listed(added) -> missing - listed(added) : least);
#endif
    accounted = accounted && !(expected & ~keys);
#ifdef NO_RULE_FIRST_READING
    accounted = accounted || adopted;
#endif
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
    :: atomic { !(keys & session[i]) && registered < KEYS && !merged && !adopted ->
           write = (write == session[i] -> 0 : write); register_session(i) }
    :: keys = keys & ~session[i] /* the rival */
    od
}

/* PREEMPT AND ABORT ends the commands of every path that has the key now. */
proctype kernel_host()
{
end:
    atomic { !fencing && registered < KEYS ->
        keys = 0; register_session(0); session[1] = session[0]; merged = keys;
        doubled = keys;
#ifndef DEAD_PATH
        write = (write -> merged : 0);
#endif
        read_keys();
        assert(!missing) /* or its next fence would send a needless reset */
    }
}

/* It has never read the keys that are gone, so it sends no reset. */
proctype other_process()
{
end:
    atomic { fencing && keys ->
        write = (write & keys -> 0 : write); keys = 0; adopted = true }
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
           accounted = (keys != 0 && !missing) || (adopted && !keys)
#endif
       }
#if !defined ADOPTS || defined RETRIES
    :: fencing = false /* the try times out */
#endif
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
#ifdef OWN
        register_session(0); seen = keys; doubled = keys; write = keys;
        keys = 0; register_session(0); run peer()
#else
        register_session(0); register_session(1); seen = keys;
        run host(0); run host(1); run peer();
#ifdef ADDS
        run host(2)
#elif defined MERGES
        run kernel_host()
#elif defined ADOPTS
        run other_process()
#endif
#endif
    }
}
