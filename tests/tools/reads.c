/* SPDX-License-Identifier: BSD-3-Clause */
/* Random reads from a block device, where fio is too large: in a guest.
 *
 *   reads DEVICE KIB DEPTH MILLISECONDS
 *
 * prints how many there were in a second, and the microseconds that the whole
 * machine was busy for each. */
#include <err.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/clock.h"
#include "tests/tools/aio_load.h"

/* Of a machine with one processor: the time in which it was not idle. */
static double
busy_us(void)
{
    FILE *f = fopen("/proc/stat", "re");
    double idle, waiting;

    if (!f || fscanf(f, "cpu %*f %*f %*f %lf %lf", &idle, &waiting) != 2)
        errx(1, "/proc/stat tells no times");
    fclose(f);
    return (double)clock_us() -
           (idle + waiting) * 1e6 / (double)sysconf(_SC_CLK_TCK);
}

int
main(int argc, char **argv)
{
    static struct aio_load load;
    uint64_t began_us;
    double n, busy;

    load.size = argc == 5 ? strtol(argv[2], NULL, 10) * 1024 : 0;
    if (load.size < 1)
        errx(2, "usage: reads DEVICE KIB DEPTH MILLISECONDS");
    load.depth = strtol(argv[3], NULL, 10);
    load.fd = open(argv[1], O_RDONLY | O_DIRECT | O_CLOEXEC);
    if (load.fd < 0)
        err(1, "%s", argv[1]);
    load.places = lseek(load.fd, 0, SEEK_END) / load.size;
    aio_load_prepare(&load);
    busy = busy_us();
    began_us = clock_us();
    n = (double)aio_load_run(&load, LONG_MAX,
                             clock_ms() + strtoul(argv[4], NULL, 10));
    printf("%.0f %.2f\n", n * 1e6 / (double)(clock_us() - began_us),
           (busy_us() - busy) / n);
    return 0;
}
