/* SPDX-License-Identifier: BSD-3-Clause */
/* May detour-health, which is nobody special, read the configuration? */
#include <grp.h>
#include <pwd.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "ctl/check/check.h"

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
    char path[4096];
    const struct passwd *user = NULL;
    const struct group *group = NULL;
    FILE *f;

    snprintf(path, sizeof path, "%s/etc/passwd", sysroot);
    f = fopen(path, "re");
    while (f && (user = fgetpwent(f)) && strcmp(user->pw_name, READER) != 0)
        ;
    if (user)
        *r = (struct reader){user->pw_uid, user->pw_gid, user->pw_gid};
    if (f)
        fclose(f);
    snprintf(path, sizeof path, "%s/etc/group", sysroot);
    f = fopen(path, "re");
    while (f && (group = fgetgrent(f)) &&
           strcmp(group->gr_name, READER_GROUP) != 0)
        ;
    if (group)
        r->group = group->gr_gid;
    if (f)
        fclose(f);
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
        check_add(k, CHECK_PROBLEM, READER,
                  "Run chmod 644 on it. The file holds no secrets.",
                  "The service cannot start, because its user cannot read %s.",
                  file);
    else if (*folder && !may(&r, folder, S_IXUSR))
        check_add(k, CHECK_PROBLEM, READER, "Run chmod 755 on it.",
                  "The service cannot start, because its user cannot enter %s.",
                  folder);
}
