/* SPDX-License-Identifier: BSD-3-Clause */
/* Finds the unprivileged user, and changes to it. */
#include "common/helper/user.h"

#include <errno.h>
#include <grp.h>
#include <linux/capability.h>
#include <pwd.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "common/log.h"

#define NEEDED (1U << CAP_SETUID | 1U << CAP_SETGID | 1U << CAP_CHOWN)

static struct __user_cap_header_struct self = {_LINUX_CAPABILITY_VERSION_3, 0};

bool
user_is_capable(uint32_t capabilities)
{
    struct __user_cap_data_struct sets[_LINUX_CAPABILITY_U32S_3] = {0};

    return syscall(SYS_capget, &self, sets) == 0 &&
           (sets[0].effective & capabilities) == capabilities;
}

bool
user_find(struct user *u)
{
    const char *name = getenv(USER_VARIABLE);
    const struct passwd *entry;

    if (!name || !*name || geteuid() != 0)
        return false;
    entry = getpwnam(name);
    if (!entry) {
        log_warning("running as root, because there is no user %s: run "
                    "systemd-sysusers and restart this service",
                    name);
        return false;
    }
    /* A drop-in may have replaced the unit's list of capabilities. */
    if (!user_is_capable(NEEDED)) {
        log_warning("running as root, because changing to the user %s needs "
                    "CAP_SETUID, CAP_SETGID and CAP_CHOWN",
                    name);
        return false;
    }
    *u = (struct user){name, entry->pw_uid, entry->pw_gid};
    return true;
}

bool
user_owns(const struct user *u, const char *directory)
{
    struct stat st;

    if (stat(directory, &st) == 0 && st.st_uid == u->uid)
        return true;
    log_warning("running as root, because %s does not belong to the user %s: "
                "see docs/security.md",
                directory, u->name);
    return false;
}

int
user_become(const struct user *u)
{
    struct __user_cap_data_struct none[_LINUX_CAPABILITY_U32S_3] = {0};
    int at_parents_death = 0; /* nbdkit --exit-with-parent; setuid clears it */

    prctl(PR_GET_PDEATHSIG, &at_parents_death);
    /* Root loses only its capabilities.  A user namespace may have no other
     * user, and then forbids setgroups. */
    if (u->uid != 0 &&
        (setgroups(0, NULL) < 0 || setresgid(u->gid, u->gid, u->gid) < 0 ||
         setresuid(u->uid, u->uid, u->uid) < 0))
        return -errno;
    if (syscall(SYS_capset, &self, none) < 0 ||
        prctl(PR_SET_NO_NEW_PRIVS, 1L, 0L, 0L, 0L) < 0 ||
        prctl(PR_SET_PDEATHSIG, (long)at_parents_death) < 0)
        return -errno;
    return 0;
}
