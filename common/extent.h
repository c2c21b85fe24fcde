/* SPDX-License-Identifier: BSD-3-Clause */
/* A run of blocks, as a LUN reports it and as NBD block status carries it. */
#ifndef DETOUR_EXTENT_H
#define DETOUR_EXTENT_H

#include <stdbool.h>
#include <stdint.h>

struct lun_extent {
    uint64_t count; /* bytes */
    bool hole;      /* not allocated; always reads as zeroes as well */
};

#endif
