/* SPDX-License-Identifier: BSD-3-Clause */
/* A start that stays blocked.  The file of an override holds
 * {"contact": enum gone_contact, "began_ms"}.  That of 0.7.0 is empty. */
#include "ctl/gone/ctl_blocked.h"

#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/file/draft.h"
#include "common/file/forced.h"
#include "common/scoped.h"
#include "ctl/base/ctl_proxies.h"
#include "ctl/system/text.h"
#include "health/judge/fields.h"

/* One start can ask several times, and those that wait must have their turn. */
constexpr time_t LAST_START_S = 10;

void
ctl_blocked_report(const struct gone *g, const json_t *lines)
{
    json_t *body = json_object();

    for (size_t i = 0; i < g->config->nluns; i++)
        if (gone_concerns(g, &g->config->luns[i]))
            json_object_set_new(body, g->config->luns[i].name, json_string(""));
    JSON_EACH(line, lines)
        if (!field_true(line, "clear"))
            json_object_set_new(body, field_text(line, "lun"),
                                field_value(line, "peer"));
    json_decref(ctl_proxies_post(g->config, "/starts", body));
}

static char *
path_of(const struct config *c, const json_t *line)
{
    return text_format(FORCED_PATH, c->rundir, field_text(line, "lun"),
                       field_text(line, "peer"));
}

static void
lift(json_t *line)
{
    json_auto_t *lifted = json_pack(
        "{s:b, s:b, s:n, s:n, s:s+}", "clear", 1, "stale", 0, "reason",
        "advice", "warning", "only by --force: ", field_text(line, "reason"));

    json_object_update(line, lifted);
}

static size_t
peer_of(const struct config *c, const json_t *line)
{
    return (size_t)(config_host(c, field_text(line, "peer")) - c->hosts);
}

static int
record(const char *path, enum gone_contact contact)
{
    struct draft d;
    int err = draft_begin(&d, path, 0644);

    if (!err && dprintf(d.fd, "{\"contact\": %u, \"began_ms\": %llu}\n",
                        contact, (unsigned long long)clock_real_ms()) < 0)
        err = -errno;
    return draft_end(&d, err, 0);
}

int
ctl_blocked_force(const struct ctl *c, const enum gone_contact *contacts,
                  json_t *lines)
{
    JSON_EACH(line, lines) {
        TEXT *path = path_of(c->config, line);
        int err;

        if (field_true(line, "clear"))
            continue;
        err = record(path, contacts[peer_of(c->config, line)]);
        if (err)
            return ctl_fail(c, "cannot create %s: %s", path, strerror(-err));
        lift(line);
    }
    return 0;
}

/* returns: whether the override stays */
static bool
apply(const struct gone *g, const struct gone_word *words, uint64_t start_ms,
      json_t *line, const char *path)
{
    size_t peer = peer_of(g->config, line);
    SCOPED_FD fd = shared_open_trusted(path);
    struct stat st;

    if (field_true(line, "clear") || !forced_is_valid(path, &st))
        return false;
    if (fd < 0)
        return true;
    json_auto_t *file = json_loadfd(fd, 0, nullptr);
    double now_ms = (double)clock_real_ms();
    double modified_ms = now_ms - (1000 * difftime(time(nullptr), st.st_mtime));
    double began_ms = field_number(file, "began_ms", modified_ms);
    double contact = field_number(file, "contact", GONE_CONTACT_NONE);
    time_t last = time(nullptr) - FORCED_S + LAST_START_S;

    if (contact != gone_contact_of(g, &words[peer]) ||
        gone_fault_s(g, words, peer, field_text(line, "lun")) <
            (now_ms - began_ms) / 1000)
        return contact != GONE_CONTACT_NONE;
    lift(line);
    if (contact == GONE_CONTACT_NONE || (double)start_ms < began_ms ||
        st.st_mtime <= last)
        return true;
    return futimens(fd, (struct timespec[]){{last, 0}, {last, 0}}) == 0;
}

void
ctl_blocked_lift(const struct gone *g, const struct gone_word *words,
                 uint64_t start_ms, json_t *lines)
{
    JSON_EACH(line, lines) {
        TEXT *path = path_of(g->config, line);

        if (access(path, F_OK) == 0 && !apply(g, words, start_ms, line, path))
            unlink(path);
    }
}
