#!/usr/bin/env python3
# SPDX-License-Identifier: BSD-3-Clause
"""Makes tables and verdicts of what the benchmarks measured.

Usage: report.py FOLDER

Reads FOLDER/*.jsonl, writes FOLDER/results.json and the tables in
FOLDER/results.md, and says which goals hold; the last line is the sum of it.
"""
import datetime
import json
import math
import os
import platform
import re
import statistics
import subprocess
import sys
from typing import Callable

STACKS = ["nbdkit-tls", "qemu-tls", "stunnel"]
FEATURES = ["features-file", "features-disk"]
DIRECT = ["qemu-native", "qemu-uring", "storage-daemon"]


def load(folder):
    rows = []
    for name in sorted(os.listdir(folder)):
        if name.endswith(".jsonl"):
            with open(os.path.join(folder, name)) as f:
                rows += [json.loads(line) for line in f]
    return rows


def median(values):
    return statistics.median(values)


def geomean(values):
    return math.exp(statistics.fmean(math.log(v) for v in values))


class Bench:
    """The cells of one benchmark: value[job][server][field] by round."""

    def __init__(self, rows, name):
        self.jobs, self.servers, self.cells = [], [], {}
        for r in rows:
            if r["bench"] != name or "server" not in r:
                continue
            if r["job"] not in self.jobs:
                self.jobs.append(r["job"])
            if r["server"] not in self.servers:
                self.servers.append(r["server"])
            key = r["job"], r["server"]
            self.cells.setdefault(key, {})[r["round"]] = r

    def __bool__(self):
        return bool(self.cells)

    def values(self, job, server, field):
        return [c[field] for c in self.cells[job, server].values()]

    def median(self, job, server, field):
        return median(self.values(job, server, field))

    def ratios(self, job, ours, other, field):
        """Pair by pair: what was measured in the same round."""
        a, b = self.cells[job, ours], self.cells[job, other]
        return [a[n][field] / b[n][field] for n in a
                if n in b and b[n][field] > 0]

    def comparable(self, job, server):
        """Writes into a page cache are no comparison."""
        buffered = any(self.values(job, server, "buffered"))
        return not (buffered and "read" not in job)

    def best(self, job, peers):
        peers = [p for p in peers if (job, p) in self.cells and
                 self.comparable(job, p)]
        return max(peers, key=lambda p: self.median(job, p, "mib_s"))


def compare(bench, ours, peers):
    """Ours beside the best of peers, for each job."""
    out = []
    for job in bench.jobs:
        if (job, ours) not in bench.cells:
            continue
        best = bench.best(job, peers)
        speed = bench.ratios(job, ours, best, "mib_s")
        cpu = bench.ratios(job, ours, best, "cpu_us_op")
        out.append({
            "job": job, "best": best, "ratio": median(speed),
            "least": min(speed), "most": max(speed),
            "cpu_ratio": median(cpu) if cpu else None,
            "cpu_us_op": bench.median(job, ours, "cpu_us_op"),
            "best_cpu_us_op": bench.median(job, best, "cpu_us_op"),
            "mean_us": bench.median(job, ours, "mean_us"),
            "p99_us": bench.median(job, ours, "p99_us"),
        })
    return out


# ---- goals ----------------------------------------------------------------------


class Goals:
    def __init__(self):
        self.rows = []

    def add(self, what, value, limit, least, text=None, note=""):
        """least: the value must be at least limit, else at most."""
        holds = value >= limit if least else value <= limit
        sign = "≥" if least else "≤"
        self.rows.append({
            "goal": what, "limit": f"{sign} {limit:g}", "value": value,
            "text": text or f"{value:.2f}", "holds": holds, "note": note})


def speed_goals(goals, name, table, speed):
    worst = min(table, key=lambda r: r["ratio"])
    cpu = geomean(r["cpu_ratio"] for r in table if r["cpu_ratio"])
    goals.add(f"{name}: throughput, geometric mean",
              geomean(r["ratio"] for r in table), speed, True,
              note=f"at {cpu:.2f} of the CPU per operation")
    goals.add(f"{name}: throughput, worst job", worst["ratio"], 1.0, True,
              note=f"{worst['job']} against {worst['best']}; "
              f"{sum(r['ratio'] < 1 for r in table)} of {len(table)} jobs "
              "below 1.0")


def thread_goals(goals, bench):
    for depth, limit in ((8, 0.7), (32, 0.8)):
        goals.add(f"the loop alone, 4 KiB reads at depth {depth}: of fio on "
                  "the disk", median(bench.ratios(
                      f"4k-read-qd{depth}", "thread", "device", "iops")),
                  limit, True)
    goals.add("the loop alone, depth 32: CPU per request, µs",
              bench.median("4k-read-qd32", "thread", "cpu_us_op"), 11, False,
              note="a thread per request took 44")


def qemu_goals(goals, bench):
    for other, what, limit in (("device", "the bare disk", 0.5),
                               ("qemu-native", "qemu-nbd", 1.6)):
        goals.add(f"QEMU on the socket, 4 KiB reads at depth 32: of {what}",
                  median(bench.ratios("4k-read-qd32", "socket", other, "iops")),
                  limit, True)


def vhost_goals(goals: Goals, bench: Bench) -> None:
    """Shares of QEMU on the bare disk, with the socket's beside them."""
    small = [job for job in bench.jobs if job.startswith("4k")]

    def add(what: str, limit: float, jobs: list[str], field: str = "iops",
            peer: str = "", summary: Callable[..., float] = geomean) -> None:
        ours, socket = (
            summary(median(bench.ratios(job, server + peer, "vm-disk", field))
                    for job in jobs) for server in ("vhost", "vm-socket"))
        goals.add(f"vhost-user-blk, {what}", ours, limit, field == "iops",
                  note=f"the socket: {socket:.2f}")

    add("4 KiB, geometric mean: of the bare disk", 1.0, small)
    add("4 KiB, worst job", 0.8, small, summary=min)
    add("4 KiB, CPU time per request", 1.0, small, "cpu_us_op")
    add("128 KiB reads at depth 8", 0.6, ["128k-read-qd8"])
    add("128 KiB writes at depth 8", 0.75, ["128k-write-qd8"])
    add("redirected 4 KiB reads at depth 32", 0.5, ["4k-read-qd32"], peer="-peer")


def added_latency(bench: Bench) -> list[str]:
    bare = bench.median("4k-read-qd1", "vm-disk", "mean_us")
    return ["", "Microseconds added to a 4 KiB read at depth 1: " + ", ".join(
        f"{s} {bench.median('4k-read-qd1', s, 'mean_us') - bare:.0f}"
        for s in bench.servers if s != "vm-disk") + "."]


def driver_goals(goals: Goals, bench: Bench) -> None:
    for what, field, limit, least in (("IOPS", "iops", 5, True),
                                      ("CPU per operation", "cpu_us_op", 0.2,
                                       False)):
        ratios = bench.ratios("4k-read-qd16", "ublk", "nbd", field)
        goals.add(f"ublk, 4 KiB reads at depth 16: {what}, of nbd's on "
                  "nbdkit's socket",
                  median(ratios), limit, least,
                  note=f"from {min(ratios):.2f} to {max(ratios):.2f}")


def multipath_goals(goals: Goals, bench: Bench) -> None:
    for what, job, ours, other, limit in (
            ("the nbd driver at depth 32: the plugin's socket, of nbdkit's",
             "4k-read-qd32", "socket", "detour", 1.0),
            ("ublk, 4 KiB at depth 32: of the device",
             "4k-read-qd32", "ublk", "device", 0.65),
            ("ublk, 128 KiB at depth 8: of the device",
             "128k-read-qd8", "ublk", "device", 0.7),
            ("ublk redirected, 4 KiB at depth 32: of the last release",
             "4k-read-qd32", "ublk-peer", "release-peer", 1.0)):
        if (job, other) in bench.cells:
            ratios = bench.ratios(job, ours, other, "iops")
            goals.add(f"dm-multipath in a guest, {what}", median(ratios), limit,
                      True, note=f"from {min(ratios):.2f} to {max(ratios):.2f}")


def added(bench: Bench, job: str, driver: str) -> float:
    """Thousands of instructions more than on plain multipath."""
    return float(bench.median(job, driver, "elapsed") -
                 bench.median(job, "device", "elapsed")) / 1000


def commit_goals(goals: Goals, bench: Bench) -> None:
    for driver, job, limit in (("ublk", "read", 45), ("ublk", "commit", 55),
                               ("nbd", "read", 75), ("nbd", "commit", 95)):
        goals.add(f"{driver}, a single {job}: thousands of instructions added",
                  added(bench, job, driver), limit, False)


def cores_goals(goals: Goals, bench: Bench) -> None:
    def add(what: str, limit: float, job: str, ours: str, other: str) -> None:
        """ours and other are a server and a field."""
        ratio = bench.median(job, *ours.split()) / bench.median(job, *other.split())
        goals.add(f"one LUN, job {job}: {what}", ratio, limit, False, f"{ratio:.3f}")

    host, plain = "threads-4 elapsed", "device elapsed"
    for job, limit in (("read", 2.8), ("write", 2.8), ("large", 3.4), ("single", 1.25)):
        add("the whole host, of plain multipath", limit, job, host, plain)
    for job in ("read", "write"):
        add("the busiest thread, of plain multipath", 0.45, job, "threads-4 busiest", plain)
        add("the loops' time under shared locks", 0.04, job, "locks locked", "threads-4 loops")
        goals.add(f"one LUN, job {job}: shared locks for each request",
                  bench.median(job, "locks", "locks"), 2.2, False)
    add("the busiest thread's share", 0.2, "large", "threads-4 busiest", host)
    add("other threads' share", 0.01, "sync", "threads-4 others", host)
    if "release" in bench.servers:
        for job in ("single", "one-vm"):
            add("one thread, of the last release", 1.0, job, "threads-1 elapsed",
                "release elapsed")
        ours, theirs = (bench.median("sync", server, "elapsed") -
                        bench.median("unsynced", server, "elapsed")
                        for server in ("threads-4", "release"))
        goals.add("one LUN: a flush without a cache, of the last release", ours / theirs, 1.0,
                  False, note=f"{ours:,.0f} and {theirs:,.0f} instructions")


def least_ratio(bench: Bench, job: str, ours: str, others: list[str], field: str) -> float:
    """The least of the others' figures over ours; the median of the rounds."""
    return float(median(map(min, zip(*(bench.ratios(job, other, ours, field)
                                       for other in others)))))


def stack_goals(goals: Goals, bench: Bench) -> None:
    for job in bench.jobs:
        _, kib, depth = job.split(":")
        for field, what, limit, applies in (
                ("busiest_us_op", "on its busiest thread", 2, int(kib) >= 128),
                ("cpu_us_op", "in all", 1, int(depth) > 1)):
            if applies:
                goals.add(f"redirected {job}: the best stack's CPU time {what}, over ours",
                          least_ratio(bench, job, "socket-peer", STACKS, field), limit, True)


def feature_goals(goals: Goals, name: str, bench: Bench) -> None:
    for ours, other in (("socket", "qemu-native"), ("detour", "qemu-native"),
                        ("socket-peer", "qemu-tls")):
        ratio, job = max((median(bench.ratios(job, ours, other, "cpu_us_op")), job)
                         for job in bench.jobs)
        goals.add(f"{name}, {ours}: CPU time of the worst job, of {other}'s",
                  ratio, 2, False, note=job)


def tls_goals(goals, rows):
    bench = Bench(rows, "tls")
    alone = {job: [r for r in rows if r["bench"] == "tls" and
                   r["job"] == job] for job in ("stream", "ping")}
    if not bench or not alone["stream"]:
        return
    stream = median(r["cpu_us_mib"] for r in alone["stream"])
    ours = bench.median("1m-read-4x8", "socket-peer", "cpu_us_op")
    goals.add("redirected, 1 MiB x 8 x 4: per CPU second, of a bare TLS "
              "stream", stream / ours, 0.7, True,
              note=f"{stream:.0f} µs CPU per MiB bare, {ours:.0f} ours")
    ping = median(r["round_us"] for r in alone["ping"])
    added = (bench.median("4k-read-qd1", "socket-peer", "mean_us") -
             bench.median("4k-read-qd1", "socket", "mean_us"))
    goals.add("redirected, 4 KiB at depth 1: added latency, in TLS "
              "ping-pongs", added / ping, 2.0, False,
              note=f"{added:.0f} µs added, a ping-pong takes {ping:.0f} µs")


def switch_table(rows):
    gaps = {}
    for r in rows:
        if r["bench"] == "switch" and "gap_ms" in r:
            gaps.setdefault((r["event"], r["depth"]), []).append(r["gap_ms"])
    return [{"event": e, "depth": d, "times": len(v), "median": median(v),
             "longest": max(v)} for (e, d), v in gaps.items()]


def switch_goals(goals, table):
    for events, limit in ((["path errors"], 50),
                          (["planned redirect", "planned return"], 20)):
        found = [r for r in table if r["event"] in events]
        if found:
            worst = max(found, key=lambda r: r["longest"])
            goals.add(f"switch, {' and '.join(events)}: longest gap, ms",
                      worst["longest"], limit, False,
                      f"{worst['longest']}",
                      f"depth {worst['depth']}, {worst['times']} times, "
                      f"median {worst['median']:g}")


def cost_goals(goals, rows):
    cost = [r for r in rows if r["bench"] == "cost"]
    idle = [r for r in cost if r["what"] == "idle"]
    busy = [r for r in cost if r["what"] == "proxy busy"]
    for r in idle:
        if r["luns"] == 40:
            goals.add("40 idle LUNs: CPU, percent of a core",
                      40 * r["percent_each"], 5, False)
            goals.add("40 idle LUNs: threads", r["threads"], 700, False,
                      str(r["threads"]))
    for r in cost:
        if r["what"] == "quiet plugin with ublk":
            goals.add("memory of a quiet plugin with ublk, MiB", r["kib"] / 1024, 12, False)
        if r["what"] == "plugin at its peak":
            goals.add("memory of the busy plugin, MiB", r["kib"] / 1024, 64,
                      False, note="8 connections with 32 requests of 1 MiB")
    for r in busy:
        limit = 16 + r["connections"]
        goals.add("memory of the busy proxy, MiB", r["kib"] / 1024, limit,
                  False, f"{r['kib'] / 1024:.1f}",
                  f"16 + 1 for each of {r['connections']} connections")


# ---- text -----------------------------------------------------------------------


def speed_text(bench, job, server):
    if (job, server) not in bench.cells:
        return "-"
    if job.startswith(("1m", "128k")):
        text = f"{bench.median(job, server, 'mib_s'):.0f} MiB/s"
    else:
        text = f"{bench.median(job, server, 'iops') / 1000:.1f} k"
    if not bench.comparable(job, server):
        text = f"({text})"
    return text


def bench_text(bench, ours, table, others):
    names = [s for s in bench.servers if s != ours and s in others]
    lines = ["| job | " + " | ".join([f"**{ours}**"] + names) +
             " | mean, p99 µs | CPU µs/op, best peer's | ratio (spread) |",
             "|---" * (len(names) + 5) + "|"]
    for r in table:
        job = r["job"]
        lines.append(
            f"| {job} | " +
            " | ".join(speed_text(bench, job, s) for s in [ours] + names) +
            f" | {r['mean_us']:.0f}, {r['p99_us']:.0f} | "
            f"{r['cpu_us_op']:.1f}, {r['best_cpu_us_op']:.1f} | "
            f"{r['ratio']:.2f} ({r['least']:.2f}–{r['most']:.2f}) "
            f"{r['best']} |")
    return lines


def guest_text(name: str, bench: Bench) -> list[str]:
    lines = ["", f"### {name}", "", "IOPS, and CPU µs/op of the whole guest.", "",
             "| job | " + " | ".join(bench.servers) + " |",
             "|---" * (len(bench.servers) + 1) + "|"]
    for job in bench.jobs:
        lines.append(f"| {job} | " + " | ".join(
            f"{bench.median(job, s, 'iops') / 1000:.2f} k, "
            f"{bench.median(job, s, 'cpu_us_op'):.0f}"
            if (job, s) in bench.cells else "-"
            for s in bench.servers) + " |")
    return lines


def commit_text(bench: Bench) -> list[str]:
    lines = ["", "### commit", "",
             "Thousands of instructions added to a single request, or for each large one;",
             "pgbench's commits per second.", "",
             "| job | plain multipath | ublk | nbd |", "|---" * 4 + "|"]
    for job in bench.jobs:
        if job.startswith("pgbench"):
            cells = [f"{bench.median(job, s, 'tps'):,.0f} "
                     f"({median(bench.ratios(job, s, 'device', 'tps')):.2f})"
                     for s in bench.servers]
        elif job.startswith("large"):
            cells = [f"{bench.median(job, s, 'elapsed') / 1000:.0f}" for s in bench.servers]
        else:
            cells = [f"{added(bench, job, s):.0f}" for s in bench.servers]
        lines.append(f"| {job} | " + " | ".join(cells) + " |")
    return lines


def cpu_time_text(name: str, bench: Bench) -> list[str]:
    fields = ["cpu_us_op"] + ["busiest_us_op"] * (name == "stacks")
    lines = ["", f"### {name}", "",
             "CPU µs for each request or command; in stacks also of the busiest thread.", "",
             "| job | " + " | ".join(bench.servers) + " |",
             "|---" * (len(bench.servers) + 1) + "|"]
    for job in bench.jobs:
        lines.append(f"| {job} | " + " | ".join(
            "; ".join(f"{bench.median(job, s, field):,.0f}" for field in fields)
            for s in bench.servers) + " |")
    return lines


def cores_text(bench: Bench, rows: list[dict]) -> list[str]:
    fields = ("elapsed", "loops", "busiest")
    lines = ["", "### cores", "", "Instructions for each request.", "",
             "| job | server | " + " | ".join(fields) + " |", "|---" * 5 + "|"]
    for job, server in sorted(bench.cells):
        lines.append(f"| {job} | {server} | " + " | ".join(
            f"{bench.median(job, server, field):,.0f}" for field in fields) + " |")
    lines += ["", "| quiet plugin | instructions a second | MiB |", "|---|---|---|"]
    return lines + [f"| {r['quiet']} | {r['ns_per_s']:,} | {r['kib'] / 1024:.1f} |"
                    for r in rows if "quiet" in r]


def machine():
    def version(*command):
        try:
            out = subprocess.run(command, capture_output=True, text=True)
        except OSError:
            return None
        found = re.search(r"\d+\.\d[\w.]*", out.stdout + out.stderr)
        return f"{command[0]} {found.group()}" if found else None

    cpu = "?"
    with open("/proc/cpuinfo") as f:
        for line in f:
            if line.startswith("model name"):
                cpu = line.split(":", 1)[1].strip()
    tools = [("nbdkit", "--version"), ("qemu-nbd", "--version"),
             ("nbd-server", "-V"), ("stunnel4", "-version"),
             ("fio", "--version"), ("openssl", "version")]
    return {"date": datetime.date.today().isoformat(), "cpu": cpu,
            "cpus": os.cpu_count(), "kernel": platform.release().split("-")[0],
            "versions": [v for v in (version(*t) for t in tools) if v]}


def page_text(result, benches, tables, goals, switches):
    m = result["machine"]
    lines = [f"Measured {m['date']}: {m['cpus']} CPUs ({m['cpu']}), Linux "
             f"{m['kernel']}, {', '.join(m['versions'])}.", "",
             "| goal | limit | measured | holds | |", "|---|---|---|---|---|"]
    for g in goals.rows:
        lines.append(f"| {g['goal']} | {g['limit']} | {g['text']} | "
                     f"{'yes' if g['holds'] else '**no**'} | {g['note']} |")
    for name, ours, others in benches:
        cells = result["benches"][name].cells
        lines += ["", f"### {name}", "", "Medians of "
                  f"{max(len(c) for c in cells.values())} rounds; ( ): into "
                  "the page cache, not compared.", ""]
        lines += bench_text(result["benches"][name], ours, tables[name],
                            others)
        if name == "vhost":
            lines += added_latency(result["benches"][name])
    for name in ("drivers", "multipath", "latency"):
        if guest := Bench(result["rows"], name):
            lines += guest_text(name, guest)
    for name in ["stacks"] + FEATURES:
        if timed := Bench(result["rows"], name):
            lines += cpu_time_text(name, timed)
    if commit := Bench(result["rows"], "commit"):
        lines += commit_text(commit)
    if cores := Bench(result["rows"], "cores"):
        lines += cores_text(cores, result["rows"])
    if switches:
        lines += ["", "### switch", "",
                  "| event | in flight | times | median ms | longest ms |",
                  "|---|---|---|---|---|"]
        lines += [f"| {r['event']} | {r['depth']} | {r['times']} | "
                  f"{r['median']:g} | {r['longest']} |" for r in switches]
    cost = [r for r in result["rows"] if r["bench"] == "cost"]
    if cost:
        lines += ["", "### cost", "", "| what | figure |", "|---|---|"]
        for r in cost:
            if "kib" in r:
                lines.append(f"| {r['what']} | {r['kib'] / 1024:.1f} MiB |")
            else:
                lines.append(f"| CPU idle, {r['luns']} LUNs, each | "
                             f"{r['percent_each']:.3f} % |")
                lines.append(f"| wake-ups idle, {r['luns']} LUNs | "
                             f"{r['wakeups_per_s']:.0f}/s |")
                lines += [f"| {t['threads']} threads {t['name']} | "
                          f"{t['percent']:.2f} %, {t['wakeups_per_s']:.0f}/s |"
                          for t in r["by_name"]]
    return lines


def judge(rows):
    """What comes of these rows: the result, and its text."""
    goals = Goals()
    others = DIRECT + ["detour", "device"]
    plan = [("local", "socket", DIRECT, others + ["nbd-server", "nbdkit-file"]),
            ("loop", "socket", DIRECT, others),
            ("zram", "socket", DIRECT, others),
            ("thread", "thread", ["device"], others),
            ("qemu", "socket", DIRECT, others),
            ("vhost", "vhost", ["vm-disk"],
             ["vm-disk", "vm-socket", "vhost-peer", "vm-socket-peer"]),
            ("redirected", "socket-peer", STACKS,
             STACKS + ["detour-peer", "socket"])]
    benches, tables, shown = {}, {}, []
    for name, ours, peers, others in plan:
        bench = Bench(rows, name)
        if bench:
            benches[name] = bench
            tables[name] = compare(bench, ours, peers)
            shown.append((name, ours, others))
    if "local" in tables:
        speed_goals(goals, "local", tables["local"], 1.6)
    if "thread" in tables:
        thread_goals(goals, benches["thread"])
    if "qemu" in tables:
        qemu_goals(goals, benches["qemu"])
    if "vhost" in tables:
        vhost_goals(goals, benches["vhost"])
    if drivers := Bench(rows, "drivers"):
        driver_goals(goals, drivers)
    if guest := Bench(rows, "multipath"):
        multipath_goals(goals, guest)
    if guest := Bench(rows, "latency"):
        for depth, limit in ((1, 0.95), (32, 0.9)):
            goals.add(f"ublk at 1 ms and depth {depth}: of the multipath device", median(
                guest.ratios(f"4k-read-qd{depth}", "ublk", "device", "iops")), limit, True)
    if commit := Bench(rows, "commit"):
        commit_goals(goals, commit)
    if cores := Bench(rows, "cores"):
        cores_goals(goals, cores)
    if "redirected" in tables:
        speed_goals(goals, "redirected", tables["redirected"], 1.5)
    if stacks := Bench(rows, "stacks"):
        stack_goals(goals, stacks)
    for name in FEATURES:
        if features := Bench(rows, name):
            feature_goals(goals, name, features)
    tls_goals(goals, rows)
    switches = switch_table(rows)
    switch_goals(goals, switches)
    cost_goals(goals, rows)

    result = {"machine": machine(), "goals": goals.rows, "tables": tables,
              "switch": switches, "rows": rows}
    return result, page_text({**result, "benches": benches}, shown, tables,
                             goals, switches)


def main():
    (folder,) = sys.argv[1:]
    rows = load(folder)
    result, text = judge(rows)
    with open(os.path.join(folder, "results.md"), "w") as f:
        print(*text, sep="\n", file=f)
    with open(os.path.join(folder, "results.json"), "w") as f:
        json.dump(result, f, indent=1)
    goals = result["goals"]
    for g in goals:
        print(f"bench: {'holds' if g['holds'] else 'FAILS'}: {g['goal']}: "
              f"{g['text']} ({g['limit']})"
              f"{'; ' + g['note'] if g['note'] else ''}")
    held = sum(g["holds"] for g in goals)
    print(f"bench: {held} of {len(goals)} goals hold")


main()
