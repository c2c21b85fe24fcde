/* SPDX-License-Identifier: BSD-3-Clause */
/* Reads a session's PDUs on behalf of libiscsi, which ignores the response code
 * of a SCSI Response.  It would report a command that the target has failed as
 * GOOD (RFC 7143 11.4.3).
 *
 * One thread uses a receiver: the thread that owns the libiscsi context. */
#ifndef DETOUR_LUN_ISCSI_RECEIVE_H
#define DETOUR_LUN_ISCSI_RECEIVE_H

#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>

struct iscsi_context;
struct iscsi_receiver;

/* What has arrived for one SCSI command. */
struct iscsi_reply {
    /* set by the sender */
    uint32_t tag;        /* the Initiator Task Tag */
    unsigned char *data; /* where the data of a read goes */
    size_t len;          /* of data; 0: the command reads nothing */

    size_t received; /* bytes of data */
    /* The response code.  If it is not 0, libiscsi does not complete the
     * command, and the target may still hold it.  The sender must abort the
     * command or end the session. */
    uint8_t failure;

    LIST_ENTRY(iscsi_reply) link;
};

/* iscsi_receiver_create - after ctx has made its socket, and before the login.
 * The session must use no digests.
 *
 * errors:  nullptr, with errno set
 * owns:    the connection stays open until both ctx and the receiver are
 *          destroyed.  Destroy ctx first.
 */
[[nodiscard]] struct iscsi_receiver *
iscsi_receiver_create(struct iscsi_context *ctx);

/* iscsi_receiver_destroy - accepts nullptr. */
void iscsi_receiver_destroy(struct iscsi_receiver *r);

/* iscsi_receiver_add - fill in reply from now on.
 * iscsi_reply_remove - stop that; call it from the command's callback. */
void iscsi_receiver_add(struct iscsi_receiver *r, struct iscsi_reply *reply);
void iscsi_reply_remove(struct iscsi_reply *reply);

/* iscsi_receiver_has_failure - does any added reply have a failure? */
bool iscsi_receiver_has_failure(const struct iscsi_receiver *r);

/* iscsi_receiver_service - replaces iscsi_service().  The callbacks that it
 * runs must not use iscsi_get_fd().
 *
 * revents: what poll() has returned for iscsi_get_fd()
 * returns: nullptr, or why the session must end; valid until the next call
 */
[[nodiscard]] const char *iscsi_receiver_service(struct iscsi_receiver *r,
                                                 int revents);

#endif
