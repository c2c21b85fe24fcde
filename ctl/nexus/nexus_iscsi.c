/* SPDX-License-Identifier: BSD-3-Clause */
/* A nexus over iscsi://: a session that logs in as those of the backend do. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "lun/iscsi/iscsi_impl.h"
#include "ctl/nexus/nexus_impl.h"

/* The login wants a path of a LUN: one that no backend serves. */
struct session {
    struct nexus nexus;
    struct iscsi_lun lun;
    bool dead;
};

static void
end(struct nexus *n)
{
    struct session *s = (struct session *)n;
    struct iscsi_path *p = &s->lun.paths[0];

    s->dead = true;
    iscsi_login_end(p);
    iscsi_session_release(p);
    if (p->fd >= 0)
        close(p->fd);
    iscsi_secret_free(s->lun.secret);
    free(s);
}

static int
prepare(struct session *s, const struct lun_options *opt, size_t path,
        char why[200])
{
    struct iscsi_lun *l = &s->lun;
    struct iscsi_path *p = &l->paths[0];
    int err = iscsi_url_parse(opt->device, &l->url, why, 200);

    if (err)
        return err;
    l->opt = opt;
    p->lun = l;
    p->portal = l->url.portals[path];
    p->target = l->url.targets[path];
    p->number = iscsi_number(l->url.luns[path]);
    p->fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (opt->chap_user && !(l->secret = iscsi_secret(opt))) {
        snprintf(why, 200, "no secret in %.150s", opt->chap_secret_file);
        return -EINVAL;
    }
    return p->fd < 0 ? -errno : 0;
}

static struct nexus *
begin(const struct lun_options *opt, size_t path, char why[200])
{
    struct session *s = calloc(1, sizeof(*s));
    struct iscsi_path *p;

    snprintf(why, 200, "out of memory");
    if (!s)
        return NULL;
    s->nexus = (struct nexus){.kind = &nexus_iscsi, .renews = true};
    p = &s->lun.paths[0];
    p->fd = p->lease_fd = -1;
    if (prepare(s, opt, path, why) == 0) {
        if (iscsi_login(p) == 0)
            return &s->nexus;
        snprintf(why, 200, "%s", p->trouble);
    }
    end(&s->nexus);
    return NULL;
}

/* ---- commands ----------------------------------------------------------- */

static void
answered(struct iscsi_context *ctx, int status, void *data, void *opaque)
{
    struct nexus_command *c = opaque;
    struct scsi_task *task = c->task;

    (void)ctx;
    (void)data;
    iscsi_reply_remove(&c->reply);
    c->task = NULL;
    if (status >= 0 && status <= 0xFF) {
        c->status = (uint8_t)status;
        if (status == SCSI_STATUS_CHECK_CONDITION) {
            c->key = (uint8_t)task->sense.key;
            c->code = (uint16_t)task->sense.ascq;
        }
        c->got = c->len;
        if (task->residual_status == SCSI_RESIDUAL_UNDERFLOW)
            c->got -= task->residual < c->got ? task->residual : c->got;
    }
    if (!c->writes)
        c->got = MIN(c->got, c->reply.received);
    scsi_free_scsi_task(task);
    nexus_done(c, status >= 0 && status <= 0xFF ? 0 : -ENOLINK);
}

static void
reset_answered(struct iscsi_context *ctx, int status, void *data, void *opaque)
{
    struct nexus_command *c = opaque;

    (void)ctx;
    if (status != SCSI_STATUS_GOOD || !data) {
        nexus_done(c, -ENOLINK);
        return;
    }
    nexus_done(c, iscsi_task_function_done(status, data) ? 0 : -EOPNOTSUPP);
}

static int
send_scsi(const struct iscsi_path *p, struct nexus_command *c)
{
    struct iscsi_command out = {
        .cdb_len = c->cdb_len,
        .dir = c->len == 0 ? SCSI_XFER_NONE
               : c->writes ? SCSI_XFER_WRITE
                           : SCSI_XFER_READ,
        .data = c->data,
        .len = c->len,
    };

    memcpy(out.cdb, c->cdb, c->cdb_len);
    c->task = iscsi_command_send(p, &out, &c->reply, answered, c);
    return c->task ? 0 : -ENOMEM;
}

static void
give(struct nexus *n, struct nexus_command *c)
{
    struct session *s = (struct session *)n;
    struct iscsi_path *p = &s->lun.paths[0];
    int err = -ENOLINK;

    if (!s->dead)
        err = c->cdb_len > 0
                  ? send_scsi(p, c)
                  : iscsi_task_mgmt_async(p->ctx, p->number, ISCSI_TM_LUN_RESET,
                                          0xffffffff, 0, reset_answered, c);
    if (err)
        nexus_done(c, -ENOLINK);
}

static struct pollfd
wants(const struct nexus *n)
{
    const struct session *s = (const struct session *)n;
    struct iscsi_context *ctx = s->lun.paths[0].ctx;

    if (s->dead)
        return (struct pollfd){.fd = -1};
    return (struct pollfd){.fd = iscsi_get_fd(ctx),
                           .events = (short)iscsi_which_events(ctx)};
}

/* The callbacks of what is under way come when the context goes.  That includes
 * a command that has failed by its response code. */
static void
serve(struct nexus *n, short events)
{
    struct session *s = (struct session *)n;
    struct iscsi_path *p = &s->lun.paths[0];

    if (iscsi_receiver_service(p->receiver, events) ||
        iscsi_receiver_has_failure(p->receiver)) {
        s->dead = true;
        iscsi_login_end(p);
    }
}

const struct nexus_kind nexus_iscsi = {
    .open = begin,
    .close = end,
    .send = give,
    .wants = wants,
    .serve = serve,
};
