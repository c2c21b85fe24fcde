/* SPDX-License-Identifier: BSD-3-Clause */
/* Finds the addresses at which the other hosts reach a host. */
#include <netdb.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/listen.h"
#include "common/scoped.h"
#include "ctl/init/init.h"

/* Loopback and link-local addresses mean something else on every host. */
static void
add_address(json_t *list, const struct sockaddr *a, socklen_t len)
{
    char text[NI_MAXHOST];
    size_t at = 0;

    if (getnameinfo(a, len, text, sizeof text, NULL, 0, NI_NUMERICHOST) != 0 ||
        text_matches("^(127\\.|169\\.254\\.|::1$|fe80:)", text) ||
        text_has(list, text))
        return;
    /* Sorted, since name servers rotate their answers. */
    while (text_at(list, at) && strverscmp(text_at(list, at), text) < 0)
        at++;
    json_array_insert_new(list, at, json_string(text));
}

/* Connecting a UDP socket chooses its source address and sends nothing. */
static void
add_source(json_t *list, const char *destination)
{
    struct sockaddr_storage to, from;
    socklen_t len = listen_address(destination, CONFIG_DEFAULT_PORT, &to);
    SCOPED_FD fd = socket(to.ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);

    if (fd >= 0 && connect(fd, (struct sockaddr *)&to, len) == 0 &&
        getsockname(fd, (struct sockaddr *)&from, &len) == 0)
        add_address(list, (struct sockaddr *)&from, len);
}

bool
init_is_this_host(const char *host)
{
    char name[256] = "";
    size_t len = strcspn(host, ".");

    gethostname(name, sizeof name - 1);
    return len == strcspn(name, ".") && strncasecmp(host, name, len) == 0;
}

void
init_addresses(json_t *list, const char *host)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    struct addrinfo *found;

    if (getaddrinfo(host, NULL, &hints, &found) != 0)
        return;
    for (const struct addrinfo *a = found; a; a = a->ai_next)
        add_address(list, a->ai_addr, a->ai_addrlen);
    freeaddrinfo(found);
}

void
init_own_addresses(struct plan *p, json_t *list, const char *host,
                   const json_t *peers)
{
    json_auto_t *named = json_array();
    json_auto_t *sources = json_array();

    init_addresses(named, host);
    TEXT_EACH(peer, peers)
        add_source(sources, peer);
    TEXT_EACH(address, named)
        if (text_has(sources, address))
            text_add(list, "%s", address);
    /* A single address is the name server's answer, which the peers get too. */
    if (json_array_size(list) == 0)
        json_array_extend(list, json_array_size(named) == 1 ? named : sources);
    TEXT_EACH(address, named)
        if (!text_has(list, address))
            text_add(p->notes,
                     "Left out the address %s of %s, because no route to a "
                     "peer uses it.",
                     address, host);
}
