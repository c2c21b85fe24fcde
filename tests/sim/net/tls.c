/* SPDX-License-Identifier: BSD-3-Clause */
/* No TLS: every handshake succeeds, and a peer is known by its address. */
#include "common/link/tlsdir.h"
#include "proxy/transmit/stream.h"
#include "proxy/tls.h"
#include "tests/sim/host.h"
#include "tests/sim/net/tcp.h"

/* The proxy asks for the peer in the same thread, right after the handshake. */
static _Thread_local const struct host *peer;

REPLACE(int, stream_handshake, struct stream *s)
{
    peer = tcp_remote(s->fd);
    return 0;
}

REPLACE(const struct config_host *, tls_peer, const struct config *c,
        SSL *ssl UNUSED, char *err UNUSED, size_t len UNUSED)
{
    return config_host(c, peer->name);
}

STUB(stream_secure, 0);
STUB(tls_create, 1);
STUB(tls_destroy, 0);
STUB(tls_context, 0);
STUB(tls_is_current, true);
STUB(tlsdir_create, 1);
STUB(tlsdir_destroy, 0);
STUB(tlsdir_path, 0);
STUB(tlsdir_mend, true);
STUB(certs_log, true);
STUB(certs_read, 0);
STUB(ERR_clear_error, 0);
STUB(OPENSSL_thread_stop, 0);
