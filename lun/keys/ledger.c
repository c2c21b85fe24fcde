/* SPDX-License-Identifier: BSD-3-Clause */
/* Stores the ledger as hexadecimal numbers, one to a line.
 *
 * It uses only the first slot of common/file/slots.h: after a torn write, no ledger is
 * safer than an older one. */
#include "lun/keys/ledger.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "common/file/shared.h"
#include "common/file/slots.h"
#include "common/scoped.h"
#include "lun/keys/epoch.h"

#define FORMAT   1
#define LINE_LEN 17

enum line {
    VERSION,
    DRAWN,
    USED,
    OVER,
    UNUSED, /* written as 0, and not read */
    FIRST,
    LAST,
    PORTS,
    LINES_MAX = PORTS + LUN_PATH_MAX
};

static const struct slots_kind kind = {"detour-ledger", 4096};

static struct ledger
load(int fd)
{
    uint64_t lines[LINES_MAX] = {0};
    uint64_t sequence = 0;
    char *text = fd < 0 ? NULL : slots_peek(fd, &kind, &sequence);
    size_t n = text ? strlen(text) / LINE_LEN : 0;
    struct ledger g = {0};

    for (size_t i = 0; i < n && i < LINES_MAX; i++)
        lines[i] = strtoull(text + i * LINE_LEN, NULL, 16);
    free(text);
    if (lines[VERSION] != FORMAT || n < PORTS || n > LINES_MAX)
        return g;
    g = (struct ledger){.drawn = lines[DRAWN],
                        .used = lines[USED],
                        .over = lines[OVER],
                        .first = lines[FIRST],
                        .last = lines[LAST],
                        .paths.n = n - PORTS};
    memcpy(g.paths.ports, lines + PORTS, sizeof g.paths.ports);
    return g;
}

static int
save(int fd, const struct ledger *g)
{
    uint64_t lines[LINES_MAX] = {[VERSION] = FORMAT, [DRAWN] = g->drawn,
                                 [USED] = g->used,   [OVER] = g->over,
                                 [FIRST] = g->first, [LAST] = g->last};
    char text[LINES_MAX * LINE_LEN + 1];

    memcpy(lines + PORTS, g->paths.ports, sizeof g->paths.ports);
    for (size_t i = 0; i < PORTS + g->paths.n; i++)
        snprintf(text + i * LINE_LEN, LINE_LEN + 1, "%016" PRIx64 "\n",
                 lines[i]);
    return slots_save(fd, &kind, 0, text);
}

/* returns: a descriptor that is locked until it is closed; or -errno */
static int
open_locked(const struct lun_options *opt, int flags)
{
    char path[PATH_MAX];
    int err = slots_path(path, opt->statedir, opt->name, "ledger");
    int fd = err ? -1 : shared_open(path, flags, 0600);

    if (fd < 0)
        return err ? err : -errno;
    if (TEMP_FAILURE_RETRY(flock(fd, LOCK_EX)) == 0)
        return fd;
    err = -errno;
    close(fd);
    return err;
}

static uint64_t
key_of(const struct lun_options *opt, uint32_t epoch)
{
    return key_pack((struct key){opt->cluster_number, opt->host_number, epoch});
}

static int
load_with_epoch(int fd, const struct lun_options *opt, struct ledger *g)
{
    uint32_t epoch = epoch_last(opt->statedir, opt->name);

    *g = (struct ledger){0};
    if (!epoch)
        return -errno;
    *g = load(fd);
    if (g->drawn != key_of(opt, epoch))
        g->drawn = g->used = key_of(opt, epoch);
    return 0;
}

int
ledger_read(const struct lun_options *opt, struct ledger *g)
{
    SCOPED_FD fd = open_locked(opt, O_RDONLY);

    return load_with_epoch(fd, opt, g);
}

int
ledger_check(const struct lun_options *opt)
{
    SCOPED_FD fd = open_locked(opt, O_RDWR | O_CREAT);

    if (fd < 0)
        return fd;
    return fdatasync(fd) < 0 ? -errno : 0;
}

/* epoch_next also syncs the directory, and with it a new file's name. */
int
ledger_draw(const struct lun_options *opt, bool all_over, struct ledger *g)
{
    SCOPED_FD fd = open_locked(opt, O_RDWR | O_CREAT);
    int err = fd < 0 ? fd : load_with_epoch(fd, opt, g);
    uint32_t epoch = err ? 0 : epoch_next(opt->statedir, opt->name);

    if (!epoch)
        return err ? err : -errno;
    if (all_over)
        g->over = g->drawn;
    g->drawn = key_of(opt, epoch);
    return save(fd, g);
}

int
ledger_seal(const struct lun_options *opt, const struct ledger_paths *paths,
            struct ledger *g)
{
    SCOPED_FD fd = open_locked(opt, O_RDWR | O_CREAT);
    int err = fd < 0 ? fd : load_with_epoch(fd, opt, g);

    if (err)
        return err;
    g->used = g->first = g->last = g->drawn;
    g->paths = *paths;
    return save(fd, g);
}

/* returns: false if there are too many */
static bool
add_paths(struct ledger_paths *to, const struct ledger_paths *paths)
{
    for (size_t i = 0; i < paths->n; i++) {
        if (key_find(to->ports, to->n, paths->ports[i]) < to->n)
            continue;
        if (to->n == LUN_PATH_MAX)
            return false;
        to->ports[to->n++] = paths->ports[i];
    }
    return true;
}

/* Another process may still doubt an earlier key, so that key's paths stay. */
int
ledger_adopt(const struct lun_options *opt, const struct ledger_paths *paths,
             struct ledger *g)
{
    SCOPED_FD fd = open_locked(opt, O_RDWR | O_CREAT);
    int err = load_with_epoch(fd, opt, g);

    if (err || fd < 0)
        return err ? err : fd;
    if (g->last == g->used) /* its maker may have been killed before the sync */
        return fdatasync(fd) < 0 ? -errno : 0;
    if (g->paths.n == 0 || paths->n == 0 || !add_paths(&g->paths, paths)) {
        g->first = g->used;
        g->paths = *paths;
    }
    g->last = g->used;
    return save(fd, g);
}
