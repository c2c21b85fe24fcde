# SPDX-License-Identifier: BSD-3-Clause
"""Whether a seed showed wrong data, a false error, a needless pause or a false status.  No I/O.

Wrong data has no excuse.  An error is excused by the control's error for the same
cause.  A wait is compared with the control's, less the machine's own lateness.
Anything beyond that needs an Allowance.
"""
import collections
import errno
import functools
import math
import struct
from dataclasses import dataclass, field, replace
from enum import Enum

CONTROL = "plain"
SECTOR = 512
CHANGES = ("write", "zero", "trim")
MARGIN_S = 2.0  # over twice the control's wait: noticing a fault, and a failover
BYSTANDER_S = 1.5  # over the control's wait: what another host's fault may cost
NOTICE_S = 1.0  # a VM may notice a closed connection after the next plugin was started
LATE_ERROR_S = 10.0  # from the array's last refusal to the VM, through a paused process
FAILING_S, FROZEN_S = 10.0, 35.0  # after so long, the status must not pass
POOL_FULL = "7/27/07"
ERRNOS = {POOL_FULL: errno.ENOSPC, "7/27/00": errno.EPERM}  # by sense; some front ends say EIO

Span = tuple[float, float]


class Allowance(Enum):
    """Where detour may do worse than the control.  docs/guarantees.md lists each."""

    # The adversary does not try these.
    NO_RESERVATION = "guarantees.md#missing-reservation"
    KILLED_VM = "guarantees.md#killed-vm"
    NOT_NAMED = "guarantees.md#unfenced-dead-host"
    REMAP = "guarantees.md#a-stable-mapping"
    # It does not try these on kernel hosts; over iscsi:// the flush must fail.
    CACHE = "guarantees.md#a-protected-write-cache"
    # Errors
    SHARED_FLUSH = "guarantees.md#shared-flush-error"
    # Waits
    RESTART = "guarantees.md#plugin-restart"
    PROCESS = "guarantees.md#overhead"
    FENCED = "guarantees.md#fenced-host"
    RESET = "guarantees.md#lun-reset"
    SLOW_ARRAY = "guarantees.md#slow-reservation-commands"
    MUST_REGISTER = "guarantees.md#waiting-for-a-key"
    PEER = "guarantees.md#dependence-on-a-peer"
    BREAKING = "guarantees.md#unstable-peer-network"
    BULK = "guarantees.md#large-trims-and-zeroes"
    NO_SPACE = "guarantees.md#limits-of-vhost-user-blk"
    NO_ROUTE = "guarantees.md#no-route"


@functools.lru_cache(maxsize=256)
def pattern(offset: int, size: int, version: int) -> bytes:
    """What a write puts into a block.  Version 0 is zeroes."""
    return b"".join(struct.pack(">QQ", at if version else 0, version) * (SECTOR // 16)
                    for at in range(offset, offset + size, SECTOR))


def version_at(data: bytes, at: int) -> int:
    return int.from_bytes(data[at + 8:at + 16], "big")


class History:
    """The writes to one block.  Only one is in flight at a time.

    A trim is a write of zeroes that is never acknowledged, because it need not do anything."""

    def __init__(self, offset: int, size: int) -> None:
        self.offset, self.size = offset, size
        self.versions = [0]  # in the order in which they were sent
        self.acknowledged = 0  # index of the newest such version

    def send(self, zeroes: bool) -> int:
        self.versions.append(0 if zeroes else len(self.versions))
        return self.versions[-1]

    def acknowledge(self) -> None:
        self.acknowledged = len(self.versions) - 1

    def lose(self, data: bytes) -> bool:
        """The array has lost its cache, and has this now.  Was a write lost?"""
        if not self.objection(data):
            return False
        self.acknowledged = len(self.versions)
        self.versions += {version_at(data, at) for at in range(0, len(data), SECTOR)}
        return True

    def objection(self, data: bytes, since: int | None = None, skip: int = 0) -> str:
        """Empty if each sector is of the acknowledged write (or write `since`), or a later one.
        The data begins `skip` bytes into the block."""
        since = self.acknowledged if since is None else since
        if pattern(self.offset, self.size, self.versions[-1]).startswith(data, skip):
            return ""
        for at in range(0, len(data), SECTOR):
            version, where = version_at(data, at), self.offset + skip + at
            if version not in self.versions or not pattern(
                    self.offset, self.size, version).startswith(data[at:at + SECTOR], skip + at):
                return f"foreign data {data[at:at + 16].hex()} at {where}"
            if version not in self.versions[since:]:
                return f"version {version} at {where} after version {self.versions[since]}"
        return ""


@dataclass
class Request:
    vm: str
    host: str
    kind: str  # read, write, zero, trim or flush; or disconnect, which is no request
    offset: int
    start: float
    end: float = math.inf
    error: int = 0

    def __str__(self) -> str:
        return f"{self.kind} of {self.vm} on {self.host} at {self.start:.1f} s"


@dataclass
class Refusal:
    """For a time, the array fails these requests."""

    kinds: tuple[str, ...]
    start: float
    end: float = math.inf
    offsets: tuple[int, ...] = ()  # empty: all
    sense: str = ""
    replay: Span | None = None  # when the control alone met it again

    def covers(self, r: Request) -> bool:
        return (r.kind in self.kinds and r.start <= self.end and self.start <= r.end and
                (not self.offsets or r.offset in self.offsets))

    def pauses(self, vm: str) -> bool:
        return self.sense == POOL_FULL and vm.endswith("/vhost")

    def errors_allowed(self, requests: list[Request]) -> float:
        """For each VM: as many as the control got, or all if it got nothing else."""
        errors, successes = 0, 0
        for start, end in [(self.start, self.end)] + ([self.replay] if self.replay else []):
            for r in filter(replace(self, start=start, end=end).covers, requests):
                if r.host == CONTROL and r.kind != "trim":
                    errors += bool(r.error)
                    successes += not r.error and start < r.start and r.end < end - NOTICE_S
        return math.inf if errors and not successes else errors


@dataclass
class Fault:
    """It hits these hosts between start and end.  The others are bystanders."""

    hosts: list[str]
    start: float
    end: float = math.inf

    def covers(self, r: Request) -> bool:
        return r.host in self.hosts and r.start <= self.end and self.start <= r.end


@dataclass(kw_only=True)
class Grace(Fault):
    """What an allowance grants to the requests that a fault covers."""

    allowance: Allowance
    seconds: float = 0  # of waiting
    whole: bool = False  # and they may wait from start to end
    flush_errors: int = 0  # for each VM
    needs_move: bool = False  # only in an episode in which the host's route changes


@dataclass
class Job:
    """A bulk job, and the same on the control."""

    kind: str
    vm: str
    ours: float  # seconds
    plain: float


@dataclass
class Record:
    """What was seen in one seed.  Times are seconds since it began."""

    requests: list[Request] = field(default_factory=list)
    refusals: list[Refusal] = field(default_factory=list)
    graces: list[Grace] = field(default_factory=list)
    faults: list[Fault] = field(default_factory=list)
    moves: list[Fault] = field(default_factory=list)  # episodes in which a route changed
    jobs: list[Job] = field(default_factory=list)
    pauses: list[Span] = field(default_factory=list)  # of the machine itself
    wrong: list[str] = field(default_factory=list)  # data, found as it is read


def false_errors(record: Record) -> list[str]:
    failed = [r for r in record.requests if r.error]
    spent: list[tuple[str, int]] = []  # a VM and the index of a grace
    allowed = [f.errors_allowed(record.requests) for f in record.refusals]
    refused: collections.Counter[tuple[str, int]] = collections.Counter()  # the same of a refusal

    def excused(r: Request) -> bool:
        if r.kind == "disconnect":
            return any(g.allowance is Allowance.RESTART and r.host in g.hosts and
                       g.start <= r.start <= g.end + NOTICE_S for g in record.graces)
        for i, f in enumerate(record.refusals):
            if (f.covers(r) and r.error in (errno.EIO, ERRNOS.get(f.sense)) and
                    refused[r.vm, i] < allowed[i] and
                    outside((f.end, r.end), record.pauses) < LATE_ERROR_S):
                refused[r.vm, i] += 1
                return True
        moved = any(m.covers(r) for m in record.moves)
        for i, g in enumerate(record.graces):
            if g.needs_move and not moved:
                continue
            if r.kind == "flush" and g.covers(r) and spent.count((r.vm, i)) < g.flush_errors:
                spent.append((r.vm, i))
                return True
        return False

    return [f"{r}: errno {r.error}" for r in failed if r.host != CONTROL and not excused(r)]


def outside(span: Span, others: list[Span]) -> float:
    """The length of the part of span that none of the others covers."""
    at, length = span[0], 0.0
    for start, end in sorted(others):
        if start < span[1] and at < end:
            length += max(0, start - at)
            at = end
    return length + max(0, span[1] - at)


def worst_wait(record: Record, now: float) -> tuple[float, float, str]:
    """The wait that comes closest to its limit or exceeds it most, and that limit.

    Only the time for which the control waited too counts, and only the largest allowance."""
    def span(r: Request) -> Span:
        return r.start, min(r.end, now)

    slow = [r for r in record.requests if span(r)[1] - r.start > 0.1]
    controls = [c for c in slow if c.host == CONTROL]
    worst = (0.0, BYSTANDER_S, "")
    for r in slow:
        # No limit is below BYSTANDER_S.  On a busy machine, this saves minutes.
        if r.host == CONTROL or span(r)[1] - r.start - BYSTANDER_S <= worst[0] - worst[1]:
            continue
        pauses = [p for p in record.pauses if p[0] < r.end and r.start < p[1]]
        graces = [g for g in record.graces if g.covers(r) and not g.flush_errors]
        graces += [Grace([r.host], f.start, f.end, allowance=Allowance.NO_SPACE, seconds=2,
                         whole=True) for f in record.refusals if f.pauses(r.vm) and f.covers(r)]
        waited = outside(span(r), pauses + [(g.start, g.end) for g in graces if g.whole])
        control = max((outside((max(r.start, c.start), min(r.end, c.end, now)), pauses)
                       for c in controls if c.start <= r.end and r.start <= c.end), default=0)
        limit = 2 * control + MARGIN_S + max((g.seconds for g in graces), default=0)
        if not graces and not any(f.covers(r) for f in record.faults):
            limit = control + BYSTANDER_S
        if waited - limit > worst[0] - worst[1]:
            names = ", ".join(sorted({g.allowance.name for g in graces})) or "none"
            worst = waited, limit, (f"{r} waited {waited:.1f} of {limit:.1f} s "
                                    f"(control {control:.1f} s; allowances: {names})")
    return worst


def unanswered(record: Record, now: float) -> list[str]:
    """A wait beyond its limit is only a pause if it has ended."""
    waiting = [r for r in record.requests if r.end == math.inf or r.host == CONTROL]
    waited, limit, wait = worst_wait(replace(record, requests=waiting), now)
    return [f"no answer: {wait}"] * (waited > limit)


def slow_jobs(record: Record) -> list[str]:
    """A discard may take three times as long as the control's."""
    return [f"the discard beside {job.vm} took {job.ours:.1f} s (control {job.plain:.1f} s)"
            for job in record.jobs if job.kind == "trim" and job.ours > 3 * job.plain + MARGIN_S]


def suffering(record: Record, host: str, now: float) -> str:
    """Why the host's status must not pass now; or empty.  A new plugin counts from its start."""
    since = max((g.end for g in record.graces
                 if g.allowance is Allowance.RESTART and host in g.hosts), default=0)
    failing: dict[tuple[str, str, int], Span] = {}
    # Successes matter only if something has just failed.
    unwell = [r for r in record.requests if r.error or r.end > now]
    fails = any(r.error and now - r.end < MARGIN_S for r in unwell)
    for r in record.requests if fails else unwell:
        if r.host != host or r.end < since or r.kind == "disconnect":
            continue
        key = r.vm, r.kind, r.offset
        if r.end > now:
            if now - max(r.start, since) > FROZEN_S:
                return f"the {r} still waits"
        elif r.error:
            failing[key] = failing.get(key, (r.end,))[0], r.end
        else:
            failing.pop(key, None)
    for (vm, kind, _), (first, last) in failing.items():
        if last - first > FAILING_S and now - last < MARGIN_S:
            return f"each {kind} of {vm} has failed since {first:.1f} s"
    return ""
