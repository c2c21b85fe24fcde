/* SPDX-License-Identifier: BSD-3-Clause */
/* The rules that keep ghosts away, by name, so that a test can leave one out.
 *
 * A fault test that passes proves little unless it fails without the rule it
 * is about.  `make RULES=1 BUILD=build/rules` builds programs that read
 * DETOUR_LEAVE_OUT=NAME[,NAME] from the environment, once, and leave those
 * rules out (tests/fault/stale/ghost-*.sh).  In every other build rule_kept is the
 * constant true and nothing of this is left in the programs.
 */
#ifndef DETOUR_RULES_H
#define DETOUR_RULES_H

#include <stdbool.h>

/* A rule that tests/model/ has too has the same name there.  "every-key" and
 * "graves" are of the iscsi backend alone. */
enum rule {
    /* "suspect-self": a local write that was abandoned makes us a suspect */
    RULE_SUSPECT_SELF,
    /* "suspect-peer": a connection that broke with a write unanswered makes
     * the peer one */
    RULE_SUSPECT_PEER,
    /* "fence": before GO, the proxy cuts off the suspects (step 4) */
    RULE_FENCE,
    /* "abort": a fence ends what the target has under way */
    RULE_ABORT,
    /* "older": before GO, sessions of lower generations are closed (step 3) */
    RULE_OLDER,
    /* "wait": and what they had submitted has come back */
    RULE_WAIT,
    /* "close": a session lives and dies with one registration */
    RULE_CLOSE,
    /* "answer": no write on a nexus before the answer to its REGISTER */
    RULE_ANSWER,
    /* "predecessor": what a killed process of our name had under way is cut
     * off (iscsi) */
    RULE_PREDECESSOR,
    /* "home-fence": a plugin that goes home cuts off its suspects itself */
    RULE_HOME_FENCE,
    /* "disk-suspects": a plugin takes over a killed predecessor's suspects */
    RULE_DISK_SUSPECTS,
    /* "disk-generation": and its generation */
    RULE_DISK_GENERATION,
    /* "graves": what was sent on a nexus of ours that died is cut off
     * before it is sent again on another */
    RULE_GRAVES,
    /* "every-key": all keys of a host are preempted, of all its processes */
    RULE_EVERY_KEY,
    /* "helper": a privileged helper exits with its client, and holds the
     * client's locks until then (block) */
    RULE_HELPER,
    /* "vanished": what was held is not sent for a client that is gone */
    RULE_VANISHED,
    /* "unended": a write that fails with a conflict while a copy of it may be
     * in the array counts as unfinished */
    RULE_UNENDED,
    /* "last-flush": the result of the last flush at a peer reaches the VMs */
    RULE_LAST_FLUSH,
    /* "numbers": a peer that numbers the cluster's hosts differently is not
     * used */
    RULE_NUMBERS,
    /* "departed": a VM waits for the writes of every client that has gone or
     * restarted, also if its host responds again (detourctl gone --any) */
    RULE_DEPARTED,
    /* "own-key": after a failed write or a crash, a host fences its own old key
     * before it writes again (block) */
    RULE_OWN_KEY,
    /* "own-boot": so does a host that has not shut down cleanly */
    RULE_OWN_BOOT,
    /* "key-order": until then it has a temporary key, whose abort is no fence */
    RULE_KEY_ORDER,
    /* "gone-fence": before a VM starts, dead and silent hosts are fenced */
    RULE_GONE_FENCE,
    /* "life": only heartbeats that prove an unbroken life spare a silent host */
    RULE_LIFE,
    /* "pending": a VM also waits for the older writes of hosts that respond */
    RULE_PENDING,
    /* "older-write": and for those that a silent host's heartbeats report */
    RULE_OLDER_WRITE,
    /* "left-behind": a proxy that holds a departed client's writes has its own
     * host fenced */
    RULE_LEFT_BEHIND,
    /* "lost-path": a write that may have been on a lost path is not over until
     * there is evidence */
    RULE_LOST_PATH,
    /* "fc-login": the return of a Fibre Channel path is no such evidence */
    RULE_FC_LOGIN,
    /* "tgt-login": nor is a new login on tgt */
    RULE_TGT_LOGIN,
    /* "unreserved": without a reservation, a write that Linux has failed is not
     * sent through a peer */
    RULE_UNRESERVED,
    /* "peer-abort": on NVMe, a peer's abort saves the wait for the quiesce time */
    RULE_PEER_ABORT,
    /* "device-locks": a lock is free only if no write holds it on the device */
    RULE_DEVICE_LOCKS,
    /* "booted-client": a VM waits for the fence of a silent peer that has carried
     * the writes of a host that has booted since */
    RULE_BOOTED_CLIENT,
    /* "retire": a host that has marked a clean stop takes a new key before it writes */
    RULE_RETIRE,
    RULE_COUNT
};

#ifdef DETOUR_RULES
/* rule_kept - false: the test that runs us wants r left out. */
bool rule_kept(enum rule r);

/* INVARIANT - a test build logs a false condition as a failed assertion, which
 * fails the test in every lab, unless that process was told to leave a rule out.
 * Other builds do not evaluate it. */
#define INVARIANT(condition)                                                   \
    rule_check(condition, __FILE__, __LINE__, #condition)
void rule_check(bool holds, const char *file, int line, const char *condition);
#else
#define INVARIANT(condition) ((void)(false && (condition)))

static inline bool
rule_kept(enum rule r)
{
    (void)r;
    return true;
}
#endif

#endif
