/* SPDX-License-Identifier: BSD-3-Clause */
/* The array loses all keys and keeps its commands.  README.md explains it.
 *
 * Host H has one old write and two processes.  The first one sent that write.
 * Peer B fences H.  Checked: when the fence completes, the write has ended or
 * can only meet a conflict, and lost keys cost at most one LUN RESET each.
 */
#ifndef FAULTS
#define FAULTS 3
#endif

#define ENDED 0
#define NET   1
#define LUN   2 /* in the target, past its check of the reservation */

byte write = NET;
bool reserved = true;
byte faults = FAULTS;
byte losses, resets; /* resets: those that only lost keys made necessary */

/* A key is a bit.  No key is registered twice. */
#define SENDER 1 /* of the session that has the write */
#define FIRST_OF_B 2
short keys = SENDER | FIRST_OF_B;
short of_h = SENDER;    /* all keys that H has had */
short own = FIRST_OF_B; /* B's newest key */
short unused = 4;
short witnesses = SENDER | FIRST_OF_B;
short saved = SENDER | FIRST_OF_B; /* in B's state directory */

#define IDLE    0
#define LOOK    1
#define RESERVE 2
#define PREEMPT 3
#define RESET   4
byte step;
short victims;
bool looked, reset_due;

/* OLD_PEER: B keeps no witnesses.  Then only a host with one process is safe. */
#if defined NO_RULE_WITNESS || defined OLD_PEER
#define keys_lost false
#else
#define keys_lost (witnesses && !(witnesses & keys))
#endif

#if defined OLD_PEER && !defined NO_RULE_END_FIRST
#define may_register (!(keys & SENDER) && write == ENDED)
#else
#define may_register !(keys & SENDER)
#endif

inline read_keys()
{
    witnesses = (keys_lost -> witnesses : keys)
}

inline register_h()
{
    keys = keys | unused; of_h = of_h | unused; unused = unused << 1
}

proctype array()
{
end:
    do
    :: atomic { write == NET ->
           write = (!reserved || (keys & SENDER) -> LUN : ENDED) }
    :: atomic { faults -> faults--; losses++; keys = 0; reserved = false }
    od
}

/* Either process may stop for good at any step. */
proctype host()
{
    bool first, second; /* has registered again */
end:
    do
    :: atomic { !first && may_register -> first = true; register_h() }
    :: atomic { !(keys & SENDER) -> write = ENDED } /* reinstatement */
#ifndef OLD_PEER
    :: atomic { !second -> second = true; register_h() }
#endif
    :: atomic { keys & of_h -> reserved = true }
    od
}

inline give_up() { step = IDLE; victims = 0; looked = false; reset_due = false }

proctype peer()
{
end:
    do
    :: atomic { !(keys & own) && step == IDLE ->
           own = unused; unused = unused << 1; keys = keys | own }
    :: atomic { step == IDLE -> read_keys() }
    :: saved = witnesses
    /* killed, and started again */
#ifdef NO_RULE_DISK_WITNESS
    :: atomic { faults -> faults--; give_up(); witnesses = 0 }
#else
    :: atomic { faults -> faults--; give_up(); witnesses = saved }
#endif
    :: atomic { step == IDLE && (keys & own) -> step = LOOK }
    :: atomic { step == LOOK ->
           read_keys();
           victims = keys & of_h;
           reset_due = reset_due || (!looked && !victims);
           looked = true;
           if
           :: !(keys & own) -> give_up()
           :: (keys & own) && (victims || reset_due) -> step = RESERVE
           :: (keys & own) && !victims && !reset_due && keys_lost ->
               resets++;
               assert(resets <= FAULTS - faults && losses > 0);
               reset_due = true; step = RESERVE
           :: else ->
               assert(write == ENDED || (write == NET && reserved));
               give_up()
           fi }
    :: atomic { step == RESERVE ->
           if
           :: keys & own -> reserved = true; step = PREEMPT
           :: else -> give_up()
           fi }
    :: atomic { step == PREEMPT ->
           if
           :: keys & own ->
               write = (write == LUN && (victims & keys & SENDER) -> ENDED : write);
               keys = keys & ~victims; victims = 0;
               step = (reset_due -> RESET : LOOK)
           :: else -> give_up()
           fi }
    :: atomic { step == RESET ->
           write = (write == LUN -> ENDED : write);
           witnesses = witnesses | own;
           reset_due = false; step = LOOK }
    od
}

init { atomic { run array(); run host(); run peer() } }
