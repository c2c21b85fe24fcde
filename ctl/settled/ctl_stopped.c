/* SPDX-License-Identifier: BSD-3-Clause */
/* Writes that stopped plugins left in flight, from their state files.
 *
 * A plugin that exits removes its socket, so only STATEDIR/LUN.CLIENT
 * (common/file/state.h) still names the hosts that may hold its writes.  The
 * files are read without their lock, which a starting plugin needs. */
#include "ctl/settled/ctl_stopped.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/file/shared.h"
#include "common/scoped.h"
#include "ctl/system/text.h"
#include "health/judge/fields.h"
#include "lun/paths/report.h"
#include "common/file/state.h"

#define REASON_MAX 500

/* LUN and client names may contain dots; an ambiguous name counts. */
static bool
is_selected(const struct ctl *c, const char *name)
{
    TEXT *prefix = text_format("%s.", c->lun ? c->lun : "");
    TEXT *suffix = text_format(".%s", c->client ? c->client : "");

    return name[0] != '.' && strchr(name, '.') &&
           (!c->lun || text_starts(name, prefix)) &&
           (!c->client || text_ends(name, suffix));
}

static bool
has_answered(const struct ctl *c, const char *name)
{
    char file[NAME_MAX + 1];

    for (size_t i = 0; i < c->n; i++) {
        field_print(file, sizeof file, "%s.%s",
                    field_text(c->calls[i].reply, "lun"),
                    field_text(c->calls[i].reply, "client"));
        if (c->calls[i].status == 200 && strcmp(file, name) == 0)
            return true;
    }
    return false;
}

static void
describe(const struct state *state, bool this_boot, char *why)
{
    char hosts[300] = "";

    if (this_boot && state->local)
        field_print(hosts, sizeof hosts, "this host");
    for (size_t i = 0; i < state->npeers; i++) {
        size_t n = strlen(hosts);

        field_print(hosts + n, sizeof hosts - n, "%s%s", n ? ", " : "",
                    state->peers[i]);
    }
    if (hosts[0])
        field_print(why, REASON_MAX,
                    "the plugin is not running, and its writes may still "
                    "arrive through %s; start the plugin, which fences them",
                    hosts);
}

/* Leaves why empty if the file stands for no write. */
static void
examine(const char *path, time_t booted, char *why)
{
    SCOPED_FD fd = shared_open(path, O_RDONLY, 0);
    struct stat st;

    if (fd < 0 || fstat(fd, &st) < 0) {
        if (errno != ENOENT)
            field_print(why, REASON_MAX, "cannot read the state file: %s",
                        strerror(errno));
    } else if (S_ISREG(st.st_mode)) {
        struct state state;
        int e = state_peek(fd, &state);

        if (e == 0)
            describe(&state, st.st_mtime >= booted, why);
        else if (e != -ENOMSG)
            field_print(why, REASON_MAX,
                        "the plugin is not running, and its state file is "
                        "damaged, so its writes are unknown");
    }
}

static void
add_line(json_t *lines, const char *path, const char *why)
{
    json_array_append_new(
        lines,
        text_need(json_pack("{s:o, s:b, s:o}", "process", report_text(path),
                            "settled", 0, "reason", report_text(why))));
}

json_t *
ctl_stopped(const struct ctl *c, const char *statedir, time_t booted)
{
    json_t *lines = json_array();
    char path[PATH_MAX], why[REASON_MAX];
    struct dirent **files = NULL;
    int n = scandir(statedir, &files, NULL, versionsort);

    if (n < 0 && errno != ENOENT) {
        field_print(why, sizeof why, "cannot list the state files: %s",
                    strerror(errno));
        add_line(lines, statedir, why);
    }
    for (int i = 0; i < n; i++) {
        const char *name = files[i]->d_name;

        why[0] = '\0';
        field_print(path, sizeof path, "%s/%s", statedir, name);
        if (is_selected(c, name) && !has_answered(c, name))
            examine(path, booted, why);
        if (why[0])
            add_line(lines, path, why);
        free(files[i]);
    }
    free(files);
    return lines;
}
