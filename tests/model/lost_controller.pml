/* SPDX-License-Identifier: BSD-3-Clause */
/* On NVMe, a write that was in flight when a controller was lost is over only after
 * a peer's abort or the quiesce time: lun/block/io/.
 *
 * H sends one write after another under one key for all controllers.  Linux repeats a
 * lost controller's write at once.  The target keeps the first copy for up to
 * QUIESCE ticks after the loss, also if the controller connects again. */

#ifndef FAULTS
#define FAULTS 3
#endif
#define EPOCHS  3
#define QUIESCE 2

/* -DWITHOUT=NAME leaves out one of these rules. */
mtype = { NOTHING, LOST_PATH, EACH_LOSS, LAST_LOSS, SUCCESSOR, ABORTED, SAME_KEY };
#ifndef WITHOUT
#define WITHOUT NOTHING
#endif
#define kept(rule) (WITHOUT != rule)

/* The target. */
byte key = 1;     /* H's, as its epoch; 0: none */
bool live = true; /* all controllers */
byte copy_left;   /* ticks for which a first copy can still land */
bool unread;      /* a copy in the socket of a lost controller */

/* The peer. */
byte aborting; /* the key whose abort is running */
bool covers;   /* that abort will end every copy in the target */
byte aborted;  /* the last key whose abort has completed */
bool done;     /* its last fence found no key */

/* H. */
mtype = { IDLE, SENT, HELD };
mtype step = IDLE;
byte epoch = 1;
byte sent_under; /* the key of the write */
byte wait_left;  /* ticks until the quiesce time has passed */

byte faults = FAULTS;

#define has_evidence (!wait_left || (kept(SAME_KEY) -> aborted >= sent_under : aborted) || \
                      !kept(ABORTED) && done)

inline release()
{
    assert(!copy_left); step = IDLE; sent_under = 0; wait_left = 0; done = false
}

inline lose_write()
{
    if
    :: key -> copy_left = QUIESCE
#ifdef UNREAD
    :: unread = true
#endif
    :: skip
    fi
}

active proctype world()
{
end:
    do
    :: atomic { faults ->
           faults--; live = false;
           if
           :: step == SENT ->
              lose_write();
              wait_left = (kept(LAST_LOSS) || !wait_left -> QUIESCE : wait_left)
           :: else
           fi }
    :: atomic { !live ->
           live = true;
           wait_left = (kept(EACH_LOSS) || step != SENT -> wait_left : 0) }
    :: atomic { unread -> unread = false; assert(!key || step != IDLE) }
    /* A tick. */
    :: atomic { copy_left || wait_left ->
#ifndef SLOW_TARGET
           copy_left = (copy_left -> copy_left - 1 : 0);
#endif
           wait_left = (wait_left -> wait_left - 1 : 0);
           unread = unread && wait_left }
    /* H's process crashes, or H boots.  Nobody has watched the controllers meanwhile. */
    :: atomic { faults && step != IDLE ->
           faults--;
           if :: step == SENT -> lose_write() :: else fi;
           step = HELD; wait_left = (kept(SUCCESSOR) -> QUIESCE : 0) }
    od
}

/* It fences at any time, because a request can arrive late. */
active proctype peer()
{
end:
    do
    :: atomic { !aborting && key -> aborting = key; key = 0; covers = true }
    :: atomic { !aborting && !key -> done = true }
    :: atomic { aborting ->
           copy_left = (covers -> 0 : copy_left); aborted = aborting; aborting = 0;
           covers = false }
    /* The abort fails with the key removed, as on SPDK. */
    :: atomic { aborting && faults -> faults--; aborting = 0; covers = false }
    od
}

active proctype host()
{
end:
    do
    :: atomic { step == IDLE && key -> step = SENT; sent_under = key; covers = false }
    :: atomic { step == SENT -> if :: kept(LOST_PATH) -> step = HELD :: else -> release() fi }
    :: atomic { step == HELD && has_evidence -> release() }
    /* A new key may come while writes are only held.  Its abort covers them too. */
    :: atomic { step != SENT && !key && epoch < EPOCHS -> epoch++; key = epoch }
    od
}
