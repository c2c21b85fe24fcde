/* SPDX-License-Identifier: BSD-3-Clause */
/* A VM's load on a vhost-user-blk server, at a fixed depth.
 *
 * Usage: vhost-load SOCKET [rand]read|[rand]write BYTES DEPTH MS
 * Prints the number of requests and the seconds that they took. */
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>

#include "common/clock.h"
#include "tests/vhost/driver.h"

#define PATIENCE_MS 10000

static struct driver vm;
static uint32_t type, bytes;
static bool at_random;

static void
offer(unsigned slot)
{
    static uint64_t n;

    n = at_random ? n * 6364136223846793005U + 1442695040888963407U : n + 1;
    driver_offer(&vm, slot, type,
                 (at_random ? n >> 32 : n) %
                     (vm.config.capacity * 512 / bytes) * bytes,
                 bytes);
}

/* returns: how many requests completed; 0: one failed */
static unsigned long
run(unsigned depth, uint64_t until_ms)
{
    struct pollfd call = {.fd = vm.call, .events = POLLIN};
    unsigned long done = 0;

    for (unsigned slot = 0; slot < depth; slot++)
        offer(slot);
    while (depth > 0) {
        bool goes_on = clock_ms() < until_ms;
        uint8_t status;
        eventfd_t n;

        driver_kick(&vm);
        if (poll(&call, 1, PATIENCE_MS) != 1)
            return 0;
        eventfd_read(vm.call, &n);
        for (int slot; (slot = driver_reap(&vm, &status)) >= 0; done++) {
            if (status != VIRTIO_BLK_S_OK)
                return 0;
            if (goes_on)
                offer((unsigned)slot);
            else
                depth--;
        }
    }
    return done;
}

int
main(int argc, char **argv)
{
    unsigned long depth = argc == 6 ? strtoul(argv[4], NULL, 10) : 0, done;
    uint64_t begun_us;
    int e;

    bytes = argc == 6 ? (uint32_t)strtoul(argv[3], NULL, 10) : 0;
    if (depth == 0 || depth > DRIVER_SLOTS || bytes == 0 ||
        bytes > DRIVER_SLOT_BYTES)
        return 2;
    at_random = strncmp(argv[2], "rand", 4) == 0;
    type = strstr(argv[2], "write") ? VIRTIO_BLK_T_OUT : VIRTIO_BLK_T_IN;
    e = driver_init(&vm, 1);
    if (e == 0)
        e = driver_connect(&vm, argv[1]);
    if (e < 0) {
        fprintf(stderr, "%s: %s\n", argv[1], strerror(-e));
        return 1;
    }
    for (unsigned slot = 0; slot < depth; slot++)
        memset(driver_data(&vm, slot), 'a', bytes);
    begun_us = clock_us();
    done = run((unsigned)depth, clock_ms() + strtoul(argv[5], NULL, 10));
    printf("%lu %.6f\n", done, (double)(clock_us() - begun_us) / 1e6);
    driver_fini(&vm);
    return done == 0;
}
