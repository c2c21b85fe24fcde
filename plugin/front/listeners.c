/* SPDX-License-Identifier: BSD-3-Clause */
/* The files of the sockets on which VMs connect, and whether they still exist. */
#include "plugin/front/listeners.h"

#include <dirent.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>

#include "common/scoped.h"
#include "lun/paths/report.h"

#define LISTENERS_MAX 8

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
/* guarded by lock */
static struct listener {
    char *path;
    ino_t inode;
} listeners[LISTENERS_MAX];
static size_t count; /* entries below it never change */

void
listeners_watch(const char *path)
{
    struct stat st;

    if (stat(path, &st) < 0)
        return;
    SCOPED_LOCK(&lock);
    if (count == LISTENERS_MAX)
        return;
    listeners[count] = (struct listener){strdup(path), st.st_ino};
    count += listeners[count].path != NULL;
}

static void
watch_if_listening(int fd)
{
    struct sockaddr_un address = {0};
    int listens = 0;
    socklen_t size = sizeof listens, len = sizeof address - 1;

    if (getsockopt(fd, SOL_SOCKET, SO_ACCEPTCONN, &listens, &size) == 0 &&
        listens && getsockname(fd, (struct sockaddr *)&address, &len) == 0 &&
        address.sun_family == AF_UNIX && address.sun_path[0] == '/')
        listeners_watch(address.sun_path);
}

void
listeners_find(void)
{
    DIR *fds = opendir("/proc/self/fd");
    const struct dirent *e;

    if (!fds)
        return;
    while ((e = readdir(fds)))
        if (e->d_name[0] != '.')
            watch_if_listening((int)strtol(e->d_name, NULL, 10));
    closedir(fds);
}

json_t *
listeners_lost(void)
{
    const struct listener *end = listeners + LOCKED(&lock, count);
    json_t *paths = json_array();
    struct stat st;

    for (const struct listener *l = listeners; l < end; l++)
        if (stat(l->path, &st) < 0 ? errno == ENOENT : st.st_ino != l->inode)
            json_array_append_new(paths, report_text(l->path));
    return paths;
}
