# SPDX-License-Identifier: BSD-3-Clause
"""bulk_jobs.py DEVICE zero|discard|idle GIB: does that from 1 GiB on, beside a writer of 4 KiB.

Prints the job's time and the writer's longest wait, both in ms."""
import fcntl
import mmap
import os
import struct
import sys
import time
from concurrent.futures import ThreadPoolExecutor

IOCTLS = {"discard": 0x1277, "zero": 0x127F}  # BLKDISCARD, BLKZEROOUT


def job(fd: int, kind: str, gib: int) -> float:
    began = time.monotonic()
    if kind == "idle":  # the machine's own noise
        time.sleep(3)
    else:
        fcntl.ioctl(fd, IOCTLS[kind], struct.pack("QQ", 1 << 30, gib << 30))
    return time.monotonic() - began


def main() -> None:
    fd = os.open(sys.argv[1], os.O_RDWR | os.O_DIRECT)
    block = mmap.mmap(-1, 4096)
    os.pwrite(fd, block, 0)
    longest = 0.0
    with ThreadPoolExecutor() as pool:
        took = pool.submit(job, fd, sys.argv[2], int(sys.argv[3]))
        while not took.done():
            began = time.monotonic()
            os.pwrite(fd, block, 0)
            os.fdatasync(fd)
            longest = max(longest, time.monotonic() - began)
            time.sleep(0.01)
    print(round(took.result() * 1000), round(longest * 1000))


main()
