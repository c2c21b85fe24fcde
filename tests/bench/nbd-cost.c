/* SPDX-License-Identifier: BSD-3-Clause */
/* The CPU time that servers spend on a fixed amount of work.
 *
 *   nbd-cost PID... -- URI OPERATION BYTES DEPTH REQUESTS
 *   nbd-cost PID... --run COMMAND...
 *
 * Prints JSON: the microseconds for each request, or for the command, of these
 * processes together and of their busiest thread.  That thread must outlive the
 * work, so only the first form names it. */
#include <err.h>
#include <glob.h>
#include <libnbd.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

static constexpr size_t THREADS_MAX = 1024;
static constexpr int PATIENCE_MS = 60000;
static constexpr uint64_t STRIDE = 7919; /* a prime, in requests */

struct sample {
    double total_us;
    size_t nthreads;
    struct {
        long id;
        double us;
    } threads[THREADS_MAX];
};

struct load {
    struct nbd_handle *nbd;
    const char *operation;
    char *data;
    size_t bytes, depth, in_flight;
    uint64_t sent;
};

/* ---- CPU time ------------------------------------------------------------ */

/* path: /proc/PID/task/ID/schedstat */
static void
add_thread(struct sample *s, const char *path)
{
    FILE *f = fopen(path, "re");
    char line[128];

    if (!f) /* it has just exited */
        return;
    if (s->nthreads < THREADS_MAX && fgets(line, sizeof line, f)) {
        s->threads[s->nthreads].id =
            strtol(strstr(path, "task/") + strlen("task/"), nullptr, 10);
        s->threads[s->nthreads++].us = strtod(line, nullptr) / 1000;
    }
    fclose(f);
}

static void
take_sample(struct sample *s, char **pids, int npids)
{
    for (int i = 0; i < npids; i++) {
        pid_t pid = (pid_t)strtol(pids[i], nullptr, 10);
        struct timespec used;
        glob_t threads = {};
        char pattern[64];
        clockid_t clock;

        if (clock_getcpuclockid(pid, &clock) != 0 ||
            clock_gettime(clock, &used) < 0)
            errx(1, "there is no process %s", pids[i]);
        s->total_us += (double)used.tv_sec * 1e6 + (double)used.tv_nsec / 1000;
        snprintf(pattern, sizeof pattern, "/proc/%d/task/*/schedstat", pid);
        glob(pattern, 0, nullptr, &threads);
        for (size_t k = 0; k < threads.gl_pathc; k++)
            add_thread(s, threads.gl_pathv[k]);
        globfree(&threads);
    }
}

static double
busiest_us(const struct sample *before, const struct sample *after)
{
    double most_us = 0;

    for (size_t i = 0; i < after->nthreads; i++) {
        double us = after->threads[i].us;

        for (size_t k = 0; k < before->nthreads; k++)
            if (before->threads[k].id == after->threads[i].id)
                us -= before->threads[k].us;
        most_us = MAX(most_us, us);
    }
    return most_us;
}

/* ---- requests ------------------------------------------------------------ */

static int
completed(void *opaque, int *error) /* NOLINT: libnbd's signature */
{
    struct load *l = opaque;

    if (*error)
        errx(1, "%s: %s", l->operation, strerror(*error));
    l->in_flight--;
    return 1;
}

static int
ignore_extents(void *, const char *, uint64_t, uint32_t *, size_t, int *)
{
    return 0;
}

static int64_t
send_request(struct load *l)
{
    const nbd_completion_callback done = {.callback = completed,
                                          .user_data = l};
    const nbd_extent_callback extents = {.callback = ignore_extents};
    uint64_t places = (uint64_t)nbd_get_size(l->nbd) / l->bytes;
    uint64_t at = l->sent * STRIDE % places * l->bytes;
    char *data = l->data + l->sent % l->depth * l->bytes;

    if (strcmp(l->operation, "read") == 0)
        return nbd_aio_pread(l->nbd, data, l->bytes, at, done, 0);
    if (strcmp(l->operation, "write") == 0)
        return nbd_aio_pwrite(l->nbd, data, l->bytes, at, done, 0);
    if (strcmp(l->operation, "zero") == 0)
        return nbd_aio_zero(l->nbd, l->bytes, at, done, 0);
    if (strcmp(l->operation, "trim") == 0)
        return nbd_aio_trim(l->nbd, l->bytes, at, done, 0);
    if (strcmp(l->operation, "flush") == 0)
        return nbd_aio_flush(l->nbd, done, 0);
    if (strcmp(l->operation, "commit") == 0) /* a write and a flush in turn */
        return l->sent % 2
                   ? nbd_aio_flush(l->nbd, done, 0)
                   : nbd_aio_pwrite(l->nbd, data, l->bytes, at, done, 0);
    if (strcmp(l->operation, "extent") == 0)
        return nbd_aio_block_status(l->nbd, l->bytes, at, extents, done,
                                    LIBNBD_CMD_FLAG_REQ_ONE);
    errx(2, "%s: no such operation", l->operation);
}

static void
run_requests(struct load *l, uint64_t requests)
{
    uint64_t end = l->sent + requests;

    while (l->sent < end || l->in_flight > 0) {
        for (; l->sent < end && l->in_flight < l->depth; l->sent++) {
            l->in_flight++;
            if (send_request(l) < 0)
                errx(1, "%s", nbd_get_error());
        }
        if (l->in_flight > 0 && nbd_poll(l->nbd, PATIENCE_MS) <= 0)
            errx(1, "%s: no reply", l->operation);
    }
}

/* words: URI OPERATION BYTES DEPTH REQUESTS */
static void
measure_requests(char **pids, int npids, char **words)
{
    static struct sample before, after;
    struct load l = {.nbd = nbd_create(),
                     .operation = words[1],
                     .bytes = strtoul(words[2], nullptr, 10),
                     .depth = strtoul(words[3], nullptr, 10)};
    uint64_t requests = strtoul(words[4], nullptr, 10);

    if (!l.nbd || nbd_set_pread_initialize(l.nbd, false) < 0 ||
        nbd_add_meta_context(l.nbd, LIBNBD_CONTEXT_BASE_ALLOCATION) < 0 ||
        nbd_connect_uri(l.nbd, words[0]) < 0)
        errx(1, "%s", nbd_get_error());
    if (l.bytes == 0 || l.bytes > (uint64_t)nbd_get_size(l.nbd) ||
        l.depth == 0 || requests == 0)
        errx(2, "these requests do not fit the export");
    l.data = calloc(l.depth, l.bytes);
    if (!l.data)
        err(1, "buffers");
    memset(l.data, 'a', l.depth * l.bytes);
    run_requests(&l, 2 * l.depth); /* for the servers' buffers and threads */
    take_sample(&before, pids, npids);
    run_requests(&l, requests);
    take_sample(&after, pids, npids);
    printf("{\"cpu_us_op\": %.1f, \"busiest_us_op\": %.1f}\n",
           (after.total_us - before.total_us) / (double)requests,
           busiest_us(&before, &after) / (double)requests);
    nbd_shutdown(l.nbd, 0);
    nbd_close(l.nbd);
    free(l.data);
}

/* ---- a command ----------------------------------------------------------- */

static void
measure_command(char **pids, int npids, char **command)
{
    static struct sample before, after;
    posix_spawn_file_actions_t to_stderr;
    int status;
    pid_t child;

    posix_spawn_file_actions_init(&to_stderr);
    posix_spawn_file_actions_adddup2(&to_stderr, STDERR_FILENO, STDOUT_FILENO);
    take_sample(&before, pids, npids);
    if (posix_spawnp(&child, *command, &to_stderr, nullptr, command, environ) ||
        waitpid(child, &status, 0) < 0 || status != 0)
        errx(1, "%s has failed", *command);
    take_sample(&after, pids, npids);
    printf("{\"cpu_us_op\": %.1f}\n", after.total_us - before.total_us);
    posix_spawn_file_actions_destroy(&to_stderr);
}

int
main(int argc, char **argv)
{
    int form = 1;

    while (form < argc && argv[form][0] != '-')
        form++;
    if (argc - form == 6 && strcmp(argv[form], "--") == 0)
        measure_requests(argv + 1, form - 1, argv + form + 1);
    else if (argc - form > 1 && strcmp(argv[form], "--run") == 0)
        measure_command(argv + 1, form - 1, argv + form + 1);
    else
        errx(2, "usage: see tests/bench/nbd-cost.c");
    return 0;
}
