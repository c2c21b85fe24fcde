/* SPDX-License-Identifier: BSD-3-Clause */
/* How often a LUN has told any process of this host that it lost cached writes. */
#include "lun/losses.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "common/file/shared.h"
#include "common/log.h"
#include "common/scoped.h"

uint64_t
losses_count(const char *path)
{
    struct stat st;

    return lstat(path, &st) == 0 ? (uint64_t)st.st_size : 0;
}

bool
losses_add(const char *path)
{
    SCOPED_FD fd = shared_open(path, O_WRONLY | O_CREAT | O_APPEND, 0600);

    if (fd >= 0 && write(fd, "\n", 1) == 1)
        return true;
    log_error("%s: cannot write: %s; the LUN's other plugins on this host do "
              "not learn that writes were lost",
              path, strerror(errno));
    return false;
}
