/* SPDX-License-Identifier: BSD-3-Clause */
/* Answers the questions of another host's detourctl drill. */
#include "proxy/share/share_drill.h"

#include <errno.h>
#include <limits.h>
#include <sys/file.h>

#include "common/clock.h"
#include "common/file/shared.h"
#include "common/scoped.h"

#define WRITE_MS 2000 /* less than QUERY_TIMEOUT_MS */

json_t *
share_drill_running(const struct share *s, const char *rundir)
{
    char path[PATH_MAX];
    SCOPED_FD fd = -1;

    snprintf(path, sizeof path, EXPORT_DRILL_LOCK, rundir,
             share_config(s)->name);
    fd = shared_open(path, O_RDONLY, 0);
    if (fd < 0 ? errno == ENOENT : flock(fd, LOCK_SH | LOCK_NB) == 0)
        return json_pack("{sb}", "drill", false);
    return errno == EWOULDBLOCK ? json_pack("{sb}", "drill", true)
                                : json_object();
}

json_t *
share_drill_writable(struct share *s)
{
    struct share_status status;
    int err = -ENOLINK;

    share_get_status(s, &status);
    if (status.open)
        err = lun_test_write(share_lun(s), clock_ms() + WRITE_MS);
    return err == 0 || err == -EROFS ? json_pack("{sb}", "writable", err == 0)
                                     : json_object();
}
