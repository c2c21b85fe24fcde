/* SPDX-License-Identifier: BSD-3-Clause */
/* What the fuzz targets share.  `make fuzz` runs each fuzz_NAME.c under
 * libFuzzer with the seeds in tests/fuzz/NAME/; `make check` replays the seeds
 * (tests/unit/fuzz/).  A wrong result aborts.  Add the input of each fixed
 * finding to the seeds. */
#ifndef DETOUR_TESTS_FUZZ_H
#define DETOUR_TESTS_FUZZ_H

#include <fcntl.h>
#include <limits.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

/* LLVMFuzzerTestOneInput - parse len bytes at data; returns 0. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len);

/* must - abort unless ok. */
static inline void
must(bool ok)
{
    if (!ok)
        abort();
}

/* fuzz_directory - $TMPDIR, which make fuzz and tests/run-one make for each
 * program and remove afterwards. */
static inline const char *
fuzz_directory(void)
{
    const char *directory = getenv("TMPDIR");

    return directory ? directory : "/tmp";
}

/* fuzz_file - replace the file of that name in fuzz_directory().
 *
 * returns: its path, valid until the next call
 */
static inline const char *
fuzz_file(const char *name, const void *data, size_t len)
{
    static char path[PATH_MAX];
    int fd;

    snprintf(path, sizeof path, "%s/%s", fuzz_directory(), name);
    unlink(path);
    fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    must(fd >= 0 && write(fd, data, len) == (ssize_t)len && close(fd) == 0);
    return path;
}

#endif
