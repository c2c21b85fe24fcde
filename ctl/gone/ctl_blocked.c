/* SPDX-License-Identifier: BSD-3-Clause */
/* A start that stays blocked.  An override is the empty file
 * RUNDIR/LUN@PEER.forced, and counts from its time of modification. */
#include "ctl/gone/ctl_blocked.h"

#include <errno.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "common/file/shared.h"
#include "ctl/base/ctl_proxies.h"
#include "ctl/system/text.h"
#include "health/judge/fields.h"

#define FORCED_S 600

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
    return text_format("%s/%s@%s.forced", c->rundir, field_text(line, "lun"),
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

int
ctl_blocked_force(const struct ctl *c, json_t *lines)
{
    JSON_EACH(line, lines) {
        TEXT *path = path_of(c->config, line);

        if (field_true(line, "clear"))
            continue;
        if (mknod(path, S_IFREG | 0644, 0) < 0 && errno != EEXIST)
            return ctl_fail(c, "cannot create %s: %s", path, strerror(errno));
        lift(line);
    }
    return 0;
}

void
ctl_blocked_lift(const struct config *c, json_t *lines)
{
    JSON_EACH(line, lines) {
        TEXT *path = path_of(c, line);
        struct stat st;

        if (lstat(path, &st) < 0)
            continue;
        if (field_true(line, "clear") || !shared_is_trusted(&st) ||
            llabs(time(NULL) - st.st_mtime) > FORCED_S)
            unlink(path);
        else
            lift(line);
    }
}
