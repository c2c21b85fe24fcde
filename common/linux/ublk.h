/* SPDX-License-Identifier: BSD-3-Clause */
/* The words of the kernel's ublk driver, as far as they are spoken here, and
 * the one that detour-device says to a plugin.
 *
 * The C library's kernel headers may be older than the kernel, and lack some.
 *
 * source: Linux 6.16, include/uapi/linux/ublk_cmd.h; 6.12 knows all but
 *         UBLK_UPDATE_SIZE */
#ifndef DETOUR_COMMON_UBLK_H
#define DETOUR_COMMON_UBLK_H

#include <stdint.h>
#include <sys/ioctl.h>

/* ---- orders about a device, to /dev/ublk-control ------------------------- */

struct ublk_order {
    uint32_t device;
    uint16_t queue; /* all ones: of none */
    uint16_t len;   /* of what is at addr */
    uint64_t addr;
    uint64_t value; /* the server's process, or a size in sectors */
    uint64_t unused;
};

#define UBLK_GET_INFO       _IOR('u', 0x02, struct ublk_order)
#define UBLK_ADD            _IOWR('u', 0x04, struct ublk_order)
#define UBLK_DELETE_WAIT    _IOWR('u', 0x05, struct ublk_order)
#define UBLK_START          _IOWR('u', 0x06, struct ublk_order)
#define UBLK_STOP           _IOWR('u', 0x07, struct ublk_order)
#define UBLK_SET_PARAMS     _IOWR('u', 0x08, struct ublk_order)
#define UBLK_START_RECOVERY _IOWR('u', 0x10, struct ublk_order)
#define UBLK_END_RECOVERY   _IOWR('u', 0x11, struct ublk_order)
#define UBLK_GET_FEATURES   _IOR('u', 0x13, struct ublk_order)
#define UBLK_DELETE         _IOR('u', 0x14, struct ublk_order)
#define UBLK_UPDATE_SIZE    _IOWR('u', 0x15, struct ublk_order)

/* Requests wait for the next server, and those that have no answer are sent
 * again. */
#define UBLK_RECOVERS (UINT64_C(1) << 3 | UINT64_C(1) << 4)

/* The server copies a request's data itself, with pread or pwrite at this
 * offset of /dev/ublkcN.  Its commands carry no address. */
#define UBLK_USER_COPY    (UINT64_C(1) << 7)
#define UBLK_DATA_AT(tag) (INT64_C(0x80000000) + ((int64_t)(tag) << 25))

/* Of UBLK_GET_FEATURES: the driver knows UBLK_UPDATE_SIZE. */
#define UBLK_RESIZES (UINT64_C(1) << 10)

enum ublk_state {
    UBLK_DEAD, /* not started, or stopped */
    UBLK_LIVE,
    UBLK_QUIESCED, /* it waits for the next server */
};

struct ublk_info {
    uint16_t queues, depth;
    uint16_t state; /* enum ublk_state */
    uint16_t pad;
    uint32_t max_io; /* bytes */
    uint32_t device;
    int32_t pid;
    uint32_t pad1;
    uint64_t flags;
    uint64_t mark; /* the owner's; the driver only keeps it */
    uint64_t reserved[3];
};

#define UBLK_READ_ONLY      1u
#define UBLK_VOLATILE_CACHE 4u
#define UBLK_FUA            8u

struct ublk_params {
    uint32_t len;
    uint32_t types; /* 3: both that follow */
    uint32_t attributes;
    uint8_t logical_shift, physical_shift, optimal_shift, minimal_shift;
    uint32_t max_sectors, chunk_sectors;
    uint64_t sectors;
    uint64_t virt_boundary;
    uint32_t discard_alignment, discard_granularity;
    uint32_t max_discard_sectors, max_zeroes_sectors;
    uint16_t max_discard_segments, reserved;
};

/* ---- requests, to /dev/ublkcN -------------------------------------------- */

struct ublk_command {
    uint16_t queue, tag;
    int32_t result; /* of the last request: bytes, or -errno */
    uint64_t addr;  /* where the data of the next one belong */
};

#define UBLK_FETCH  _IOWR('u', 0x20, struct ublk_command)
#define UBLK_ANSWER _IOWR('u', 0x21, struct ublk_command) /* and fetch */

enum ublk_op {
    UBLK_READ = 0,
    UBLK_WRITE = 1,
    UBLK_FLUSH = 2,
    UBLK_DISCARD = 3,
    UBLK_ZERO = 5,
};
#define UBLK_OP_MASK     0xffu
#define UBLK_OP_FUA      (1u << 13)
#define UBLK_OP_NO_UNMAP (1u << 15)

struct ublk_request {
    uint32_t op; /* enum ublk_op, with flags */
    uint32_t sectors;
    uint64_t first_sector;
    uint64_t addr;
};

/* ---- from detour-device to the plugin ------------------------------------ */

/* The NBD export that it asks for when the plugin is to serve a device of the
 * driver's: its number, depth, and the largest request in bytes.  Both see by
 * that connection when the other one ends.  With zeroes for the last two: serve
 * it no more; that is never granted, but done. */
#define UBLK_EXPORT "ublk/%u/%u/%u"

/* A device with at least this depth is deep: it has UBLK_USER_COPY.  The driver
 * refuses UBLK_FETCH from a server that assumes otherwise. */
#define UBLK_DEEP 1024

#endif
