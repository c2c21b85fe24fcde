/* SPDX-License-Identifier: BSD-3-Clause */
/* Each file is one line: "1 TIME HOST PRGENERATION SUM", in decimal. */
#include "lun/fence/fence_file.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/digits.h"
#include "common/file/draft.h"
#include "common/file/shared.h"
#include "common/file/slots.h"
#include "common/scoped.h"
#include "lun/fence/aborts.h"

#define KIND_MAX 24

enum {
    VERSION,
    TIME,
    HOST,
    GENERATION,
    SUM,
    FIELDS
};

static void
save(const char *rundir, const char *lun, const char *kind,
     const struct fence_result *r)
{
    char path[PATH_MAX];
    struct draft d;
    int err;

    if (!rundir || slots_path(path, rundir, lun, kind) < 0)
        return;
    err = draft_begin(&d, path, 0644);
    if (!err &&
        dprintf(d.fd, "1 %" PRIu64 " %u %" PRIu32 " %" PRIu64 "\n",
                clock_real_ms(), r->host, r->generation, r->keys_sum) < 0)
        err = -1;
    (void)draft_end(&d, err, 0);
}

static bool
parse(const char *line, uint64_t *fields)
{
    static const uint64_t most[FIELDS] = {1, UINT64_MAX, KEY_HOST_MAX,
                                          UINT32_MAX, UINT64_MAX};

    for (size_t i = 0; i < FIELDS; i++) {
        size_t len = strcspn(line, " \n");

        if (!line[len] || digits_parse(line, len, most[i], &fields[i]))
            return false;
        line += len + 1;
    }
    return fields[VERSION] == 1;
}

static bool
load(const char *rundir, const char *lun, const char *kind, uint64_t *fields)
{
    char path[PATH_MAX], line[96] = "";
    SCOPED_FD fd = !rundir || slots_path(path, rundir, lun, kind) < 0
                       ? -1
                       : shared_open(path, O_RDONLY, 0);

    return fd >= 0 && read(fd, line, sizeof line - 1) > 0 &&
           parse(line, fields);
}

void
fence_file_save(const char *rundir, const char *lun,
                const struct fence_result *r)
{
    save(rundir, lun, "fenced", r);
}

struct fence_result
fence_file_load(const char *rundir, const char *lun)
{
    uint64_t fields[FIELDS];

    if (!load(rundir, lun, "fenced", fields) ||
        clock_real_ms() - fields[TIME] > FENCE_FILE_MS)
        return (struct fence_result){0};
    return (struct fence_result){(unsigned)fields[HOST],
                                 (uint32_t)fields[GENERATION], fields[SUM]};
}

static const char *
unfinished_kind(char *kind, unsigned host)
{
    snprintf(kind, KIND_MAX, "fencing-%u", host);
    return kind;
}

void
fence_file_begin(const char *rundir, const char *lun, unsigned host)
{
    char kind[KIND_MAX];

    save(rundir, lun, unfinished_kind(kind, host),
         &(struct fence_result){.host = host});
}

void
fence_file_end(const char *rundir, const char *lun, unsigned host)
{
    char path[PATH_MAX], kind[KIND_MAX];

    if (rundir &&
        slots_path(path, rundir, lun, unfinished_kind(kind, host)) >= 0)
        unlink(path);
}

uint64_t
fence_file_unfinished_ms(const char *rundir, const char *lun, unsigned host)
{
    uint64_t fields[FIELDS], age_ms;
    char kind[KIND_MAX];

    if (!load(rundir, lun, unfinished_kind(kind, host), fields))
        return CLOCK_NEVER;
    age_ms = clock_real_ms() - fields[TIME];
    return age_ms <= ABORTS_WAIT_MS ? age_ms : CLOCK_NEVER;
}
