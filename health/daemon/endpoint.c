/* SPDX-License-Identifier: BSD-3-Clause */
/* What detour-health serves on the network.
 *
 * Threads: requests are answered on those of health/http, one for each
 * address.  What they share is fixed, but for the picture, which has a lock. */
#include "health/daemon/endpoint.h"

#include <errno.h>
#include <gnutls/gnutls.h>
#include <gnutls/x509.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/control/compact.h"
#include "common/control/ctl_client.h"
#include "common/listen.h"
#include "common/log.h"
#include "health/daemon/documents.h"
#include "common/control/http.h"
#include "health/daemon/gzip.h"
#include "health/daemon/metrics.h"
#include "health/daemon/page.h"
#include "health/daemon/summary.h"
#include "health/judge/compare.h"
#include "health/judge/fields.h"
#include "health/judge/judge_vhost.h"

#define CLIENTS        64u /* at once, for each address */
#define CLIENTS_PER_IP 16u /* or one machine could keep all others waiting */
#define CLIENT_MS      10000
#define CLIENT_MEMORY  (32 * 1024)
#define SERVERS        (CONFIG_ADDRESSES_MAX + 2) /* with those on loopback */
#define PAGES          7
/* Every host polls the summary, and none needs it fresher than this. */
#define SUMMARY_SHARED_MS 500
/* Slow clients keep old bodies alive.  Beyond this many bytes, large pages are
 * refused, so that the process stays within its unit's memory. */
#define BODIES_MAX (48u << 20)
#define BODY_LARGE (512u << 10)

struct answer {
    unsigned status;
    const char *type;
    char *body; /* malloc's */
    size_t len;
    bool gzip;
};

/* An answer that all connections which send it share. */
struct body {
    atomic_uint refs;
    unsigned status;
    const char *type;
    bool gzip;
    size_t len;
    char text[];
};

static atomic_size_t bodies_bytes;

struct endpoint {
    struct gather *gather;
    struct {
        struct body *body; /* NULL: none is kept */
        bool large;
        uint64_t made_ms;
    } last[PAGES]; /* with the picture's lock */
    bool client_certificates;
    char *policy;
    const struct credentials *tls;
    struct http *servers[SERVERS];
    size_t nservers;
};

/* ---- bodies ------------------------------------------------------------ */

/* Takes a->body; NULL without memory, also if a has no body.  The text is moved
 * within its block, because a copy of /metrics can take 20 MB. */
static struct body *
body_take(const struct answer *a)
{
    struct body *b = a->body ? realloc(a->body, sizeof *b + a->len) : NULL;

    if (!b) {
        free(a->body);
        return NULL;
    }
    memmove(b->text, b, a->len);
    *b = (struct body){.refs = 1,
                       .status = a->status,
                       .type = a->type,
                       .gzip = a->gzip,
                       .len = a->len};
    bodies_bytes += a->len;
    return b;
}

static void
body_put(struct body *b)
{
    if (!b || --b->refs > 0)
        return;
    bodies_bytes -= b->len;
    free(b);
}

static void
body_sent(void *text)
{
    body_put(
        (struct body *)(void *)((char *)text - offsetof(struct body, text)));
}

static struct body *
plain_text(unsigned status, const char *text)
{
    return body_take(&(struct answer){status, "text/plain; charset=utf-8",
                                      strdup(text), strlen(text), false});
}

/* What a page is made from. */
struct view {
    const struct picture *p;
    const struct moment *now;
    json_t *status; /* as documents_status */
};

static void
json_body(struct answer *a, const json_t *j)
{
    a->body = compact_json(j);
    a->len = a->body ? strlen(a->body) : 0;
}

static void
make_status(struct answer *a, const struct view *v)
{
    json_body(a, v->status);
}

static void
make_health(struct answer *a, const struct view *v)
{
    json_auto_t *health = documents_health(v->status, v->now);

    a->status = documents_http_status(health);
    json_body(a, health);
}

static json_t *
status_for_hosts(const struct view *v)
{
    json_t *status = json_incref(v->status);

    return summary_needed(v->p) ? summary_of(status) : status;
}

static void
make_summary(struct answer *a, const struct view *v)
{
    json_auto_t *status = status_for_hosts(v);

    json_body(a, status);
}

static void
make_cluster(struct answer *a, const struct view *v)
{
    json_auto_t *status = status_for_hosts(v), *all = NULL;
    char why[200];

    if (judge_too_large(v->p->config, 0, why, sizeof why)) {
        a->status = MHD_HTTP_SERVICE_UNAVAILABLE;
        all = json_pack("{s:s}", "error", why);
    } else if (status) {
        all = documents_cluster(v->p, status, v->now);
    }
    json_body(a, all);
}

static void
make_metrics(struct answer *a, const struct view *v)
{
    FILE *f = open_memstream(&a->body, &a->len);

    if (f) {
        metrics_write(f, v->status);
        fclose(f);
    }
}

static void
make_compressed_metrics(struct answer *a, const struct view *v)
{
    FILE *f = open_memstream(&a->body, &a->len);
    FILE *plain = f ? gzip_open(f) : NULL;

    if (plain) {
        metrics_write(plain, v->status);
        a->gzip = fclose(plain) == 0;
    }
    if (f && (fclose(f) != 0 || !a->gzip)) {
        free(a->body);
        a->body = NULL;
    }
}

static void
make_page(struct answer *a, const struct view *v)
{
    json_auto_t *all = documents_cluster(v->p, v->status, v->now);
    json_auto_t *history = documents_history(v->p, v->now);
    FILE *f = all && history ? open_memstream(&a->body, &a->len) : NULL;

    if (f) {
        page_write(f, all, history);
        fclose(f);
    }
}

static const struct {
    const char *path, *type;
    void (*make)(struct answer *a, const struct view *v);
    bool summary; /* only with "?summary" */
    bool gzip;    /* only for a client that accepts gzip */
    bool hosts;   /* shows the other hosts */
} pages[PAGES] = {
    {"/health", "application/health+json", make_health, .hosts = false},
    {"/metrics", METRICS_CONTENT_TYPE, make_compressed_metrics, .gzip = true},
    {"/metrics", METRICS_CONTENT_TYPE, make_metrics, .hosts = false},
    {"/status", "application/json", make_summary, .summary = true},
    {"/status", "application/json", make_status, .hosts = false},
    {"/cluster", "application/json", make_cluster, .hosts = true},
    {"/", "text/html; charset=utf-8", make_page, .hosts = true},
};

/* A new summary would have no news before the processes are asked again. */
static bool
is_outdated(const struct endpoint *e, size_t i, uint64_t now_ms)
{
    uint64_t made_ms = e->last[i].made_ms;

    if (!pages[i].summary)
        return now_ms >= made_ms + ENDPOINT_SHARED_MS;
    return now_ms >= made_ms + SUMMARY_SHARED_MS &&
           !gather_rests_since(e->gather, made_ms);
}

static bool
checks_need_hosts(const struct picture *p)
{
    for (size_t i = 0; i < p->nprocesses; i++)
        if (compare_is_needed(p->processes[i].answer))
            return true;
    return judge_vhost_needs_hosts(p);
}

/* Only what clients hold can justify a refusal. */
static bool
make_room(struct endpoint *e)
{
    for (size_t i = 0; i < PAGES && bodies_bytes > BODIES_MAX; i++) {
        body_put(e->last[i].body);
        e->last[i].body = nullptr;
    }
    return bodies_bytes <= BODIES_MAX;
}

/* The page as it is now, or was a moment ago, with a reference for the caller;
 * NULL: no memory. */
static struct body *
get_page(struct endpoint *e, size_t i, const struct moment *now)
{
    const struct picture *p = gather_lock(e->gather);
    struct body *b = e->last[i].body;

    if (!b || is_outdated(e, i, now->ms)) {
        struct answer a = {.status = MHD_HTTP_OK, .type = pages[i].type};
        json_t *status;

        body_put(b);
        e->last[i].body = nullptr;
        if (!make_room(e) && e->last[i].large) {
            gather_unlock(e->gather);
            return plain_text(MHD_HTTP_SERVICE_UNAVAILABLE,
                              "too many slow clients; try again\n");
        }
        if (pages[i].hosts || checks_need_hosts(p))
            gather_read_hosts(e->gather);
        status = documents_status(p, now);
        if (status)
            pages[i].make(&a, &(struct view){p, now, status});
        json_decref(status);
        b = e->last[i].body = body_take(&a);
        e->last[i].large = a.len > BODY_LARGE;
        e->last[i].made_ms = now->ms;
    }
    if (b)
        b->refs++;
    gather_unlock(e->gather);
    return b;
}

/* ---- answering --------------------------------------------------------- */

/* Takes the caller's reference. */
static enum MHD_Result
send_body(struct endpoint *e, struct MHD_Connection *conn, struct body *a)
{
    struct MHD_Response *r = MHD_create_response_from_buffer_with_free_callback(
        a->len, a->text, body_sent);
    enum MHD_Result result = MHD_NO;

    if (!r) {
        body_put(a);
        return MHD_NO;
    }
    if (MHD_add_response_header(r, "Content-Type", a->type) &&
        MHD_add_response_header(r, "Cache-Control", "no-store") &&
        MHD_add_response_header(r, "X-Content-Type-Options", "nosniff") &&
        MHD_add_response_header(r, "Content-Security-Policy", e->policy) &&
        MHD_add_response_header(r, "Connection", "close") &&
        (!a->gzip || MHD_add_response_header(r, "Content-Encoding", "gzip")) &&
        (a->status != MHD_HTTP_METHOD_NOT_ALLOWED ||
         MHD_add_response_header(r, "Allow", "GET, HEAD, OPTIONS")))
        result = MHD_queue_response(conn, a->status, r);
    MHD_destroy_response(r);
    return result;
}

static enum MHD_Result
refuse(struct endpoint *e, struct MHD_Connection *conn, unsigned status,
       const char *why)
{
    struct body *b = plain_text(status, why);

    return b ? send_body(e, conn, b) : MHD_NO;
}

static bool
shows_certificate(struct MHD_Connection *conn)
{
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(conn, MHD_CONNECTION_INFO_GNUTLS_SESSION);
    gnutls_typed_vdata_st purpose = {
        .type = GNUTLS_DT_KEY_PURPOSE_OID,
        .data = (unsigned char *)GNUTLS_KP_TLS_WWW_CLIENT,
    };
    unsigned status = 1;

    return info &&
           gnutls_certificate_verify_peers(info->tls_session, &purpose, 1,
                                           &status) >= 0 &&
           status == 0;
}

static enum MHD_Result
on_request(void *cls, struct MHD_Connection *conn, const char *url,
           const char *method, const char *version, const char *data,
           size_t *len, void **slot)
{
    struct moment now = {clock_ms(), time(NULL)};
    struct endpoint *e = cls;
    bool summary =
        MHD_lookup_connection_value_n(conn, MHD_GET_ARGUMENT_KIND, "summary",
                                      strlen("summary"), NULL, NULL) == MHD_YES;
    bool gzip = gzip_is_accepted(
        MHD_lookup_connection_value(conn, MHD_HEADER_KIND, "Accept-Encoding"));

    (void)version;
    (void)data;
    (void)len;
    (void)slot;
    if (e->client_certificates && !shows_certificate(conn))
        return refuse(e, conn, MHD_HTTP_FORBIDDEN,
                      "a client certificate of the cluster's CA is required\n");
    /* OPTIONS is how HAProxy asks unless told otherwise ("option httpchk") */
    if (strcmp(method, "GET") && strcmp(method, "HEAD") &&
        strcmp(method, "OPTIONS"))
        return refuse(e, conn, MHD_HTTP_METHOD_NOT_ALLOWED,
                      "only GET, HEAD and OPTIONS\n");
    for (size_t i = 0; i < PAGES; i++) {
        struct body *b;

        if (strcmp(url, pages[i].path) || (pages[i].summary && !summary) ||
            (pages[i].gzip && !gzip))
            continue;
        b = get_page(e, i, &now);
        return b ? send_body(e, conn, b)
                 : refuse(e, conn, MHD_HTTP_INTERNAL_SERVER_ERROR,
                          "out of memory\n");
    }
    return refuse(e, conn, MHD_HTTP_NOT_FOUND,
                  "not found; the paths are /, /health, /metrics, /status and "
                  "/cluster\n");
}

/* ---- start and stop ---------------------------------------------------- */

/* fds are taken one by one; those that are not are left to close. */
static bool
start_servers(struct endpoint *e, int *fds, size_t n)
{
    const struct http_tls tls = {
        .cert = (const char *)e->tls->cert.data,
        .key = (const char *)e->tls->key.data,
        .client_ca =
            e->client_certificates ? (const char *)e->tls->ca.data : NULL,
    };
    const struct http_options opt = {
        .clients = CLIENTS,
        .per_ip = CLIENTS_PER_IP,
        .client_ms = CLIENT_MS,
        .memory = CLIENT_MEMORY,
        .tls = e->tls->cert.data ? &tls : NULL,
        .handle = on_request,
        .opaque = e,
    };

    for (size_t i = 0; i < n; i++) {
        int fd = fds[i];

        fds[i] = -1;
        e->servers[e->nservers] = http_start_take_fd(fd, &opt);
        if (!e->servers[e->nservers++]) {
            log_error("cannot serve HTTP%s: %s", opt.tls ? " over TLS" : "",
                      strerror(errno));
            return false;
        }
    }
    return true;
}

/* For local agents.  The host may lack IPv6, or another program may have the
 * port there, and neither is a reason to leave the host unmonitored. */
static bool
start_on_loopback(struct endpoint *e, uint16_t port)
{
    static const char *const addresses[] = {"127.0.0.1", "::1"};

    for (size_t i = 0; i < 2; i++) {
        int fd = listen_try(addresses[i], port);

        if (fd < 0)
            log_info("not listening on %s port %u: %s", addresses[i], port,
                     strerror(-fd));
        else if (!start_servers(e, &fd, 1))
            return false;
    }
    return true;
}

static bool
start(struct endpoint *e, const struct config *c)
{
    struct config_host at = *ctl_health_of(c, c->self);
    bool good;
    int *fds;

    at.port = c->health.at.port;
    e->policy = page_policy();
    if (!e->policy) {
        log_error("cannot hash the page: %s", strerror(errno));
        return false;
    }
    fds = listen_open(&at);
    if (!fds)
        return false;
    good = start_servers(e, fds, at.naddresses);
    listen_close(fds, at.naddresses);
    if (good && c->health.at.naddresses == 0)
        good = start_on_loopback(e, at.port);
    return good;
}

struct endpoint *
endpoint_start(const struct config *c, const struct credentials *tls,
               struct gather *g)
{
    struct endpoint *e = calloc(1, sizeof *e);

    if (!e) {
        log_error("out of memory");
        return NULL;
    }
    e->gather = g;
    e->tls = tls;
    e->client_certificates = c->health.client_certificates;
    if (start(e, c))
        return e;
    endpoint_stop(e);
    return NULL;
}

void
endpoint_stop(struct endpoint *e)
{
    if (!e)
        return;
    for (size_t i = 0; i < e->nservers; i++)
        http_stop(e->servers[i]);
    for (size_t i = 0; i < PAGES; i++)
        body_put(e->last[i].body);
    free(e->policy);
    free(e);
}
