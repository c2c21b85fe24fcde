/* SPDX-License-Identifier: BSD-3-Clause */
/* The array loses all keys and keeps its commands.  README.md explains it.
 *
 * Host H has one old write and two processes.  The first one has that write,
 * and may add a session.  Peer B fences H.  Checked: when the fence completes,
 * the write has ended or can only meet a conflict; lost keys cost at most one
 * LUN RESET each; and a fence preempts no key after its reset.
 *
 * -DNO_ABORT: the array has only PREEMPT, so every fence needs a reset.
 * -DRIVAL: during the fence another host removes keys of H, and aborts late.
 * -DTHIRD: host C may send the reset in B's place, and a receipt for it.
 * -DREPLACE: B may replace its key, and the new one becomes a witness.
 * -DORDERLY: the whole cluster may restart in good order.
 */
#if defined NO_RULE_PAIR || defined NO_RULE_RECEIPT_LAST
#define THIRD
#elif defined NO_RULE_HOLDER_STAYS
#define ORDERLY
#elif defined NO_RULE_IN_PLACE
#define REPLACE
#endif
#ifndef FAULTS
#define FAULTS 3
#endif

#define ENDED 0
#define NET   1
#define LUN   2 /* in the target, past its check of the reservation */
#define HOST  3 /* not sent yet */

byte write = HOST;
bool reserved = true;
byte faults = FAULTS;
byte losses, resets; /* resets: those that only lost keys made necessary */

/* A key is a bit.  No key is registered twice. */
#define FIRST_OF_H 1
#define FIRST_OF_B 2
#define KEY_OF_C   4096
#define RECEIPT    8192
short keys = FIRST_OF_H | FIRST_OF_B;
short members = FIRST_OF_H; /* the sessions that may carry the write */
short of_h = FIRST_OF_H;    /* all keys that H has had */
short own = FIRST_OF_B; /* B's newest key */
short unused = 4;
short witnesses = FIRST_OF_H | FIRST_OF_B;
short saved = FIRST_OF_H | FIRST_OF_B; /* in B's state directory */

#define IDLE    0
#define LOOK    1
#define RESERVE 2
#define PREEMPT 3
#define RESET   4
#define CONFIRM 5
byte step;
short victims;
bool looked, reset_due, was_reset;
bool taken; /* by the rival, since B last read the keys */

#ifdef NO_RULE_IN_PLACE
#define in_place true
#else
#define in_place (keys & own)
#endif

#ifdef NO_RULE_PAIR
#define has_receipt (keys & RECEIPT)
#else
#define has_receipt ((keys & RECEIPT) && (keys & KEY_OF_C))
#endif

/* OLD_PEER: B keeps no witnesses.  Then only a host with one process is safe. */
#if defined NO_RULE_WITNESS || defined OLD_PEER
#define keys_lost false
#else
#define keys_lost (witnesses && !(witnesses & keys) && !has_receipt)
#endif

#if defined OLD_PEER && !defined NO_RULE_END_FIRST
#define may_register (!(keys & members) && write == ENDED)
#else
#define may_register !(keys & members)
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
           write = (!reserved || (keys & members) -> LUN : ENDED) }
    :: atomic { faults -> faults--; losses++; keys = 0; reserved = false }
#ifdef RIVAL
    :: atomic { faults && looked && (keys & own) && (keys & of_h) ->
           faults = 0; keys = keys & ~of_h; taken = true }
#endif
    od
}

/* Either process may stop for good at any step. */
proctype host()
{
    bool first, second; /* has registered again */
    bool joined;
end:
    do
#ifndef THIRD
    /* a new session joins the registration while that still has a key */
    :: atomic { !joined && write == HOST && (keys & members) ->
           joined = true; members = members | unused; register_h() }
#endif
    :: atomic { write == HOST -> write = NET; members = FIRST_OF_H }
    :: atomic { write == HOST && joined ->
           write = NET; members = members & ~FIRST_OF_H }
    :: atomic { !first && may_register && write != HOST ->
           first = true; register_h() }
    :: atomic { !(keys & members) -> write = ENDED } /* reinstatement */
#ifndef OLD_PEER
    :: atomic { !second -> second = true; register_h() }
#endif
    :: atomic { keys & of_h -> reserved = true }
    od
}

/* Its REGISTERs may land at any time, also after the next loss. */
proctype third_host()
{
    keys = keys | KEY_OF_C;
end:
    atomic { keys & KEY_OF_C -> reserved = true };
#ifndef NO_RULE_RECEIPT_LAST
    write = (write == LUN -> ENDED : write);
#endif
    keys = keys | RECEIPT
}

inline give_up()
{
    step = IDLE; victims = 0;
    looked = false; taken = false; reset_due = false; was_reset = false
}

inline accept()
{
    assert(write == ENDED || (write != LUN && reserved && !(keys & members)));
    give_up()
}

proctype peer()
{
    bool restarted, replaced;
end:
    do
#ifdef REPLACE
    :: atomic { !replaced && step == IDLE && (witnesses & own) && in_place ->
           replaced = true; keys = (keys & ~own) | unused;
           own = unused; unused = unused << 1;
           witnesses = witnesses | own; saved = witnesses }
#endif
#ifdef ORDERLY
    /* all hosts stop, and H starts first; its first key holds the reservation */
    :: atomic { !restarted && step == IDLE && (keys & FIRST_OF_H) ->
           restarted = true; write = ENDED; read_keys(); saved = witnesses;
#ifdef NO_RULE_HOLDER_STAYS
           keys = 0;
#else
           keys = FIRST_OF_H;
#endif
           register_h() }
#endif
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
#ifndef NO_RULE_TAKEN
           reset_due = reset_due || taken;
#endif
           looked = true; taken = false;
           if
           :: !(keys & own) -> give_up()
           :: (keys & own) && (victims || reset_due) -> step = RESERVE
           :: (keys & own) && !victims && !reset_due && keys_lost ->
               resets++;
               /* after a restart, B may be killed before it saves new keys */
               assert(resets <= FAULTS - faults && (losses > 0 || restarted));
               reset_due = true; step = RESERVE
           :: else -> accept()
           fi }
    :: atomic { step == RESERVE ->
           if
           :: keys & own -> reserved = true; step = (victims -> PREEMPT : RESET)
           :: else -> give_up()
           fi }
    :: atomic { step == PREEMPT ->
           if
           :: keys & own ->
               assert(!was_reset);
#ifdef NO_ABORT
               reset_due = true;
#else
               write = (write == LUN && (victims & keys & members) -> ENDED : write);
#endif
               keys = keys & ~victims; victims = 0;
#ifdef NO_RULE_KEYLESS_FIRST
               step = (reset_due -> RESET : LOOK)
#else
               step = LOOK
#endif
           :: else -> give_up()
           fi }
    :: atomic { step == RESET ->
           write = (write == LUN -> ENDED : write);
           witnesses = witnesses | own;
           reset_due = false; was_reset = true;
#ifdef NO_RULE_RESET_LAST
           step = LOOK
#else
           step = CONFIRM
#endif
       }
    :: atomic { step == CONFIRM ->
           read_keys();
#ifdef NO_RULE_CONFIRM
           accept()
#else
           if
           :: keys & own -> accept()
           :: else -> give_up()
           fi
#endif
       }
    od
}

init
{
    atomic {
        run array(); run host(); run peer();
#ifdef THIRD
        run third_host()
#endif
    }
}
