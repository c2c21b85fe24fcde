#!/usr/bin/python3
# SPDX-License-Identifier: BSD-3-Clause
"""smtp.py ADDRESS PORT FILE [CERT KEY] - a mail server that appends to FILE.

Each mail becomes a line of JSON with "time", "subject" and "text".  With a
certificate it offers STARTTLS."""
import email
import email.policy
import json
import socketserver
import ssl
import sys
import time


def keep(data: bytes) -> None:
    mail = email.message_from_bytes(data, policy=email.policy.default)
    parts = [part.get_payload(decode=True) for part in mail.walk()]
    text = b"".join(part for part in parts if isinstance(part, bytes))
    record = {"time": time.time(), "subject": str(mail["Subject"]),
              "text": text.decode().replace("\r", "")}
    with open(sys.argv[3], "a", encoding="utf-8") as f:
        print(json.dumps(record), file=f)


class Smtp(socketserver.BaseRequestHandler):
    def handle(self) -> None:
        peer, offers_tls = self.request, len(sys.argv) > 4
        lines = peer.makefile("rb")
        peer.sendall(b"220 test\r\n")
        while line := lines.readline():
            if line.startswith(b"EHLO") and offers_tls:
                peer.sendall(b"250-test\r\n250 STARTTLS\r\n")
            elif line.startswith(b"STARTTLS"):
                peer.sendall(b"220 go on\r\n")
                context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
                context.load_cert_chain(sys.argv[4], sys.argv[5])
                peer, offers_tls = context.wrap_socket(peer, server_side=True), False
                lines = peer.makefile("rb")
            elif line.startswith(b"DATA"):
                peer.sendall(b"354 go on\r\n")
                keep(b"".join(iter(lines.readline, b".\r\n")))
                peer.sendall(b"250 ok\r\n")
            else:
                peer.sendall(b"221 bye\r\n" if line.startswith(b"QUIT") else b"250 ok\r\n")


socketserver.ThreadingTCPServer((sys.argv[1], int(sys.argv[2])), Smtp).serve_forever()
