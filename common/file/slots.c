/* SPDX-License-Identifier: BSD-3-Clause */
#include "common/file/slots.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/file/ballast.h"
#include "common/file/draft.h"
#include "common/file/shared.h"
#include "common/scoped.h"

/* Bit by bit: a few hundred bytes, seldom. */
uint32_t
slots_sum(const char *text)
{
    uint32_t c = ~UINT32_C(0);

    for (; *text; text++) {
        c ^= (uint8_t)*text;
        for (int i = 0; i < 8; i++)
            c = (c >> 1) ^ (c & 1 ? UINT32_C(0xEDB88320) : 0);
    }
    return ~c;
}

int
slots_sync_folder(const char *folder)
{
    SCOPED_FD fd = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    return fd < 0 || fsync(fd) < 0 ? -errno : 0;
}

/* Leaves the text alone in the slot. */
static bool
parse(char *slot, const struct slots_kind *kind, uint64_t *sequence)
{
    size_t name = strlen(kind->name);
    char *text = strchr(slot, '\n');
    uint32_t sum;

    if (!text || strncmp(slot, kind->name, name) != 0 ||
        sscanf(slot + name, " %" SCNu64 " %" SCNx32, sequence, &sum) != 2 ||
        slots_sum(++text) != sum)
        return false;
    memmove(slot, text, strlen(text) + 1);
    return true;
}

char *
slots_peek(int fd, const struct slots_kind *kind, uint64_t *sequence)
{
    char *newest = NULL;

    for (int i = 0; i < 2; i++) {
        char *slot = calloc(1, kind->size + 1), *older = slot;
        off_t where = i * (off_t)kind->size;
        uint64_t n;

        if (!slot) {
            free(newest);
            return NULL;
        }
        if (pread(fd, slot, kind->size, where) == (ssize_t)kind->size &&
            parse(slot, kind, &n) && (!newest || n > *sequence)) {
            older = newest;
            newest = slot;
            *sequence = n;
        }
        free(older);
    }
    if (!newest)
        errno = EUCLEAN;
    return newest;
}

char *
slots_load(int fd, const struct slots_kind *kind, uint64_t *sequence)
{
    /* what a process wrote that was killed then may not be there yet */
    if (fdatasync(fd) < 0)
        return NULL;
    return slots_peek(fd, kind, sequence);
}

char *
slots_read(const char *path, const struct slots_kind *kind)
{
    SCOPED_FD fd = shared_open(path, O_RDONLY, 0);
    uint64_t sequence = 0;

    return fd < 0 ? NULL : slots_load(fd, kind, &sequence);
}

static int
write_synced(int fd, const char *bytes, size_t n, off_t where)
{
    errno = ENOSPC; /* why a write to a file ends early */
    if (pwrite(fd, bytes, n, where) != (ssize_t)n)
        return -errno;
    return fdatasync(fd) < 0 ? -errno : 0;
}

int
slots_save(int fd, const struct slots_kind *kind, uint64_t sequence,
           const char *text)
{
    off_t where = (off_t)(sequence % 2 * kind->size);
    char *slot = calloc(1, kind->size);
    int n, e = 0;

    if (!slot)
        return -ENOMEM;
    n = snprintf(slot, kind->size, "%s %" PRIu64 " %08" PRIx32 "\n%s",
                 kind->name, sequence, slots_sum(text), text);
    if (n < 0 || (size_t)n >= kind->size) {
        free(slot);
        return -EOVERFLOW;
    }
    e = write_synced(fd, slot, kind->size, where);
    if (ballast_make_room(fd, e))
        e = write_synced(fd, slot, kind->size, where);
    /* it may be read back and yet not be on disk: the next goes here too */
    if (e && pwrite(fd, "", 1, where) < 0)
        e = -errno;
    free(slot);
    return e;
}

int
slots_make(const char *path, const char *folder, const struct slots_kind *kind,
           const char *text, bool replace)
{
    struct draft d;
    int e = draft_begin(&d, path, 0600);

    for (uint64_t sequence = 0; e == 0 && sequence < 2; sequence++)
        e = slots_save(d.fd, kind, sequence, text);
    e = draft_end(&d, e, DRAFT_SYNC | (replace ? 0 : DRAFT_IF_ABSENT));
    return e ? e : slots_sync_folder(folder);
}

int
slots_path(char *path, const char *statedir, const char *lun,
           const char *suffix)
{
    int n = snprintf(path, PATH_MAX, "%s/%s@.%s", statedir, lun, suffix);

    return n < 0 || n >= PATH_MAX ? -ENAMETOOLONG : 0;
}
