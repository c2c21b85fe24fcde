/* SPDX-License-Identifier: BSD-3-Clause */
/* The plugins that systemd is to start on this host. */
#include "health/judge/units.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#define PREFIX "detour-plugin@"
#define VHOST  "detour-vhost@"
#define SUFFIX ".service"

int
units_enabled(const char *sysroot, char (*names)[UNIT_NAME_MAX])
{
    char path[4096];
    struct dirent *e;
    int n = 0;
    DIR *dir;

    snprintf(path, sizeof path, "%s/etc/systemd/system/multi-user.target.wants",
             sysroot);
    dir = opendir(path);
    if (!dir)
        return errno == ENOENT ? 0 : -errno;
    while (n < UNITS_MAX && (e = readdir(dir))) {
        bool vhost = strncmp(e->d_name, VHOST, strlen(VHOST)) == 0;
        size_t len = strlen(e->d_name), skip = vhost ? 0 : strlen(PREFIX);
        size_t cut = skip + strlen(SUFFIX);

        if (len <= cut || len - cut >= UNIT_NAME_MAX ||
            strncmp(e->d_name, PREFIX, skip) != 0 ||
            strcmp(e->d_name + len - strlen(SUFFIX), SUFFIX) != 0)
            continue;
        snprintf(names[n++], UNIT_NAME_MAX, "%.*s", (int)(len - cut),
                 e->d_name + skip);
    }
    closedir(dir);
    return n;
}

bool
units_is(const char *process, const char *name)
{
    const char *instance = strchr(name, '@') ? strchr(name, '@') + 1 : name;
    static const char plugin[] = "plugin-";
    size_t len = strlen(instance), all = strlen(process);
    const char *rest = process + strlen(plugin);

    if (strncmp(process, plugin, strlen(plugin)) != 0 ||
        all < strlen(plugin) + len + 1)
        return false;
    return (strncmp(rest, instance, len) == 0 && rest[len] == '-') ||
           (process[all - len - 1] == '-' &&
            strcmp(process + all - len, instance) == 0);
}
