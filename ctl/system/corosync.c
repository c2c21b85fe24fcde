/* SPDX-License-Identifier: BSD-3-Clause */
/* Compares the hosts' addresses with those in corosync.conf. */
#include "ctl/system/corosync.h"

#include <netdb.h>

#include "common/listen.h"
#include "ctl/system/text.h"

static const char *
configured(const struct config *c, const struct addrinfo *node)
{
    for (size_t i = 0; i < c->nhosts; i++)
        for (size_t j = 0; j < c->hosts[i].naddresses; j++) {
            struct sockaddr_storage own = {0};
            socklen_t len = listen_address(c->hosts[i].addresses[j], 0, &own);

            if (len == node->ai_addrlen &&
                memcmp(&own, node->ai_addr, len) == 0)
                return c->hosts[i].addresses[j];
        }
    return NULL;
}

const char *
corosync_shared_address(const char *root, const struct config *c)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_DGRAM};
    TEXT *text = text_read("%s/etc/corosync/corosync.conf", root);
    const char *shared = NULL;
    char *rest = text;

    while (rest && !shared) {
        const char *line = strsep(&rest, "\n");
        char node[256];
        struct addrinfo *found;

        if (sscanf(line, " ring0_addr : %255s", node) != 1 ||
            getaddrinfo(node, NULL, &hints, &found) != 0)
            continue;
        for (const struct addrinfo *a = found; a && !shared; a = a->ai_next)
            shared = configured(c, a);
        freeaddrinfo(found);
    }
    return shared;
}
