/* SPDX-License-Identifier: BSD-3-Clause */
/* May detour-health, which is nobody special, read the configuration? */
#include <grp.h>
#include <pwd.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "common/scoped.h"
#include "ctl/check/check.h"
#include "ctl/system/text.h"

/* As the packaged unit has them. */
#define READER       "detour-health"
#define READER_GROUP "detour"

struct reader {
    uid_t uid;
    gid_t gid, group;
};

/* false: there is no such user, and the program runs as somebody else. */
static bool
find_reader(const char *sysroot, struct reader *r)
{
    TEXT *users_path = text_format("%s/etc/passwd", sysroot);
    TEXT *groups_path = text_format("%s/etc/group", sysroot);
    SCOPED_FILE *users = fopen(users_path, "re");
    SCOPED_FILE *groups = fopen(groups_path, "re");
    const struct passwd *user = NULL;
    const struct group *group = NULL;

    while (users && (user = fgetpwent(users)) &&
           strcmp(user->pw_name, READER) != 0)
        ;
    while (groups && (group = fgetgrent(groups)) &&
           strcmp(group->gr_name, READER_GROUP) != 0)
        ;
    if (user)
        *r = (struct reader){user->pw_uid, user->pw_gid,
                             group ? group->gr_gid : user->pw_gid};
    return user != NULL;
}

/* bits: of the owner, such as S_IRUSR */
static bool
may(const struct reader *r, const char *path, mode_t bits)
{
    struct stat st;

    if (stat(path, &st) < 0)
        return true; /* told elsewhere */
    if (st.st_uid != r->uid)
        bits >>= st.st_gid == r->gid || st.st_gid == r->group ? 3 : 6;
    return st.st_mode & bits;
}

void
check_reader(struct check *k, const char *file)
{
    const char *slash = strrchr(file, '/');
    char folder[4096];
    struct reader r = {0};

    if (!find_reader(k->sysroot, &r))
        return;
    snprintf(folder, sizeof folder, "%.*s", slash ? (int)(slash - file) : 1,
             slash ? file : ".");
    if (!may(&r, file, S_IRUSR))
        check_add(k, CHECK_UNSAVED, READER,
                  "Run chmod 644 on it. The file holds no secrets.",
                  "The service cannot start, because its user cannot read %s.",
                  file);
    else if (*folder && !may(&r, folder, S_IXUSR))
        check_add(k, CHECK_UNSAVED, READER, "Run chmod 755 on it.",
                  "The service cannot start, because its user cannot enter %s.",
                  folder);
}
