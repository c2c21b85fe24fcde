# SPDX-License-Identifier: BSD-3-Clause
"""A VM that rewrites a few blocks, reads them back and flushes.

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

from judge import BLOCK, CONTROL, History, Record, Request, pattern
from lab import AGENT, BUILD, LUN, Array, Host, Process, connect

BLOCKS = 2
STRIDE = 2 * BLOCK  # a kernel merges adjacent requests, and fails both for one bad block
COMMANDS = {"read": 0, "write": 1, "flush": 3, "zero": 6}
FUA = 1


def on_device(path: str, address: str) -> list[str]:
    host, port = address.split(":")
    return ["sh", "-c", 'until [ -b "$0" ]; do sleep 0.2; done; exec "$@" "$0"', path,
            "qemu-nbd", "-f", "raw", "-t", "-e", "0", "--cache=none", "--aio=native",
            "-b", host, "-p", port]


# For each front end, the VM's process: it serves NBD on the given address.
FRONTS: dict[str, Callable[[Host, str], list[str]]] = {
    "fast": lambda host, at: [AGENT, "forward", at, f"{host.run_dir}/{LUN}.fast"],
    "nbdkit": lambda host, at: [AGENT, "forward", at, f"{host.run_dir}/{LUN}.nbd"],
    "vhost": lambda host, at: ["sh", "-c", 'rm -f "$0"; exec nbdkit -f -U "$0" "$@"', at,
                               f"{BUILD}/tests/vhost/nbdkit-vhost-plugin.so",
                               f"vhost={host.run_dir}/{LUN}.vhost"],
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

    async def request(self, kind: str, offset: int, data: bytes, flags: int) -> tuple[int, bytes]:
        self.cookie += 1
        packet = struct.pack(">IHHQQI", 0x25609513, flags, COMMANDS[kind], self.cookie, offset,
                             0 if kind == "flush" else BLOCK) + data
        reply = asyncio.get_running_loop().create_future()
        self.pending[self.cookie] = packet, BLOCK if kind == "read" else 0, reply
        if self.writer:
            self.writer.write(packet)
        return await reply


class Block(History):
    def __init__(self, offset: int) -> None:
        super().__init__(offset)
        self.lba = offset // 512
        self.wake = asyncio.Event()
        # The adversary waits for a write that is newer than versions[held].
        self.held: int | None = None
        self.overtaken: Callable[["Block"], None] = lambda _: None


class VM:
    def __init__(self, number: int, offset: int, record: Record, array: Array,
                 now: Callable[[], float], dice: random.Random) -> None:
        self.number, self.record, self.array, self.now, self.dice = number, record, array, now, dice
        self.blocks = [Block(offset + i * STRIDE) for i in range(BLOCKS)]
        self.tasks: list[asyncio.Task[None]] = []
        self.running = asyncio.Event()  # clear: it waits before each write and flush
        self.parked = 0  # blocks that wait there
        self.flushing = False
        self.lost = False  # an acknowledged write; no flush has failed since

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
        self.check("the LUN has", block.objection(os.pread(self.array.file, BLOCK, block.offset)))

    def check_durable(self, block: Block, since: int) -> None:
        data = bytes.fromhex(self.array.say(f"durable {block.lba}")[0])
        self.check("a cache loss after a flush would leave", block.objection(data, since))

    async def request(self, kind: str, offset: int = 0, data: bytes = b"",
                      flags: int = 0) -> bytes | None:
        """Returns None if it failed."""
        r = Request(self.name, self.host.name, kind, offset, self.now())
        starting = not self.disk.writer and self.disk.cookie <= BLOCKS + 1  # it may wait
        if not starting:
            self.record.requests.append(r)
        try:
            r.error, data = await self.disk.request(kind, offset, data, flags)
        finally:
            r.end = self.now()
        if starting and r.error:
            r.start = r.end
            self.record.requests.append(r)
        return None if r.error else data

    async def write(self, block: Block, plain: bool = False) -> None:
        self.check_lun(block)
        dice = 1 if plain or block.held is not None else self.dice.random()
        # Elsewhere FUA would become a flush of its own.
        fua = 0.1 < dice < 0.2 and self.front in ("fast", "nbdkit")
        version = block.send(zeroes=dice < 0.05)
        if await self.request("write" if version else "zero", block.offset,
                              pattern(block.offset, version) if version else b"",
                              FUA * fua) is None:
            return
        block.acknowledge()
        self.check_lun(block)
        if fua:
            self.check_durable(block, block.acknowledged)
        if block.held is not None and block.acknowledged > block.held:
            block.held = None
            block.overtaken(block)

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
            data = await self.request("read", block.offset)
            self.check("a read returned", block.objection(data) if data else "")
            plain = not self.running.is_set()
            self.parked += 1
            while not self.running.is_set():
                await self.running.wait()
            self.parked -= 1
            await self.write(block, plain)
            if block.held is None and self.running.is_set():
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

    def is_parked(self) -> bool:
        return self.parked == BLOCKS and not self.flushing
