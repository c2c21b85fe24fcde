#!/usr/bin/env python3
# SPDX-License-Identifier: BSD-3-Clause
"""NBD clients that libnbd cannot play, for plugin-socket.sh.

Usage: socket-client.py CASE SOCKET PLUGIN-PID
"""

import os
import random
import signal
import socket
import struct
import sys
import threading
import time

READ, WRITE, DISC, FLUSH = range(4)
MIB = 1 << 20
PATH, PID = sys.argv[2], int(sys.argv[3])


def receive(s: socket.socket, n: int) -> bytes:
    data = bytearray()
    while len(data) < n:
        part = s.recv(min(n - len(data), MIB))
        if not part:
            raise EOFError
        data += part
    return bytes(data)


def connect() -> socket.socket:
    """A connection by NBD_OPT_EXPORT_NAME, with simple replies."""
    s = socket.socket(socket.AF_UNIX)
    s.connect(PATH)
    s.settimeout(60)
    receive(s, 18)
    s.sendall(struct.pack(">I8sII", 3, b"IHAVEOPT", 1, 0))
    receive(s, 10)
    return s


def request(kind: int, offset: int, count: int) -> bytes:
    return struct.pack(">IHHQQI", 0x25609513, 0, kind, offset, offset, count)


def reply(s: socket.socket) -> tuple[int, int]:
    """The error, and the cookie, which is the request's offset."""
    magic, error, cookie = struct.unpack(">IIQ", receive(s, 16))
    assert magic == 0x67446698
    return error, cookie


def read(s: socket.socket, offset: int, count: int) -> bytes:
    s.sendall(request(READ, offset, count))
    assert reply(s) == (0, offset)
    return receive(s, count)


def pipelined() -> None:
    """Overlapping writes take effect in order, however the bytes are cut."""
    s = connect()
    data = b"".join(request(WRITE, 0, 4096) + bytes([i]) * 4096 for i in range(1, 61))
    data += request(WRITE, 1, 512) + b"x" * 512  # misaligned: its payload is skipped
    data += request(FLUSH, 0, 0)
    rand = random.Random(1)
    while data:
        n = rand.choice([1, 5, 27, 29, 4000, 50000])
        s.sendall(data[:n])
        data = data[n:]
    assert sorted(reply(s) for _ in range(62)) == [(0, 0)] * 61 + [(22, 1)]
    assert read(s, 0, 4096) == bytes([60]) * 4096


def leaving() -> None:
    """Requests before NBD_CMD_DISC get their replies."""
    s = connect()
    s.sendall(request(WRITE, 4096, 512) + b"L" * 512 + request(DISC, 0, 0))
    s.shutdown(socket.SHUT_WR)
    assert reply(s) == (0, 4096)
    assert s.recv(1) == b""


def gone() -> None:
    """A write that is still in the socket of a dead client is not sent."""
    s, other = connect(), connect()
    before = read(other, 8192, 512)
    os.kill(PID, signal.SIGSTOP)
    try:
        while any(state(task) != "T" for task in os.listdir(f"/proc/{PID}/task")):
            time.sleep(0.01)
        s.sendall(request(WRITE, 8192, 512) + b"G" * 512)
        s.close()
    finally:
        os.kill(PID, signal.SIGCONT)
    for _ in range(50):
        assert read(other, 8192, 512) == before


def state(task: str) -> str:
    try:
        with open(f"/proc/{PID}/task/{task}/stat", encoding="ascii") as f:
            return f.read().rsplit(") ", 1)[1][0]
    except OSError:
        return "T"


def greedy() -> None:
    """Many clients with many large requests are all served."""
    served = []

    def run(size: int) -> None:
        s = connect()
        n = max(1, 32 * MIB // size)
        s.sendall(request(READ, 0, size) * n)
        for _ in range(n):
            assert reply(s) == (0, 0)
            receive(s, size)
        s.sendall(request(WRITE, 32 * MIB, size) + bytes(size))
        assert reply(s) == (0, 32 * MIB)
        served.append(size)

    sizes = [32 * MIB, 17 * MIB, 8 * MIB, 3 * MIB, MIB, 132 * 1024] * 2
    threads = [threading.Thread(target=run, args=(size,)) for size in sizes]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert len(served) == len(sizes)


def stalled() -> None:
    """One client that reads no replies holds up nobody.  When such clients hold
    all memory, they are disconnected."""
    first, second, good = connect(), connect(), connect()
    first.sendall(request(READ, 0, MIB) * 100)
    first.recv(1, socket.MSG_PEEK)
    read(good, 0, 32 * MIB)
    receive(first, 16 + MIB)  # it is still connected
    second.sendall(request(READ, 0, 32 * MIB))
    second.recv(1, socket.MSG_PEEK)
    read(good, 0, 32 * MIB)


def garbage() -> None:
    """Damaged requests end at most their own connection."""
    rand = random.Random(2)
    for _ in range(300):
        data = bytearray(request(rand.randrange(9), 64 * MIB, 4096) * 3 + bytes(9000))
        for _ in range(3):
            data[rand.randrange(84)] = rand.randrange(256)
        with connect() as s:
            try:
                s.sendall(data)
                s.shutdown(socket.SHUT_WR)
                while s.recv(MIB):
                    pass
            except ConnectionError:
                pass
    read(connect(), 0, 512)


globals()[sys.argv[1]]()
