/* SPDX-License-Identifier: BSD-3-Clause */
/* The fence of a single failed path: lun/block/machine/machine_paths.c.
 *
 * H has sent w1 on a path that has died, and the array holds it.  dm-multipath
 * has repeated it on a live path.  Two of those carry other writes all the time.
 * Two processes of H may fence that path, while a peer may fence all of H. */

#define NONE 0
#define KEY  1
#define TWIN 2

byte dead = KEY, live[2] = KEY; /* each path's registration */
bool in_array = true;        /* the first copy of w1 */
bool other_write[2];
bool turn, began;
bool peer_began, peer_done;

inline preempt(victim)
{
    if :: dead == victim -> dead = NONE; in_array = false :: else fi;
    if :: live[0] == victim -> live[0] = NONE; other_write[0] = false :: else fi;
    if :: live[1] == victim -> live[1] = NONE; other_write[1] = false :: else fi
}

inline replace(from, to)
{
#ifdef NO_RULE_CONDITIONAL
    live[1] = to; live[0] = to
#else
    live[1] = (live[1] == from -> to : live[1]);
    live[0] = (live[0] == from -> to : live[0])
#endif
}

active [2] proctype process()
{
    began = true;
#ifndef NO_RULE_PATH_TURN
    atomic { !turn -> turn = true }
#endif
#ifdef NO_RULE_TWIN
    atomic { preempt(KEY) }
#else
    replace(KEY, TWIN);
#ifndef NO_RULE_PATH_FENCE
    atomic { if :: live[0] == TWIN -> preempt(KEY) :: else fi }
#endif
    replace(TWIN, KEY);
#ifndef NO_RULE_TWIN_LEFT
    atomic { if :: live[0] == KEY -> preempt(TWIN) :: else fi }
#endif
#endif
    turn = false;
    /* w1 is acknowledged.  If the PREEMPT conflicted, the peer is fencing H. */
    assert(!in_array || live[0] == NONE)
}

active proctype world()
{
end:
    do
    /* The path has died during an earlier fence. */
    :: atomic { !began && !peer_began -> dead = TWIN }
    :: atomic { live[0] != NONE -> other_write[0] = true }
    :: atomic { live[1] != NONE -> other_write[1] = true }
    /* The peer preempts what it has read at any earlier time. */
    :: atomic { !peer_done -> peer_began = true; preempt(KEY) }
    :: atomic { !peer_done -> peer_began = true; preempt(TWIN) }
    :: atomic { peer_began && dead == NONE && live[0] == NONE && live[1] == NONE ->
           peer_done = true }
    :: assert(!peer_done || (!other_write[0] && !other_write[1] && !in_array))
    /* H stays registered. */
    :: assert(peer_began || (live[0] != NONE && live[1] != NONE))
    od
}
