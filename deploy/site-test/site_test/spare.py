# SPDX-License-Identifier: BSD-3-Clause
"""The spare LUN on this host: a multipath device or an NVMe namespace."""
from __future__ import annotations

import errno
import mmap
import os
import re
import stat
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from .system import Problem, attribute, run

MIB = 1 << 20
EDGE = 32 * MIB  # is read whole at both ends of the LUN, and is its least size
SAMPLES = 256  # chunks that are read between the two ends
CHUNK = MIB // 2  # each host's load has one
HOSTS_MAX = 32
LOADS = range(MIB, MIB + HOSTS_MAX * CHUNK, CHUNK)  # nothing else is ever written
STAMP = b"ck Block"  # begins each block that blockcheck writes: tests/blockcheck/stamp.c


def wwid_of(disk: Path) -> str:
    """Of a directory in /sys/block; "" if it is no multipath device or NVMe namespace."""
    uuid = attribute(disk / "dm/uuid")
    if uuid.startswith("mpath-"):
        return uuid.removeprefix("mpath-")
    return attribute(disk / "wwid") if re.fullmatch(r"nvme\d+n\d+", disk.name) else ""


def identify(device: str) -> str:
    """The WWID of the device that the user has named."""
    try:
        info = os.stat(device)
    except OSError as error:
        raise Problem(f"{device}: {error.strerror}") from error
    disk = Path(f"/sys/dev/block/{os.major(info.st_rdev)}:{os.minor(info.st_rdev)}").resolve()
    if not stat.S_ISBLK(info.st_mode) or not wwid_of(disk):
        raise Problem(f"{device} is not a whole multipath device or NVMe namespace")
    return wwid_of(disk)


def same_identity(one: str, other: str) -> bool:
    """multipath, sysfs and detour each put their own prefix before the same digits."""
    a, b = (re.sub(r"^.*\.|[^0-9a-z]", "", name.lower()) for name in (one, other))
    return min(len(a), len(b)) >= 8 and (a.endswith(b) or b.endswith(a))


def foreign_block(chunk: bytes, offset: int, block_size: int) -> int | None:
    """The offset of the first block that is neither zero nor written by a load of this test."""
    if chunk == bytes(len(chunk)):
        return None
    for at in range(0, len(chunk), block_size):
        block = chunk[at : at + block_size]
        if block != bytes(block_size) and not (offset in LOADS and block.startswith(STAMP)):
            return offset + at
    return None


def chunks_to_examine(size: int) -> list[int]:
    """Their offsets.  Labels are at the ends, and the samples find most of a used LUN's data."""
    last = (size - 1) // CHUNK
    edge = EDGE // CHUNK
    numbers = {*range(edge), *range(last + 1 - edge, last + 1), *(last * n // SAMPLES for n in range(SAMPLES))}
    return [number * CHUNK for number in sorted(numbers)]


class Spare:
    def __init__(self, wwid: str) -> None:
        disks = [disk for disk in Path("/sys/block").iterdir() if wwid_of(disk) == wwid]
        # Where dm-multipath manages NVMe, the namespaces are its paths.
        disks = [disk for disk in disks if (disk / "dm").exists()] or disks
        if len(disks) != 1:
            raise Problem(
                f"it has {len(disks) or 'no'} multipath devices or NVMe namespaces with the WWID {wwid}; "
                "map the LUN to this host, or leave the host out with --hosts"
            )
        self.wwid = wwid
        self.disk = disks[0]
        self.map = attribute(self.disk / "dm/name")  # "" with NVMe
        self.size = int(attribute(self.disk / "size")) * 512
        self.block_size = int(attribute(self.disk / "queue/logical_block_size"))
        link = Path(f"/dev/mapper/{self.map}" if self.map else f"/dev/disk/by-id/nvme-{wwid}")
        node = Path("/dev", self.disk.name)
        self.device = link if link.resolve() == node else node

    def paths(self) -> list[Path]:
        """The disks below a multipath device, or an NVMe namespace's controllers."""
        if self.map:
            return sorted(path.resolve() for path in (self.disk / "slaves").iterdir())
        controllers = [path.resolve() for path in (self.disk / "device").glob("nvme*") if (path / "state").exists()]
        return sorted(controllers) or [(self.disk / "device").resolve()]

    def scsi_states(self) -> list[Path]:
        """The files that take the paths offline, the busiest path first; none unless all are SCSI."""

        def writes(path: Path) -> int:
            return int(attribute(path / "stat").split()[4])

        paths = self.paths()
        if not all((path / "device/scsi_device").exists() for path in paths):
            return []
        return [(path / "device/state").resolve() for path in sorted(paths, key=writes, reverse=True)]

    def drivers(self) -> list[str]:
        """Of the HBAs, or the NVMe transports."""
        names = set()
        for path in self.paths():
            host = re.search(r"/(host\d+)/", str(path))
            if host:
                names.add(attribute(Path("/sys/class/scsi_host", host[1], "proc_name")))
            else:
                names.add(f"nvme {attribute(path / 'transport') or attribute(path / 'device/transport')}")
        return sorted(names)

    def queues(self) -> bool:
        return bool(self.map) and "queue_if_no_path" in run("dmsetup", "table", self.map)

    def set_queueing(self, wanted: bool) -> None:
        """multipathd covers no_path_retry, and the message a feature in multipath.conf."""
        run("multipathd", "restorequeueing" if wanted else "disablequeueing", "map", self.map)
        if self.queues() != wanted:
            run("dmsetup", "message", self.map, 0, "queue_if_no_path" if wanted else "fail_if_no_path")

    # ---- users --------------------------------------------------------------

    def openers(self) -> set[str]:
        """The processes that have the LUN or one of its paths open, apart from multipathd."""
        disks = [self.disk, *(self.paths() if self.map else [])]
        blocks = {attribute(disk / "dev") for disk in disks}
        characters = {attribute(dev) for disk in disks for dev in disk.glob("device/scsi_generic/*/dev")}
        characters.add(attribute(Path("/sys/class/nvme-generic", self.disk.name.replace("nvme", "ng"), "dev")))
        found = set()
        for process in Path("/proc").glob("[0-9]*"):
            for info in open_devices(process):
                number = f"{os.major(info.st_rdev)}:{os.minor(info.st_rdev)}"
                if number in (blocks if stat.S_ISBLK(info.st_mode) else characters):
                    found.add(f"{attribute(process / 'comm')} (PID {process.name})")
        return {name for name in found if not name.startswith("multipathd (")}

    def is_claimed(self) -> bool:
        """A file system, swap, md or a target in the kernel holds it exclusively."""
        try:
            os.close(os.open(self.device, os.O_RDONLY | os.O_EXCL))
        except OSError as error:
            if error.errno != errno.EBUSY:
                raise
            return True
        return False

    def users(self) -> list[str]:
        users = [attribute(holder / "dm/name") or holder.name for holder in (self.disk / "holders").iterdir()]
        for loop in Path("/sys/block").glob("loop*"):
            backing = attribute(loop / "loop/backing_file")
            if backing and Path(backing).resolve() == self.device.resolve():
                users.append(loop.name)
        openers = self.openers()
        if openers:
            time.sleep(2)  # udev and LVM open every device for a moment
            users += sorted(openers & self.openers())
        if not users and self.is_claimed():
            users.append("the kernel, as for a mount or swap")
        return users

    # ---- data ---------------------------------------------------------------

    @contextmanager
    def opened(self, mode: int) -> Iterator[int]:
        fd = os.open(self.device, mode | os.O_DIRECT)
        try:
            number = os.fstat(fd).st_rdev
            if wwid_of(Path(f"/sys/dev/block/{os.major(number)}:{os.minor(number)}").resolve()) != self.wwid:
                raise Problem(f"{self.device} has become another LUN")
            yield fd
        finally:
            os.close(fd)

    def read(self, fd: int, offset: int) -> bytes:
        with mmap.mmap(-1, min(CHUNK, self.size - offset)) as aligned:
            if os.preadv(fd, [aligned], offset) != len(aligned):
                raise Problem(f"{self.device}: short read at byte {offset}")
            return aligned[:]

    def first_data(self) -> int | None:
        """Its offset.  What an interrupted test has left does not count."""
        with self.opened(os.O_RDONLY) as fd:
            for offset in chunks_to_examine(self.size):
                found = foreign_block(self.read(fd, offset), offset, self.block_size)
                if found is not None:
                    return found
        return None

    def erase_loads(self) -> int | None:
        """Zeroes what the loads have written.

        A chunk with any other data stays as it is, because the LUN may have a new user by the
        time that a host cleans up.  Returns the offset of such data.
        """
        foreign = None
        with self.opened(os.O_RDWR | os.O_DSYNC) as fd, mmap.mmap(-1, CHUNK) as zeroes:
            for offset in LOADS:
                chunk = self.read(fd, offset)
                found = foreign_block(chunk, offset, self.block_size)
                if found is not None:
                    foreign = foreign or found
                elif chunk != bytes(CHUNK):
                    os.pwrite(fd, zeroes, offset)
        return foreign


def open_devices(process: Path) -> Iterator[os.stat_result]:
    try:
        descriptors = list((process / "fd").iterdir())
    except (FileNotFoundError, ProcessLookupError):
        return
    for descriptor in descriptors:
        try:
            # Other files may be on a file system that hangs.
            if os.readlink(descriptor).startswith("/dev/"):
                yield descriptor.stat()
        except (FileNotFoundError, ProcessLookupError):
            continue
