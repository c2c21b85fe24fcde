/* SPDX-License-Identifier: BSD-3-Clause */
/* Fuzz target for what an array returns: sense data, names and reservation
 * replies.  The first byte of an input chooses the parser. */
#include <string.h>

#include "lun/disk/identity.h"
#include "lun/disk/kept.h"
#include "lun/disk/pr_wire.h"
#include "lun/disk/sense.h"
#include "tests/fuzz/fuzz.h"

static void
sense(const uint8_t *data, size_t len)
{
    struct sense_verdict v = sense_judge_data(data, len);

    must(v.text && v.error <= 0);
    must(v.action != SENSE_DONE || v.error == 0);
    must(v.action != SENSE_FAIL || v.error < 0);
}

static void
must_be_printable(const char *text, size_t room)
{
    must(strnlen(text, room) < room);
    for (; *text; text++)
        must(*text >= ' ' && *text < 0x7f);
}

static void
names(const uint8_t *data, size_t len)
{
    struct lun_array a = kept_names(data, len);
    char id[LUN_ID_MAX];

    must_be_printable(a.vendor, sizeof a.vendor);
    must_be_printable(a.product, sizeof a.product);
    must_be_printable(a.revision, sizeof a.revision);
    if (identity_from_vpd83(data, len, id) == 0) {
        must_be_printable(id, sizeof id);
        must(id[0]);
    }
}

static void
reservations(const uint8_t *data, size_t len)
{
    struct pr_wire_reservation r;
    uint64_t keys[4];
    uint32_t generation;
    int n = pr_wire_keys(data, len, keys, 4, &generation);

    must(n < 0 || (n <= 4 && PR_WIRE_KEYS_LEN((size_t)n) <= len));
    must(pr_wire_reservation(data, len, &r) == 0 || r.type == 0);
    must(!r.usable || r.type != 0);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t len)
{
    if (len-- == 0)
        return 0;
    switch (*data++) {
    case '0':
        sense(data, len);
        break;
    case '1':
        names(data, len);
        break;
    case '2':
        reservations(data, len);
        break;
    default:
        break;
    }
    return 0;
}
