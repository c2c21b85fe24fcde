/* SPDX-License-Identifier: BSD-3-Clause */
/* Checks and runs each request of the client.  This is the privilege boundary. */
#include "lun/helper/requests.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/socket.h>

#include "common/clock.h"
#include "common/config/config_last.h"
#include "common/config/config_show.h"
#include "common/file/shared.h"
#include "common/scoped.h"
#include "lun/disk/disk.h"
#include "lun/helper/grants.h"

/* Callers take -EPERM, -EINVAL and -ENOENT for statements about the array. */
#define REFUSED       (-ENXIO)
#define MULTIPATHD_MS 1000

/* fixed after requests_init */
static const struct config *config;
static uid_t client;

struct answer {
    int socket;
    int fd; /* for the client, or -1 */
    size_t len;
    union disk_data data;
};

void
requests_init(const struct config *c, const char *lun, uid_t user)
{
    config = c;
    client = user;
    grants_init(c, lun);
}

/* ---- LUNs ---------------------------------------------------------------- */

static int
open_lun(const struct helper_request *r, struct answer *a)
{
    bool readonly = r->args[0] != 0;
    const char *path =
        grants_find(readonly ? GRANT_READ : GRANT_WRITE, r->name);
    struct device *d;
    struct stat st;
    int err;

    if (!path)
        return REFUSED;
    d = device_open(path, readonly, config->self->number);
    if (!d)
        return -errno;
    err = fstat(d->fd, &st) < 0 ? -errno : grants_note_open(path, &st);
    strcpy(a->data.id, d->id);
    a->len = sizeof a->data.id;
    a->fd = d->fd;
    d->fd = -1;
    device_put(d);
    return err;
}

static enum grant_kind
grant_for(uint32_t command)
{
    if (command == DISK_RECONNECT)
        return GRANT_CLOSE;
    return command >= DISK_FIRST_FENCING ? GRANT_FENCE : GRANT_READ;
}

/* An open device keeps its number, even if its path has been renamed.  Anybody
 * can get a descriptor with O_PATH, and that holds nothing. */
static bool
find_lun(const struct helper_request *r, int fd, struct stat *lun)
{
    const char *path = grants_find(grant_for(r->command), r->name);

    if (!path)
        return false;
    if (fd < 0)
        return r->command < DISK_FIRST_SENT && stat(path, lun) == 0;
    return !(fcntl(fd, F_GETFL) & O_PATH) && fstat(fd, lun) == 0 &&
           grants_was_opened(path, lun);
}

/* Is dev the LUN's device, or one that it is made of? */
static bool
find_disk(const struct stat *lun, dev_t dev, char name[SYSFS_NAME_MAX])
{
    char top[SYSFS_NAME_MAX];

    return S_ISBLK(lun->st_mode) && sysfs_name(lun->st_rdev, top) == 0 &&
           sysfs_name(dev, name) == 0 && sysfs_rests_on(top, name);
}

/* The client gets multipathd's reply, but never root's connection to it. */
static int
disable_queueing(const struct disk *map, int socket)
{
    struct multipathd m;

    multipathd_init(&m, NULL);
    if (disk_disable_queueing(map, &m, clock_ms() + MULTIPATHD_MS) == 0 &&
        multipathd_wait(&m) > 0)
        helper_send(socket,
                    &(struct helper_message){.head = &m.in_len,
                                             .head_len = sizeof m.in_len,
                                             .data = m.reply,
                                             .data_len = m.in_len});
    multipathd_fini(&m);
    return shutdown(socket, SHUT_WR);
}

static int
run_on_disk(const struct helper_request *r, int lun_fd, struct answer *a)
{
    SCOPED_DISK to = {.lun_fd = lun_fd, .dev = r->disk, .fd = -1};
    bool sent = r->command >= DISK_FIRST_SENT;
    char name[SYSFS_NAME_MAX];
    struct stat lun;
    int err;

    if (!find_lun(r, lun_fd, &lun) ||
        (r->command == DISK_FAIL_PATH && !find_disk(&lun, r->args[0], name)) ||
        ((r->disk || !sent) && !find_disk(&lun, r->disk, name)))
        return REFUSED;
    if (r->command == DISK_DISABLE_QUEUEING)
        return disable_queueing(&to, a->socket);
    err = sent && r->disk ? disk_open(&to, name, O_RDONLY) : 0;
    a->len = disk_data_len(r->command);
    return err ? err : disk_run(&to, r, &a->data);
}

/* ---- files --------------------------------------------------------------- */

static int
open_file(uint64_t name, struct answer *a)
{
    const char *path = grants_find(GRANT_FILE, name);
    struct stat st;

    if (!path)
        return REFUSED;
    a->fd = open(path, O_RDONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    if (a->fd < 0 || fstat(a->fd, &st) < 0)
        return -errno;
    return S_ISREG(st.st_mode) ? 0 : REFUSED;
}

static int
save_config(uint64_t digest)
{
    struct config *now = config_load_text(config->file, NULL);
    bool same = now && config_digest(now, NULL) == digest;

    if (same)
        config_last_save(now);
    config_destroy(now);
    return same ? 0 : REFUSED;
}

static int
set_group(int fd, gid_t group)
{
    struct stat st;

    if (fstat(fd, &st) < 0 || !S_ISSOCK(st.st_mode) || st.st_uid != client)
        return REFUSED;
    if (group == SHARED_UNIT_GROUP)
        group = getegid();
    else if (!grants_find(GRANT_GROUP, group))
        return REFUSED;
    return fchownat(fd, "", (uid_t)-1, group, AT_EMPTY_PATH) < 0 ? -errno : 0;
}

/* ---- any request --------------------------------------------------------- */

static int
run(const struct helper_request *r, int subject, struct answer *a)
{
    switch (r->op) {
    case HELPER_OPEN_LUN:
        return open_lun(r, a);
    case HELPER_DISK:
        return run_on_disk(r, subject, a);
    case HELPER_OPEN_FILE:
        return open_file(r->name, a);
    case HELPER_SAVE_CONFIG:
        return save_config(r->args[0]);
    case HELPER_SET_GROUP:
        return set_group(subject, (gid_t)r->args[0]);
    case HELPER_RECLAIM:
        shared_reclaim(config->rundir, client);
        shared_reclaim(config->statedir, client);
        return 0;
    default:
        return REFUSED;
    }
}

void
requests_answer(struct helper_message *m)
{
    int subject = m->nfds > HELPER_FD_SUBJECT ? m->fds[HELPER_FD_SUBJECT] : -1;
    struct answer a = {.socket = m->fds[HELPER_FD_REPLY], .fd = -1};
    struct helper_reply reply;

    memset(&a.data, 0, sizeof a.data);
    reply.result = run(m->head, subject, &a);
    reply.lost_write = sg_take_lost_write();
    /* With the reply, the locks are the client's alone again. */
    helper_close(m, HELPER_FD_SUBJECT);
    helper_send(a.socket, &(struct helper_message){.head = &reply,
                                                   .head_len = sizeof reply,
                                                   .data = &a.data,
                                                   .data_len = a.len,
                                                   .fds = {a.fd},
                                                   .nfds = a.fd >= 0 &&
                                                           reply.result == 0});
    scoped_fd_end(&a.fd);
    helper_close(m, HELPER_FD_REPLY);
}
