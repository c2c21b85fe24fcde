#!/usr/bin/env python3
# SPDX-License-Identifier: BSD-3-Clause
"""What processes cost while they are idle, in all and by the names of threads.

Usage: idle.py LUNS SECONDS PID...
"""
import collections
import json
import pathlib
import sys
import time

luns, seconds, *pids = map(int, sys.argv[1:])


def threads() -> dict[str, tuple[str, int, int]]:
    """The name, CPU time in ns, and wake-ups of each."""
    found = {}
    for pid in pids:
        program = pathlib.Path(f"/proc/{pid}/comm").read_text().strip()
        for task in pathlib.Path(f"/proc/{pid}/task").iterdir():
            try:
                name = (task / "comm").read_text().strip()
                ns, _, runs = map(int, (task / "schedstat").read_text().split())
            except OSError:  # it has exited
                continue
            found[task.name] = f"{program}/{name}", ns, runs
    return found


def total_ns() -> int:
    """Includes threads that have exited; see clock_getcpuclockid(3)."""
    return sum(time.clock_gettime_ns(~pid << 3 | 2) for pid in pids)


before, began_ns, began = threads(), total_ns(), time.monotonic()
time.sleep(seconds)
after, used_ns, took = threads(), total_ns() - began_ns, time.monotonic() - began
by_name: dict[str, dict[str, float]] = collections.defaultdict(
    lambda: {"threads": 0, "percent": 0, "wakeups_per_s": 0})
for tid, (kind, cpu_ns, wakeups) in after.items():
    _, old_ns, old_wakeups = before.get(tid, ("", 0, 0))
    by_name[kind]["threads"] += 1
    by_name[kind]["percent"] += (cpu_ns - old_ns) / 1e7 / took
    by_name[kind]["wakeups_per_s"] += (wakeups - old_wakeups) / took
print(json.dumps({
    "what": "idle", "luns": luns, "threads": len(after),
    "percent_each": used_ns / 1e7 / took / luns,
    "wakeups_per_s": sum(t["wakeups_per_s"] for t in by_name.values()),
    "by_name": [{"name": kind, **t} for kind, t in
                sorted(by_name.items(), key=lambda x: -x[1]["percent"])]}))
