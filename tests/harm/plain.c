/* SPDX-License-Identifier: BSD-3-Clause */
/* The control of make harm: an nbdkit plugin that treats a LUN as open-iscsi,
 * the SCSI disk driver and dm-multipath with queue_if_no_path do by default.
 *
 *   nbdkit nbdkit-plain-plugin.so target=IQN lun=N size=BYTES \
 *     portal=A:3260 portal=B:3260
 *
 * It shares no code with detour.  One thread per path logs in, runs the path
 * checker and polls the socket; nbdkit's threads submit.  One lock guards all.
 */
#define NBDKIT_API_VERSION 2
#define THREAD_MODEL       NBDKIT_THREAD_MODEL_PARALLEL

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdbool.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/queue.h>
#include <unistd.h>

#include <iscsi/iscsi.h>
#include <iscsi/scsi-lowlevel.h>
#include <nbdkit-plugin.h>

#include "common/clock.h"

#define PATHS 2
#define BLOCK 512

#define LOGIN_MS   15000            /* node.conn[0].timeo.login_timeout */
#define COMMAND_MS 30000            /* SD_TIMEOUT */
#define RETRIES    5                /* SD_MAX_RETRIES */
#define WAIT_MS    UINT64_C(180000) /* then BUSY fails */
#define CHECKER_MS 5000             /* multipath.conf: polling_interval */
#define RETRY_MS   1000 /* between logins, and in an ALUA transition */
#define BUSY_MS    10
/* Sequential commands before a new disk takes I/O: INQUIRY and its pages,
 * REPORT LUNS, TEST UNIT READY, READ CAPACITY, MODE SENSE, partition table. */
#define SCAN_COMMANDS 12

struct command {
    LIST_ENTRY(command) link;
    uint64_t deadline_ms;
    int status;
    bool done;
};

struct path {
    const char *portal;
    struct iscsi_context *session; /* NULL: none */
    LIST_HEAD(, command) commands;
    int wake_fd;
    bool active;
};

enum outcome {
    DONE,
    RETRY,      /* counts against RETRIES */
    RETRY_BUSY, /* these two count against WAIT_MS */
    RETRY_LATER,
    PATH_FAILED,
    TARGET_FAILED,
};

struct request {
    unsigned char *buf; /* NULL: a flush */
    uint32_t count;
    uint64_t offset;
    bool write, fua;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t changed = PTHREAD_COND_INITIALIZER;
static struct path paths[PATHS];
static unsigned npaths, turn;
static const char *target;
static int lun;
static int64_t size;

static void
pause_locked(unsigned ms)
{
    pthread_mutex_unlock(&lock);
    usleep(ms * 1000);
    pthread_mutex_lock(&lock);
}

static void
begin_locked(struct path *p, struct command *c, unsigned timeout_ms)
{
    *c = (struct command){.deadline_ms = clock_ms() + timeout_ms};
    LIST_INSERT_HEAD(&p->commands, c, link);
}

static void
complete_locked(struct command *c, int status)
{
    if (c->done)
        return;
    c->done = true;
    c->status = status;
    LIST_REMOVE(c, link);
    pthread_cond_broadcast(&changed);
}

static void
completed(struct iscsi_context *session, int status, void *data, void *opaque)
{
    (void)session;
    (void)data;
    complete_locked(opaque, status);
}

/* source: Linux drivers/scsi/scsi_error.c, scsi_decide_disposition() and
 * scsi_check_sense(); scsi_lib.c, scsi_io_completion_action() */
static enum outcome
outcome_of(int status, const struct scsi_task *task)
{
    if (status == SCSI_STATUS_GOOD)
        return DONE;
    if (status == SCSI_STATUS_BUSY || status == SCSI_STATUS_TASK_SET_FULL ||
        status == SCSI_STATUS_TASK_ABORTED)
        return RETRY_BUSY;
    if (status != SCSI_STATUS_CHECK_CONDITION || !task)
        return PATH_FAILED;
    switch (task->sense.key) {
    case SCSI_SENSE_NOT_READY:
        return task->sense.ascq == 0x0401 || task->sense.ascq == 0x040a
                   ? RETRY_LATER
                   : PATH_FAILED;
    case SCSI_SENSE_MEDIUM_ERROR:
    case SCSI_SENSE_HARDWARE_ERROR:
    case SCSI_SENSE_ILLEGAL_REQUEST:
    case SCSI_SENSE_DATA_PROTECTION:
        return TARGET_FAILED;
    default:
        return RETRY;
    }
}

/* ---- a path's thread ---------------------------------------------------- */

static void
drop_session_locked(struct path *p)
{
    iscsi_destroy_context(p->session);
    p->session = NULL;
    p->active = false;
    while (!LIST_EMPTY(&p->commands))
        complete_locked(LIST_FIRST(&p->commands), SCSI_STATUS_CANCELLED);
}

static void
poll_locked(struct path *p)
{
    struct pollfd fds[] = {
        {iscsi_get_fd(p->session), (short)iscsi_which_events(p->session), 0},
        {p->wake_fd, POLLIN, 0},
    };
    const struct command *c;
    eventfd_t wakes;
    bool failed;

    pthread_mutex_unlock(&lock);
    poll(fds, 2, 100);
    eventfd_read(p->wake_fd, &wakes);
    pthread_mutex_lock(&lock);
    failed = iscsi_service(p->session, fds[0].revents) < 0;
    for (c = LIST_FIRST(&p->commands); c; c = LIST_NEXT(c, link))
        failed = failed || c->deadline_ms < clock_ms();
    if (failed)
        drop_session_locked(p);
}

static int
finish_locked(struct path *p, struct command *c, bool sent)
{
    if (!sent)
        complete_locked(c, SCSI_STATUS_ERROR);
    while (!c->done)
        poll_locked(p);
    return c->status;
}

static bool
log_in_locked(struct path *p)
{
    /* libiscsi calls back again when the connection breaks */
    static _Thread_local struct command c;
    struct iscsi_context *s = iscsi_create_context("iqn.2026-11.test:plain");

    if (!s)
        return false;
    p->session = s;
    iscsi_set_noautoreconnect(s, 1);
    iscsi_set_targetname(s, target);
    iscsi_set_session_type(s, ISCSI_SESSION_NORMAL);
    begin_locked(p, &c, LOGIN_MS);
    if (!finish_locked(p, &c,
                       !iscsi_connect_async(s, p->portal, completed, &c))) {
        begin_locked(p, &c, LOGIN_MS);
        if (!finish_locked(p, &c, !iscsi_login_async(s, completed, &c)))
            return true;
    }
    if (p->session)
        drop_session_locked(p);
    return false;
}

static bool
unit_is_ready_locked(struct path *p)
{
    enum outcome outcome = RETRY;

    for (int i = 0; i <= RETRIES && outcome == RETRY && p->session; i++) {
        struct command c;
        struct scsi_task *task;

        begin_locked(p, &c, COMMAND_MS);
        task = iscsi_testunitready_task(p->session, lun, completed, &c);
        outcome = outcome_of(finish_locked(p, &c, task), task);
        scsi_free_scsi_task(task);
    }
    return outcome == DONE;
}

static void *
path_main(void *arg)
{
    struct path *p = arg;
    unsigned scan = SCAN_COMMANDS;

    pthread_mutex_lock(&lock);
    while (true) {
        uint64_t next_ms;

        if (!p->session && !log_in_locked(p)) {
            pause_locked(RETRY_MS);
            continue;
        }
        for (; scan > 1 && p->session; scan--)
            unit_is_ready_locked(p);
        p->active = unit_is_ready_locked(p);
        pthread_cond_broadcast(&changed);
        next_ms = clock_ms() + CHECKER_MS;
        while (p->session && clock_ms() < next_ms)
            poll_locked(p);
    }
    return NULL;
}

/* ---- requests ----------------------------------------------------------- */

static enum outcome
send_locked(struct path *p, const struct request *r)
{
    struct iscsi_context *s = p->session;
    uint64_t lba = r->offset / BLOCK;
    struct scsi_task *task;
    enum outcome outcome;
    struct command c;

    if (!p->active)
        return PATH_FAILED;
    begin_locked(p, &c, COMMAND_MS);
    if (!r->buf)
        task = iscsi_synchronizecache10_task(s, lun, 0, 0, 0, 0, completed, &c);
    else if (r->write)
        task = iscsi_write16_task(s, lun, lba, r->buf, r->count, BLOCK, 0, 0,
                                  r->fua, 0, 0, completed, &c);
    else
        task = iscsi_read16_task(s, lun, lba, r->count, BLOCK, 0, 0, 0, 0, 0,
                                 completed, &c);
    if (!task)
        complete_locked(&c, SCSI_STATUS_ERROR);
    eventfd_write(p->wake_fd, 1);
    while (!c.done)
        pthread_cond_wait(&changed, &lock);
    outcome = outcome_of(c.status, task);
    if (outcome == DONE && task && r->buf && !r->write)
        memcpy(r->buf, task->datain.data, (size_t)task->datain.size);
    scsi_free_scsi_task(task);
    return outcome;
}

/* The SCSI layer: retries on one path.  RETRY: the retries are spent. */
static enum outcome
try_path_locked(struct path *p, const struct request *r)
{
    uint64_t until_ms = clock_ms() + WAIT_MS;
    unsigned retries = 0;

    while (true) {
        enum outcome outcome = send_locked(p, r);

        if (outcome == RETRY_BUSY || outcome == RETRY_LATER) {
            if (clock_ms() > until_ms)
                return RETRY;
            pause_locked(outcome == RETRY_BUSY ? BUSY_MS : RETRY_MS);
        } else if (outcome != RETRY || ++retries > RETRIES) {
            return outcome;
        }
    }
}

/* dm-multipath: round robin, queueing while no path is active.  Unlike
 * dm-multipath, which would fail and reinstate the paths for ever, it fails a
 * request that has spent its retries on every path: the stricter control. */
static int
run(const struct request *r)
{
    const unsigned all = (1u << PATHS) - 1;
    enum outcome outcome = PATH_FAILED;
    unsigned spent = 0;

    pthread_mutex_lock(&lock);
    while (outcome != DONE && outcome != TARGET_FAILED && spent != all) {
        unsigned usable = 0;
        unsigned i = turn++ % PATHS;

        for (unsigned k = 0; k < npaths; k++)
            usable |= (unsigned)paths[k].active << k;
        if (!usable)
            pthread_cond_wait(&changed, &lock);
        else if (!(usable & ~spent))
            spent = all;
        if (!(usable & ~spent & 1u << i))
            continue;
        outcome = try_path_locked(&paths[i], r);
        if (outcome == PATH_FAILED)
            paths[i].active = false;
        else if (outcome == RETRY)
            spent |= 1u << i;
    }
    pthread_mutex_unlock(&lock);
    if (outcome == DONE)
        return 0;
    nbdkit_set_error(EIO);
    return -1;
}

/* ---- nbdkit ------------------------------------------------------------- */

static int
plain_config(const char *key, const char *value)
{
    if (strcmp(key, "lun") == 0)
        return nbdkit_parse_int(key, value, &lun);
    if (strcmp(key, "size") == 0)
        return (size = nbdkit_parse_size(value)) < 0 ? -1 : 0;
    if (strcmp(key, "target") == 0) {
        target = value;
    } else if (strcmp(key, "portal") == 0 && npaths < PATHS) {
        paths[npaths++].portal = value;
    } else {
        nbdkit_error("unknown parameter '%s'", key);
        return -1;
    }
    return 0;
}

static int
plain_after_fork(void)
{
    for (unsigned i = 0; i < npaths; i++) {
        pthread_t thread;

        paths[i].wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
        if (pthread_create(&thread, NULL, path_main, &paths[i]) != 0)
            return -1;
    }
    return npaths == PATHS && target ? 0 : -1;
}

static void *
plain_open(int readonly)
{
    (void)readonly;
    return NBDKIT_HANDLE_NOT_NEEDED;
}

static int64_t
plain_get_size(void *handle)
{
    (void)handle;
    return size;
}

static int
plain_can_fua(void *handle)
{
    (void)handle;
    return NBDKIT_FUA_NATIVE;
}

static int
plain_pread(void *handle, void *buf, uint32_t count, uint64_t offset,
            uint32_t flags)
{
    (void)handle;
    (void)flags;
    return run(&(struct request){.buf = buf, .count = count, .offset = offset});
}

static int
plain_pwrite(void *handle, const void *buf, uint32_t count, uint64_t offset,
             uint32_t flags)
{
    (void)handle;
    return run(&(struct request){.buf = (void *)buf,
                                 .count = count,
                                 .offset = offset,
                                 .write = true,
                                 .fua = flags & NBDKIT_FLAG_FUA});
}

static int
plain_flush(void *handle, uint32_t flags)
{
    (void)handle;
    (void)flags;
    return run(&(struct request){0});
}

static struct nbdkit_plugin plugin = {
    .name = "plain",
    .config = plain_config,
    .after_fork = plain_after_fork,
    .open = plain_open,
    .get_size = plain_get_size,
    .can_fua = plain_can_fua,
    .pread = plain_pread,
    .pwrite = plain_pwrite,
    .flush = plain_flush,
};

struct nbdkit_plugin *plugin_init(void);
NBDKIT_REGISTER_PLUGIN(plugin)
