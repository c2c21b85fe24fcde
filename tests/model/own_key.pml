/* SPDX-License-Identifier: BSD-3-Clause */
/* A proxy's fence of its own old key: lun/block/block_register.c.
 *
 * B carries w1 on a path that has died, and the array holds it.  B's other path
 * works.  The client opens B again, which has nobody fenced. */

bool in_array = true;  /* w1 can still land */
bool in_kernel = true; /* and its process holds a lock until it returns */
bool old_key = true;   /* the dead path is registered */
bool path_back;
bool session = true; /* the one that sent w1 */
bool mark = true;    /* the file in rundir */
bool successor;      /* the process that sent w1 is gone */
bool spoiled;        /* the proxy knows that it has to fence */
bool fencing, accounted;
byte kills = 2;

#ifdef NO_RULE_OWN_KEY
#define NOTICES false
#else
#define NOTICES true
#endif
#ifdef NO_RULE_OWN_MARK
#define INHERITS false
#else
#define INHERITS mark
#endif
#ifdef NO_RULE_MARK_STAYS
#define KEEPS_MARK false
#else
#define KEEPS_MARK spoiled
#endif
#ifdef NO_RULE_OWN_RESET
#define NEEDS_NO_ABORT true
#else
#define NEEDS_NO_ABORT path_back
#endif

active proctype world()
{
end:
    do
    :: atomic { in_kernel ->
           in_kernel = false; spoiled = spoiled || (!successor && NOTICES) }
    /* The new login ends the old session's commands. */
    :: atomic { !in_kernel && !path_back -> path_back = true; in_array = false }
    /* Another host preempts the key.  Its abort waits for w1. */
    :: atomic { old_key -> old_key = false; accounted = false }
    :: atomic { kills > 0 ->
           kills--; successor = true; spoiled = INHERITS;
           session = false; fencing = false }
    od
}

active proctype proxy()
{
    do
    :: atomic { session && !in_kernel -> session = false; mark = KEEPS_MARK }
    /* One try: a new key on the paths that work, then a fence. */
    :: atomic { spoiled && !session && !in_kernel && !fencing ->
           fencing = true; accounted = NEEDS_NO_ABORT || old_key }
    :: atomic { fencing && old_key ->
           old_key = false;
           if
           :: in_array = false  /* PREEMPT AND ABORT */
           :: accounted = false /* PREEMPT alone */
           :: fencing = false   /* the try's time is up */
           fi }
    :: atomic { fencing && !old_key && !accounted ->
           if
           :: in_array = false; accounted = true /* LUN RESET */
           :: fencing = false
           fi }
    :: atomic { fencing && !old_key && accounted ->
           fencing = false; spoiled = false; mark = false }
    /* GO */
    :: atomic { !spoiled && !session && !in_kernel -> assert(!in_array); break }
    od
}
