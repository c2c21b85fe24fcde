#!/usr/bin/env python3
# SPDX-License-Identifier: BSD-3-Clause
"""QEMU and its guest, well-behaved or not, for vhost.sh.  It shares no code with
the plugin.

Usage: vhost-client.py SOCKET ARRAY-SOCKET STATEMENTS
"""

import ctypes
import mmap
import os
import select
import socket
import struct
import sys
import time
from typing import Callable

IN, OUT, FLUSH, GET_ID, DISCARD, ZEROES = 0, 1, 4, 8, 11, 13
OK, IOERR, UNSUPP = range(3)
NEXT, WRITE = 1, 2
FEATURES = 1 << 32 | 1 << 30 | 1 << 9
LOG_ALL = 1 << 26
LIBC = ctypes.CDLL(None)
MIB = 1 << 20
MEMORY, SIZE, QUEUES = 64 * MIB, 512, 2
RING, AVAIL, USED = 0x4000, 0x2000, 0x2800  # a queue's bytes, and its parts
HEADS, DATA = 0x10000, MIB
USER = 0x7F0000000000  # where the memory is in "QEMU"


def until(condition: Callable[[], object], seconds: int = 30) -> None:
    end = time.monotonic() + seconds
    while not condition():
        assert time.monotonic() < end, "timed out"
        time.sleep(0.005)


def array(line: str) -> str:
    with socket.socket(socket.AF_UNIX) as s:
        s.connect(sys.argv[2])
        s.sendall(line.encode() + b"\n")
        return "".join(iter(s.makefile().readline, "ok\n")).strip()


def shared(size: int) -> tuple[int, mmap.mmap]:
    fd = os.memfd_create("guest")
    os.ftruncate(fd, size)
    return fd, mmap.mmap(fd, size)


class VM:
    """Request number n uses descriptors 3n to 3n + 2 of queue n % QUEUES."""

    def __init__(self) -> None:
        self.fd, self.ram = shared(MEMORY)
        self.kick = [LIBC.eventfd(0, 0) for _ in range(QUEUES)]
        self.call = LIBC.eventfd(0, 0)
        self.record: tuple[bytes, list[int]] = (b"", [])
        self.connect()

    def tell(self, request: int, body: bytes = b"", fd: int = -1) -> None:
        message = struct.pack("III", request, 1, len(body)) + body
        socket.send_fds(self.s, [message], [fd] if fd >= 0 else [])

    def hear(self) -> tuple[bytes, list[int]]:
        head, fds, _, _ = socket.recv_fds(self.s, 12, 1)
        return self.s.recv(struct.unpack("III", head)[2]), fds

    def ask(self, request: int, body: bytes = b"", fd: int = -1) -> bytes:
        self.tell(request, body, fd)
        return self.hear()[0]

    def size(self) -> int:
        config = self.ask(24, struct.pack("III8x", 0, 8, 0))
        return int(struct.unpack("=12xQ", config)[0]) * 512

    def share_memory(self) -> None:
        self.tell(5, struct.pack("I4xQQQQ", 1, 0, MEMORY, USER, 0), self.fd)

    def connect(self) -> None:
        def connected() -> bool:
            self.s = socket.socket(socket.AF_UNIX)
            return self.s.connect_ex(sys.argv[1]) == 0

        until(connected)
        self.s.settimeout(30)
        self.channel, theirs = socket.socketpair()
        self.tell(21, b"", theirs.fileno())
        self.tell(2, struct.pack("Q", FEATURES))
        if not self.record[1]:
            self.tell(31, struct.pack("QQHH4x", 0, 0, QUEUES, SIZE))
            self.record = self.hear()
        self.tell(32, self.record[0], self.record[1][0])
        self.share_memory()
        for q in range(QUEUES):
            at = USER + q * RING
            self.tell(8, struct.pack("II", q, SIZE))
            self.tell(10, struct.pack("II", q, self.index(q, USED)))
            self.tell(
                9, struct.pack("IIQQQQ", q, 0, at, at + USED, at + AVAIL, q * RING + USED)
            )
            self.tell(13, struct.pack("Q", q), self.call)
            self.tell(12, struct.pack("Q", q), self.kick[q])
        self.size()

    def index(self, q: int, ring: int) -> int:
        return int(struct.unpack_from("H", self.ram, q * RING + ring + 2)[0])

    def offer(self, n: int, parts: list[tuple[int, int, int, int]]) -> None:
        q = n % QUEUES
        for i, part in enumerate(parts):
            struct.pack_into("QIHH", self.ram, q * RING + 16 * (3 * n + i), *part)
        i = self.index(q, AVAIL)
        struct.pack_into("H", self.ram, q * RING + AVAIL + 4 + i % SIZE * 2, 3 * n)
        self.ram[q * RING + AVAIL + 2 : q * RING + AVAIL + 4] = struct.pack("H", i + 1)
        os.write(self.kick[q], struct.pack("Q", 1))

    def send(self, n: int, kind: int, offset: int, size: int, at: int = DATA) -> None:
        head = HEADS + 32 * n
        struct.pack_into("IIQB", self.ram, head, kind, 0, offset // 512, 255)
        flags = NEXT | (WRITE if kind in (IN, GET_ID) else 0)
        self.offer(
            n,
            [
                (head, 16, NEXT, 3 * n + 1),
                (at, size, flags, 3 * n + 2),
                (head + 16, 1, WRITE, 0),
            ],
        )

    def status(self, n: int) -> int:
        return self.ram[HEADS + 32 * n + 16]

    def wait(self, n: int) -> int:
        until(lambda: self.status(n) != 255)
        return self.status(n)

    def do(self, kind: int, offset: int = 0, size: int = 0, at: int = DATA) -> int:
        self.send(0, kind, offset, size, at)
        return self.wait(0)

    def write(self, offset: int, data: bytes, kind: int = OUT) -> int:
        self.ram[DATA : DATA + len(data)] = data
        return self.do(kind, offset, len(data))

    def read(self, offset: int, size: int) -> bytes:
        assert self.do(IN, offset, size, 32 * MIB) == OK
        return self.ram[32 * MIB : 32 * MIB + size]

    def clear(self, kind: int, offset: int, size: int) -> int:
        return self.write(0, struct.pack("QII", offset // 512, size // 512, 0), kind)

    def is_silent(self) -> bool:
        return not select.select([self.s], [], [], 0.3)[0]


def tell(name: str) -> None:
    """A sign for the script, which removes it to let us go on."""
    path = os.path.join(os.path.dirname(sys.argv[1]), name)
    with open(path, "w", encoding="ascii"):
        pass
    until(lambda: not os.path.exists(path), 120)


exec(sys.argv[3])
