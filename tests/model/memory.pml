/* SPDX-License-Identifier: BSD-3-Clause */
/* What a fencer may conclude from two readings of the keys.  README.md explains
 * it.
 *
 * Host H registers, writes, and loses its key without an abort, again and again.
 * Host C comes and goes, and may take the reservation along.  Peer B reads the
 * keys at any time, and its LUN RESET may take longer than a fence waits.  B's
 * session may come to lead to another volume.  Another process of B fences H too,
 * and saves the result.  Checked: when a fence of H completes, H has no write in
 * the array.
 */
#define CHANGES 7 /* of the keys, in one run */

bool key, key_of_c, writing;
bool same; /* H's key is the one that B read last */
byte generation, changes;
bool restarted; /* PRGENERATION, since B last read it */
bool reserved = true;
bool unnoticed; /* B has not read the keys since the reservation went */
bool astray;    /* B's session leads to another volume */
bool new_nexus; /* B has logged in again since its last reading */

bool seen_key, seen_key_of_c;
byte seen_generation;
bool fenced, resetting; /* the bits for H in struct fence_memory */
bool pending;           /* B's newest LUN RESET */
bool covers;            /* it was sent after H's last write had arrived */

bool result; /* of B's other process */
byte result_generation;

/* Assumed: B reads the keys before a restarted count has caught up. */
#define may_change \
    (changes < CHANGES && (!restarted || generation + 1 < seen_generation) && \
     !result_comes_round)
/* It has expired by then. */
#ifdef NO_RULE_EXPIRY
#define result_comes_round false
#else
#define result_comes_round (result && generation + 1 == result_generation)
#endif
inline change() { generation++; changes++ }

/* The steps of PRGENERATION that no visible change explains. */
#define hidden \
    (generation - seen_generation - (!same && (key || seen_key)) - \
     (key_of_c != seen_key_of_c))

#ifdef NO_RULE_GAP
#define gap (hidden < 0)
#elif defined NO_RULE_RESTART
#define gap (hidden >= 2)
#else
#define gap (hidden < 0 || hidden >= 2)
#endif

inline read_keys()
{
#ifndef NO_RULE_UNRESERVED
    fenced = fenced && reserved; resetting = resetting && reserved;
#endif
#ifndef NO_RULE_SAME_NEXUS
    fenced = fenced && !new_nexus; resetting = resetting && !new_nexus;
#endif
#ifdef NO_RULE_FORGET
    fenced = fenced && !gap;
#else
    fenced = fenced && !gap && !key;
#endif
#ifndef NO_RULE_LATE_RESET
    resetting = resetting && !gap && !key;
#endif
#ifdef NO_RULE_SAME_READING
    fenced = fenced || (result && !key);
#else
    fenced = fenced || (result && !key && generation == result_generation);
#endif
    seen_key = key; same = key; seen_key_of_c = key_of_c;
    seen_generation = generation; restarted = false;
    unnoticed = false; new_nexus = false
}

active proctype others()
{
end:
    do
    :: atomic { may_change -> key = !key; same = false; change() }
    :: atomic { key || !reserved -> writing = true; covers = false }
    :: atomic { may_change -> key_of_c = !key_of_c; change() }
    :: atomic { may_change && key_of_c ->
           key_of_c = false; reserved = false; unnoticed = true; change() }
#ifdef QUICK_RESTORE
    :: reserved = true
#else /* Assumed: B reads the keys before the reservation is back. */
    :: atomic { !unnoticed -> reserved = true }
#endif
    :: astray = true
    :: atomic { seen_generation > 0 -> generation = 0; restarted = true }
    :: atomic { key && reserved && may_change && !restarted ->
           key = false; same = false; writing = false; change();
           result = true; result_generation = generation }
    :: atomic { result -> result = false }
    od
}

active proctype peer()
{
end:
    do
    :: atomic { !astray -> read_keys() }
    /* The next command gets a unit attention, and B ends the session. */
    :: atomic { astray -> astray = false; pending = false; new_nexus = true }
    /* PREEMPT AND ABORT, which counts if the next reading shows no gap */
    :: atomic { key && same && reserved && !astray && may_change ->
           key = false; same = false; writing = false; change();
           seen_key = false; seen_generation++; fenced = true }
    :: atomic { reserved && !astray -> read_keys();
           if
           :: !key && fenced -> assert(!writing)
           :: !key && !fenced && !resetting ->
               resetting = true; pending = true; covers = true
           :: else
           fi }
    :: atomic { pending ->
           pending = false; writing = writing && (!covers || astray);
           fenced = fenced || resetting }
    od
}
