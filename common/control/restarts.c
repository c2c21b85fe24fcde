/* SPDX-License-Identifier: BSD-3-Clause */
/* Counts a service's unplanned restarts in a file beside its control socket. */
#include "common/control/restarts.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/file/shared.h"
#include "common/log.h"
#include "common/recent.h"
#include "common/scoped.h"

/* fixed once begun is set */
static const char *socket_path;
static struct recent restarts; /* on clock_real_ms */
static atomic_bool begun;

static void
name_file(const char *control_path, char path[PATH_MAX])
{
    int stem = (int)(strlen(control_path) - strlen(".sock"));

    snprintf(path, PATH_MAX, "%.*s.restarts", stem, control_path);
}

/* returns: whether the file exists; a damaged one counts from 0 */
static bool
read_count(const char *path, struct recent *count)
{
    SCOPED_FD fd = shared_open(path, O_RDONLY, 0);

    if (fd < 0 || read(fd, count, sizeof *count) != sizeof *count ||
        count->last_ms > clock_real_ms())
        *count = (struct recent){0};
    return fd >= 0;
}

bool
restarts_has_crashed(const char *control_path)
{
    char path[PATH_MAX];
    struct recent count;

    name_file(control_path, path);
    return read_count(path, &count);
}

void
restarts_begin(const char *control_path)
{
    SCOPED_FD fd = -1;
    char own_path[PATH_MAX];

    socket_path = control_path;
    name_file(control_path, own_path);
    if (read_count(own_path, &restarts))
        recent_add(&restarts, 1, clock_real_ms());
    begun = true;
    fd = shared_open(own_path, O_WRONLY | O_CREAT, 0600);
    if (fd < 0 || write(fd, &restarts, sizeof restarts) < 0)
        log_warning("%s: %s: restarts are not counted", own_path,
                    strerror(errno));
}

void
restarts_end(void)
{
    char own_path[PATH_MAX];

    if (!begun)
        return;
    name_file(socket_path, own_path);
    unlink(own_path);
}

json_t *
restarts_status(void)
{
    static const struct recent none;

    return recent_json(begun ? &restarts : &none, clock_real_ms());
}
