# SPDX-License-Identifier: BSD-3-Clause
"""A job that zeroes, discards or copies a volume, on a detour host and on the control."""
import asyncio
import os
from random import Random

from judge import SECTOR, Job, Request
from lab import UBLK
from vm import VM, Disk
from world import World

MIB = 1 << 20
START, SIZE = 1024 * MIB, 4096 * MIB  # behind the VMs' blocks
COPY_SIZE = 24 * MIB
LARGE_ZERO = 100 * MIB  # the plugin has to split it
MARK = b"\xb7" * SECTOR


def request_size(vm: VM, kind: str, depth: int) -> int:
    if kind == "copy":
        return COPY_SIZE // depth
    if kind == "zero" and vm.front in ("fast", "nbdkit") and depth * LARGE_ZERO < SIZE:
        return LARGE_ZERO
    return (1024 if vm.front == "device" else 32) * MIB  # a kernel cuts requests to size itself


async def run(w: World, vm: VM, kind: str, start: int, end: int, depth: int, piece: int,
              backwards: bool) -> float:
    """On another connection to the VM's process; returns the seconds that it took.
    A copy reads from behind its target."""
    async def request(kind: str, offset: int, length: int, data: bytes = b"") -> bytes:
        error, data = await disk.request(kind, offset, length, data)
        if error:  # its waits are its own doing
            w.record.requests.append(Request(f"the job beside {vm.name}", vm.host.name, kind,
                                             offset, w.now(), w.now(), error))
        return data

    async def work() -> None:
        for offset in offsets:
            length = min(piece, end - offset)
            if kind != "copy":
                await request(kind, offset, length)
            elif data := await request("read", offset + 2 * COPY_SIZE, length):
                await request("write", offset, length, data)

    offsets = iter(sorted(range(start, end, piece), reverse=backwards))
    disk, began = Disk(vm.disk.address, lambda: None), w.now()
    serving = asyncio.create_task(disk.serve())
    await asyncio.gather(*(work() for _ in range(depth)))
    serving.cancel()
    return w.now() - began


async def beside_control(w: World, vm: VM, dice: Random) -> Job:
    """Marks on the LUN show whether the job has changed all of its range, and no more."""
    kind = dice.choice(["zero", "zero", "trim", "trim", "copy"])
    if kind == "zero" and vm.front == "device" and not UBLK:  # older nbd would write it all
        kind = "trim"
    start = START + dice.choice([0, dice.randrange(0, MIB, SECTOR)])
    end = start + (COPY_SIZE if kind == "copy" else SIZE - dice.randrange(0, MIB, SECTOR))
    depth = dice.choice([2, 24] if kind == "copy" else [16, 120])
    ms = dice.choice([25, 100])
    inside = [start, end - SECTOR] + [dice.randrange(start, end, SECTOR) for _ in range(30)]
    expected = {start - SECTOR: MARK, end: MARK}
    for offset in inside + list(expected):
        os.pwrite(w.array.file, MARK, offset)
    if kind == "copy":
        expected[start] = dice.randbytes(COPY_SIZE)
        os.pwrite(w.array.file, expected[start], start + 2 * COPY_SIZE)
    elif kind == "zero":
        expected.update((offset, bytes(SECTOR)) for offset in inside)

    backwards = dice.random() < 0.5
    w.tell(f"{kind} of {(end - start) // MIB} MiB{' backwards' * backwards} beside {vm.name}, "
           f"at depth {depth} and {ms} ms")
    w.array.say(*(f"rule name=bulk op={op} lba={start // SECTOR}-{end // SECTOR} "
                  f"hold=before for={ms}" for op in ("write", "same", "unmap")))
    # Linux serializes zeroes and trims per device.  Real VMs have logical volumes of their own.
    vm.only_writes, w.control.only_writes = vm.front == "device", True
    piece = request_size(vm, kind, depth)
    ours, plain = await asyncio.gather(*(run(w, each, kind, start, end, depth, piece, backwards)
                                         for each in (vm, w.control)))
    vm.only_writes = w.control.only_writes = False
    w.array.say("forget bulk")
    w.tell(f"the {kind} took {ours:.1f} s, on the control {plain:.1f} s")
    w.counts["bulk jobs"] += 1
    for offset, data in expected.items():
        if os.pread(w.array.file, len(data), offset) != data:
            vm.check(f"the {kind} from {start} to {end} left", f"other data at {offset}")
    return Job(kind, vm.name, ours, plain)


async def untimed(w: World, vm: VM, dice: Random) -> None:
    await beside_control(w, vm, dice)
