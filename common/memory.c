/* SPDX-License-Identifier: BSD-3-Clause */
/* Memory of a process on which other memory waits. */
#include "common/memory.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <unistd.h>

#include "common/scoped.h"

#ifndef PR_SET_IO_FLUSHER
#define PR_SET_IO_FLUSHER 57
#endif

#ifndef MADV_POPULATE_WRITE
#define MADV_POPULATE_WRITE 23
#endif

void
memory_keep(void)
{
    struct rlimit limit;

    prctl(PR_SET_IO_FLUSHER, 1, 0, 0, 0);
    /* with a limit, allocations would fail when it is reached */
    if (getrlimit(RLIMIT_MEMLOCK, &limit) == 0 &&
        limit.rlim_cur == RLIM_INFINITY)
        mlockall(MCL_CURRENT | MCL_FUTURE | MCL_ONFAULT);
}

/* One call instead of a fault for each page: requests may be waiting. */
void
memory_populate(void *pages, size_t size)
{
    if (madvise(pages, size, MADV_POPULATE_WRITE) < 0)
        memset(pages, 0, size);
}

uint64_t
memory_available(void)
{
    static const char key[] = "MemAvailable:"; /* the third line */
    SCOPED_FD fd = open("/proc/meminfo", O_RDONLY | O_CLOEXEC);
    char text[256] = "";
    const char *line;
    uint64_t kib;

    if (fd < 0 || read(fd, text, sizeof text - 1) < 0)
        return 0;
    line = strstr(text, key);
    if (!line)
        return 0;
    kib = strtoull(line + strlen(key), NULL, 10);
    return MAX(kib * 1024, 1);
}
