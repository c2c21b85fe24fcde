# SPDX-License-Identifier: BSD-3-Clause
"""Proxies that answer NBD_OPT_INFO over TLS for any LUN, and serve no data.

The last number of an address names the host.  It holds no writes, and fences at once.
Prints "ready", then a line for each connection and each query.
"""

import argparse
import json
import socket
import socketserver
import ssl
import struct
import sys
import threading
import time
import urllib.parse

PORT = 10810
OPT_STARTTLS, OPT_INFO = 5, 6
REP_ACK, REP_INFO, REP_UNSUPPORTED, REP_UNKNOWN = 1, 3, 2**31 + 1, 2**31 + 6
INFO_EXPORT, INFO_DESCRIPTION = 0, 2

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("tls", help="prefix of -cert.pem and -key.pem")
for fault in "refuse", "other-lun", "shrink", "hang-up":
    parser.add_argument(f"--{fault}", metavar="ADDRESS=LUN")
parser.add_argument("addresses", nargs="+")
args = parser.parse_args()

context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain(f"{args.tls}-cert.pem", f"{args.tls}-key.pem")
log_lock = threading.Lock()
fenced_at: dict[str, float] = {}  # by export


def log(line: str) -> None:
    with log_lock:
        sys.stdout.write(line + "\n")
        sys.stdout.flush()


def receive(sock: socket.socket, count: int) -> bytes:
    data = b""
    while len(data) < count:
        if not (more := sock.recv(count - len(data))):
            raise ConnectionError
        data += more
    return data


def reply(option: int, kind: int, data: bytes = b"") -> bytes:
    return struct.pack(">QIII", 0x3E889045565A9, option, kind, len(data)) + data


def answer(export: str, question: dict[str, str]) -> dict[str, object]:
    address, lun = export.split("=")
    if question["ask"] == "writes":
        share = {"lun": lun, "state": "serving", "reason": "registered", "settled": True,
                 "inherited": False, "unfenced": False, "lun_status": {"orphans": 0},
                 "sessions": [], "idle_s": 9.5, "register_failed": False}
        return {"host": "h" + address.split(".")[-1], "luns": [share]}
    if question["ask"] == "fence":
        fenced_at[export] = time.monotonic()
    host = {"key": export not in fenced_at, "fenced": export in fenced_at, "heard_s": 99.5}
    report = {"id": "naa.1", "ready": True, "hosts": [host for _ in question["fence"].split(",")]}
    if export in fenced_at:
        report["fence"] = {"repeats": 0, "state": "done", "age_s": time.monotonic() - fenced_at[export]}
    return report


def describe(export: str, question: dict[str, str]) -> bytes:
    log(f"query {export}")
    if export == args.hang_up:
        raise ConnectionError
    if export == args.refuse:
        return reply(OPT_INFO, REP_UNKNOWN, b"no such LUN")
    size = 512 if export == args.shrink else 2**20
    wwid = b"naa.2" if export == args.other_lun else b"naa.1"
    text = b"detour 1 id=%s state=serving load=0 sessions=0 flush=native release=7" % wwid
    if question.get("ask") in ("writes", "fenced", "fence"):
        text = json.dumps(answer(export, question), separators=(",", ":")).encode()
    return (
        reply(OPT_INFO, REP_INFO, struct.pack(">HQH", INFO_EXPORT, size, 1))
        + reply(OPT_INFO, REP_INFO, struct.pack(">H", INFO_DESCRIPTION) + text)
        + reply(OPT_INFO, REP_ACK)
    )


class Proxy(socketserver.BaseRequestHandler):
    def handle(self) -> None:
        sock = self.request
        address = sock.getsockname()[0]
        log(f"connection {address}")
        try:
            sock.sendall(b"NBDMAGICIHAVEOPT\0\3")
            receive(sock, 4)
            while True:
                _, option, length = struct.unpack(">QII", receive(sock, 16))
                data = receive(sock, length)
                if option == OPT_STARTTLS:
                    sock.sendall(reply(option, REP_ACK))
                    sock = context.wrap_socket(sock, server_side=True)
                elif option == OPT_INFO:
                    name = data[4:4 + int.from_bytes(data[:4], "big")].decode()
                    lun, _, query = name.partition("?")
                    sock.sendall(describe(f"{address}={lun}", dict(urllib.parse.parse_qsl(query))))
                else:
                    sock.sendall(reply(option, REP_UNSUPPORTED))
        except OSError:
            sock.close()


socketserver.ThreadingTCPServer.allow_reuse_address = True
for one in args.addresses:
    server = socketserver.ThreadingTCPServer((one, PORT), Proxy)
    threading.Thread(target=server.serve_forever, args=(60,)).start()
log("ready")
threading.Event().wait()
