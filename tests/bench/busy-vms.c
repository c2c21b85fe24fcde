/* SPDX-License-Identifier: BSD-3-Clause */
/* Busy VMs on a block device, and what the host's threads spend on them.
 *
 *   busy-vms DEVICE VMS DEPTH KIB read|write|sync REQUESTS
 *
 * Each VM is a thread with its own part of the device.  sync: a flush follows each
 * write.  Prints the members of a JSON object, in nanoseconds for each request:
 *
 *   elapsed   the whole run
 *   loops     the plugin's event loops
 *   others    threads other than these, the VMs and the kernel's workers
 *   busiest   one thread, of all but the VMs
 *   locked    the loops, under mutexes that they share; locks: how many (locks.h) */
#include <glob.h>
#include <stdio.h>

#include "tests/bench/locks.h"
#include "tests/tools/aio_load.h"

#define VMS_MAX     16
#define THREADS_MAX 1024

struct sample {
    size_t n;
    struct thread {
        char name[16];
        long id;
        double ns;
    } threads[THREADS_MAX];
};

static long each; /* requests of a VM */
static pthread_barrier_t together;

static void *
run_vm(void *load)
{
    pthread_barrier_wait(&together);
    aio_load_run(load, each, CLOCK_NEVER);
    pthread_barrier_wait(&together);
    return NULL;
}

static bool
read_word(const char *task, const char *file, char word[16])
{
    SCOPED_FILE *f = NULL;
    char path[64];

    snprintf(path, sizeof path, "%s/%s", task, file);
    f = fopen(path, "re");
    return f && fscanf(f, "%15s", word) == 1;
}

static void
take_sample(struct sample *s)
{
    glob_t tasks = {0};

    glob("/proc/[0-9]*/task/*", 0, NULL, &tasks);
    for (size_t i = 0; i < tasks.gl_pathc && s->n < THREADS_MAX; i++) {
        const char *task = tasks.gl_pathv[i];
        struct thread *t = &s->threads[s->n];
        char ns[16];

        if (!read_word(task, "comm", t->name) ||
            !read_word(task, "schedstat", ns) ||
            strcmp(t->name, "busy-vms") == 0)
            continue;
        t->id = strtol(basename(task), NULL, 10);
        t->ns = strtod(ns, NULL);
        s->n++;
    }
    globfree(&tasks);
}

static void
print_threads(const struct sample *before, const struct sample *after,
              double requests)
{
    double loops = 0, others = 0, busiest = 0;

    for (size_t i = 0; i < after->n; i++) {
        struct thread t = after->threads[i];

        for (size_t k = 0; k < before->n; k++)
            if (before->threads[k].id == t.id)
                t.ns -= before->threads[k].ns;
        if (strcmp(t.name, "ublk") == 0 || strcmp(t.name, "socket") == 0)
            loops += t.ns;
        else if (!strstr(t.name, "iou-wrk") && !strstr(t.name, "kworker"))
            others += t.ns;
        busiest = MAX(busiest, t.ns);
    }
    printf("\"loops\": %.0f, \"others\": %.0f, \"busiest\": %.0f",
           loops / requests, others / requests, busiest / requests);
}

/* A request's own mutex only seems shared, when malloc reuses its address. */
static void
print_locks(const struct lock_use *table, double requests)
{
    double taken = 0, held = 0;

    for (const struct lock_use *use = table; use < table + LOCKS_MAX; use++) {
        if (!use->shared || (double)use->taken <= requests / 20)
            continue;
        taken += (double)use->taken;
        held += (double)use->held_ticks;
    }
    if (taken == 0)
        errx(1, "no shared mutex was seen: is locks.so in the plugin?");
    printf(", \"locks\": %.2f, \"locked\": %.0f", taken / requests,
           held / requests);
}

int
main(int argc, char **argv)
{
    static struct aio_load load, loads[VMS_MAX];
    static struct sample before, after;
    long vms = argc == 7 ? strtol(argv[2], NULL, 10) : 0;
    struct lock_use *locks = locks_map();
    uint64_t began_us;
    double requests;

    load.size = argc == 7 ? strtol(argv[4], NULL, 10) * 1024 : 0;
    if (vms < 1 || vms > VMS_MAX || load.size < 1)
        errx(2,
             "usage: busy-vms DEVICE VMS DEPTH KIB read|write|sync REQUESTS");
    load.fd = open(argv[1], O_RDWR | O_DIRECT | O_CLOEXEC);
    if (load.fd < 0)
        err(1, "%s", argv[1]);
    load.depth = strtol(argv[3], NULL, 10);
    load.places = lseek(load.fd, 0, SEEK_END) / load.size / vms;
    load.syncs = strcmp(argv[5], "sync") == 0;
    load.writes = load.syncs || strcmp(argv[5], "write") == 0;
    each = strtol(argv[6], NULL, 10) / vms;
    requests = (double)(each * vms);
    pthread_barrier_init(&together, NULL, (unsigned)vms + 1);
    for (long i = 0; i < vms; i++) {
        loads[i] = load;
        loads[i].first = i * load.places;
        aio_load_prepare(&loads[i]);
        if (pthread_create(&(pthread_t){0}, NULL, run_vm, &loads[i]) != 0)
            errx(1, "cannot start a thread");
    }
    take_sample(&before);
    if (locks)
        memset(locks, 0, LOCKS_MAX * sizeof *locks);
    began_us = clock_us();
    pthread_barrier_wait(&together);
    pthread_barrier_wait(&together);
    printf("\"elapsed\": %.0f, ",
           (double)(clock_us() - began_us) * 1000 / requests);
    take_sample(&after);
    print_threads(&before, &after, requests);
    if (locks)
        print_locks(locks, requests);
    puts("");
    return 0;
}
