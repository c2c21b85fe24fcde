/* SPDX-License-Identifier: BSD-3-Clause */
/* PERSISTENT RESERVE IN and OUT as bytes. */
#include "lun/disk/pr_wire.h"

#include <endian.h>
#include <errno.h>
#include <string.h>

#include "common/bytes.h"

#define RESERVE_IN  0x5E
#define RESERVE_OUT 0x5F
#define APTPL       0x01
/* PRGENERATION, then the length of what follows */
#define HEADER PR_WIRE_KEYS_LEN(0)

void
pr_wire_in(uint8_t cdb[PR_WIRE_CDB_LEN], enum pr_wire_in action, uint16_t max)
{
    const uint8_t bytes[PR_WIRE_CDB_LEN] = {
        RESERVE_IN,
        (uint8_t)action, [7] = (uint8_t)(max >> 8), [8] = (uint8_t)max};

    memcpy(cdb, bytes, sizeof bytes);
}

void
pr_wire_out(uint8_t cdb[PR_WIRE_CDB_LEN], uint8_t list[PR_WIRE_LIST_LEN],
            struct pr_wire_command c)
{
    const uint8_t bytes[PR_WIRE_CDB_LEN] = {
        RESERVE_OUT, (uint8_t)c.action,
        PR_TYPE_REGISTRANTS, [8] = PR_WIRE_LIST_LEN};
    const uint64_t keys[2] = {htobe64(c.key), htobe64(c.other)};
    bool registers = c.action == PR_REGISTER || c.action == PR_REGISTER_IGNORE;

    memcpy(cdb, bytes, sizeof bytes);
    memset(list, 0, PR_WIRE_LIST_LEN);
    memcpy(list, keys, sizeof keys);
    list[20] = registers && c.persists ? APTPL : 0;
}

int
pr_wire_keys(const uint8_t *reply, size_t len, uint64_t *keys, size_t max,
             uint32_t *generation)
{
    uint32_t more;

    if (len < HEADER)
        return -EPROTO;
    more = (uint32_t)bytes_get(reply + 4, 4);
    if (more / 8 > max)
        return -EOVERFLOW;
    /* No key is 0.  A wrong residual count leaves the end of the list so. */
    if (more > len - HEADER ||
        (more >= 8 &&
         bytes_get(reply + PR_WIRE_KEYS_LEN(more / 8 - 1), 8) == 0))
        return -EPROTO;
    *generation = (uint32_t)bytes_get(reply, 4);
    for (size_t i = 0; i < more / 8; i++)
        keys[i] = bytes_get(reply + PR_WIRE_KEYS_LEN(i), 8);
    return (int)(more / 8);
}

int
pr_wire_reservation(const uint8_t *reply, size_t len,
                    struct pr_wire_reservation *r)
{
    *r = (struct pr_wire_reservation){0};
    if (len < HEADER)
        return -EPROTO;
    r->generation = (uint32_t)bytes_get(reply, 4);
    if (bytes_get(reply + 4, 4) < PR_WIRE_RESERVATION_LEN - HEADER)
        return 0;
    if (len < PR_WIRE_RESERVATION_LEN)
        return -EPROTO;
    r->holder = bytes_get(reply + HEADER, 8);
    r->type = reply[21] & 0xFU;
    r->usable =
        r->type == PR_TYPE_REGISTRANTS || r->type == PR_TYPE_ALL_REGISTRANTS;
    return 0;
}
