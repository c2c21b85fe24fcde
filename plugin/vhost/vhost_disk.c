/* SPDX-License-Identifier: BSD-3-Clause */
/* Which blocks the VM gets.  The range is looked up for each connection, and
 * never moves or shrinks under a running VM.
 *
 * The range in use is noted with the connection, and in a file beside the
 * socket.  That file is for a VM that has to reconnect, for lack of a keeper.
 * Other processes may connect first, so it has a grant for each.  The newest
 * comes first, because earlier releases read only that one. */
#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "common/clock.h"
#include "common/file/draft.h"
#include "common/file/shared.h"
#include "common/log.h"
#include "common/scoped.h"
#include "plugin/front/door.h"
#include "plugin/vhost/vhost_impl.h"

#define RETRY_MS 100
#define AGAIN_MS 10000 /* after a failed look-up */

#define TABLE_BYTES (32U << 10) /* an MBR, and a GPT with 128 entries */

#define GRANTS_MAX 16 /* then the oldest ones are kept */

#define MOVED "the range has changed since the VM started"
#define KEEPS "%s: the VM keeps its old range: %s"

static uint64_t again_ms;
static unsigned uses; /* of a look-up's result; guarded by vhost.lock */

/* ---- the file ------------------------------------------------------------ */

static const char *
grant_path(void)
{
    static char path[PATH_MAX];

    snprintf(path, sizeof path, "%s-range", vhost.opt.path);
    return path;
}

/* returns: how many are left without those of exited processes and of except */
static size_t
load_grants(struct range_grant all[GRANTS_MAX], int64_t except)
{
    SCOPED_FD fd = shared_open(grant_path(), O_RDONLY, 0);
    ssize_t len = fd < 0 ? 0 : read(fd, all, GRANTS_MAX * sizeof *all);
    size_t n = 0;

    for (ssize_t i = 0; i < len / (ssize_t)sizeof *all; i++)
        if (all[i].pid > 0 && all[i].pid != except &&
            (kill((pid_t)all[i].pid, 0) == 0 || errno != ESRCH))
            all[n++] = all[i];
    return n;
}

static void
save_grants(const struct range_grant *all, size_t n)
{
    size_t len = n * sizeof *all;
    struct draft d;
    int e = draft_begin(&d, grant_path(), 0600);

    if (e == 0 && write(d.fd, all, len) != (ssize_t)len)
        e = -ENOSPC;
    e = draft_end(&d, e, 0);
    if (e < 0)
        log_warning("%s: cannot write: %s", grant_path(), strerror(-e));
}

static void
save_grant(const struct range_grant *g)
{
    struct range_grant all[1 + GRANTS_MAX];
    size_t others = load_grants(all + 1, g->pid);
    size_t first = others == GRANTS_MAX;

    all[first] = *g;
    save_grants(all + first, 1 + others - first);
}

/* returns: all zeroes if that process has none */
static struct range_grant
load_grant(int64_t pid)
{
    struct range_grant all[GRANTS_MAX];

    for (size_t n = load_grants(all, 0); n-- > 0;)
        if (all[n].pid == pid)
            return all[n];
    return (struct range_grant){0};
}

/* returns: a running process that has a grant, or 0 */
static int64_t
find_absent(void)
{
    struct range_grant all[GRANTS_MAX];

    all[0].pid = 0;
    if (load_grants(all, 0) > 0)
        return all[0].pid;
    if (all[0].pid) /* it has exited, and its number will be reused */
        unlink(grant_path());
    return 0;
}

void
vhost_disk_release(int64_t pid)
{
    struct range_grant others[GRANTS_MAX];
    size_t n = load_grants(others, pid);

    if (n > 0)
        save_grants(others, n);
    else
        unlink(grant_path());
}

/* ---- the look-up --------------------------------------------------------- */

struct found {
    struct router_lun lun;
    struct range range;
    const char *error;
};

static int
read_lun(void *buf, uint64_t offset, uint64_t count)
{
    const struct request q = {
        .op = LUN_READ, .offset = offset, .count = count, .data = buf};
    int e = request_run(door_enter(), &q, 0);

    door_leave();
    return e;
}

static int
get_lun(struct router_lun *lun)
{
    int e;

    do {
        e = router_get_lun(door_enter(), lun, RETRY_MS);
        door_leave();
    } while (e == -EIO);
    return e;
}

bool
vhost_disk_is_reachable(void)
{
    struct router *r = door_enter();
    struct router_lun lun;
    bool waits =
        router_get_lun(r, &lun, 1) == -EIO ||
        (range_is_partition(&vhost.opt.range) && gate_is_held(router_gate(r)));

    door_leave();
    return !waits;
}

static int
look_up(struct found *f)
{
    int e = get_lun(&f->lun);

    if (e < 0)
        return e;
    f->range = vhost.opt.range;
    f->error = range_locate(&f->range, &f->lun, read_lun);
    return f->error ? get_lun(&f->lun) : 0; /* the plugin may be stopping */
}

static bool
ends_with_lun(void)
{
    return !range_is_partition(&vhost.opt.range) && !vhost.opt.range.size;
}

static int
refuse(const char *why)
{
    again_ms = clock_ms() + AGAIN_MS;
    vhost_lock();
    uses++;
    vhost.range_error = why;
    vhost_unlock();
    return -ENXIO;
}

static int
use(const struct found *f)
{
    vhost_lock();
    uses++;
    vhost.disk = (struct vblk_disk){.offset = f->range.offset,
                                    .size = f->range.size,
                                    .block_size = f->lun.block_size,
                                    .topology = f->lun.topology,
                                    .shows_topology = vhost.opt.shows_topology,
                                    .readonly = vhost.opt.readonly,
                                    .write_protected = f->lun.readonly};
    memcpy(vhost.disk.serial, vhost.opt.serial,
           strnlen(vhost.opt.serial, sizeof vhost.disk.serial));
    vhost.partition = f->range.partition;
    vhost.grows = ends_with_lun() && !f->error;
    vhost.range_error = f->error;
    vhost_unlock();
    return 0;
}

int
vhost_disk_locate(void)
{
    struct found f;
    int e = look_up(&f);

    if (e < 0)
        return e;
    return f.error ? refuse(f.error) : use(&f);
}

/* A process that reconnects may have unplugged its disk and now want another
 * one.  So it is refused where a kept connection goes on with its old range. */
int
vhost_disk_grant(struct range_grant *g, int64_t pid)
{
    struct range_grant before = g->size ? *g : load_grant(pid);
    struct range_grant now = {.pid = pid};
    bool same_vm = before.size && before.pid == pid;
    struct found f;
    int e = look_up(&f);

    if (e < 0)
        return e;
    snprintf(now.lun, sizeof now.lun, "%s", vhost.opt.lun);
    now.ends_with_lun = ends_with_lun();
    now.offset = f.range.offset;
    now.size = f.range.size;
    if (!f.error && same_vm && !range_continues(&before, &now))
        f.error = MOVED;
    if (f.error && !g->size)
        return refuse(f.error);
    /* The disk's file may have lost a line, which is no growth. */
    if (!f.error && same_vm && now.ends_with_lun && !before.ends_with_lun)
        f.error = MOVED;
    if (f.error) {
        if (strcmp(before.lun, now.lun) != 0)
            vhost_give_up("the running VM's disk is on another LUN: restore "
                          "lun=, or stop the VM");
        log_warning(KEEPS, vhost.opt.path, f.error);
        f.range = (struct range){.offset = before.offset, .size = before.size};
        now = before;
    }
    /* The size comes last, because it makes g valid for the next plugin. */
    memcpy(g, &now, offsetof(struct range_grant, size));
    __atomic_store_n(&g->size, now.size, __ATOMIC_RELEASE);
    save_grant(g);
    return use(&f);
}

void
vhost_disk_tend(struct range_grant *g)
{
    int64_t absent_pid = g ? 0 : find_absent();
    uint64_t size;

    vhost_lock();
    vhost.absent_pid = absent_pid;
    size = vhost.disk.size;
    vhost_unlock();
    if (g && g->size < size) {
        g->size = size;
        save_grant(g);
    }
    if (!g && !absent_pid && vhost.range_error && clock_ms() >= again_ms)
        vhost_disk_locate();
}

/* ---- the table under a running VM ---------------------------------------- */

/* A look-up reads much more than the table, so it follows only a change. */
void
vhost_disk_watch(void)
{
    static char table[TABLE_BYTES], good_table[TABLE_BYTES];
    static unsigned good_uses;
    struct found f;
    unsigned before;

    vhost_lock();
    before = vhost.device.nqueues > 0 ? uses : 0;
    vhost_unlock();
    if (!before || !vhost_disk_is_reachable() ||
        read_lun(table, 0, sizeof table) < 0 ||
        (good_uses == before && memcmp(table, good_table, sizeof table) == 0) ||
        look_up(&f) < 0)
        return;
    vhost_lock();
    if (!f.error &&
        (f.range.offset != vhost.disk.offset || f.range.size < vhost.disk.size))
        f.error = MOVED;
    if (uses == before) {
        if (f.error && !vhost.range_error)
            log_warning(KEEPS, vhost.opt.path, f.error);
        vhost.range_error = f.error;
        vhost.partition = f.error ? 0 : f.range.partition;
    }
    vhost_unlock();
    good_uses = f.error ? 0 : before;
    memcpy(good_table, table, sizeof table);
}
