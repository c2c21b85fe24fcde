/* SPDX-License-Identifier: BSD-3-Clause */
/* Asks this host's plugins for their status.  One request of HTTP/1.0 keeps
 * libcurl out of the proxy. */
#include "proxy/plugins.h"

#include <dirent.h>
#include <fnmatch.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/control/unix_socket.h"
#include "common/scoped.h"

constexpr uint64_t TIMEOUT_MS = 1000;
constexpr size_t REPLY_MAX = 256 << 10;

static json_t *
get_status(const char *path, uint64_t until_ms, char *reply)
{
    static const char request[] = "GET /status HTTP/1.0\r\n\r\n";
    SCOPED_FD fd = unix_socket_connect(path);
    struct pollfd readable = {.fd = fd, .events = POLLIN};
    const char *body;
    size_t len = 0;
    ssize_t n = 0;

    if (fd < 0 || send(fd, request, strlen(request), MSG_NOSIGNAL) < 0)
        return nullptr;
    do {
        len += (size_t)n;
        if (poll(&readable, 1, clock_left_ms(until_ms, clock_ms())) <= 0)
            return nullptr;
        n = read(fd, reply + len, REPLY_MAX - len);
    } while (n > 0);
    reply[len] = '\0';
    body = strstr(reply, "\r\n\r\n");
    if (!body || fnmatch("HTTP/1.? 200 *", reply, 0) != 0)
        return nullptr;
    return json_loads(body, 0, nullptr);
}

json_t *
plugins_status(const char *rundir, const char *lun)
{
    uint64_t until_ms = clock_ms() + TIMEOUT_MS;
    DIR *directory = opendir(rundir);
    char *reply = malloc(REPLY_MAX + 1);
    json_t *all = directory && reply ? json_array() : nullptr;
    char prefix[NAME_MAX];
    char path[PATH_MAX];

    snprintf(prefix, sizeof prefix, "plugin-%s-", lun);
    for (const struct dirent *e; all && (e = readdir(directory));) {
        json_t *status;

        if (strncmp(e->d_name, prefix, strlen(prefix)) != 0 ||
            fnmatch("*.sock", e->d_name, 0) != 0)
            continue;
        snprintf(path, sizeof path, "%s/%s", rundir, e->d_name);
        status = get_status(path, until_ms, reply);
        if (json_array_append_new(all, status ? status : json_null()) < 0) {
            json_decref(all);
            all = nullptr;
        }
    }
    if (directory)
        closedir(directory);
    free(reply);
    return all;
}
