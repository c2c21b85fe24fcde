/* SPDX-License-Identifier: BSD-3-Clause */
/* The plugin's side of its control socket: status and orders. */
#include "plugin/orders.h"

#include <stdbool.h>
#include <string.h>

#include "common/control/control.h"
#include "plugin/route/router.h"
#include "plugin/socket.h"
#include "plugin/vhost/vhost.h"

static unsigned
reply_error(json_t **reply, unsigned status, const char *text)
{
    *reply = json_pack("{ss}", "error", text);
    return status;
}

static unsigned
confirm_dead(struct router *r, const json_t *body, json_t **reply)
{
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

/* The orders; NULL at the end. */
static const char *const orders[] = {"/redirect", "/return", "/confirm-dead",
                                     "/reload", NULL};

static bool
is_order(const char *path)
{
    for (size_t i = 0; orders[i]; i++)
        if (strcmp(path, orders[i]) == 0)
            return true;
    return false;
}

static unsigned
redirect(struct router *r, const json_t *body, json_t **reply)
{
    const json_t *peer = json_object_get(body, "peer");
    const json_t *for_s = json_object_get(body, "for_s");
    json_int_t s = json_integer_value(for_s);
    struct router_order order = {.peer = json_string_value(peer)};
    char err[256];

    if (peer && !json_is_string(peer) && !json_is_null(peer))
        return reply_error(reply, 400, "\"peer\" must be a host name");
    if (for_s && (s < 1 || s > ROUTER_ORDER_MAX_S))
        return reply_error(reply, 400,
                           "\"for_s\" must be whole seconds, 1 to 86400");
    order.for_ms = (uint64_t)s * 1000;
    if (router_redirect(r, &order, err, sizeof err) < 0)
        return reply_error(reply, 409, err);
    return 200;
}

static unsigned
reload(const struct orders *o, json_t **reply)
{
    char err[700];

    return o->reload(err, sizeof err) < 0 ? reply_error(reply, 409, err) : 200;
}

static unsigned
order(const struct orders *o, const char *path, const json_t *body,
      json_t **reply)
{
    struct router *r = o->router;

    if (strcmp(path, "/reload") == 0)
        return reload(o, reply);
    if (strcmp(path, "/redirect") == 0)
        return redirect(r, body, reply);
    if (strcmp(path, "/confirm-dead") == 0)
        return confirm_dead(r, body, reply);
    router_return(r);
    return 200;
}

unsigned
orders_handle(void *opaque, const char *method, const char *path,
              const json_t *body, json_t **reply)
{
    const struct orders *o = opaque;

    if (strcmp(path, "/status") == 0) {
        if (strcmp(method, "GET") != 0)
            return reply_error(reply, 405, "status requires GET");
        *reply = router_status(o->router);
        json_object_set_new(*reply, "socket", socket_status());
        json_object_set_new(*reply, "vhost", vhost_status());
        return *reply ? 200 : reply_error(reply, 500, "out of memory");
    }
    if (is_order(path)) {
        if (strcmp(method, "POST") != 0)
            return reply_error(reply, 405, "commands require POST");
        return order(o, path, body, reply);
    }
    return reply_error(reply, 404,
                       "only /status, /redirect, /return, /confirm-dead, "
                       "/reload");
}
