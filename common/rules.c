/* SPDX-License-Identifier: BSD-3-Clause */
/* Which rules a test has left out; part of test-only builds (RULES=1) alone. */
#include "common/rules.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "common/log.h"

static const char *const names[RULE_COUNT] = {
    [RULE_SUSPECT_SELF] = "suspect-self",
    [RULE_SUSPECT_PEER] = "suspect-peer",
    [RULE_FENCE] = "fence",
    [RULE_ABORT] = "abort",
    [RULE_OLDER] = "older",
    [RULE_WAIT] = "wait",
    [RULE_CLOSE] = "close",
    [RULE_ANSWER] = "answer",
    [RULE_PREDECESSOR] = "predecessor",
    [RULE_HOME_FENCE] = "home-fence",
    [RULE_DISK_SUSPECTS] = "disk-suspects",
    [RULE_DISK_GENERATION] = "disk-generation",
    [RULE_EVERY_KEY] = "every-key",
    [RULE_HELPER] = "helper",
    [RULE_VANISHED] = "vanished",
    [RULE_GRAVES] = "graves",
    [RULE_UNENDED] = "unended",
    [RULE_LAST_FLUSH] = "last-flush",
    [RULE_NUMBERS] = "numbers",
    [RULE_DEPARTED] = "departed",
    [RULE_OWN_KEY] = "own-key",
    [RULE_OWN_BOOT] = "own-boot",
    [RULE_KEY_ORDER] = "key-order",
    [RULE_GONE_FENCE] = "gone-fence",
    [RULE_LIFE] = "life",
    [RULE_PENDING] = "pending",
    [RULE_OLDER_WRITE] = "older-write",
    [RULE_LEFT_BEHIND] = "left-behind",
    [RULE_LOST_PATH] = "lost-path",
    [RULE_FC_LOGIN] = "fc-login",
    [RULE_TGT_LOGIN] = "tgt-login",
    [RULE_UNRESERVED] = "unreserved",
    [RULE_PEER_ABORT] = "peer-abort",
    [RULE_DEVICE_LOCKS] = "device-locks",
    [RULE_BOOTED_CLIENT] = "booted-client",
    [RULE_RETIRE] = "retire",
};

static pthread_once_t once = PTHREAD_ONCE_INIT;
static bool left_out[RULE_COUNT]; /* fixed after once */

static void
leave_out(const char *name)
{
    for (int i = 0; i < RULE_COUNT; i++) {
        if (strcmp(names[i], name) != 0)
            continue;
        left_out[i] = true;
        log_warning("test build: rule %s is left out", name);
        return;
    }
    log_error("test build: DETOUR_LEAVE_OUT: no such rule: %s", name);
    abort();
}

static void
read_environment(void)
{
    const char *value = getenv("DETOUR_LEAVE_OUT");
    char *copy = value ? strdup(value) : NULL;
    char *rest = NULL;

    for (char *name = copy ? strtok_r(copy, ",", &rest) : NULL; name;
         name = strtok_r(NULL, ",", &rest))
        leave_out(name);
    free(copy);
}

bool
rule_kept(enum rule r)
{
    pthread_once(&once, read_environment);
    return !left_out[r];
}

void
rule_check(bool holds, const char *file, int line, const char *condition)
{
    if (holds)
        return;
    pthread_once(&once, read_environment);
    log_error("test build: invariant broken: %s:%d: %s (%s)", file, line,
              condition,
              memchr(left_out, true, sizeof left_out) ? "a rule is left out"
                                                      : "assertion failed");
}
