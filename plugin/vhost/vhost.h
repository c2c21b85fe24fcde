/* SPDX-License-Identifier: BSD-3-Clause */
/* vhost=PATH: a part of the LUN as the vhost-user-blk disk of one VM.  The
 * plugin maps the VM's memory and takes requests from its virtqueues.  One for
 * the process. */
#ifndef DETOUR_PLUGIN_VHOST_H
#define DETOUR_PLUGIN_VHOST_H

#include <jansson.h>

#include "plugin/vhost/range.h"

struct vhost_options {
    const char *path; /* of the socket; NULL: there is no such disk */
    const char *lun;  /* its name */
    const char *serial;
    struct range range;
    bool shows_topology; /* offer VIRTIO_BLK_F_TOPOLOGY */
    bool readonly;       /* by configuration, which a reload cannot change */
};

/* vhost_start - serve with the router of fronts_join_lun and of door.h.
 *
 * The socket appears, with mode 0660, only when the disk's size is known: QEMU
 * stalls the VM until each message is answered.  If the range or the socket
 * turns out to be unusable then, the process exits.
 *
 * errors:  -errno
 * owns:    opt is copied; its strings must stay until vhost_stop
 * threads: starts its own, so call it after a fork */
int vhost_start(const struct vhost_options *opt);

/* vhost_status - for GET /status; NULL without such a disk.  threads: any */
json_t *vhost_status(void);

/* vhost_stop - stop serving the VM and remove the socket.  The router must be
 * closed, so that no request waits. */
void vhost_stop(void);

#endif
