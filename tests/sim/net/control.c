/* SPDX-License-Identifier: BSD-3-Clause */
/* Control sockets without HTTP.  No host runs detour-health. */
#include "common/control/control.h"
#include "common/control/ctl_client.h"
#include "proxy/plugins.h"
#include "tests/sim/host.h"
#include "tests/sim/net/tcp.h"
#include "tests/sim/os/fs.h"

struct control {
    struct control *next;
    struct process *process;
    char path[100];
    control_handler handler;
    void *opaque;
    int lock; /* one request at a time */
};

/* Never freed, because either process may die first. */
struct exchange {
    struct control *control;
    char method[8], path[64];
    json_t *body, *reply;
    unsigned status;
    bool abandoned; /* libmicrohttpd then closes the connection unread */
};

static struct control *controls;

REPLACE(struct control *, control_start, const char *path,
        control_handler handler, void *opaque)
{
    struct control *c = NEW(struct control);

    *c = (struct control){controls, current, .handler = handler,
                          .opaque = opaque};
    snprintf(c->path, sizeof c->path, "%s", path);
    fs_put(current->host, path, S_IFSOCK | 0600, "");
    return controls = c;
}

REPLACE(void, control_stop, struct control *c)
{
    lock_take(&c->lock);
    c->path[0] = '\0';
}

REPLACE(void, control_caller, char *text, size_t len)
{
    snprintf(text, len, "root");
}

STUB(control_let_read, 0);

static void *
answer(void *arg)
{
    struct exchange *x = arg;
    struct control *c = x->control;

    lock_take(&c->lock);
    if (!x->abandoned)
        x->status =
            c->handler(c->opaque, x->method, x->path, x->body, &x->reply);
    lock_drop(&c->lock);
    wake(x);
    return NULL;
}

static struct control *
listener_at(const char *path)
{
    struct control *c = controls;

    while (c &&
           (c->process->host != current->host || strcmp(c->path, path) != 0))
        c = c->next;
    return c && c->process->threads ? c : NULL;
}

/* returns: why there is no answer, or NULL */
static const char *
ask(struct ctl_call *call, uint64_t until)
{
    struct control *c = call->address ? NULL : listener_at(call->socket_path);
    struct exchange *x;

    if (call->address &&
        !tcp_reaches(current->host, tcp_host_at(call->address))) {
        sleep_for(MAX(until, now) - now);
        return "no answer";
    }
    if (!c)
        return "connection refused: the process has exited";
    x = NEW(struct exchange);
    x->control = c;
    x->body = json_deep_copy(call->body);
    snprintf(x->method, sizeof x->method, "%s", call->method ?: "GET");
    snprintf(x->path, sizeof x->path, "%s", call->path ?: "/status");
    spawn(c->process, answer, x);
    until = MAX(until, now + 50 * MS); /* the real calls run side by side */
    while (!x->status) {
        x->abandoned = !wait_on(x, until);
        if (x->abandoned)
            return "no answer";
    }
    call->status = x->status;
    call->reply = x->reply ?: json_object();
    return x->status == 200
               ? NULL
               : json_string_value(json_object_get(x->reply, "error"));
}

REPLACE(int, ctl_ask, struct ctl_call *calls, size_t n)
{
    uint64_t began = now;

    for (struct ctl_call *c = calls; c < calls + n; c++) {
        c->status = 0;
        c->reply = NULL;
        snprintf(c->error, sizeof c->error, "%s",
                 ask(c, began + (c->timeout_ms ?: CTL_TIMEOUT_MS) * MS) ?: "");
    }
    return 0;
}

REPLACE(json_t *, plugins_status, const char *rundir UNUSED,
        const char *lun UNUSED)
{
    uint64_t until = now + SECOND;
    json_t *all = json_array();

    for (const struct control *c = controls; c; c = c->next) {
        struct ctl_call call = {.socket_path = c->path};

        if (strstr(c->path, "/plugin-") && listener_at(c->path) == c)
            json_array_append_new(all,
                                  ask(&call, until) ? json_null() : call.reply);
    }
    return all;
}
