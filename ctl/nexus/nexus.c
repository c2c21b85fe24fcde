/* SPDX-License-Identifier: BSD-3-Clause */
/* Nexuses of each kind, alike. */
#include "ctl/nexus/nexus_impl.h"

#include <errno.h>
#include <stdio.h>

#include "common/clock.h"
#include "common/iscsi_url.h"

int
nexus_paths(const char *device, char names[NEXUS_MAX][LUN_ID_MAX], int *claim,
            char why[200])
{
    struct iscsi_url_parts url;

    *claim = -1;
    if (!iscsi_url_is(device))
        return nexus_disk_paths(device, names, claim, why);
    if (iscsi_url_parse(device, &url, why, 200) < 0)
        return -EINVAL;
    for (size_t i = 0; i < url.nportals; i++)
        snprintf(names[i], LUN_ID_MAX, "%s", url.portals[i]);
    return (int)url.nportals;
}

struct nexus *
nexus_open(const struct lun_options *opt, size_t path, char why[200])
{
    if (DETOUR_ISCSI && iscsi_url_is(opt->device))
        return nexus_iscsi.open(opt, path, why);
    return nexus_disk.open(opt, path, why);
}

void
nexus_close(struct nexus *n)
{
    if (n)
        n->kind->close(n);
}

void
nexus_done(struct nexus_command *c, int error)
{
    c->done = true;
    c->error = error;
}

void
nexus_send(struct nexus *n, struct nexus_command *c)
{
    c->done = false;
    c->error = 0;
    c->status = c->key = 0;
    c->code = 0;
    c->got = 0;
    n->kind->send(n, c);
}

void
nexus_poll(struct nexus *const *all, size_t n, int fd, uint64_t deadline_ms)
{
    struct pollfd fds[NEXUS_POLL + 1];

    if (n > NEXUS_POLL)
        n = NEXUS_POLL;
    for (size_t i = 0; i < n; i++)
        fds[i] = all[i]->kind->wants(all[i]);
    fds[n] = (struct pollfd){.fd = fd, .events = POLLIN};
    if (poll(fds, n + 1, clock_left_ms(deadline_ms, clock_ms())) <= 0)
        return;
    for (size_t i = 0; i < n; i++)
        if (fds[i].revents)
            all[i]->kind->serve(all[i], fds[i].revents);
}
