/* SPDX-License-Identifier: BSD-3-Clause */
/* The unprivileged user that a service becomes after root has started it.
 *
 * threads: before there is a second one
 */
#ifndef DETOUR_HELPER_USER_H
#define DETOUR_HELPER_USER_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#define USER_VARIABLE "DETOUR_USER"

struct user {
    const char *name;
    uid_t uid;
    gid_t gid;
};

/* user_is_capable - does this process have all of these bits 1 << CAP_*? */
bool user_is_capable(uint32_t capabilities);

/* user_find - look up the user that USER_VARIABLE names.
 *
 * returns: false if it names none, if this process is not root, or with a
 *          warning if the user is missing or the process may not become it
 */
bool user_find(struct user *u);

/* user_owns - does u own directory?  If not, warns that the process stays root. */
bool user_owns(const struct user *u, const char *directory);

/* user_become - give up root, all other groups and all capabilities for good.
 *
 * errors:  -errno; the caller must exit
 */
int user_become(const struct user *u);

#endif
