/* SPDX-License-Identifier: BSD-3-Clause */
/* The messages between an unprivileged process, the client, and its helper.
 *
 * A request has a fixed size and contains no text.  Its first descriptor is a
 * socket for its reply, so that requests complete in any order. */
#ifndef DETOUR_HELPER_MESSAGE_H
#define DETOUR_HELPER_MESSAGE_H

#include <stddef.h>
#include <stdint.h>

enum helper_op {
    HELPER_OPEN_LUN,    /* args[0]: read-only; returns it and its identity */
    HELPER_DISK,        /* a command of lun/disk/disk.h */
    HELPER_OPEN_FILE,   /* returns a configured file, open for reading */
    HELPER_SAVE_CONFIG, /* config_last_save; args[0]: its config_digest */
    HELPER_SET_GROUP,   /* of the subject, a socket's file, to args[0] */
    HELPER_RECLAIM,     /* shared_reclaim on rundir and statedir */
};

struct helper_request {
    uint32_t op;
    uint32_t command; /* of HELPER_DISK */
    uint64_t name;    /* helper_name of the LUN's device, or of the file */
    uint64_t disk;    /* a device number below that LUN; 0: the LUN itself */
    uint64_t args[2];
};

/* Data and one descriptor may accompany it. */
struct helper_reply {
    int32_t result;     /* negative: -errno */
    int32_t lost_write; /* sg_take_lost_write */
};

/* The descriptors of a request.  The helper only keeps the locks open. */
enum {
    HELPER_FD_REPLY,
    HELPER_FD_SUBJECT,
    HELPER_FD_LOCKS,
    HELPER_FDS = HELPER_FD_LOCKS + 5
};

struct helper_message {
    void *head, *data;
    size_t head_len, data_len;
    int fds[HELPER_FDS];
    size_t nfds;
};

/* helper_name - the number that stands for a path of the configuration. */
uint64_t helper_name(const char *path);

/* helper_send - send m as one packet.
 *
 * errors:  -errno, and nothing was sent
 */
int helper_send(int socket, const struct helper_message *m);

/* helper_receive - receive all of m's head, up to data_len bytes, and its fds.
 *
 * errors:  -ENOLINK the other end is closed; -EBADMSG the size is wrong;
 *          -EMFILE a descriptor was lost; -errno
 * owns:    the caller closes the descriptors, also after an error
 */
int helper_receive(int socket, struct helper_message *m);

/* helper_close - close the descriptors of m from index first on. */
void helper_close(struct helper_message *m, size_t first);

#endif
