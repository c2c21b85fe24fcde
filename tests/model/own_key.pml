/* SPDX-License-Identifier: BSD-3-Clause */
/* A host's fence of its own old key: lun/block/key/machine_register.c.
 *
 * A plugin or proxy of H has sent w1 on a path that has died, and the array
 * holds it.  H's other path works, and H is to write there again. */

bool in_array = true;  /* w1 can still land */
bool in_kernel = true; /* and its process holds a lock until it returns */
bool old_key = true;   /* the dead path is registered */
bool new_key;          /* the other path has another key */
bool path_back;
bool rebooted;         /* so Linux has no disk for the dead path */
bool session = true;   /* or route, that sent w1 */
bool mark = true;      /* for a successor in the same boot */
bool boot_mark;        /* of an earlier boot */
bool begun;            /* in the record that H's processes share */
bool successor;        /* the process that sent w1 is gone */
bool owes;             /* the process knows that it has to fence */
bool requested;        /* this process has asked a peer to preempt the old key */
bool fencing, accounted;
byte deaths = 2;

/* -DNO_RULE_X defines that name as 1. */
#ifndef NO_RULE_OWN_KEY
#define NO_RULE_OWN_KEY 0
#endif
#ifndef NO_RULE_OWN_MARK
#define NO_RULE_OWN_MARK 0
#endif
#ifndef NO_RULE_MARK_STAYS
#define NO_RULE_MARK_STAYS 0
#endif
#ifndef NO_RULE_OWN_BOOT
#define NO_RULE_OWN_BOOT 0
#endif
#ifndef NO_RULE_OWN_RESET
#define NO_RULE_OWN_RESET 0
#endif
#ifndef NO_RULE_BEGUN
#define NO_RULE_BEGUN 0
#endif
#ifndef NO_RULE_CONFIRMED
#define NO_RULE_CONFIRMED 0
#endif
#ifndef NO_RULE_RETIRE
#define NO_RULE_RETIRE 0
#endif

#define idle (!session && !in_kernel)
#define all_paths_work (path_back || rebooted || NO_RULE_OWN_RESET)
#define unfinished (begun && !NO_RULE_BEGUN)
#define retired (requested && !new_key && !NO_RULE_RETIRE)

inline restart()
{
    deaths--; successor = true; owes = (mark && !NO_RULE_OWN_MARK) || boot_mark;
    session = false; fencing = false; requested = false
}

inline settle()
{
    fencing = false; owes = false; mark = false; boot_mark = false; begun = false
}

active proctype world()
{
end:
    do
    :: atomic { in_kernel ->
           in_kernel = false; owes = owes || (!successor && !NO_RULE_OWN_KEY) }
    /* The path was only slow. */
    :: atomic { in_kernel -> in_kernel = false; in_array = false }
    /* The new login ends the old session's commands. */
    :: atomic { !in_kernel && !path_back -> path_back = true; in_array = false }
    /* Another host preempts the key.  Its abort waits for w1. */
    :: atomic { old_key && !rebooted -> old_key = false; accounted = false }
    :: atomic { deaths > 0 -> restart() }
    :: atomic { deaths > 0 && (old_key || !in_array) ->
           rebooted = true; in_kernel = false; mark = false; begun = false;
           boot_mark = !NO_RULE_OWN_BOOT; restart() }
    od
}

active proctype process()
{
    do
    :: atomic { session && !in_kernel ->
           session = false; mark = owes && !NO_RULE_MARK_STAYS }
    :: atomic { !requested && !new_key ->
           requested = true; owes = owes && !NO_RULE_CONFIRMED }
    /* The peer confirms its fence. */
    :: atomic { requested -> old_key = false; in_array = false; settle() }
    :: atomic { idle && retired -> new_key = true }
    /* A successor finds the key on the working paths, and on no other. */
    :: atomic { idle && owes && successor && !boot_mark && !unfinished &&
                all_paths_work && (path_back || !old_key) -> settle() }
    /* One try: a new key on the paths that work, then a fence. */
    :: atomic { idle && owes && !fencing ->
           new_key = true; fencing = true;
           accounted = old_key || (all_paths_work && !unfinished); begun = true }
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
    :: atomic { fencing && !old_key && accounted -> settle() }
    /* H writes again. */
    :: atomic { idle && !owes && !retired ->
           assert(!in_array); assert(!requested || new_key); break }
    od
}
