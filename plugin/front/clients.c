/* SPDX-License-Identifier: BSD-3-Clause */
/* Who is still to hear of a failed flush: a line for each process in a file
 * that is there only while somebody is.  A second file has a line for each
 * connection, because a failure may come before it is back after a
 * restart, and a last line with the flush_state.  Any thread enters here. */
#include "plugin/front/clients.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <pthread.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/file/draft.h"
#include "common/file/shared.h"
#include "common/log.h"
#include "common/scoped.h"

#define LOSSES    "losses "
#define DEVICE    " device"
#define SUSPENDED " suspended"

struct client {
    struct flush_client flushes; /* the first: it is what others hold */
    int64_t pid;
    bool here;
    bool expected;     /* a restart has cost it its connection */
    bool returned;     /* it was expected when it joined */
    bool owed;         /* what clients_join_lun is to know */
    bool copied;       /* owed only because another connection of pid was */
    unsigned failures; /* copied: how many there had been by then */
    struct client *next;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
/* guarded by lock */
static struct client *first;
static struct flushes *flushes; /* NULL after clients_fini */
static const char *path;
static char connected_path[PATH_MAX];
static bool handing_over;
static struct flush_state state; /* while there are no flushes */

static bool
is_alive(int64_t pid)
{
    return kill((pid_t)pid, 0) == 0 || errno != ESRCH;
}

static struct client *
add_locked(int64_t pid)
{
    struct client *c = calloc(1, sizeof *c);

    if (!c)
        return NULL;
    c->pid = pid;
    c->next = first;
    first = c;
    return c;
}

/* A connection that is owed a failure has its entry already. */
static void
expect_locked(int64_t pid)
{
    struct client *c = first;

    while (c && (c->expected || c->pid != pid))
        c = c->next;
    if (!c && (c = add_locked(pid)))
        flushes_expect(flushes, &c->flushes);
    if (c)
        c->expected = true;
}

static void
load_connected_locked(void)
{
    SCOPED_FILE *in = shared_fopen(connected_path);
    char line[64];

    state = flushes_state(flushes);
    state.has_device = true; /* if the predecessor does not say */
    while (in && fgets(line, sizeof line, in)) {
        int64_t pid = strtoll(line, NULL, 10);

        if (pid > 0 && is_alive(pid))
            expect_locked(pid);
        if (strncmp(line, LOSSES, strlen(LOSSES)) == 0)
            state = (struct flush_state){
                .losses = strtoull(line + strlen(LOSSES), NULL, 10),
                .has_device = strstr(line, DEVICE),
                .suspended = strstr(line, SUSPENDED)};
    }
    if (first || state.suspended)
        flushes_inherit(flushes, state);
}

static void
save_connected_locked(void)
{
    static bool warned; /* every connection comes here */
    struct draft d;
    int e;

    if (flushes)
        state = flushes_state(flushes);
    if (!first && !state.suspended) {
        unlink(connected_path);
        return;
    }
    e = draft_begin(&d, connected_path, 0644);
    for (const struct client *c = first; c && e == 0; c = c->next)
        if (dprintf(d.fd, "%" PRId64 "\n", c->pid) < 0)
            e = -errno;
    if (e == 0 && dprintf(d.fd, LOSSES "%" PRIu64 "%s%s\n", state.losses,
                          state.has_device ? DEVICE : "",
                          state.suspended ? SUSPENDED : "") < 0)
        e = -errno;
    e = draft_end(&d, e, 0);
    if (e < 0 && !warned)
        log_warning("%s: cannot write: %s", connected_path, strerror(-e));
    warned = e < 0;
}

/* No request may follow a loss before the process ends, so it is saved now.
 * During a reload it is a loss of the LUN that is being closed. */
static void
note_change(void)
{
    pthread_mutex_lock(&lock);
    for (struct client *c = first; c && !flushes; c = c->next) {
        c->owed = true;
        c->copied = false;
    }
    save_connected_locked();
    pthread_mutex_unlock(&lock);
    clients_save();
}

/* Returns whether file was read to its end. */
static bool
load(struct flushes *f, const char *file)
{
    SCOPED_FILE *in = shared_fopen(file);
    int64_t pid;

    SCOPED_LOCK(&lock);
    flushes = f;
    path = file;
    handing_over = false;
    snprintf(connected_path, sizeof connected_path, "%s-clients", file);
    flushes_watch(f, note_change);
    while (in && fscanf(in, "%" SCNd64, &pid) == 1) {
        struct client *c = is_alive(pid) ? add_locked(pid) : NULL;

        if (c)
            flushes_owe(f, &c->flushes);
    }
    load_connected_locked();
    return in && feof(in);
}

/* The file exists only after a failure, so without its names all are told. */
void
clients_init(struct flushes *f, const char *file)
{
    struct stat st;

    if (load(f, file) || lstat(file, &st) < 0)
        return;
    log_warning("%s: cannot read which clients have missed a failed flush",
                file);
    flushes_presume_lost(f, -EIO);
}

/* A copy lasts only as long as its connection.  The original stays owed even
 * if the copy reports the failure, because it may be another disk's. */
static bool
is_copy(const struct client *c)
{
    return c->copied && (!flushes || flushes_count(flushes) == c->failures);
}

static bool
is_owed(const struct client *c)
{
    return !is_copy(c) &&
           (flushes ? flushes_owed(flushes, &c->flushes) : c->owed);
}

static bool
may_come_back(const struct client *c)
{
    return flushes &&
           (c->expected || flushes_in_doubt(flushes) || is_owed(c)) &&
           is_alive(c->pid);
}

static void
forget_locked(void)
{
    for (struct client **p = &first; *p;) {
        struct client *c = *p;

        if (!c->here && !may_come_back(c)) {
            *p = c->next;
            free(c);
        } else {
            p = &c->next;
        }
    }
}

void
clients_leave_lun(void)
{
    SCOPED_LOCK(&lock);
    for (struct client *c = first; c; c = c->next) {
        c->owed = flushes_owed(flushes, &c->flushes);
        c->copied = is_copy(c);
    }
    state = flushes_state(flushes);
    flushes = NULL;
}

void
clients_join_lun(struct flushes *f)
{
    SCOPED_LOCK(&lock);
    flushes = f;
    flushes_watch(f, note_change);
    if (first || state.suspended)
        flushes_inherit(f, state);
    /* The failure first, or it would be news to those who join before it. */
    for (struct client *c = first; c; c = c->next) {
        c->flushes = (struct flush_client){.is_device = c->flushes.is_device,
                                           .mark = c->flushes.mark};
        if (c->owed)
            flushes_owe(f, &c->flushes);
        c->failures = flushes_count(f);
    }
    for (struct client *c = first; c; c = c->next)
        if (c->here)
            flushes_join(f, &c->flushes);
        else if (c->expected && !c->owed)
            flushes_expect(f, &c->flushes);
}

void
clients_fini(void)
{
    SCOPED_LOCK(&lock);
    if (flushes)
        flushes_watch(flushes, NULL);
    flushes = NULL;
    forget_locked();
}

/* Its old connection may not have ended yet.  That one stays owed too, since it
 * may be another disk's: rather told twice than never. */
static bool
is_owed_locked(int64_t pid)
{
    for (struct client *c = first; c && pid; c = c->next)
        if (c->pid == pid && is_owed(c))
            return true;
    return false;
}

struct flush_client *
clients_join(int64_t pid)
{
    struct client *c;
    bool owed;

    SCOPED_LOCK(&lock);
    forget_locked();
    owed = is_owed_locked(pid);
    for (c = first; c && (c->here || c->pid != pid); c = c->next)
        ;
    if (!c)
        c = add_locked(pid);
    if (!c)
        return NULL;
    if (owed && !is_owed(c)) {
        c->copied = true;
        c->failures = flushes_count(flushes);
        flushes_owe(flushes, &c->flushes);
    }
    c->flushes.is_device = false;
    c->flushes.mark = FLUSH_UNMARKED;
    c->here = true;
    c->returned = c->expected;
    c->expected = false;
    flushes_join(flushes, &c->flushes);
    save_connected_locked();
    return &c->flushes;
}

void
clients_note_device(struct flush_client *c)
{
    SCOPED_LOCK(&lock);
    flushes_note_device(flushes, c);
    save_connected_locked();
}

void
clients_change_mark(enum flush_mark from, enum flush_mark to)
{
    SCOPED_LOCK(&lock);
    for (struct client *c = first; c; c = c->next)
        if (c->flushes.is_device && c->flushes.mark == from)
            c->flushes.mark = to;
}

bool
clients_has_returned(const struct flush_client *f)
{
    return ((const struct client *)f)->returned;
}

void
clients_leave(struct flush_client *f)
{
    struct client *c = (struct client *)f;

    SCOPED_LOCK(&lock);
    if (flushes)
        flushes_leave(flushes, f, handing_over);
    c->here = false;
    c->expected = handing_over;
    forget_locked();
    save_connected_locked();
}

void
clients_hand_over(void)
{
    SCOPED_LOCK(&lock);
    handing_over = true;
}

unsigned
clients_count(bool *alive)
{
    unsigned n = 0;

    *alive = false;
    SCOPED_LOCK(&lock);
    for (struct client *c = first; c; c = c->next) {
        n += c->here;
        *alive = *alive || (c->here && is_alive(c->pid));
    }
    return n;
}

void
clients_save(void)
{
    struct draft d;
    unsigned n = 0;
    int e;

    SCOPED_LOCK(&lock);
    e = draft_begin(&d, path, 0644);
    for (struct client *c = first; c; c = c->next) {
        if (!is_owed(c))
            continue;
        n++;
        if (e == 0 && dprintf(d.fd, "%" PRId64 "\n", c->pid) < 0)
            e = -errno;
    }
    e = draft_end(&d, e, 0);
    if (e < 0)
        log_warning("%s: cannot write: %s", path, strerror(-e));
    if (n == 0)
        unlink(path);
}
