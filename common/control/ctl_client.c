/* SPDX-License-Identifier: BSD-3-Clause */
/* Asking detour's processes and other hosts, by libcurl. */
#include "common/control/ctl_client.h"

#include <curl/curl.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

/* Limits the number of values too: jansson takes some 230 bytes for the two of
 * "{},", and who answers at a host's address need not be that host. */
#define BYTES_PER_VALUE 16
#define OBJECT_VALUES   3 /* an object counts as so many */

struct exchange {
    CURL *curl;
    struct curl_slist *headers;
    char *body;
    FILE *answer; /* memory stream into text */
    char *text;
    size_t len, max_bytes;
    char curl_error[CURL_ERROR_SIZE];
    int socket; /* O_PATH of one whose path is too long; or -1 */
};

/* Who listens on all addresses is asked at one that a certificate names. */
static const char *
reachable(const struct config *c, const char *address)
{
    bool v6 = strcmp(address, "::") == 0;

    if (!v6 && strcmp(address, "0.0.0.0") != 0)
        return address;
    for (size_t i = 0; i < c->self->naddresses; i++)
        if (!strchr(c->self->addresses[i], ':') == !v6)
            return c->self->addresses[i];
    return v6 ? "::1" : "127.0.0.1";
}

void
ctl_origin(const struct config *c, const char *address, char to[CTL_ORIGIN_MAX])
{
    const char *at = reachable(c, address);
    bool v6 = strchr(at, ':');

    snprintf(to, CTL_ORIGIN_MAX, "%s://%s%s%s:%u",
             c->health.cert ? "https" : "http", v6 ? "[" : "", at,
             v6 ? "]" : "", c->health.at.port);
}

/* ---- one exchange -------------------------------------------------------- */

static size_t
take_answer(char *data, size_t size, size_t n, void *opaque)
{
    struct exchange *x = opaque;

    (void)size; /* is always 1 */
    if ((size_t)ftello(x->answer) + n > x->max_bytes)
        return 0;
    return fwrite(data, 1, n, x->answer);
}

static void
exchange_fini(struct exchange *x)
{
    curl_easy_cleanup(x->curl);
    if (x->socket >= 0)
        close(x->socket);
    curl_slist_free_all(x->headers);
    free(x->body);
    if (x->answer)
        fclose(x->answer);
    free(x->text);
}

static long
timeout_ms(const struct ctl_call *c)
{
    return c->timeout_ms ? (long)c->timeout_ms : CTL_TIMEOUT_MS;
}

/* connect takes 107 bytes, and a LUN and a client may have 63 each. */
static bool
set_socket(struct exchange *x, const char *path)
{
    char link[32];

    if (strlen(path) < sizeof((struct sockaddr_un *)0)->sun_path)
        return !curl_easy_setopt(x->curl, CURLOPT_UNIX_SOCKET_PATH, path);
    x->socket = open(path, O_PATH | O_CLOEXEC);
    snprintf(link, sizeof link, "/proc/self/fd/%d", x->socket);
    return !curl_easy_setopt(x->curl, CURLOPT_UNIX_SOCKET_PATH, link);
}

/* Where to; false: libcurl cannot do that. */
static bool
set_address(struct exchange *x, const struct ctl_call *c)
{
    const struct config_health *own;
    CURL *h = x->curl;
    char url[256];

    snprintf(url, sizeof url, "%s%s",
             c->address ? c->origin : "http://localhost",
             c->path ? c->path : "/status");
    if (curl_easy_setopt(h, CURLOPT_URL, url))
        return false;
    if (!c->address)
        return set_socket(x, c->socket_path);
    own = &c->config->health;
    return !own->cert ||
           (!curl_easy_setopt(h, CURLOPT_CAINFO,
                              own->ca ? own->ca : c->config->ca) &&
            !curl_easy_setopt(h, CURLOPT_CAPATH, NULL) &&
            !curl_easy_setopt(h, CURLOPT_SSLCERT, own->cert) &&
            !curl_easy_setopt(h, CURLOPT_SSLKEY, own->key));
}

/* No proxy of the environment, no redirection, nothing but HTTP. */
static bool
set_options(struct exchange *x, const struct ctl_call *c)
{
    CURL *h = x->curl;

    if (!set_address(x, c) || curl_easy_setopt(h, CURLOPT_PROXY, "") ||
        curl_easy_setopt(h, CURLOPT_NOSIGNAL, 1L) ||
        curl_easy_setopt(h, CURLOPT_TIMEOUT_MS, timeout_ms(c)) ||
        curl_easy_setopt(h, CURLOPT_ERRORBUFFER, x->curl_error) ||
        curl_easy_setopt(h, CURLOPT_WRITEFUNCTION, take_answer) ||
        curl_easy_setopt(h, CURLOPT_WRITEDATA, x) ||
        curl_easy_setopt(h, CURLOPT_PRIVATE, x))
        return false;
    if (!c->method || strcmp(c->method, "POST") != 0)
        return true;
    return !curl_easy_setopt(h, CURLOPT_HTTPHEADER, x->headers) &&
           !curl_easy_setopt(h, CURLOPT_POSTFIELDS, x->body);
}

static bool
exchange_init(struct exchange *x, const struct ctl_call *c)
{
    x->max_bytes = c->max_bytes ? c->max_bytes : CTL_REPLY_MAX;
    x->curl = curl_easy_init();
    x->headers = curl_slist_append(NULL, "Content-Type: application/json");
    x->body = c->body ? json_dumps(c->body, JSON_COMPACT) : strdup("");
    x->answer = open_memstream(&x->text, &x->len);
    return x->curl && x->headers && x->body && x->answer && set_options(x, c);
}

static void
explain_failure(struct ctl_call *c, const struct exchange *x, CURLcode code)
{
    long os_error = 0;

    curl_easy_getinfo(x->curl, CURLINFO_OS_ERRNO, &os_error);
    if (code == CURLE_OPERATION_TIMEDOUT)
        snprintf(c->error, sizeof c->error, "no answer within %.3g s",
                 (double)timeout_ms(c) / 1000);
    else if (code == CURLE_WRITE_ERROR)
        snprintf(c->error, sizeof c->error, "the response exceeds %.3g MiB",
                 (double)x->max_bytes / (1 << 20));
    else if (!c->address && code == CURLE_COULDNT_CONNECT &&
             os_error == ECONNREFUSED)
        snprintf(c->error, sizeof c->error,
                 "connection refused: the process has exited");
    else if (code == CURLE_COULDNT_CONNECT && os_error != 0)
        snprintf(c->error, sizeof c->error, "cannot connect: %s",
                 strerror((int)os_error));
    else
        snprintf(c->error, sizeof c->error, "no answer: %s",
                 x->curl_error[0] ? x->curl_error : curl_easy_strerror(code));
}

/* Reckoned from what separates them, within texts too. */
static bool
has_too_many_values(const struct exchange *x)
{
    const char *text = x->text;
    size_t n = 0, most = x->max_bytes / BYTES_PER_VALUE;

    if (x->len * OBJECT_VALUES <= most)
        return false;
    for (size_t i = 0; i < x->len; i++) {
        if (text[i] == '{')
            n += OBJECT_VALUES;
        else if (text[i] == ',' || text[i] == '[')
            n++;
    }
    return n > most;
}

static void
read_answer(struct ctl_call *c, struct exchange *x)
{
    const char *error;
    long status = 0;

    curl_easy_getinfo(x->curl, CURLINFO_RESPONSE_CODE, &status);
    c->status = (unsigned)status;
    fflush(x->answer);
    c->error[0] = '\0';
    if (!has_too_many_values(x)) {
        if (status == 200 && c->defer && c->defer(c, x->text, x->len))
            return;
        c->reply = json_loadb(x->text, x->len, 0, NULL);
    }
    if (!json_is_object(c->reply)) {
        json_decref(c->reply);
        c->reply = NULL;
        c->status = 0;
        snprintf(c->error, sizeof c->error, CTL_INVALID);
        return;
    }
    if (status == 200 && c->parsed)
        c->parsed(c, x->len);
    if (status == 200)
        return;
    error = json_string_value(json_object_get(c->reply, "error"));
    if (error)
        snprintf(c->error, sizeof c->error, "%s", error);
    else
        snprintf(c->error, sizeof c->error, "HTTP status %ld", status);
}

/* ---- all at once --------------------------------------------------------- */

static void
run_all(CURLM *multi)
{
    int running = 1;

    while (running > 0) {
        if (curl_multi_perform(multi, &running) != CURLM_OK)
            return;
        if (running > 0 &&
            curl_multi_poll(multi, NULL, 0, 1000, NULL) != CURLM_OK)
            return;
    }
}

static void
collect(CURLM *multi, struct ctl_call *calls, struct exchange *exchanges)
{
    CURLMsg *msg;
    int left;

    while ((msg = curl_multi_info_read(multi, &left))) {
        struct exchange *x = NULL;

        if (msg->msg != CURLMSG_DONE)
            continue;
        curl_easy_getinfo(msg->easy_handle, CURLINFO_PRIVATE, (char **)&x);
        if (msg->data.result == CURLE_OK)
            read_answer(&calls[x - exchanges], x);
        else
            explain_failure(&calls[x - exchanges], x, msg->data.result);
    }
}

int
ctl_ask(struct ctl_call *calls, size_t n)
{
    struct exchange *x = calloc(n ? n : 1, sizeof *x);
    CURLM *multi = curl_multi_init();
    int err = -ENOMEM;

    for (size_t i = 0; x && i < n; i++)
        x[i].socket = -1;
    if (!x || !multi)
        goto out;
    for (size_t i = 0; i < n; i++) {
        calls[i].status = 0;
        calls[i].reply = NULL;
        if (calls[i].address)
            ctl_origin(calls[i].config, calls[i].address, calls[i].origin);
        snprintf(calls[i].error, sizeof calls[i].error, "no answer");
        if (!exchange_init(&x[i], &calls[i]) ||
            curl_multi_add_handle(multi, x[i].curl) != CURLM_OK)
            goto out;
    }
    run_all(multi);
    collect(multi, calls, x);
    err = 0;

out:
    for (size_t i = 0; x && i < n; i++) {
        if (x[i].curl)
            curl_multi_remove_handle(multi, x[i].curl);
        exchange_fini(&x[i]);
    }
    curl_multi_cleanup(multi);
    free(x);
    return err;
}

void
ctl_call_fini(struct ctl_call *c)
{
    json_decref(c->reply);
    c->reply = NULL;
}

/* ---- finding the processes ----------------------------------------------- */

/* The folder may hold other sockets, nbdkit's for instance: those are not
 * spoken to. */
static int
is_control_socket(const struct dirent *e)
{
    return fnmatch("plugin-*.sock", e->d_name, 0) == 0 ||
           strcmp(e->d_name, "proxy.sock") == 0;
}

int
ctl_find(const char *rundir, char ***paths)
{
    struct dirent **entries;
    int n = scandir(rundir, &entries, is_control_socket, versionsort);
    char **found;

    if (n < 0)
        return -errno;
    found = calloc((size_t)n + 1, sizeof *found);
    for (int i = 0; i < n; i++) {
        if (found &&
            asprintf(&found[i], "%s/%s", rundir, entries[i]->d_name) < 0) {
            for (int j = 0; j < i; j++)
                free(found[j]);
            free(found);
            found = NULL;
        }
        free(entries[i]);
    }
    free(entries);
    if (!found)
        return -ENOMEM;
    *paths = found;
    return n;
}
