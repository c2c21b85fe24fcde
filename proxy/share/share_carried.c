/* SPDX-License-Identifier: BSD-3-Clause */
/* Remembers which peers carried this host's writes before its boot, for detourctl gone.
 *
 * The plugins' state files name them.  A plugin fences those peers when it starts,
 * but its VMs may start elsewhere first.  The same goes for a plugin that has stopped. */
#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/file/shared.h"
#include "common/file/state.h"
#include "proxy/share/share_impl.h"

/* A client that has outlived such a write by this long has dealt with it. */
#define OUTLIVED_MS 300000

static uint64_t
peers_in_file(const struct share *s, const char *name)
{
    char path[PATH_MAX];
    struct state state;
    uint64_t set = 0;

    snprintf(path, sizeof path, "%s/%s", s->hosts->statedir, name);
    SCOPED_FD fd = shared_open(path, O_RDONLY, 0);
    if (fd < 0 || state_peek(fd, &state) < 0)
        return 0;
    for (size_t i = 0; i < s->config->nhosts; i++)
        for (size_t k = 0; k < state.npeers; k++)
            if (s->config->hosts[i] != s->hosts->self &&
                strcmp(state.peers[k], s->config->hosts[i]->name) == 0)
                set |= UINT64_C(1) << i;
    return set;
}

/* LUN and client names may contain dots; an ambiguous name counts. */
static uint64_t
peers_in_state_files(const struct share *s)
{
    size_t len = strlen(s->config->name);
    DIR *dir = opendir(s->hosts->statedir);
    uint64_t set = 0;

    if (!dir)
        return 0;
    for (const struct dirent *e; (e = readdir(dir));)
        if (strncmp(e->d_name, s->config->name, len) == 0 &&
            e->d_name[len] == '.')
            set |= peers_in_file(s, e->d_name);
    closedir(dir);
    return set;
}

/* This file says that no peer is left from before the boot. */
static void
booted_path(const struct share *s, char path[PATH_MAX])
{
    snprintf(path, PATH_MAX, "%s/proxy-%s.booted", s->hosts->rundir,
             s->config->name);
}

/* A failure is safe.  Without the file, the next proxy takes the peers that serve
 * this host then for carriers from before the boot.  detourctl gone may then wait
 * for such a peer, or have it fenced, without need. */
static void
mark_booted(const struct share *s)
{
    char path[PATH_MAX];

    booted_path(s, path);
    (void)mknod(path, S_IFREG | 0600, 0);
}

void
share_carried_follow_locked(struct share *s)
{
    uint64_t named;

    if (!s->carried.unfenced)
        return;
    pthread_mutex_unlock(&s->lock);
    named = peers_in_state_files(s);
    pthread_mutex_lock(&s->lock);
    s->carried.unfenced &= named;
    if (!s->carried.unfenced)
        mark_booted(s);
}

void
share_carried_add_locked(struct share *s)
{
    char path[PATH_MAX];
    uint64_t named;

    pthread_mutex_unlock(&s->lock);
    named = peers_in_state_files(s);
    pthread_mutex_lock(&s->lock);
    s->carried.unfenced |= named;
    s->carried.carriers |= named;
    booted_path(s, path);
    if (named)
        unlink(path);
}

/* returns: NULL if there are none */
static json_t *
report_carriers_locked(const struct share *s)
{
    uint64_t age_ms = clock_ms() - s->carried.began_ms;
    uint64_t set =
        age_ms < OUTLIVED_MS ? s->carried.carriers : s->carried.unfenced;
    json_t *hosts = set ? json_object() : NULL;

    if (!hosts)
        return NULL;
    for (size_t i = 0; i < s->config->nhosts; i++)
        if (set >> i & 1)
            json_object_set_new(hosts, s->config->hosts[i]->name,
                                json_boolean(s->carried.unfenced >> i & 1));
    return json_pack("{s:o, s:f}", "unfenced", hosts, "age_s",
                     (double)age_ms / 1000);
}

bool
share_carried_init(struct share *s)
{
    char path[PATH_MAX];
    bool is_first;

    s->carried.began_ms = clock_ms();
    booted_path(s, path);
    is_first = access(path, F_OK) < 0;
    if (is_first)
        s->carried.carriers = s->carried.unfenced = peers_in_state_files(s);
    if (!s->carried.carriers)
        mark_booted(s);
    return is_first;
}

json_t *
share_carried_report(struct share *s)
{
    SCOPED_LOCK(&s->lock);
    return json_pack("{s:o*}", "carriers", report_carriers_locked(s));
}
