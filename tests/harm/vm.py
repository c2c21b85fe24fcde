# SPDX-License-Identifier: BSD-3-Clause
"""A VM that rewrites a few blocks of various sizes, reads them back and flushes.

Its process on the host offers the disk by NBD, and the requests come from here.
Like QEMU, it reconnects and resends what was in flight.
"""
import asyncio
import errno
import os
import random
import signal
import struct
from typing import Callable

from judge import CONTROL, SECTOR, History, Record, Request, pattern
from lab import AGENT, BUILD, LUN, Array, Host, Process, connect

BLOCKS = 2
SECTORS = [1, 1, 3, 8, 8, 8, 8, 8, 16, 25, 64, 128, 135, 520]  # of a block
STRIDE = 1024 * SECTOR  # a kernel merges adjacent requests, and fails both for one bad block
GUARD = b"\xa5" * 4096  # lies before and behind each block
COMMANDS = {"read": 0, "write": 1, "flush": 3, "trim": 4, "zero": 6}
FUA, NO_HOLE = 1, 2
KINDS = ["write"] * 8 + ["zero", "trim"]


def on_device(path: str, address: str) -> list[str]:
    host, port = address.split(":")
    return ["sh", "-c", 'until [ -b "$0" ]; do sleep 0.2; done; exec "$@" "$0"', path,
            "qemu-nbd", "-f", "raw", "-t", "-e", "0", "--cache=none", "--aio=native",
            "--discard=unmap", "-b", host, "-p", port]


def on_vhost(host: Host, address: str) -> list[str]:
    bridge = [f"{BUILD}/tests/vhost/nbdkit-vhost-plugin.so", f"vhost={host.run_dir}/{LUN}.vhost"]
    if host.has_kernel:
        ip, port = address.split(":")
        return ["nbdkit", "-f", "-i", ip, "-p", port, *bridge]
    return ["sh", "-c", 'rm -f "$0"; exec nbdkit -f -U "$0" "$@"', address, *bridge]


# For each front end, the VM's process: it serves NBD on the given address.
FRONTS: dict[str, Callable[[Host, str], list[str]]] = {
    "fast": lambda host, at: [AGENT, "forward", at, f"{host.run_dir}/{LUN}.fast"],
    "nbdkit": lambda host, at: [AGENT, "forward", at, f"{host.run_dir}/{LUN}.nbd"],
    "vhost": on_vhost,
    "device": lambda host, at: on_device(f"/dev/detour/{LUN}", at),
    CONTROL: lambda host, at: on_device(os.environ["KERNEL_DEVICE"], at),
}


class Disk:
    """An NBD client.  It calls `dropped` when it loses a connection that worked."""

    def __init__(self, address: str, dropped: Callable[[], None]) -> None:
        self.address, self.dropped = address, dropped
        self.writer: asyncio.StreamWriter | None = None
        self.pending: dict[int, tuple[bytes, int, asyncio.Future[tuple[int, bytes]]]] = {}
        self.cookie = 0

    async def converse(self) -> None:
        reader, writer = await connect(self.address)
        try:
            await reader.readexactly(18)
            writer.write(struct.pack(">I8sIIIH", 3, b"IHAVEOPT", 7, 6, 0, 0))  # NBD_OPT_GO
            kind = 0
            while kind != 1:  # NBD_REP_ACK
                kind, length = struct.unpack(">12xII", await reader.readexactly(20))
                await reader.readexactly(length)
                if kind >> 31:
                    return
            self.writer = writer
            writer.writelines(packet for packet, _, _ in self.pending.values())
            while True:
                error, cookie = struct.unpack(">4xIQ", await reader.readexactly(16))
                data = await reader.readexactly(0 if error else self.pending[cookie][1])
                self.pending.pop(cookie)[2].set_result((error, data))
        finally:
            writer.close()

    async def serve(self) -> None:
        while True:
            try:
                await self.converse()
            except (OSError, asyncio.IncompleteReadError):
                pass
            if self.writer:
                self.writer = None
                self.dropped()
            await asyncio.sleep(0.1)

    async def request(self, kind: str, offset: int, length: int, data: bytes = b"",
                      flags: int = 0) -> tuple[int, bytes]:
        self.cookie += 1
        packet = struct.pack(">IHHQQI", 0x25609513, flags, COMMANDS[kind], self.cookie, offset,
                             length) + data
        reply = asyncio.get_running_loop().create_future()
        self.pending[self.cookie] = packet, length if kind == "read" else 0, reply
        if self.writer:
            self.writer.write(packet)
        return await reply


class Block(History):
    def __init__(self, offset: int, size: int) -> None:
        super().__init__(offset, size)
        self.lba, self.last_lba = offset // SECTOR, (offset + size) // SECTOR - 1
        self.next_kind = ""  # the adversary's choice
        self.wake = asyncio.Event()
        # The adversary waits for a write that is newer than versions[held].
        self.held: int | None = None
        self.overtaken: Callable[["Block"], None] = lambda _: None


class VM:
    def __init__(self, number: int, offset: int, record: Record, array: Array,
                 now: Callable[[], float], dice: random.Random) -> None:
        self.number, self.record, self.array, self.now, self.dice = number, record, array, now, dice
        self.blocks = [Block(offset + i * STRIDE + SECTOR * dice.choice([8, dice.randint(9, 300)]),
                             SECTOR * dice.choice(SECTORS)) for i in range(BLOCKS)]
        self.only_writes = False  # no zeroes and trims
        self.served: dict[str, float] = {}  # by kind: when the last completed request began
        self.tasks: list[asyncio.Task[None]] = []
        self.running = asyncio.Event()  # clear: it waits before each write and flush
        self.parked = 0  # blocks that wait there
        self.flushing = False
        self.lost = False  # an acknowledged write; no flush has failed since

    def format(self) -> None:
        for block in self.blocks:
            os.pwrite(self.array.file, GUARD + bytes(block.size) + GUARD, block.offset - len(GUARD))

    def start(self, host: Host, front: str) -> None:
        self.host, self.front = host, front
        self.name = f"vm{self.number}/{front}"
        address = host.address(8000 + self.number)
        self.process: Process = host.spawn("vm", *FRONTS[front](host, address))
        self.disk = Disk(address, self.dropped)
        self.parked, self.flushing = 0, False
        self.running.set()
        self.tasks = [asyncio.create_task(work) for work in
                      [self.disk.serve(), self.keep_flushing(), *map(self.rewrite, self.blocks)]]

    async def kill(self) -> None:
        for task in self.tasks:
            task.cancel()
        self.tasks = []
        await self.process.end(signal.SIGKILL)

    def dropped(self) -> None:
        self.record.requests.append(Request(self.name, self.host.name, "disconnect", 0,
                                            self.now(), self.now(), errno.ECONNRESET))

    def check(self, what: str, objection: str) -> None:
        if objection and self.front != CONTROL:
            self.record.wrong.append(
                f"{self.name} on {self.host.name} at {self.now():.1f} s: {what} {objection}")

    def check_lun(self, block: Block) -> None:
        """Sees a stale write even if it is overwritten before the next read."""
        data = os.pread(self.array.file, block.size + 2 * len(GUARD), block.offset - len(GUARD))
        self.check("the LUN has", block.objection(data[len(GUARD):-len(GUARD)]))
        if not data.startswith(GUARD) or not data.endswith(GUARD):
            self.check("the LUN has", f"changed beside the block at {block.offset}")

    def check_durable(self, block: Block, since: int) -> None:
        skip = self.dice.choice([0, block.size - SECTOR])
        data = bytes.fromhex(self.array.say(f"durable {block.lba + skip // SECTOR}")[0])
        self.check("a cache loss after a flush would leave", block.objection(data, since, skip))

    async def request(self, kind: str, block: Block | None = None, data: bytes = b"",
                      flags: int = 0) -> bytes | None:
        """Returns None if it failed."""
        offset, length = (block.offset, block.size) if block else (0, 0)
        r = Request(self.name, self.host.name, kind, offset, self.now())
        starting = not self.disk.writer and self.disk.cookie <= BLOCKS + 1  # it may wait
        if not starting:
            self.record.requests.append(r)
        try:
            r.error, data = await self.disk.request(kind, offset, length, data, flags)
            self.served[kind] = r.start
        finally:
            r.end = self.now()
        if starting and r.error:
            r.start = r.end
            self.record.requests.append(r)
        return None if r.error else data

    async def read(self, block: Block) -> None:
        data = await self.request("read", block)
        self.check("a read returned", block.objection(data) if data else "")

    async def write(self, block: Block, kind: str = "") -> bool:
        """Without a kind, it draws one and its flags.  Returns False if it failed."""
        self.check_lun(block)
        # Elsewhere FUA would become a flush of its own.
        fua = not kind and self.dice.random() < 0.15 and self.front in ("fast", "nbdkit")
        if not kind:
            plain = self.only_writes or block.held is not None
            kind = "write" if plain else self.dice.choice(KINDS)
        fua &= kind != "trim"
        flags = FUA * fua | (self.dice.choice([0, NO_HOLE]) if kind == "zero" else 0)
        version = block.send(zeroes=kind != "write")
        data = pattern(block.offset, block.size, version) if version else b""
        if await self.request(kind, block, data, flags) is None:
            return False
        if kind != "trim":
            block.acknowledge()
        self.check_lun(block)
        if fua:
            self.check_durable(block, block.acknowledged)
        if block.held is not None and block.acknowledged > block.held:
            block.held = None
            block.overtaken(block)
        return True

    async def write_sector(self, block: Block) -> None:
        """The first or last one of a parked block.  The adversary then releases what it holds."""
        skip = self.dice.choice([0, block.size - SECTOR])
        data = pattern(block.offset + skip, SECTOR, block.send(zeroes=False))
        error, _ = await self.disk.request("write", block.offset + skip, SECTOR, data)
        block.overtaken(block)
        await asyncio.sleep(0.1)
        if not error:
            found = os.pread(self.array.file, SECTOR, block.offset + skip)
            self.check("the LUN has", block.objection(found, len(block.versions) - 1, skip))

    async def flush(self) -> bool:
        before = [block.acknowledged for block in self.blocks]
        lost = self.lost
        if await self.request("flush") is None:
            self.lost = False
            return False
        if lost and self.lost:
            self.check("a flush succeeded", "although the array had reported lost writes")
        for block, since in zip(self.blocks, before):
            self.check_durable(block, since)
        return True

    async def rewrite(self, block: Block) -> None:
        while True:
            await self.read(block)
            self.parked += 1
            while not self.running.is_set():
                await self.running.wait()
            self.parked -= 1
            kind, block.next_kind = block.next_kind, ""
            worked = await self.write(block, kind)
            if (block.held is None or not worked) and self.running.is_set():
                pause = self.dice.uniform(0.1, 0.3) * (1 if self.front == CONTROL else 3)
                timer = asyncio.get_running_loop().call_later(pause, block.wake.set)
                block.wake.clear()
                await block.wake.wait()
                timer.cancel()

    async def keep_flushing(self) -> None:
        while True:
            await asyncio.sleep(self.dice.uniform(0.2, 0.5 if self.front == CONTROL else 2))
            if self.running.is_set():
                self.flushing = True
                await self.flush()
                self.flushing = False

    def park(self) -> None:
        """Each block is read once more, and its next write waits for running.set()."""
        self.running.clear()
        for block in self.blocks:
            block.wake.set()

    def has_worked(self, since: float) -> bool:
        return all(self.served.get(kind, 0) > since for kind in ("read", "write", "flush"))

    def is_parked(self) -> bool:
        return self.parked == BLOCKS and not self.flushing
