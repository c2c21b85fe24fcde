/* SPDX-License-Identifier: BSD-3-Clause */
/* JSON in the slots of a file (common/file/slots.h).  One of them is good whatever
 * happens, so that a file without a good one is damaged: what was under way
 * must not be forgotten. */
#include "common/file/state.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <jansson.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/file/shared.h"
#include "common/log.h"
#include "common/file/hostlock.h"
#include "common/file/slots.h"

static const struct slots_kind kind = {"detour-state", 4096};

struct state_file {
    int fd;
    uint64_t sequence; /* of what was saved last */
    char *text;        /* likewise; NULL: not known */
};

/* Keys use all 64 bits: as numbers they would be negative. */
static json_t *
key_to_json(uint64_t key)
{
    return json_sprintf("%016" PRIx64, key);
}

static uint64_t
key_from_json(const json_t *text)
{
    return json_is_string(text) ? strtoull(json_string_value(text), NULL, 16)
                                : 0;
}

static json_t *
proofs_to_json(const struct state *s)
{
    json_t *a = json_array();

    for (size_t i = 0; i < s->nproofs; i++)
        json_array_append_new(
            a, json_pack("[Ioi]", (json_int_t)s->proofs[i].host,
                         key_to_json(s->proofs[i].key), s->proofs[i].other));
    return a;
}

static json_t *
to_json(const struct state *s)
{
    json_t *peers = json_array();

    for (size_t i = 0; i < s->npeers; i++)
        json_array_append_new(peers, json_string(s->peers[i]));
    return json_pack("{sI sb so ss sI sI so so so* sI so* so*}", "generation",
                     (json_int_t)s->generation, "local", s->local, "peers",
                     peers, "id", s->id, "size", (json_int_t)s->size,
                     "block_size", (json_int_t)s->block_size, "proofs",
                     proofs_to_json(s), "own_key", key_to_json(s->own_key),
                     "keyless", s->keyless ? json_true() : NULL, "device",
                     (json_int_t)s->device, "found_protected",
                     s->found_protected ? json_true() : NULL, "unfenced",
                     s->unfenced ? key_to_json(s->unfenced) : NULL);
}

/* What is not there, or not as expected, is not known. */
static void
proofs_from_json(const json_t *o, struct state *s)
{
    json_t *one;
    size_t i;

    s->own_key = key_from_json(json_object_get(o, "own_key"));
    s->keyless = json_is_true(json_object_get(o, "keyless"));
    s->found_protected = json_is_true(json_object_get(o, "found_protected"));
    s->unfenced = key_from_json(json_object_get(o, "unfenced"));
    s->device = (uint32_t)json_integer_value(json_object_get(o, "device"));
    json_array_foreach(json_object_get(o, "proofs"), i, one) {
        struct state_proof *p = &s->proofs[s->nproofs];

        if (s->nproofs == STATE_PROOFS_MAX || json_array_size(one) != 3)
            return;
        p->host = (uint32_t)json_integer_value(json_array_get(one, 0));
        p->key = key_from_json(json_array_get(one, 1));
        p->other = json_integer_value(json_array_get(one, 2)) != 0;
        s->nproofs++;
    }
}

static bool
copy_word(char *to, size_t room, const char *from)
{
    return from && snprintf(to, room, "%s", from) < (int)room;
}

static bool
from_json(const char *text, struct state *s)
{
    json_auto_t *o = json_loads(text, 0, NULL);
    json_int_t generation, size, block_size;
    json_t *peers, *p;
    const char *id;
    int local;
    size_t i;

    if (!o ||
        json_unpack(o, "{sI sb so ss sI sI}", "generation", &generation,
                    "local", &local, "peers", &peers, "id", &id, "size", &size,
                    "block_size", &block_size) != 0 ||
        json_array_size(peers) > STATE_HOSTS_MAX ||
        !copy_word(s->id, sizeof s->id, id))
        return false;
    s->generation = (uint64_t)generation;
    s->local = local;
    s->size = (uint64_t)size;
    s->block_size = (uint32_t)block_size;
    s->npeers = json_array_size(peers);
    json_array_foreach(peers, i, p)
        if (!copy_word(s->peers[i], STATE_NAME_MAX, json_string_value(p)))
            return false;
    proofs_from_json(o, s);
    return true;
}

/* Returns an errno. */
static int
load(struct state_file *f, struct state *s)
{
    char *text = slots_load(f->fd, &kind, &f->sequence);
    struct state t = {0};
    int e = !text ? errno : from_json(text, &t) ? 0 : EUCLEAN;

    free(text);
    if (e == 0)
        *s = t;
    return e;
}

int
state_peek(int fd, struct state *s)
{
    int e = -load(&(struct state_file){.fd = fd}, s);
    size_t len = strlen(kind.name);
    char head[32];

    for (off_t at = 0; at < 2 * (off_t)kind.size; at += (off_t)kind.size)
        if (pread(fd, head, len, at) == (ssize_t)len &&
            memcmp(head, kind.name, len) == 0)
            return e;
    return e == -EUCLEAN ? -ENOMSG : e;
}

/* NULL: out of memory. */
static char *
to_text(const struct state *s)
{
    json_auto_t *o = to_json(s);

    return o ? json_dumps(o, JSON_COMPACT) : NULL;
}

/* Peers refuse generations lower than those of a file that was lost.  They grew
 * by far less than one a second. */
static int
create(const char *path, const char *folder)
{
    const struct state nothing = {.generation = (uint64_t)time(NULL)};
    char *text = to_text(&nothing);
    int e = text ? slots_make(path, folder, &kind, text, false) : -ENOMEM;

    free(text);
    return e;
}

/* A process that was killed holds its lock until the kernel has given back
 * the I/O that one of its threads waits for. */
static int
take_lock(int fd, const char *path, uint64_t deadline_ms)
{
    const struct hostlock lock = {{fd, -1}};
    uint64_t now_ms = clock_ms();
    int e = hostlock_exclusive(&lock, 0);

    if (e == -ETIMEDOUT && now_ms < deadline_ms) {
        log_warning("%s: locked by another process, possibly a killed one with "
                    "I/O still in flight: waiting for up to %llu s",
                    path, (unsigned long long)(deadline_ms - now_ms) / 1000);
        e = hostlock_exclusive(&lock, deadline_ms);
    }
    return e == -ETIMEDOUT ? -EBUSY : e;
}

/* Sets f->fd, also after an error. */
static int
open_locked(struct state_file *f, const char *path, const char *folder,
            uint64_t deadline_ms)
{
    f->fd = shared_open(path, O_RDWR, 0);
    if (f->fd < 0 && errno == ENOENT) {
        int e = create(path, folder);

        if (e < 0)
            return e;
        f->fd = shared_open(path, O_RDWR, 0);
    }
    return f->fd < 0 ? -errno : take_lock(f->fd, path, deadline_ms);
}

struct state_file *
state_open(const char *statedir, const char *lun, const char *client,
           uint64_t deadline_ms, struct state *s, char *err, size_t errlen)
{
    struct state_file *f = calloc(1, sizeof *f);
    char path[PATH_MAX];
    int e;

    memset(s, 0, sizeof *s);
    if (!f)
        return NULL;
    snprintf(path, sizeof path, "%s/%s.%s", statedir, lun, client);
    e = open_locked(f, path, statedir, deadline_ms);
    e = e < 0 ? -e : load(f, s);
    if (e == 0)
        return f;
    if (e == EBUSY)
        snprintf(
            err, errlen,
            "%s: another process serves LUN %s as client %s, or was killed "
            "with I/O still in flight: give each process its own client=NAME",
            path, lun, client);
    else if (e == EUCLEAN)
        snprintf(err, errlen,
                 "%s: the saved state is damaged; remove the file only when no "
                 "write of this client can still be in flight",
                 path);
    else
        snprintf(err, errlen, "%s: cannot open the saved state: %s", path,
                 strerror(e));
    state_close(f);
    errno = e;
    return NULL;
}

static int
save(struct state_file *f, const struct state *s)
{
    char *text = to_text(s);
    int e = text ? 0 : -ENOMEM;

    if (text && (!f->text || strcmp(text, f->text) != 0)) {
        e = slots_save(f->fd, &kind, f->sequence + 1, text);
        f->sequence += e == 0;
    }
    free(f->text);
    f->text = e == 0 ? strdup(text) : NULL;
    free(text);
    return e;
}

int
state_save(struct state_file *f, const struct state *s)
{
    int e = save(f, s);

    /* proofs can be found again; the rest must not be lost for them */
    if (e == -EOVERFLOW && s->nproofs > 0) {
        struct state less = *s;

        less.nproofs = 0;
        e = save(f, &less);
    }
    return e;
}

void
state_close(struct state_file *f)
{
    if (!f)
        return;
    if (f->fd >= 0)
        close(f->fd);
    free(f->text);
    free(f);
}
