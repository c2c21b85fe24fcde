/* SPDX-License-Identifier: BSD-3-Clause */
/* Requests from memory to the event loop (plugin/io/loop.h), as a front end
 * without a socket would bring them: what the plugin itself costs.
 *
 *   requests CONFIG LUN randread|randwrite BYTES DEPTH MILLISECONDS
 *
 * tells what came of it in the words of fio's JSON, and the CPU time of each
 * request in this whole process. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

#include "common/clock.h"
#include "common/config/config.h"
#include "common/log.h"
#include "plugin/io/loop.h"

#define DEPTH_MAX 1024
#define TIMES_MAX (1u << 20)

static struct {
    struct loop *loop;
    uint64_t bytes, blocks, until_ms;
    uint64_t random; /* xorshift64: Marsaglia, "Xorshift RNGs" */
    size_t answered, failed;
    unsigned under_way;
    uint32_t took_us[TIMES_MAX]; /* the first ones */
} t;

static void
submit(struct loop_request *r)
{
    t.random ^= t.random << 13;
    t.random ^= t.random >> 7;
    t.random ^= t.random << 17;
    r->request.offset = t.random % t.blocks * t.bytes;
    t.under_way++;
    loop_submit(t.loop, r);
}

static void
answered(struct loop_request *r, int answer)
{
    t.under_way--;
    if (t.answered < TIMES_MAX)
        t.took_us[t.answered] = (uint32_t)(clock_us() - r->attempt.begun_us);
    t.answered++;
    t.failed += answer < 0;
    if (clock_ms() < t.until_ms)
        submit(r);
}

static uint64_t
cpu_us(void)
{
    struct rusage u;

    getrusage(RUSAGE_SELF, &u);
    return (uint64_t)(u.ru_utime.tv_sec + u.ru_stime.tv_sec) * 1000000 +
           (uint64_t)(u.ru_utime.tv_usec + u.ru_stime.tv_usec);
}

static int
by_size(const void *a, const void *b)
{
    uint32_t x = *(const uint32_t *)a, y = *(const uint32_t *)b;

    return (x > y) - (x < y);
}

static void
tell(bool writes, double seconds, double cpu)
{
    size_t n = t.answered < TIMES_MAX ? t.answered : TIMES_MAX;
    size_t at = n * 99 / 100;
    double sum = 0, p99;

    for (size_t i = 0; i < n; i++)
        sum += t.took_us[i];
    qsort(t.took_us, n, sizeof *t.took_us, by_size);
    p99 = t.took_us[at];
    printf("{\n\"jobs\": [{\"error\": %d, \"cpu_us_op\": %.2f,\n", t.failed > 0,
           cpu / (double)t.answered);
    printf("\"%s\": {\"total_ios\": 0, \"lat_ns\": {\"mean\": 0}},\n",
           writes ? "read" : "write");
    printf("\"%s\": {\"total_ios\": %zu, \"iops\": %.1f, \"bw_bytes\": %.0f, "
           "\"lat_ns\": {\"mean\": %.0f}, "
           "\"clat_ns\": {\"percentile\": {\"99.000000\": %.0f}}}}]\n}\n",
           writes ? "write" : "read", t.answered, (double)t.answered / seconds,
           (double)(t.answered * t.bytes) / seconds, sum * 1000 / (double)n,
           p99 * 1000);
}

static void
measure(bool writes, size_t depth, uint64_t time_ms)
{
    static struct loop_request requests[DEPTH_MAX];
    uint64_t begun_us = clock_us(), begun_cpu = cpu_us();

    t.until_ms = clock_ms() + time_ms;
    for (size_t i = 0; i < depth && i < DEPTH_MAX; i++) {
        requests[i].request =
            (struct request){.op = writes ? LUN_WRITE : LUN_READ,
                             .count = t.bytes,
                             .data = calloc(1, t.bytes)};
        requests[i].done = answered;
        submit(&requests[i]);
    }
    while (t.under_way > 0) {
        struct pollfd fds[LOOP_FDS];

        loop_poll(t.loop, fds, 0, CLOCK_NEVER);
        loop_turn(t.loop, 0);
    }
    tell(writes, (double)(clock_us() - begun_us) / 1e6,
         (double)(cpu_us() - begun_cpu));
}

int
main(int argc, char **argv)
{
    struct router_options opt = {.client = "bench"};
    struct router_lun lun;
    struct config *cfg;
    struct router *r;
    char err[512] = "";

    if (argc != 7)
        return 2;
    log_init("requests", LOG_LEVEL_WARNING);
    cfg = config_load(argv[1], stderr);
    opt.cfg = cfg;
    opt.lun = cfg ? config_lun(cfg, argv[2]) : NULL;
    r = opt.lun ? router_start(&opt, err, sizeof err) : NULL;
    if (!r || router_get_lun(r, &lun, 10000) < 0) {
        fprintf(stderr, "no LUN: %s\n", err);
        return 1;
    }
    t.loop = loop_create(r, opt.lun->timers.queue_limit);
    t.bytes = strtoul(argv[4], NULL, 10);
    t.blocks = lun.size / t.bytes;
    t.random = clock_us() | 1;
    measure(strcmp(argv[3], "randwrite") == 0, strtoul(argv[5], NULL, 10),
            strtoul(argv[6], NULL, 10));
    loop_destroy(t.loop);
    router_stop(r);
    config_destroy(cfg);
    return t.failed > 0;
}
