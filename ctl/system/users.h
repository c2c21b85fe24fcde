/* SPDX-License-Identifier: BSD-3-Clause */
/* What writes to a LUN on this host without going through detour. */
#ifndef DETOUR_CTL_SYSTEM_USERS_H
#define DETOUR_CTL_SYSTEM_USERS_H

#include <jansson.h>
#include <stdbool.h>

struct users;

/* users_create - a snapshot of the processes and mounts below root ("" is "/").
 *
 * Only root can see the open files of other users' processes.
 *
 * owns:    root must outlive the result; end that with users_destroy
 */
struct users *users_create(const char *root);
void users_destroy(struct users *u);

/* users_of - a list such as "VM web1 (PID 812)", "volume vg-db".
 *
 * device is the value of a [lun]'s key.  Its partitions are included.  Readers
 * are left out: udev and LVM open every device for a moment.  If /proc is
 * unreadable, the list says so, and is not empty.
 */
json_t *users_of(const struct users *u, const char *device);

/* users_mounts - a list such as "file system /var", "swap": what this host has
 * on the device with that kernel name, or on anything built on it. */
json_t *users_mounts(const struct users *u, const char *name);

/* users_command_line - the words with which a process was started. */
json_t *users_command_line(const char *root, const char *pid);

#endif
