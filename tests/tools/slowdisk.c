/* SPDX-License-Identifier: BSD-3-Clause */
/* Makes the disks of tgtd or User-Mode Linux slow: LD_PRELOAD this.
 *
 * Each write first waits one millisecond for each byte in the file $SLOW_DISK. */
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

static void
delay(void)
{
    const char *path = getenv("SLOW_DISK");
    struct stat st;

    if (path && stat(path, &st) == 0)
        usleep(1000 * (useconds_t)st.st_size);
}

ssize_t
pwrite64(int fd, const void *buf, size_t n, off64_t offset)
{
    /* User-Mode Linux writes the files of hostfs in its first thread, which is
     * also its processor. */
    if (gettid() != getpid())
        delay();
    return pwritev64(fd, &(struct iovec){(void *)buf, n}, 1, offset);
}
