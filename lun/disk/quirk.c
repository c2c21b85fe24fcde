/* SPDX-License-Identifier: BSD-3-Clause */
/* What targets are known to do otherwise than the standard says. */
#include "lun/disk/quirk.h"

#include <stdlib.h>
#include <string.h>

#include "common/rules.h"
#include "lun/disk/kept.h"

#define VENDOR_AT 8

/* name is that of the vendor, or with the product's behind it. */
static bool
is_named(const uint8_t *inquiry, size_t len, const char *name)
{
    return len >= VENDOR_AT + strlen(name) &&
           memcmp(inquiry + VENDOR_AT, name, strlen(name)) == 0;
}

bool
quirk_is_lio(const char *vendor, const char *id)
{
    static const char lio[] = "naa.6001405";

    return strncmp(id, lio, sizeof lio - 1) == 0 ||
           strcmp(vendor, "LIO-ORG") == 0;
}

static bool
is_known_partial(const struct lun_array *a, const char *id)
{
    return quirk_is_lio(a->vendor, id) || (strcmp(a->vendor, "SUN") == 0 &&
                                           strcmp(a->product, "COMSTAR") == 0);
}

bool
quirk_cheap_abort(const struct lun_array *names, const char *id,
                  const char *statedir)
{
    struct kept_proof proof = kept_read(statedir, names);

    return proof.aborts_answered && !proof.partial_abort &&
           !is_known_partial(names, id);
}

bool
quirk_fence_stalls_all(const struct lun_array *names, const char *id,
                       const char *statedir)
{
    struct kept_proof proof = kept_read(statedir, names);

    return proof.state != KEPT_NEVER && !proof.drops_nothing &&
           (proof.partial_abort || proof.plain_preempt ||
            is_known_partial(names, id));
}

bool
quirk_partial_abort(const uint8_t *inquiry, size_t len, const char *id,
                    const char *statedir)
{
    struct lun_array a = kept_names(inquiry, len);

    return is_known_partial(&a, id) || is_named(inquiry, len, "LIO-ORG ") ||
           (statedir && kept_read(statedir, &a).partial_abort);
}

bool
quirk_is_linux_nvme(const struct lun_array *names)
{
    return strcmp(names->vendor, "NVMe") == 0 &&
           strcmp(names->product, "Linux") == 0;
}

bool
quirk_is_scst(const char *vendor)
{
    return strcmp(vendor, "SCST_FIO") == 0 || strcmp(vendor, "SCST_BIO") == 0;
}

enum quirk_aborts
quirk_aborts(const struct lun_array *names, const struct kept_proof *proof)
{
    if (proof->drops_nothing)
        return QUIRK_ABORTS_ANSWERED;
    if (proof->aborts_silent || quirk_is_scst(names->vendor))
        return QUIRK_ABORTS_DROPPED;
    return quirk_is_tgt(names) ? QUIRK_ABORTS_ANSWERED : QUIRK_ABORTS_UNKNOWN;
}

bool
quirk_is_spdk(const struct lun_array *names)
{
    return strcmp(names->vendor, "NVMe") == 0 &&
           strncmp(names->product, "SPDK", 4) == 0;
}

bool
quirk_flush_is_partial(const struct lun_array *names)
{
    return strcmp(names->vendor, "NVMe") == 0 && !quirk_is_linux_nvme(names) &&
           !quirk_is_spdk(names);
}

bool
quirk_nvme_no_abort(const struct lun_array *names)
{
    char *dot;
    unsigned long major = strtoul(names->revision, &dot, 10);
    unsigned long minor = *dot == '.' ? strtoul(dot + 1, NULL, 10) : 0;

    return quirk_is_linux_nvme(names) &&
           (major < 7 || (major == 7 && minor < 3));
}

bool
quirk_is_tgt(const struct lun_array *names)
{
    return strcmp(names->vendor, "IET") == 0 &&
           strcmp(names->product, "VIRTUAL-DISK") == 0;
}

bool
quirk_keeps_sessions(const struct lun_array *names)
{
    return quirk_is_tgt(names) && rule_kept(RULE_TGT_LOGIN);
}

bool
quirk_plain_only(const uint8_t *inquiry, size_t len)
{
    struct lun_array a = kept_names(inquiry, len);

    return quirk_is_tgt(&a);
}
