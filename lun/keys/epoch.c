/* SPDX-License-Identifier: BSD-3-Clause */
/* Epochs and keys on the host's own disk, safe against a crash at any time. */
#include "lun/keys/epoch.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/random.h>
#include <unistd.h>

#include "common/file/ballast.h"
#include "common/digits.h"
#include "common/file/shared.h"
#include "common/scoped.h"
#include "lun/keys/key.h"
#include "common/file/slots.h"

/* "01234567\n": of fixed length, so that it is overwritten in place and no
 * crash leaves a file that is shorter than it was. */
#define EPOCH_DIGITS 8
/* "de70001002000003\n", for each key */
#define KEY_DIGITS 16

#define KEYS_SIZE (5 * 4096)

static const struct slots_kind keys_kind = {"detour-keys", KEYS_SIZE};

/* Names become file names: one that came from an option must not leave
 * statedir.  A LUN's name may hold dots, a process' may not, so that no two
 * pairs of them share a file. */
static int
path_of(char path[PATH_MAX], const char *statedir, const char *lun,
        const char *process, const char *suffix)
{
    int n;

    if (!*lun || strchr(lun, '/') || strpbrk(process, "/."))
        return -EINVAL;
    n = snprintf(path, PATH_MAX, "%s/%s%s%s%s", statedir, lun,
                 *process ? "." : "", process, suffix);
    return n < 0 || n >= PATH_MAX ? -ENAMETOOLONG : 0;
}

/* ---- epochs ------------------------------------------------------------ */

/* An empty file was made, and then the host crashed before the first epoch
 * was on disk, so before it was given out. */
static int
read_epoch(int fd, uint32_t *epoch)
{
    char text[EPOCH_DIGITS + 2]; /* one more than there may be */
    ssize_t n = pread(fd, text, sizeof(text), 0);
    uint64_t value;

    *epoch = 0;
    if (n <= 0)
        return n < 0 ? -errno : 0;
    if (n != EPOCH_DIGITS + 1 || text[EPOCH_DIGITS] != '\n' ||
        digits_parse(text, EPOCH_DIGITS, KEY_EPOCH_MAX, &value) || value == 0)
        return -EUCLEAN;
    *epoch = (uint32_t)value;
    return 0;
}

/* A host whose disk was replaced has forgotten which epochs it used, and a
 * PREEMPT aimed at one of them may still be on its way: begin anywhere. */
static int
first_epoch(uint32_t *epoch)
{
    uint32_t r;

    if (getrandom(&r, sizeof(r), 0) != (ssize_t)sizeof(r))
        return -errno;
    *epoch = key_next_epoch(r % KEY_TWIN_BIT);
    return 0;
}

static int
write_epoch(int fd, const char *statedir, uint32_t epoch)
{
    char text[EPOCH_DIGITS + 2];

    snprintf(text, sizeof(text), "%0*" PRIu32 "\n", EPOCH_DIGITS, epoch);
    errno = EIO; /* of a write that ends early */
    if (pwrite(fd, text, EPOCH_DIGITS + 1, 0) != EPOCH_DIGITS + 1 ||
        fsync(fd) < 0)
        return -errno;
    /* The maker of the file may have crashed before this. */
    return slots_sync_folder(statedir);
}

/* Locked until it is closed; or -errno. */
static int
open_epoch(const char *statedir, const char *lun, int flags, uint32_t *epoch)
{
    char path[PATH_MAX];
    int r = path_of(path, statedir, lun, "", ".epoch"), fd;

    if (r < 0)
        return r;
    fd = shared_open(path, flags, 0600);
    if (fd < 0)
        return -errno;
    r = (int)TEMP_FAILURE_RETRY(flock(fd, LOCK_EX));
    r = r < 0 ? -errno : read_epoch(fd, epoch);
    if (r == 0)
        return fd;
    close(fd);
    return r;
}

uint32_t
epoch_next(const char *statedir, const char *lun)
{
    uint32_t epoch = 0;
    int fd = open_epoch(statedir, lun, O_RDWR | O_CREAT, &epoch);
    int r = fd < 0 ? fd : 0;
    uint32_t last = epoch;

    if (r == 0 && epoch == 0)
        r = first_epoch(&epoch);
    else if (r == 0)
        epoch = key_next_epoch(epoch);
    if (r == 0) {
        r = write_epoch(fd, statedir, epoch);
        if (ballast_make_room(fd, r))
            r = write_epoch(fd, statedir, epoch);
        /* Readers of an unsynced epoch would give up a key that still works. */
        if (r < 0 && last != 0)
            write_epoch(fd, statedir, last);
    }
    if (fd >= 0)
        close(fd);
    errno = -r;
    return r == 0 ? epoch : 0;
}

uint32_t
epoch_last(const char *statedir, const char *lun)
{
    uint32_t epoch = 0;
    int fd = open_epoch(statedir, lun, O_RDONLY, &epoch);

    if (fd >= 0)
        close(fd);
    errno = fd < 0 && fd != -ENOENT ? -fd : 0;
    return fd < 0 ? 0 : epoch;
}

/* ---- keys -------------------------------------------------------------- */

int
epoch_save_keys(const char *statedir, const char *lun, const char *process,
                const uint64_t *keys, size_t n)
{
    char path[PATH_MAX], text[KEYS_SIZE] = "", *former;
    int r = path_of(path, statedir, lun, process, ".keys");
    uint64_t sequence;

    if (r < 0)
        return r;
    if (n > sizeof(text) / (KEY_DIGITS + 2))
        return -E2BIG;
    for (size_t i = 0; i < n; i++)
        sprintf(text + i * (KEY_DIGITS + 1), "%0*" PRIx64 "\n", KEY_DIGITS,
                keys[i]);

    SCOPED_FD fd = shared_open(path, O_RDWR, 0);

    former = fd < 0 ? NULL : slots_load(fd, &keys_kind, &sequence);
    if (!former && errno != ENOENT && errno != EUCLEAN)
        return -errno;
    if (!former) /* none, or one of a former release */
        return slots_make(path, statedir, &keys_kind, text, true);
    free(former);
    return slots_save(fd, &keys_kind, sequence + 1, text);
}

/* The first release had the text alone, in a file that was replaced. */
static int
load_text(int fd, char text[KEYS_SIZE])
{
    uint64_t sequence;
    char *saved = slots_load(fd, &keys_kind, &sequence);
    ssize_t n;

    if (saved) {
        strcpy(text, saved);
        free(saved);
        return 0;
    }
    if (errno != EUCLEAN)
        return -errno;
    n = pread(fd, text, KEYS_SIZE - 1, 0);
    if (n < 0)
        return -errno;
    text[n] = '\0';
    return strlen(text) == (size_t)n ? 0 : -EUCLEAN;
}

/* One line of the text. */
static bool
parse_key(const char *line, uint64_t *key)
{
    if (strspn(line, "0123456789abcdef") != KEY_DIGITS ||
        line[KEY_DIGITS] != '\n')
        return false;
    *key = strtoull(line, NULL, 16);
    return true;
}

int
epoch_load_keys(const char *statedir, const char *lun, const char *process,
                uint64_t *keys, size_t max)
{
    char path[PATH_MAX], text[KEYS_SIZE];
    int r = path_of(path, statedir, lun, process, ".keys");
    size_t n = 0;

    if (r < 0)
        return r;

    SCOPED_FD fd = shared_open(path, O_RDONLY, 0);

    if (fd < 0)
        return errno == ENOENT ? 0 : -errno;
    r = load_text(fd, text);
    if (r < 0)
        return r;
    for (const char *at = text; *at; at += KEY_DIGITS + 1) {
        uint64_t key;

        if (!parse_key(at, &key))
            return -EUCLEAN;
        if (n == max)
            return -E2BIG;
        keys[n++] = key;
    }
    return (int)n;
}
