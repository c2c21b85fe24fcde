/* SPDX-License-Identifier: BSD-3-Clause */
/* The first reservation: a running cluster goes from direct access, through
 * fence = drain or not, to fence = pr, host by host and under faults.
 *
 * The client on H writes one block N times, over H's own paths or through the
 * proxy of A or B.  fencing.pml has sessions, generations and registering in
 * detail; here a fence and a registration are one step each.
 */
#ifndef N
#define N 2 /* writes */
#endif
#ifndef FAULTS
#define FAULTS 3 /* abandoned writes, restarts, lost keys */
#endif

#define H     0
#define A     1
#define B     2
#define HOSTS 3
#define NOBODY HOSTS
#define bit(n) (1 << (n))

/* The process that carries the client's writes: H's plugin, the others' proxy.
 */
#define DIRECT 0 /* detour does not run; VMs write to the LUN themselves */
#define DRAIN  1
#define PR     2
#define DOWN   3 /* it was PR, and the host is off */
byte mode[HOSTS];
bool key[HOSTS];     /* of that process */
bool sibling[HOSTS]; /* of another process of the host, with its own sessions */
bool reserved;
bool forced;     /* by detourctl reserve --force */
bool remembered; /* a host has seen the reservation */

/* Abandoned writes, as sets: before and behind the target's check.  The first
 * index is the carrier; the second says whether it had a key. */
typedef copies { byte net[2]; byte lun[2] }
copies at[HOSTS];

byte cur = 1;        /* the write that is to be acknowledged next */
byte route = NOBODY;
byte suspects;
bool keyless;        /* a suspect sent its write without a key */
byte faults = FAULTS;

#define running    (cur <= N)
#define has_key(h) (key[h] || sibling[h])
#define quiet(h)   (!at[h].net[0] && !at[h].net[1] && !at[h].lun[0] && !at[h].lun[1])
#define all_quiet  (quiet(H) && quiet(A) && quiet(B))
#define serves(h)  ((mode[h] == DRAIN && !reserved) || (mode[h] == PR && key[h]))

/* ---- the rules ------------------------------------------------------------ */

/* The first reservation waits for a key of every host. */
#ifdef NO_RULE_ALL_HOSTS
#define complete true
#else
#define complete (has_key(H) && has_key(A) && has_key(B))
#endif

/* A lost one waits for nobody. */
#ifdef NO_RULE_RESTORE
#define lost false
#else
#define lost remembered
#endif

/* No fence without a reservation, whatever the client believes. */
#ifdef NO_RULE_RESERVED
#define may_fence true
#else
#define may_fence reserved
#endif

/* What was sent without a key is never left to a fence. */
#ifdef NO_RULE_KEYLESS
#define fenceable true
#else
#define fenceable (!keyless)
#endif

/* Suspects that were not fenced are waited for. */
#ifdef NO_RULE_UNFENCED
#define may_write true
#else
#define may_write (!suspects)
#endif

/* With REACH_x the model fails where x happens, which shows that it does. */
#ifdef REACH_FENCED
#define NOTE_FENCED assert(all_quiet)
#else
#define NOTE_FENCED skip
#endif

/* ---- the target ----------------------------------------------------------- */

#define CHECK(k, w) \
    :: atomic { (at[h].net[k] & bit(w)) -> \
           at[h].net[k] = at[h].net[k] & ~bit(w); \
           if \
           :: !reserved || (k && key[h]) -> at[h].lun[k] = at[h].lun[k] | bit(w) \
           :: else \
           fi }
/* No write takes effect after a newer one was acknowledged. */
#define APPLY(k, w) \
    :: atomic { (at[h].lun[k] & bit(w)) -> \
           at[h].lun[k] = at[h].lun[k] & ~bit(w); assert(w >= cur - 1) }
#define STEPS(w) CHECK(0, w) CHECK(1, w) APPLY(0, w) APPLY(1, w)

/* PREEMPT AND ABORT ends what came with a key.  Without one to preempt, a LUN
 * RESET ends everything. */
inline fence(v)
{
    if
    :: (suspects & bit(v)) && v != by ->
        at[v].lun[0] = (has_key(v) -> at[v].lun[0] : 0);
        at[v].lun[1] = 0;
        key[v] = false; sibling[v] = false
    :: else
    fi
}

proctype host(byte h)
{
end:
    do
    STEPS(1) STEPS(2) STEPS(3)
    /* installing, and changing the mode; the old process's writes go on */
    :: atomic { mode[h] == DIRECT -> mode[h] = DRAIN }
    :: atomic { mode[h] < PR ->
           mode[h] = PR; route = (route == h -> NOBODY : route) }
    :: atomic { mode[h] == DRAIN && !sibling[h] && h == A -> sibling[h] = true }
    /* the key is on the LUN before a predecessor's writes have ended */
    :: atomic { mode[h] == PR && !key[h] && !at[h].net[1] && !at[h].lun[1] ->
           key[h] = true }
    :: atomic { has_key(h) && !reserved && (complete || lost) ->
           reserved = true; remembered = true }
    /* a VM that does not use detour */
    :: atomic { mode[h] == DIRECT && reserved && !forced -> assert(false) }
    od
}

proctype administrator_and_array()
{
end:
    do
    :: atomic { running && faults > 0 && !remembered && key[H] ->
           faults--; forced = true; reserved = true; remembered = true }
    :: atomic { faults > 0 && mode[B] == PR && remembered && route != B ->
           faults--; mode[B] = DOWN }
    /* with writes in flight no rule helps: docs/internals/fencing.md */
    :: atomic { faults > 0 && reserved && all_quiet && !suspects ->
           faults--; reserved = false; route = NOBODY;
           key[H] = false; key[A] = false; key[B] = false; sibling[A] = false }
#ifndef BROKEN /* which looks for one violation only */
    :: timeout -> assert(!running && reserved); break
#elif defined NO_RULE_RESTORE
    :: timeout -> assert(reserved); break
#endif
    od
}

/* ---- the plugin ----------------------------------------------------------- */

/* The carrier itself waits for what it holds: WAIT and DRAIN in fencing.pml. */
#define OPEN(h) \
    :: atomic { running && route == NOBODY && mode[H] != DIRECT && serves(h) && \
                quiet(h) -> route = h; suspects = suspects & ~bit(h) }
#define SETTLE(h) \
    :: atomic { (suspects & bit(h)) && quiet(h) -> suspects = suspects & ~bit(h) }

proctype plugin()
{
    byte by;
end:
    do
    OPEN(H) OPEN(A) OPEN(B)
    SETTLE(H) SETTLE(A) SETTLE(B)
    :: atomic { keyless && !suspects -> keyless = false }
    :: atomic { route != NOBODY && !serves(route) -> route = NOBODY }
    /* also much later than the write was abandoned, and by a successor */
    :: atomic { route != NOBODY && suspects && mode[H] == PR && key[route] &&
                may_fence && fenceable ->
           NOTE_FENCED;
           by = route; fence(H); fence(A); fence(B); by = 0;
           suspects = 0 }
    :: atomic { running && route != NOBODY && serves(route) && may_write ->
           cur++ }
    :: atomic { running && route != NOBODY && serves(route) && may_write &&
                faults > 0 ->
           faults--;
           at[route].net[key[route]] = at[route].net[key[route]] | bit(cur);
           keyless = keyless || !key[route];
           suspects = suspects | bit(route);
           route = NOBODY }
    od
}

init
{
    atomic {
        run plugin(); run administrator_and_array();
        run host(H); run host(A); run host(B)
    }
}
