/* SPDX-License-Identifier: BSD-3-Clause */
/* The record is JSON in a slots file (common/file/slots.h) that is replaced as a whole,
 * so the processes of a host share it without a lock. */
#include "lun/paths/recorded.h"

#include <errno.h>
#include <fcntl.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/file/shared.h"
#include "common/iscsi_url.h"
#include "common/log.h"
#include "common/scoped.h"
#include "lun/disk/identity.h"
#include "common/file/slots.h"

static const struct slots_kind kind = {"detour-wwid", 4096};

struct record {
    char id[LUN_ID_MAX]; /* "": there is no record */
    bool same_device;    /* it is about the device that is configured now */
    bool chosen;         /* the administrator set this identity */
};

/* A checksum of the device behind one path.  Portals are left out, because
 * adding or moving one does not select another LUN.  false: no such path. */
static bool
device_sum(const char *device, size_t path, uint32_t *sum)
{
    struct iscsi_url_parts url;
    char text[ISCSI_URL_NAME_MAX + 8];

    if (iscsi_url_parse(device, &url, text, sizeof text) < 0) {
        *sum = slots_sum(device);
        return path == 0;
    }
    if (path >= url.nportals)
        return false;
    snprintf(text, sizeof text, "%s/%u", url.targets[path], url.luns[path]);
    *sum = slots_sum(text);
    return true;
}

static bool
has_device(const char *device, json_int_t wanted)
{
    uint32_t sum = 0;

    for (size_t i = 0; device_sum(device, i, &sum); i++)
        if (sum == wanted)
            return true;
    return false;
}

/* "host2.vdb" is a kernel name, which may change at the next boot. */
static bool
is_stable(const char *id)
{
    return id[0] && strncmp(id, "host", 4) != 0;
}

static void
record_path(const struct recorded *r, char path[PATH_MAX])
{
    snprintf(path, PATH_MAX, "%s/%s@wwid", r->cfg->statedir, r->lun->name);
}

/* Returns 0, also when there is no record, or -errno. */
static int
load(const struct recorded *r, struct record *rec)
{
    char path[PATH_MAX], *text;
    const char *id;
    json_int_t device;
    json_auto_t *o = NULL;
    int chosen;

    *rec = (struct record){.id = ""};
    record_path(r, path);
    text = slots_read(path, &kind);
    if (!text)
        return errno == ENOENT ? 0 : -errno;
    o = json_loads(text, 0, NULL);
    free(text);
    if (!o || json_unpack(o, "{ss sI sb}", "id", &id, "device", &device,
                          "chosen", &chosen) != 0)
        return -EUCLEAN;
    snprintf(rec->id, sizeof rec->id, "%s", id);
    rec->same_device = has_device(r->lun->device, device);
    rec->chosen = chosen;
    return 0;
}

static int
store(const struct recorded *r, const char *id, bool chosen)
{
    char path[PATH_MAX], *text;
    uint32_t device = 0;
    SCOPED_FD fd = -1;
    json_auto_t *o = NULL;
    int e;

    record_path(r, path);
    device_sum(r->lun->device, 0, &device);
    o = json_pack("{ss sI sb}", "id", id, "device", (json_int_t)device,
                  "chosen", chosen);
    text = o ? json_dumps(o, JSON_COMPACT) : NULL;
    e = text ? slots_make(path, r->cfg->statedir, &kind, text, true) : -ENOMEM;
    if (e == 0 && (fd = shared_open(path, O_RDONLY, 0)) >= 0)
        (void)fchmod(fd, 0644); /* a plugin may run as another user */
    free(text);
    return e;
}

static bool
client_decides(const struct recorded_client *c, const struct record *rec)
{
    if (!c || !c->id[0])
        return false;
    if (c->in_flight)
        return true;
    if (!is_stable(c->id))
        return false;
    return rec->id[0] ? rec->same_device && !rec->chosen && !c->device_changed
                      : !c->device_changed;
}

void
recorded_init(struct recorded *r, const struct config *cfg,
              const struct config_lun *lun,
              const struct recorded_client *client)
{
    struct record rec;
    int e;

    *r = (struct recorded){.cfg = cfg, .lun = lun, .done = !cfg->statedir};
    if (lun->wwid) {
        identity_from_typed(lun->wwid, r->id);
        return;
    }
    if (r->done)
        return;
    e = load(r, &rec);
    if (e < 0)
        log_warning("lun %s: cannot read the recorded WWID in %s/%s@wwid: %s; "
                    "it will be recorded again",
                    lun->name, cfg->statedir, lun->name, strerror(-e));
    if (client_decides(client, &rec)) {
        snprintf(r->id, sizeof r->id, "%s", client->id);
        snprintf(r->source, sizeof r->source, "%s/%s.%s", cfg->statedir,
                 lun->name, client->name);
    } else if (rec.same_device) {
        snprintf(r->id, sizeof r->id, "%s", rec.id);
        record_path(r, r->source);
    }
}

const char *
recorded_expected(const struct recorded *r)
{
    return r->id[0] ? r->id : NULL;
}

void
recorded_update(struct recorded *r, const struct lun_status *st)
{
    struct record rec;
    bool chosen;
    int e;

    /* The paths of iscsi:// are those of the configuration, and never vanish. */
    if (r->cfg->statedir && !iscsi_url_is(r->lun->device))
        path_count_update(&r->paths, r->cfg->statedir, r->lun->name, st);
    if (st->wrong_id && r->source[0] && !r->refusal_logged) {
        r->refusal_logged = true;
        log_error("lun %s: the device is not %s, the WWID recorded in %s, so "
                  "local paths are not used. Check the LUN mapping on the "
                  "array. If the LUN was replaced on purpose, set wwid to the "
                  "new WWID in [lun %s] and restart",
                  r->lun->name, r->id, r->source, r->lun->name);
    }
    if (r->done || !st->known || st->wrong_id || !is_stable(st->id))
        return;
    r->done = true;
    load(r, &rec);
    chosen = r->lun->wwid || (rec.id[0] && !rec.same_device);
    if (rec.same_device &&
        (!chosen || (rec.chosen && strcmp(rec.id, st->id) == 0)))
        return;
    e = store(r, st->id, chosen);
    if (e < 0)
        log_warning("lun %s: cannot record the WWID in %s: %s; set wwid in "
                    "[lun %s] to protect against a wrong LUN mapping",
                    r->lun->name, r->cfg->statedir, strerror(-e), r->lun->name);
    else if (rec.id[0] && strcmp(rec.id, st->id) != 0)
        log_warning("lun %s: the recorded WWID changes from %s to %s, as "
                    "configured",
                    r->lun->name, rec.id, st->id);
}
