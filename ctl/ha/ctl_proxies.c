/* SPDX-License-Identifier: BSD-3-Clause */
/* Asks other hosts' proxies, over mutual TLS, which writes they hold.
 *
 * The query is NBD_OPT_INFO for "LUN?ask=writes" (common/link/export.h), and the
 * answer is the export's description.  Each address has a thread and one
 * connection for all LUNs; a host's threads stop when one has the answer. */
#include "ctl/ha/ctl_proxies.h"

#include <errno.h>
#include <libnbd.h>
#include <pthread.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/link/export.h"
#include "common/link/tlsdir.h"
#include "ctl/system/text.h"
#include "health/judge/fields.h"

#define POLL_MS 50

struct query {
    /* fixed before the thread starts */
    struct ctl_proxy *proxy;
    const char *address, *tls_dir;
    const char *const *luns;
    size_t nluns;
    pthread_t thread;
    bool started;

    /* the thread's, until it is joined */
    struct nbd_handle *nbd;
    bool refused; /* the last NBD_OPT_INFO */
    json_t *answer;
    char error[300];
};

static int
fail(struct query *q, const char *why)
{
    const char *colon = why ? strstr(why, ": ") : NULL;

    if (colon && strncmp(why, "nbd_", 4) == 0)
        why = strstr(why, "could not connect to remote host: ")
                  ? strrchr(why, ':') + 2
                  : colon + 2;
    field_print(q->error, sizeof q->error, "%s port %u: %s", q->address,
                q->proxy->host->port, why ? why : "connection closed");
    return -1;
}

/* Waits until the server accepts the next option. */
static int
wait_for_turn(struct query *q)
{
    uint64_t end_ms = clock_ms() + CTL_PROXY_TIMEOUT_MS;

    while (!nbd_aio_is_negotiating(q->nbd)) {
        if (clock_ms() >= end_ms || q->proxy->answered)
            return fail(q, "timed out");
        if (nbd_poll(q->nbd, POLL_MS) < 0 && nbd_get_errno() != EINTR)
            return fail(q, nbd_get_error());
    }
    return 0;
}

/* libnbd compares the certificate with the address only if it connects
 * itself (1.14 lib/crypto.c, h->hostname). */
static int
open_connection(struct query *q)
{
    char port[8];

    snprintf(port, sizeof port, "%u", q->proxy->host->port);
    q->nbd = nbd_create();
    if (!q->nbd || nbd_set_opt_mode(q->nbd, true) < 0 ||
        nbd_set_full_info(q->nbd, true) < 0 ||
        nbd_set_tls(q->nbd, LIBNBD_TLS_REQUIRE) < 0 ||
        nbd_set_tls_verify_peer(q->nbd, true) < 0 ||
        nbd_set_tls_certificates(q->nbd, q->tls_dir) < 0 ||
        nbd_aio_connect_tcp(q->nbd, q->address, port) < 0)
        return fail(q, nbd_get_error());
    if (wait_for_turn(q) < 0)
        return -1;
    return nbd_get_tls_negotiated(q->nbd) == 1 ? 0 : fail(q, "no TLS");
}

static int
info_done(void *opaque, int *error) /* NOLINT: libnbd's signature */
{
    struct query *q = opaque;

    q->refused = *error != 0;
    return 1;
}

/* The caller frees *description, which is NULL if the proxy refused. */
static int
ask_info(struct query *q, const char *lun, bool writes, char **description)
{
    const nbd_completion_callback done = {.callback = info_done,
                                          .user_data = q};
    struct export_name name = {.ask_writes = writes};
    char text[EXPORT_NAME_MAX + 1];

    *description = NULL;
    snprintf(name.lun, sizeof name.lun, "%s", lun);
    export_name_format(&name, text);
    if (nbd_set_export_name(q->nbd, text) < 0 ||
        nbd_aio_opt_info(q->nbd, done) < 0)
        return fail(q, nbd_get_error());
    if (wait_for_turn(q) < 0)
        return -1;
    if (!q->refused && !(*description = nbd_get_export_description(q->nbd)))
        return fail(q, "the server is not a detour-proxy");
    return 0;
}

static int
add_legacy(struct query *q, json_t *luns, const char *lun)
{
    json_t *sessions = NULL;
    struct export_info info;
    char *text;

    if (ask_info(q, lun, false, &text) < 0)
        return -1;
    if (text && export_info_parse(text, &info) == 0)
        sessions = json_integer(info.sessions);
    free(text);
    json_array_append_new(
        luns, json_pack("{s:s, s:o*}", "lun", lun, "sessions", sessions));
    return 0;
}

static int
add_writes(struct query *q, json_t *luns, const char *text)
{
    json_auto_t *one = json_loads(text, 0, NULL);

    if (json_array_extend(luns, json_object_get(one, "luns")) < 0)
        return fail(q, "the answer cannot be understood");
    if (!field_is(one, "host", q->proxy->host->name))
        return fail(q, "another host's proxy answers there");
    return 0;
}

/* A proxy that knows the query never refuses it. */
static json_t *
ask_luns(struct query *q)
{
    json_auto_t *luns = json_array();
    bool legacy = false;
    int err = 0;

    for (size_t i = 0; err == 0 && i < q->nluns; i++) {
        TEXT *text = NULL;

        if (!legacy)
            err = ask_info(q, q->luns[i], true, &text);
        legacy = legacy || (i == 0 && !text);
        if (err == 0 && legacy)
            err = add_legacy(q, luns, q->luns[i]);
        else if (err == 0)
            err = add_writes(q, luns, text ? text : "");
    }
    return err ? NULL
               : json_pack("{s:b, s:O}", "legacy", (int)legacy, "luns", luns);
}

static void *
run(void *opaque)
{
    struct query *q = opaque;

    if (open_connection(q) == 0)
        q->answer = ask_luns(q);
    if (q->answer) {
        q->proxy->answered = true;
        /* A proxy logs a connection that closes without it. */
        if (nbd_aio_opt_abort(q->nbd) == 0)
            nbd_poll(q->nbd, POLL_MS);
    }
    nbd_close(q->nbd);
    return NULL;
}

/* Without a readable CA file libnbd trusts any server (1.14 lib/crypto.c,
 * set_up_system_CA), and it ignores a CRL that it cannot read. */
static struct tlsdir *
make_tls_dir(const struct config *c, char *error, size_t room)
{
    const struct tlsdir_files files = {c->ca, c->cert, c->key, c->crl, c};
    const char *paths[] = {c->ca, c->cert, c->key, c->crl};
    struct tlsdir *d;

    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        if (paths[i] && access(paths[i], R_OK) < 0) {
            field_print(error, room, "this host cannot read %s: %s", paths[i],
                        strerror(errno));
            return NULL;
        }
    }
    d = tlsdir_create(access(c->rundir, W_OK) == 0 ? c->rundir : P_tmpdir,
                      &files);
    if (!d)
        field_print(error, room, "this host cannot create a TLS directory: %s",
                    strerror(errno));
    return d;
}

static void
collect(struct query *q)
{
    struct ctl_proxy *p = q->proxy;

    if (q->started)
        pthread_join(q->thread, NULL);
    if (!p->answer)
        p->answer = json_incref(q->answer);
    if (!p->error[0])
        field_print(p->error, sizeof p->error, "%s", q->error);
    json_decref(q->answer);
}

void
ctl_proxies_ask(const struct config *c, const char *const *luns, size_t nluns,
                struct ctl_proxy *proxies, size_t n)
{
    char error[300] = "cannot start a thread";
    struct tlsdir *tls = n ? make_tls_dir(c, error, sizeof error) : NULL;
    FREED struct query *queries =
        text_array(n * CONFIG_ADDRESSES_MAX, sizeof *queries);
    size_t used = 0;

    json_object_seed(0);
    for (size_t i = 0; i < n; i++) {
        for (size_t a = 0; a < proxies[i].host->naddresses; a++) {
            struct query *q = &queries[used++];

            *q = (struct query){
                .proxy = &proxies[i],
                .address = proxies[i].host->addresses[a],
                .tls_dir = tls ? tlsdir_path(tls) : NULL,
                .luns = luns,
                .nluns = nluns,
            };
            field_print(q->error, sizeof q->error, "%s", error);
            q->started = tls && pthread_create(&q->thread, NULL, run, q) == 0;
        }
    }
    for (size_t i = 0; i < used; i++)
        collect(&queries[i]);
    tlsdir_destroy(tls);
}
