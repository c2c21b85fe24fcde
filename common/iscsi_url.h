/* SPDX-License-Identifier: BSD-3-Clause */
/* Takes apart iscsi://PORTAL[,PORTAL...]/IQN/LUN, or several of them: an array
 * may have a target for each of its controllers, with names of their own. */
#ifndef DETOUR_COMMON_ISCSI_URL_H
#define DETOUR_COMMON_ISCSI_URL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* 0 in a build without libiscsi.  Test it in a constant expression, so that
 * the compiler drops the references to the code that such a build lacks. */
#ifndef DETOUR_ISCSI
#define DETOUR_ISCSI 1
#endif

#define ISCSI_URL_PORT        3260
#define ISCSI_URL_PORTALS_MAX 16
#define ISCSI_URL_PORTAL_MAX  64  /* "[v6]:port" with the final NUL */
#define ISCSI_URL_NAME_MAX    224 /* RFC 7143 4.2.7.1: 223 bytes, and the NUL */

struct iscsi_url_parts {
    /* each is "1.2.3.4:port" or "[v6]:port", the port always given */
    char portals[ISCSI_URL_PORTALS_MAX][ISCSI_URL_PORTAL_MAX];
    size_t nportals; /* 1 to ISCSI_URL_PORTALS_MAX */
    /* what is behind each */
    char targets[ISCSI_URL_PORTALS_MAX][ISCSI_URL_NAME_MAX];
    uint16_t luns[ISCSI_URL_PORTALS_MAX]; /* 0 to 16383 (flat addressing,
                                             SAM-5 4.7.7.4) */
};

/* iscsi_url_is - does device have the iscsi:// scheme?  The rest of it is not
 * checked. */
bool iscsi_url_is(const char *device);

/* iscsi_url_parse - take text apart; a pure function.
 *
 * Between two of them are commas or spaces.  A portal is an address literal, so
 * that no name server can hold up or redirect a path; its port is 3260 when
 * none is given.
 *
 * errors:  -EINVAL and, in err, what is wrong with which part, or that
 *          this build has no libiscsi; parts is undefined then
 */
int iscsi_url_parse(const char *text, struct iscsi_url_parts *parts, char *err,
                    size_t errlen);

/* iscsi_url_portal - the same for one portal, of len bytes at s.
 *
 * errors:  -EINVAL
 */
int iscsi_url_portal(const char *s, size_t len,
                     char portal[ISCSI_URL_PORTAL_MAX]);

#endif
