/* SPDX-License-Identifier: BSD-3-Clause */
/* The checks of vhost-user disks. */
#include "health/judge/judge_vhost.h"

#include <stdlib.h>

#include "health/judge/fields.h"

#define TEXT_MAX 400

#define CORRECT_FILES                                                          \
    "Correct the files in /etc/detour/vhost, and restart their units."

struct disk {
    const struct picture_source *source; /* its plugin, or its host */
    const json_t *vhost;
    const char *name, *lun, *range; /* the name is that of its socket */
    double offset, size, partition, vm_pid;
};

static bool
read_disk(struct disk *d, const struct picture_source *source,
          const json_t *plugin)
{
    const json_t *v = json_object_get(plugin, "vhost");

    if (!json_is_object(v))
        return false;
    *d = (struct disk){
        .source = source,
        .vhost = v,
        .name = basename(field_text(v, "path")),
        .lun = field_text(plugin, "lun"),
        .range = field_text(v, "range"),
        .offset = field_number(v, "offset", 0),
        .size = field_number(v, "size", 0),
        .partition = field_number(v, "partition", 0),
        .vm_pid = field_number(v, "vm_pid", 0),
    };
    return true;
}

json_t *
judge_vhost_summary(const json_t *vhost)
{
    static const char *const keys[] = {"path", "range",     "offset",
                                       "size", "partition", "vm_pid"};
    json_t *summary = vhost ? json_object() : NULL;

    for (size_t i = 0; summary && i < sizeof keys / sizeof *keys; i++)
        if (field_has(vhost, keys[i]))
            json_object_set(summary, keys[i], json_object_get(vhost, keys[i]));
    return summary;
}

/* ---- comparisons --------------------------------------------------------- */

/* A disk without a VM reports where its partition was at the last look-up.  So
 * two partitions count only while both are in use. */
static bool
overlaps(const struct disk *a, const struct disk *b)
{
    if (a->partition > 0 && b->partition > 0 && a->partition != b->partition &&
        !(a->vm_pid > 0 && b->vm_pid > 0))
        return false;
    return a->size > 0 && b->size > 0 && a->offset < b->offset + b->size &&
           b->offset < a->offset + a->size && strcmp(a->lun, b->lun) == 0 &&
           strcmp(a->name, b->name) != 0;
}

/* For the same reason, ranges that are configured alike never differ. */
static bool
differs(const struct disk *a, const struct disk *b)
{
    if (strcmp(a->name, b->name) != 0)
        return false;
    return strcmp(a->lun, b->lun) != 0 ||
           (a->size > 0 && b->size > 0 &&
            (a->offset != b->offset || a->size != b->size) &&
            (!*a->range || strcmp(a->range, b->range) != 0));
}

static bool
shares_serial(const struct disk *a, const struct disk *b)
{
    return a != b && a->vm_pid > 0 && a->vm_pid == b->vm_pid &&
           field_has(a->vhost, "serial") &&
           field_is(b->vhost, "serial", field_text(a->vhost, "serial"));
}

struct disks {
    struct disk *all;
    size_t n;
};

static const struct disk *
find(const struct disks *among, const struct disk *d,
     bool (*is)(const struct disk *, const struct disk *))
{
    for (size_t i = 0; i < among->n; i++)
        if (is(d, &among->all[i]))
            return &among->all[i];
    return NULL;
}

/* ---- checks -------------------------------------------------------------- */

static void
report(struct bench *b, const struct disk *d, struct check c)
{
    char text[TEXT_MAX];

    field_print(text, sizeof text, "%s %s", d->name, c.reason);
    c.lun = d->lun;
    c.reason = text;
    b->source = d->source->name;
    b->heard_ms = d->source->answered_ms;
    bench_add(b, &c);
}

static void
check_running(struct bench *b, const struct disk *d)
{
    struct check c = {.aspect = "vhost", .level = LEVEL_FAIL};
    char text[TEXT_MAX];

    if (field_number(d->vhost, "broken_queues", 0) > 0) {
        c.reason = "has a broken queue, whose requests hang";
        c.advice = "Restart the VM. The plugin's log has the cause.";
    } else if (field_number(d->vhost, "waiting_for_space", 0) > 0) {
        c.reason = "has writes that wait because the LUN is full";
        c.advice = "Add space to the array's pool. The writes then complete.";
    } else if (field_has(d->vhost, "range_error") && d->vm_pid <= 0) {
        field_print(text, sizeof text, "refuses its VM: %s",
                    field_text(d->vhost, "range_error"));
        c.reason = text;
        c.advice = "Check the partition table and the disk's file. If both are "
                   "right, stop and start the VM.";
    } else if (field_true(d->vhost, "stalled")) {
        c.reason = "is stalled: its VM has not reconnected, or does not start "
                   "the disk";
        c.advice = "Run virsh suspend and virsh resume. If that does not help, "
                   "restart the VM.";
    }
    if (c.reason)
        report(b, d, c);
}

static void
check_setup(struct bench *b, const struct disk *d, const struct disks *ours)
{
    struct check c = {.aspect = "vhost_setup", .level = LEVEL_WARN};
    const struct disk *other;
    char text[TEXT_MAX], advice[200];

    c.reason = text;
    if ((other = find(ours, d, overlaps))) {
        field_print(text, sizeof text, "overlaps %s", other->name);
        c.advice = CORRECT_FILES;
    } else if (d->vm_pid > 0 && field_has(d->vhost, "range_error")) {
        field_print(text, sizeof text, "stays on its old blocks: %s",
                    field_text(d->vhost, "range_error"));
        c.advice = "Do not migrate the VM. Stop it, or undo the change and "
                   "restart the disk's unit.";
    } else if (d->vm_pid > 0 &&
               json_is_false(json_object_get(d->vhost, "keeper"))) {
        c.reason = "has no keeper, so a plugin restart during a migration can "
                   "lose data";
        field_print(advice, sizeof advice,
                    "Start it: systemctl start detour-keeper@%s",
                    field_text(d->source->answer, "client"));
        c.advice = advice;
        c.later = true;
    } else if ((other = find(ours, d, shares_serial))) {
        field_print(text, sizeof text, "has the same serial number as %s",
                    other->name);
        c.advice = "Set vhost-serial for one of them.";
        c.later = true;
    }
    if (c.advice)
        report(b, d, c);
}

static void
check_hosts(struct bench *b, const struct disk *d, const struct disks *ours,
            const struct disks *theirs)
{
    const struct disk *other;
    char text[TEXT_MAX];

    if ((other = find(theirs, d, differs)))
        field_print(
            text, sizeof text,
            "has %.0f bytes at %.0f here, but %.0f bytes at %.0f of %s on %s",
            d->size, d->offset, other->size, other->offset, other->lun,
            other->source->name);
    else if (!find(ours, d, overlaps) && (other = find(theirs, d, overlaps)))
        field_print(text, sizeof text, "overlaps %s on %s", other->name,
                    other->source->name);
    else
        return;
    report(b, d,
           (struct check){.aspect = JUDGE_VHOST_HOSTS,
                          .level = LEVEL_WARN,
                          .reason = text,
                          .advice =
                              "Do not start or migrate the VM. " CORRECT_FILES,
                          .later = true});
}

static void
add_host(struct disks *to, const struct picture_source *host)
{
    JSON_EACH(process, json_object_get(host->answer, "processes"))
        if (field_true(process, "answers"))
            to->n += read_disk(&to->all[to->n], host,
                               json_object_get(process, "answer"));
}

bool
judge_vhost_needs_hosts(const struct picture *p)
{
    struct disk d;

    for (size_t i = 0; i < p->nprocesses; i++)
        if (read_disk(&d, &p->processes[i], p->processes[i].answer))
            return true;
    return false;
}

void
judge_vhost(struct bench *b)
{
    const struct picture *p = b->p;
    struct disks ours = {0}, theirs = {0};
    size_t room = p->nprocesses + 1;

    for (size_t i = 0; i < p->nhosts; i++)
        room +=
            json_array_size(json_object_get(p->hosts[i].answer, "processes"));
    ours.all = reallocarray(NULL, room, sizeof *ours.all);
    if (!ours.all) {
        field_append(&b->checks, NULL);
        return;
    }
    for (size_t i = 0; i < p->nprocesses; i++)
        if (!picture_silent(&p->processes[i], PICTURE_SILENT_MS, b->now->ms))
            ours.n += read_disk(&ours.all[ours.n], &p->processes[i],
                                p->processes[i].answer);
    theirs.all = ours.all + ours.n;
    for (size_t i = 0; ours.n > 0 && i < p->nhosts; i++)
        if (!picture_silent(&p->hosts[i], PICTURE_HOST_SILENT_MS, b->now->ms))
            add_host(&theirs, &p->hosts[i]);
    for (size_t i = 0; i < ours.n; i++) {
        check_running(b, &ours.all[i]);
        check_setup(b, &ours.all[i], &ours);
        check_hosts(b, &ours.all[i], &ours, &theirs);
    }
    free(ours.all);
}
