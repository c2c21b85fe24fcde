/* SPDX-License-Identifier: BSD-3-Clause */
/* The plugin's side of its control socket: status and orders. */
#include "plugin/orders.h"

#include <string.h>

#include "common/log.h"
#include "lun/flushes.h"
#include "plugin/front/door.h"
#include "plugin/front/listeners.h"
#include "plugin/io/failures.h"
#include "plugin/recorder.h"
#include "plugin/reload.h"
#include "plugin/socket/socket.h"
#include "plugin/vhost/vhost.h"

/* Fixed after orders_listen.  Only control's thread replaces the router, so it
 * need not enter the door. */
static struct parameters *parameters;
static struct control *control;

static unsigned
reply_error(json_t **reply, unsigned status, const char *text)
{
    *reply = json_pack("{ss}", "error", text);
    return status;
}

static unsigned
confirm_dead(const json_t *body, json_t **reply)
{
    struct router *r = door_router();
    const json_t *host = body ? json_object_get(body, "host") : NULL;
    char err[256], by[64];

    if (!json_is_string(host))
        return reply_error(reply, 400, "\"host\" must be a host name");
    control_caller(by, sizeof by);
    if (router_confirm_dead(r, json_string_value(host), by, err, sizeof err) <
        0)
        return reply_error(reply, 409, err);
    return 200;
}

static struct flushes *
own_flushes(void)
{
    return lun_flushes(router_own_lun(door_router()));
}

static unsigned
confirm_loss(const json_t *body, json_t **reply)
{
    char by[64];

    (void)body;
    (void)reply;
    control_caller(by, sizeof by);
    if (flushes_resume(own_flushes()))
        log_warning("lun %s: %s has confirmed the loss of cached writes: the "
                    "block device's flushes resume",
                    own_flushes()->lun, by);
    return 200;
}

static unsigned
redirect(const json_t *body, json_t **reply)
{
    const json_t *peer = json_object_get(body, "peer");
    const json_t *for_s = json_object_get(body, "for_s");
    json_int_t s = json_integer_value(for_s);
    struct router_order order = {
        .peer = json_string_value(peer),
        .drill = json_is_true(json_object_get(body, "drill")),
        .fence = json_is_true(json_object_get(body, "fence")),
    };
    char err[256];

    if (peer && !json_is_string(peer) && !json_is_null(peer))
        return reply_error(reply, 400, "\"peer\" must be a host name");
    if (for_s && (s < 1 || s > ROUTER_ORDER_MAX_S))
        return reply_error(reply, 400,
                           "\"for_s\" must be whole seconds, 1 to 86400");
    if (order.drill ? !order.peer || !for_s : order.fence)
        return reply_error(reply, 400,
                           "a drill needs \"drill\", \"peer\" and \"for_s\"");
    order.for_ms = (uint64_t)s * 1000;
    if (router_redirect(door_router(), &order, err, sizeof err) < 0)
        return reply_error(reply, 409, err);
    return 200;
}

static unsigned
fail_back(const json_t *body, json_t **reply)
{
    (void)body;
    (void)reply;
    router_return(door_router());
    return 200;
}

static unsigned
take_changes(const json_t *body, json_t **reply)
{
    char err[700];

    (void)body;
    if (reload(parameters, err, sizeof err) < 0)
        return reply_error(reply, 409, err);
    control_let_read(control, parameters->config->health.group);
    return 200;
}

static const struct order {
    const char *path;
    unsigned (*run)(const json_t *body, json_t **reply);
} orders[] = {
    {"/redirect", redirect},         {"/return", fail_back},
    {"/confirm-dead", confirm_dead}, {"/confirm-loss", confirm_loss},
    {"/reload", take_changes},       {NULL, NULL},
};

static unsigned
handle(void *unused, const char *method, const char *path, const json_t *body,
       json_t **reply)
{
    (void)unused;
    if (strcmp(path, "/status") == 0) {
        if (strcmp(method, "GET") != 0)
            return reply_error(reply, 405, "status requires GET");
        *reply = router_status(door_router());
        json_object_set_new(*reply, "errors", failures_status());
        json_object_set_new(
            *reply, "flushes_suspended",
            json_boolean(flushes_state(own_flushes()).suspended));
        recorder_report(*reply);
        json_object_set_new(*reply, "lost_sockets", listeners_lost());
        json_object_set_new(*reply, "socket", socket_status());
        json_object_set_new(*reply, "vhost", vhost_status());
        return *reply ? 200 : reply_error(reply, 500, "out of memory");
    }
    for (const struct order *o = orders; o->path; o++) {
        if (strcmp(path, o->path) != 0)
            continue;
        if (strcmp(method, "POST") != 0)
            return reply_error(reply, 405, "commands require POST");
        return o->run(body, reply);
    }
    return reply_error(reply, 404,
                       "only /status, /redirect, /return, /confirm-dead, "
                       "/confirm-loss, /reload");
}

struct control *
orders_listen(const char *path, struct parameters *p)
{
    parameters = p;
    control = control_start(path, handle, NULL);
    if (control)
        control_let_read(control, p->config->health.group);
    return control;
}
