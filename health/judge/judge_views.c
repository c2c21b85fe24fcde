/* SPDX-License-Identifier: BSD-3-Clause */
/* Compares what the hosts' kernels believe about a LUN. */
#include "health/judge/judge_views.h"

#include "health/judge/fields.h"
#include "health/judge/names.h"

/* Linux shows no cache on a write-protected disk: sd_read_cache_type(). */
static bool
lacks_cache(const json_t *view, const json_t *other)
{
    bool unaware = field_is(view, "cache", "none") ||
                   field_is(view, "flush", "direct") ||
                   field_is(view, "flush", "never");

    return unaware && field_is(view, "access", "writable") &&
           field_is(other, "cache", "volatile");
}

static bool
lacks_writes(const json_t *view, const json_t *other)
{
    return field_is(view, "access", "protected") &&
           field_is(other, "access", "writable");
}

static bool
lacks_size(const json_t *view, const json_t *other)
{
    return field_number(view, "size", 0) < field_number(other, "size", 0);
}

static bool
is_oversized(const json_t *view, const json_t *other)
{
    (void)other;
    return field_true(view, "oversized");
}

/* The names of the hosts stand between before and after. */
static const struct property {
    const char *name;
    bool (*lags)(const json_t *view, const json_t *other);
    const char *before, *after, *advice;
} properties[] = {
    {"write_cache", lacks_cache, "write_cache is \"write through\" on ",
     ", but another host or disk reports a volatile cache",
     "Rescan it on all hosts: detourctl grow LUN. Then, on each host with "
     "dm-multipath: dmsetup table MAP | dmsetup reload MAP && dmsetup resume "
     "MAP"},
    {"read_only", lacks_writes, "the LUN is write-protected on ",
     ", but writable on other hosts",
     "Rescan it on all hosts: detourctl grow LUN. If a host must not write, "
     "set readonly = yes there."},
    {"size", lacks_size, "the LUN is smaller on ", " than on other hosts",
     "Rescan it on all hosts: detourctl grow LUN"},
    {"max_sectors_kb", is_oversized, "the multipath device on ",
     " has a higher max_sectors_kb, discard_max_bytes or "
     "write_zeroes_max_bytes than its disks, so large requests can fail paths",
     "There, compare these files in /sys/block/*/queue. Write the disks' "
     "value to the multipath device. For the third, reload that device: "
     "dmsetup table MAP | dmsetup reload MAP && dmsetup resume MAP"},
};

static void
compare(struct bench *b, const char *lun, const struct property *p,
        const json_t *own, const json_t *peers)
{
    const struct config_host *self = b->p->config->self;
    json_auto_t *hosts = json_array();
    bool own_lags = p->lags(own, own);
    char names[NAMES_TEXT_MAX], reason[NAMES_TEXT_MAX + 200], advice[400];

    JSON_EACH(peer, peers) {
        const json_t *view = json_object_get(peer, "view");

        if (!json_is_object(view) || field_is(peer, "same_lun", "another"))
            continue;
        own_lags |= p->lags(own, view);
        if (p->lags(view, own))
            names_add(hosts, field_text(peer, "host"));
    }
    if (own_lags)
        names_add(hosts, self ? self->name : "this host");
    if (json_array_size(hosts) == 0)
        return;
    field_print(reason, sizeof reason, "%s%s%s", p->before,
                names_print(hosts, names), p->after);
    names_mask(p->advice, "LUN", lun, advice, sizeof advice);
    bench_add(b, &(struct check){.lun = lun,
                                 .aspect = "view",
                                 .level = LEVEL_WARN,
                                 .value = json_string(p->name),
                                 .reason = reason,
                                 .advice = advice,
                                 .later = true});
}

void
judge_views(struct bench *b, const char *lun, const json_t *status,
            const json_t *peers)
{
    const json_t *own = json_object_get(status, "view");

    if (!json_is_object(own))
        return;
    for (size_t i = 0; i < sizeof properties / sizeof *properties; i++)
        compare(b, lun, &properties[i], own, peers);
}
