/* SPDX-License-Identifier: BSD-3-Clause */
/* Asks other hosts' proxies, over mutual TLS, which writes they hold.
 *
 * The query is NBD_OPT_INFO for "LUN?ask=writes" (common/link/export.h), and the
 * answer is the export's description. */
#include "ctl/base/ctl_proxies.h"

#include "common/control/ctl_client.h"
#include "common/link/query.h"
#include "ctl/system/text.h"
#include "health/judge/fields.h"

/* returns: what is wrong with the answer, or NULL */
static const char *
add_writes(json_t *luns, const struct query *q, size_t i)
{
    json_auto_t *one = query_json(q, i);

    if (json_is_null(json_array_get(q->texts, i))) {
        json_array_append_new(
            luns, text_need(json_pack("{s:s, s:b}", "lun", q->names[i].lun,
                                      "refused", 1)));
        return NULL;
    }
    if (json_array_extend(luns, json_object_get(one, "luns")) < 0)
        return CTL_PROXIES_INVALID;
    if (!field_is(one, "host", q->host->name))
        return "another host's proxy answers there";
    return NULL;
}

static void
take_answer(struct ctl_proxy *p, struct query *q)
{
    json_auto_t *luns = json_array();
    const char *wrong = q->texts ? NULL : q->error;

    for (size_t i = 0; !wrong && i < q->nnames; i++)
        wrong = add_writes(luns, q, i);
    field_print(p->error, sizeof p->error, "%s", wrong ? wrong : "");
    p->failed_ms = wrong ? q->failed_ms : 0;
    p->failure = q->texts ? QUERY_FAILED : q->failure;
    if (!wrong)
        p->answer = json_pack("{s:O}", "luns", luns);
    json_decref(q->texts);
}

void
ctl_proxies_ask(const struct config *c, const char *const *luns, size_t nluns,
                struct ctl_proxy *proxies, size_t n)
{
    FREED struct export_name *names = text_array(nluns, sizeof *names);
    FREED struct query *queries = text_array(n, sizeof *queries);

    for (size_t i = 0; i < nluns; i++) {
        snprintf(names[i].lun, sizeof names[i].lun, "%s", luns[i]);
        names[i].ask = EXPORT_ASK_WRITES;
    }
    for (size_t i = 0; i < n; i++)
        queries[i] = (struct query){.host = proxies[i].host,
                                    .names = names,
                                    .nnames = nluns,
                                    .timeout_ms = proxies[i].timeout_ms};
    query_ask(c, queries, n);
    for (size_t i = 0; i < n; i++)
        take_answer(&proxies[i], &queries[i]);
}

json_t *
ctl_proxies_post(const struct config *c, const char *path, json_t *body)
{
    TEXT *socket = text_format("%s/proxy.sock", c->rundir);
    struct ctl_call call = {
        .socket_path = socket, .method = "POST", .path = path, .body = body};
    json_t *reply;

    if (ctl_ask(&call, 1) < 0)
        text_need(NULL);
    reply = call.status == 200 ? json_incref(call.reply) : NULL;
    ctl_call_fini(&call);
    json_decref(body);
    return reply;
}

json_t *
ctl_proxies_ask_own(const struct config *c, const struct export_name *name)
{
    char text[EXPORT_NAME_MAX + 1];

    if (export_name_format(name, text) < 0)
        return NULL;
    return ctl_proxies_post(c, "/ask", json_pack("{s:s}", "export", text));
}
