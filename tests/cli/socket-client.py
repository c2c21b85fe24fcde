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
CACHE, WRITE_ZEROES = 5, 6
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
    """Requests before NBD_CMD_DISC are carried out, also those that wait."""
    s = connect()
    writes = [request(WRITE, 4096, 512) + bytes([i]) * 512 for i in range(8)]
    s.sendall(b"".join(writes) + request(DISC, 0, 0))
    s.shutdown(socket.SHUT_WR)
    assert [reply(s) for _ in writes] == [(0, 4096)] * 8
    assert s.recv(1) == b""
    s = connect()  # a large zero runs in pieces
    s.sendall(request(WRITE_ZEROES, MIB, 128 * MIB) + request(DISC, 0, 0))
    assert reply(s) == (0, MIB)
    assert s.recv(1) == b""


def gone(after: float = 0) -> None:
    """A write that is still in the socket of a dead client is not sent."""
    s, other = connect(), connect()
    time.sleep(after)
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


def peek(s: socket.socket) -> socket.socket:
    s.recv(1, socket.MSG_PEEK)
    return s


def hoard(n: int) -> list[socket.socket]:
    """Clients that take what memory they get, and read no reply."""
    hoarders = []
    for size in ([32 * MIB, 4 * MIB, 2 * MIB] + [MIB] * n)[:n]:
        s = connect()
        s.sendall(request(READ, 64 * MIB, size))
        hoarders.append(peek(s))
    return hoarders


def stalled() -> None:
    """Clients that read no replies hold up nobody, and stay connected.  Large
    requests of others then run in pieces, between small ones."""
    hoarders, good = hoard(12), connect()
    data = random.Random(3).randbytes(5 * MIB + 512)
    good.sendall(request(WRITE, MIB, len(data)) + data)
    assert reply(good) == (0, MIB)
    sizes = {MIB: len(data), MIB + 512: 512, 2 * MIB: MIB, 3 * MIB: 4096}
    good.sendall(b"".join(request(READ, at, n) for at, n in sizes.items()))
    while sizes:
        error, at = reply(good)
        n = sizes.pop(at)
        assert error == 0 and receive(good, n) == data[at - MIB :][:n]
    assert reply(hoarders[0]) == (0, 64 * MIB)
    receive(hoarders[0], 32 * MIB)


def bad_block() -> None:
    """Byte 3 MiB is bad.  Requests that run in pieces fail alone."""
    hoarders, s = hoard(12), connect()
    s.sendall(request(READ, 0, 4 * MIB))
    assert reply(s) == (5, 0)
    s.sendall(request(WRITE, 0, 4 * MIB) + bytes(4 * MIB))
    assert reply(s) == (5, 0)
    read(s, 0, 2 * MIB)
    hoarders.clear()


def waiting() -> None:
    """Writes from 50 MiB on wait.  They fill every request of an nbd device but
    one, and then all memory."""
    s = connect()
    for i in range(127):
        s.sendall(request(WRITE, 50 * MIB + i * MIB // 4, MIB // 4) + bytes(MIB // 4))
    read(s, 0, MIB // 4)
    others = [connect() for _ in range(24)]
    for i, other in enumerate(others):
        other.setblocking(False)
        other.send(request(WRITE, (100 + i) * MIB, MIB) + bytes(MIB))
    # Without memory, a read runs in small pieces, each behind the writes' retries.
    read(connect(), 4 * MIB, MIB // 4)


def newstyle() -> None:
    """A client without flags, and with a long option that nobody knows."""
    s = socket.socket(socket.AF_UNIX)
    s.connect(PATH)
    receive(s, 18)
    s.sendall(struct.pack(">I8sII", 0, b"IHAVEOPT", 999, MIB) + bytes(MIB))
    _, _, kind, n = struct.unpack(">QIII", receive(s, 20))
    assert kind == 0x80000001
    receive(s, n)
    s.sendall(struct.pack(">8sII", b"IHAVEOPT", 1, 0))
    receive(s, 134)
    read(s, 0, 512)


def idle() -> None:
    """Connections that never negotiate make room, and are closed in the end."""
    leaked = [socket.socket(socket.AF_UNIX) for _ in range(256)]
    for s in leaked:
        s.connect(PATH)
        receive(s, 18)
    good = connect()
    leaked[-1].settimeout(60)
    assert leaked[-1].recv(1) == b""
    read(good, 0, 512)


def paused() -> None:
    """The plugin's own pause costs no client its connection."""
    hoarders, writer, new = hoard(4), connect(), socket.socket(socket.AF_UNIX)
    writer.sendall(request(WRITE, 200 * MIB, MIB) + bytes(512))
    new.connect(PATH)
    receive(new, 18)
    os.kill(PID, signal.SIGSTOP)
    time.sleep(11)
    os.kill(PID, signal.SIGCONT)
    read(connect(), 0, 16 * MIB)
    writer.sendall(bytes(MIB - 512))
    assert reply(writer) == (0, 200 * MIB)
    new.sendall(struct.pack(">I8sII", 3, b"IHAVEOPT", 1, 0))
    receive(new, 10)
    assert reply(hoarders[0]) == (0, 64 * MIB)


def cost_ns(s: socket.socket) -> int:
    """The plugin's processor time for requests that need no I/O."""
    clock = ~PID << 3 | 2  # as clock_getcpuclockid(3) makes it
    before = time.clock_gettime_ns(clock)
    for _ in range(200):
        s.sendall(request(CACHE, 0, 512))
        reply(s)
    return time.clock_gettime_ns(clock) - before


def crowded() -> None:
    """Idle connections cost a busy one little.  Other load only adds to a figure."""
    s = connect()
    alone, beside = [], []
    for _ in range(5):
        alone.append(cost_ns(s))
        others = [connect() for _ in range(240)]
        beside += [cost_ns(s) for _ in range(3)]
        for other in others:
            other.close()
        read(s, 0, 512)
    print(f"# {min(beside) / min(alone):.2f} times the processor time")
    assert min(beside) < 3 * min(alone)


def resting() -> None:
    """A connection that was idle among many is served, or dropped if it is dead."""
    others = [connect() for _ in range(20)]
    for s in others * 3:
        time.sleep(0.005)
        read(s, 0, 512)
    gone(after=0.05)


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
