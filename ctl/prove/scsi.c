/* SPDX-License-Identifier: BSD-3-Clause */
/* Commands of a proof: SPC-4, SBC-3. */
#include <errno.h>
#include <poll.h>
#include <string.h>

#include "common/bytes.h"
#include "common/clock.h"
#include "ctl/prove/trial.h"
#include "lun/disk/sense.h"

#define CHECK_CONDITION 0x02
#define PORT_IN_STANDBY 0x040B /* ASC and ASCQ */
#define PAUSE_MS        10
#define RETRIES         5
#define ATTENTIONS      16 /* one for each event; more never end */

#define UNIT_READY   0x00
#define READ_16      0x88
#define WRITE_16     0x8A
#define SYNC_16      0x91
#define SYNC_10      0x35
#define SAME_16      0x93
#define UNMAP        0x42
#define MODE_SENSE_6 0x1A
#define INQUIRY      0x12
#define CAPACITY_16  0x9E
#define FUA          0x08
#define CAPACITY_LEN 32

/* ---- ways ---------------------------------------------------------------- */

int
way_open(struct trial *t, struct way *w)
{
    if (w->nexus)
        return 0;
    if (trial_over(t))
        return -ETIMEDOUT;
    if (t->paths[w->path].shut)
        return -ENOLINK;
    w->nexus = nexus_open(&t->opt->lun, w->path, w->why);
    return w->nexus ? 0 : -ENOLINK;
}

void
way_close(struct way *w)
{
    nexus_close(w->nexus);
    w->nexus = NULL;
}

size_t
way_next_active(const struct trial *t, size_t path)
{
    for (size_t i = 1; i < t->array.paths; i++)
        if (way_is_active(&t->paths[(path + i) % t->array.paths]))
            return (path + i) % t->array.paths;
    return path;
}

bool
trial_over(const struct trial *t)
{
    return t->stopped || t->silences >= TRIAL_SILENCES ||
           clock_ms() >= t->end_ms;
}

void
trial_poll(struct trial *t, uint64_t until_ms)
{
    struct nexus *all[NEXUS_MAX + 2 + TRIAL_ROUNDS];
    struct pollfd stop = {.fd = t->cleaning ? -1 : t->opt->stop_fd,
                          .events = POLLIN};
    size_t n = 0;

    if (until_ms > t->end_ms)
        until_ms = t->end_ms;
    for (size_t i = 0; i < t->array.paths; i++)
        if (t->paths[i].nexus)
            all[n++] = t->paths[i].nexus;
    for (size_t i = 0; i < TRIAL_ROUNDS; i++)
        if (t->parked[i].nexus)
            all[n++] = t->parked[i].nexus;
    if (t->a.nexus)
        all[n++] = t->a.nexus;
    if (t->b.nexus)
        all[n++] = t->b.nexus;
    nexus_poll(all, n, stop.fd, until_ms);
    if (poll(&stop, 1, 0) > 0)
        t->stopped = true;
}

/* ---- one command, as often as it takes ----------------------------------- */

static int
run_once(struct trial *t, struct way *w, struct nexus_command *c,
         uint64_t until_ms)
{
    int err;

    nexus_send(w->nexus, c);
    while (!c->done && clock_ms() < until_ms && !trial_over(t))
        trial_poll(t, until_ms);
    if (c->done && (!c->error || c->error == -EOPNOTSUPP))
        return c->error;
    if (!c->done && !t->stopped)
        t->silences++;
    err = c->done ? c->error : -ETIMEDOUT;
    way_close(w); /* now it is done */
    return err;
}

static struct sense_verdict
judge(const struct nexus_command *c)
{
    return c->status == CHECK_CONDITION
               ? sense_judge(c->key, (uint8_t)(c->code >> 8), (uint8_t)c->code)
               : sense_judge_status(c->status);
}

void
trial_pause(struct trial *t, unsigned ms)
{
    uint64_t until_ms = clock_ms() + ms;

    while (clock_ms() < until_ms && !trial_over(t))
        trial_poll(t, until_ms);
}

int
scsi_run(struct trial *t, struct way *w, struct nexus_command *c)
{
    uint64_t until_ms = clock_ms() + TRIAL_COMMAND_MS;
    unsigned tries = 0;
    int err = way_open(t, w);

    w->attentions = 0;
    while (!err) {
        struct sense_verdict v;

        err = run_once(t, w, c, until_ms);
        if (err)
            break;
        v = judge(c);
        if (v.action == SENSE_DONE)
            return 0;
        if (v.action == SENSE_FAIL || v.action == SENSE_PATH)
            return v.error;
        if (v.action == SENSE_RETRY && ++tries > RETRIES)
            return v.error;
        if (v.action == SENSE_AGAIN) {
            w->attention = c->code;
            if (++w->attentions > ATTENTIONS)
                return -EPROTO;
        }
        if (v.action == SENSE_LATER || v.action == SENSE_ABORTED)
            trial_pause(t, PAUSE_MS);
        if (clock_ms() >= until_ms || trial_over(t))
            return -ETIMEDOUT;
    }
    return err;
}

/* ---- data ---------------------------------------------------------------- */

void
scsi_prepare(const struct trial *t, struct nexus_command *c, unsigned flags,
             uint64_t offset, void *data, uint32_t count)
{
    *c = (struct nexus_command){
        .cdb = {flags & SCSI_WRITE ? WRITE_16 : READ_16,
                flags & SCSI_FUA ? FUA : 0},
        .cdb_len = 16,
        .data = data,
        .len = count,
        .writes = flags & SCSI_WRITE,
    };
    bytes_put(&c->cdb[2], offset / t->block, 8);
    bytes_put(&c->cdb[10], count / t->block, 4);
}

/* A short transfer is an error. */
static int
run_whole(struct trial *t, struct way *w, struct nexus_command *c)
{
    int err = scsi_run(t, w, c);

    return !err && c->got < c->len ? -EIO : err;
}

int
scsi_data(struct trial *t, struct way *w, unsigned flags, uint64_t offset,
          uint32_t count)
{
    struct nexus_command c;

    scsi_prepare(t, &c, flags, offset, t->buf, count);
    return run_whole(t, w, &c);
}

int
scsi_mark(struct trial *t, struct way *w, uint8_t byte)
{
    memset(t->buf, byte, t->block);
    return scsi_data(t, w, SCSI_WRITE, TRIAL_MARK_AT, t->block);
}

int
scsi_sees(struct trial *t, struct way *w, uint64_t offset, uint8_t byte)
{
    int err;

    memset(t->buf, ~byte, t->block);
    err = scsi_data(t, w, 0, offset, t->block);
    return err ? err
               : t->buf[0] == byte &&
                     memcmp(t->buf, t->buf + 1, t->block - 1) == 0;
}

static uint64_t
chunk_at(const struct trial *t, size_t i)
{
    uint64_t step = (t->array.size - TRIAL_CHUNK - TRIAL_AREA) / TRIAL_SAMPLES;

    if (i < TRIAL_CHUNKS)
        return i * TRIAL_CHUNK;
    return (TRIAL_AREA + step * (i - TRIAL_CHUNKS)) & ~(uint64_t)4095;
}

/* Several at once: an array may be slow, and need not be waited for in turn. */
int
scsi_chunks(struct trial *t, struct way *w, unsigned flags, size_t first,
            size_t n)
{
    struct nexus_command c[SCSI_CHUNKS];
    uint64_t until_ms = clock_ms() + TRIAL_COMMAND_MS;
    int err = way_open(t, w);
    bool open = !err;

    for (size_t i = 0; i < n && !err; i++) {
        scsi_prepare(t, &c[i], flags, chunk_at(t, first + i),
                     t->buf + i * TRIAL_CHUNK, TRIAL_CHUNK);
        nexus_send(w->nexus, &c[i]);
    }
    while (open && clock_ms() < until_ms && !trial_over(t)) {
        open = false;
        for (size_t i = 0; i < n; i++)
            open |= !c[i].done;
        if (open)
            trial_poll(t, until_ms);
    }
    if (open)
        way_close(w);
    for (size_t i = 0; i < n && !err; i++) /* "busy", a unit attention */
        if (c[i].error || c[i].status || c[i].got < TRIAL_CHUNK)
            err = open ? -ETIMEDOUT : run_whole(t, w, &c[i]);
    return err;
}

/* ---- who are you --------------------------------------------------------- */

bool
scsi_is_standby(struct trial *t, struct way *w)
{
    struct nexus_command c = {.cdb = {UNIT_READY}, .cdb_len = 6};

    return scsi_run(t, w, &c) == -ENOLINK && c.code == PORT_IN_STANDBY;
}

int
scsi_inquire(struct trial *t, struct way *w, uint8_t page, uint8_t *buf,
             uint8_t len)
{
    struct nexus_command c = {
        .cdb = {INQUIRY, page != 0, page, 0, len},
        .cdb_len = 6,
        .data = buf,
        .len = len,
    };
    int err;

    memset(buf, 0, len);
    err = scsi_run(t, w, &c);
    return err ? err : (int)c.got;
}

int
scsi_capacity(struct trial *t, struct way *w, uint64_t *size, uint32_t *block)
{
    uint8_t answer[CAPACITY_LEN] = {0};
    struct nexus_command c = {
        .cdb = {CAPACITY_16, 0x10, [13] = CAPACITY_LEN},
        .cdb_len = 16,
        .data = answer,
        .len = CAPACITY_LEN,
    };
    int err = scsi_run(t, w, &c);
    uint64_t last = bytes_get(&answer[0], 8);

    *block = (uint32_t)bytes_get(&answer[8], 4);
    if (err)
        return err;
    if (*block < 512 || *block > 4096 || (*block & (*block - 1)) ||
        last >= INT64_MAX / *block)
        return -EPROTO;
    *size = (last + 1) * *block;
    return 0;
}

/* ---- caches, and what writes without data ---------------------------------
 */

int
scsi_flush(struct trial *t, struct way *w)
{
    struct nexus_command c = {.cdb = {SYNC_16}, .cdb_len = 16};
    int err = scsi_run(t, w, &c);

    if (err != -EOPNOTSUPP)
        return err;
    c = (struct nexus_command){.cdb = {SYNC_10}, .cdb_len = 10};
    return scsi_run(t, w, &c);
}

bool
scsi_knows_fua(struct trial *t, struct way *w)
{
    uint8_t header[4] = {0};
    struct nexus_command c = {
        .cdb = {MODE_SENSE_6, 0x08, 0x3F, 0, sizeof(header)},
        .cdb_len = 6,
        .data = header,
        .len = sizeof(header),
    };

    return scsi_run(t, w, &c) == 0 && c.got > 2 && header[2] & 0x10;
}

int
scsi_same(struct trial *t, struct way *w, uint8_t byte)
{
    struct nexus_command c;

    memset(t->buf, byte, t->block);
    scsi_prepare(t, &c, SCSI_WRITE, TRIAL_MARK_AT, t->buf, t->block);
    c.cdb[0] = SAME_16;
    return scsi_run(t, w, &c);
}

int
scsi_unmap(struct trial *t, struct way *w)
{
    uint8_t list[24] = {[1] = sizeof(list) - 2, [3] = 16};
    struct nexus_command c = {
        .cdb = {UNMAP, [8] = sizeof(list)},
        .cdb_len = 10,
        .data = list,
        .len = sizeof(list),
        .writes = true,
    };

    bytes_put(&list[8], TRIAL_MARK_AT / t->block, 8);
    bytes_put(&list[16], 1, 4);
    return scsi_run(t, w, &c);
}

/* ---- reservations -------------------------------------------------------- */

/* Returns the bytes that came. */
static int
reserve_in(struct trial *t, struct way *w, enum pr_wire_in action,
           uint8_t *answer, uint16_t max)
{
    struct nexus_command c = {
        .cdb_len = PR_WIRE_CDB_LEN, .data = answer, .len = max};
    int err;

    memset(answer, 0, max);
    pr_wire_in(c.cdb, action, max);
    err = scsi_run(t, w, &c);
    return err ? err : (int)c.got;
}

int
pr_keys(struct trial *t, struct way *w, struct lun_keys *k)
{
    uint8_t answer[PR_WIRE_KEYS_LEN(TRIAL_KEYS)];
    int n = reserve_in(t, w, PR_READ_KEYS, answer, sizeof(answer));

    k->generation = 0;
    if (n >= 0)
        n = pr_wire_keys(answer, (size_t)n, k->keys, TRIAL_KEYS,
                         &k->generation);
    k->n = n < 0 ? 0 : (size_t)n;
    return n < 0 ? n : 0;
}

bool
pr_has(const struct lun_keys *k, uint64_t key)
{
    for (size_t i = 0; i < k->n; i++)
        if (k->keys[i] == key)
            return true;
    return false;
}

int
pr_type(struct trial *t, struct way *w, unsigned *type)
{
    uint8_t answer[PR_WIRE_RESERVATION_LEN];
    struct pr_wire_reservation r = {0};
    int err = reserve_in(t, w, PR_READ_RESERVATION, answer, sizeof(answer));

    if (err >= 0)
        err = pr_wire_reservation(answer, (size_t)err, &r);
    *type = r.type;
    return err;
}

void
pr_prepare(const struct trial *t, struct nexus_command *c,
           uint8_t list[PR_WIRE_LIST_LEN], struct pr_wire_command out)
{
    *c = (struct nexus_command){
        .cdb_len = PR_WIRE_CDB_LEN,
        .data = list,
        .len = PR_WIRE_LIST_LEN,
        .writes = true,
        .verbatim = t->verbatim,
    };
    out.persists = !t->no_power;
    pr_wire_out(c->cdb, list, out);
}

int
pr_out(struct trial *t, struct way *w, uint8_t action, uint64_t key,
       uint64_t other)
{
    uint8_t list[PR_WIRE_LIST_LEN];
    struct nexus_command c;

    pr_prepare(t, &c, list,
               (struct pr_wire_command){action, key, .other = other});
    return scsi_run(t, w, &c);
}

int
lun_reset(struct trial *t, struct way *w)
{
    struct nexus_command c = {.cdb_len = 0};

    return scsi_run(t, w, &c);
}
