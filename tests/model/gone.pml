/* SPDX-License-Identifier: BSD-3-Clause */
/* Starts of a dead host's VM: ctl/gone/decide/gone_fence.c and proxy/share/share_fence.c.
 *
 * H runs the VM, and writes on its local paths or through X.  X may be silent
 * and alive.  Other VMs start at any time, and their fences are remembered.
 *
 * With LEASE the VM starts without a question, once the proxy's timer has run
 * out (proxy/share/share_left.c).  H may fall silent before it dies.  Its own writes
 * can then outlast a start, as with plain multipath, and UNHEARD shows that. */

#define H 0
#define X 1

bool alive = true; /* H */
bool silent[2];
bool key[2] = true;
bool in_array[2];  /* a write of the VM, under that host's key */
bool queued;       /* one in X's proxy, which may be frozen */
bool session;      /* the one that queued it is still valid */
bool unfinished;   /* another fence took H's key, and its abort waits */
bool covered[2];   /* by the last fence */
bool heard;        /* H, since then */
bool news = true;  /* a fault since then, or the pause between fences is over */
bool was_off;      /* H, at that fence, by the power switch */
bool unheard;      /* H has been silent while it lived */

#ifdef NO_RULE_NEW_HOST
#define COVERS (covered[H] || covered[X])
#else
#define COVERS ((covered[H] || !silent[H]) && (covered[X] || !silent[X]))
#endif
#ifdef NO_RULE_HEARD
#define RETURNED false
#else
#define RETURNED (heard && silent[H])
#endif
#ifdef NO_RULE_IN_DOUBT
#define DOUBT false
#else
#define DOUBT (unfinished && silent[H])
#endif
#ifdef NO_RULE_SPARE
#define DUE true
#else
#define DUE (!COVERS || RETURNED || DOUBT)
#endif
#ifdef NO_RULE_CARRIED
#define CARRIED false
#else
#define CARRIED (silent[H] && silent[X] && key[X] && !was_off)
#endif
#ifdef NO_RULE_SPACED
#define WAITS false
#else
#define WAITS (CARRIED && !DUE && !news)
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
    :: (silent[H] || silent[X]) && (DUE || CARRIED) ->
       assert(news); /* no series of fences */
       if :: silent[H] -> fence(H); unfinished = false :: else fi;
       if :: silent[X] -> fence(X) :: else fi;
       covered[H] = silent[H]; covered[X] = silent[X];
       if :: was_off = !alive :: was_off = false fi;
       heard = false; news = false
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
    :: atomic { !alive -> alive = true; silent[H] = false; heard = true }
    :: news = true
#ifdef UNHEARD
    :: atomic { !silent[H] -> silent[H] = true; news = true }
#else
    :: atomic { !silent[H] -> silent[H] = true; news = true; unheard = true }
#endif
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
           start(); assert((!in_array[H] || unheard) && !X_HOLDS) }
#endif
    od
}
