/* SPDX-License-Identifier: BSD-3-Clause */
/* Starts of a dead host's VM: ctl/gone/decide/gone_fence.c and proxy/share/share_fence.c.
 *
 * H runs the VM, and writes on its local paths or through X.  X may be silent
 * and alive.  Other VMs start at any time, and their fences are remembered.
 *
 * With LEASE the VM starts without a question, once the proxy's timer has run
 * out (proxy/share/share_left.c).  */

#define H 0
#define X 1

bool alive = true; /* H */
bool silent[2];
bool key[2] = true;
bool in_array[2];  /* a write of the VM, under that host's key */
bool queued;       /* one in X's proxy, which may be frozen */
bool session;      /* the one that queued it is still valid */
bool unfinished;   /* another fence took H's key, and its abort waits */
bool fenced[2];    /* by the last start that did so */
bool news = true;  /* a fault since then, or the pause between fences is over */

#ifdef NO_RULE_NEW_KEY
#define LACKS(host) (silent[host] && key[host] && !fenced[host])
#else
#define LACKS(host) (silent[host] && key[host])
#endif
#ifdef NO_RULE_IN_DOUBT
#define DOUBT false
#else
#define DOUBT (unfinished && silent[H])
#endif
#define DUE (LACKS(H) || LACKS(X) || DOUBT)
#ifdef NO_RULE_SPACED
#define WAITS false
#else
#define WAITS (DUE && !news)
#endif
#define X_HOLDS (in_array[X] || (queued && session))

inline fence(host)
{
    in_array[host] = in_array[host] && !key[host] && !DOUBT;
    key[host] = false;
#ifndef NO_RULE_CLOSE
    session = session && host != X
#endif
}

inline start()
{
    if
#ifndef NO_RULE_GONE_FENCE
    :: DUE ->
       assert(news); /* no series of fences */
       if :: silent[H] -> fence(H); unfinished = false :: else fi;
       if :: silent[X] -> fence(X) :: else fi;
       fenced[H] = silent[H]; fenced[X] = silent[X];
       news = false
#endif
    :: else
    fi
}

active proctype world()
{
end:
    do
    :: atomic { alive && key[H] -> in_array[H] = true }
    :: atomic { alive && key[X] && !queued -> queued = true; session = true }
    :: atomic { queued ->
           queued = false; in_array[X] = in_array[X] || (session && key[X]) }
    :: in_array[H] = false
    :: in_array[X] = false
    :: atomic { alive && !key[H] && !in_array[H] -> key[H] = true }
    :: key[X] = true
    :: atomic { key[H] -> key[H] = false; unfinished = true; news = true }
    :: atomic { !silent[X] -> silent[X] = true; news = true }
    :: atomic { alive -> alive = false; silent[H] = true; news = true }
    :: atomic { !alive -> alive = true; silent[H] = false }
    :: news = true
    :: atomic { !silent[H] -> silent[H] = true; news = true }
#ifdef LEASE
    :: atomic { !alive ->
#ifndef NO_RULE_LEFT_BEHIND
           if :: X_HOLDS -> fence(X) :: else fi;
#endif
           assert(!X_HOLDS) }
#else
    :: atomic { alive && !WAITS -> start() }
    /* A proxy that answers is waited for. */
    :: atomic { !alive && !WAITS && (silent[X] || !X_HOLDS) ->
           start(); assert(!in_array[H] && !X_HOLDS) }
#endif
    od
}
