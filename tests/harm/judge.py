# SPDX-License-Identifier: BSD-3-Clause
"""Whether a seed showed wrong data, a false error or a needless stall.  No I/O.

Wrong data has no excuse.  An error is excused by the control's error for the same
cause.  A wait is compared with the control's, less the machine's own lateness.
Anything beyond that needs an Allowance.
"""
import math
import struct
from dataclasses import dataclass, field
from enum import Enum

CONTROL = "plain"
BLOCK = 4096
MARGIN_S = 2.0  # over twice the control's wait: noticing a fault, and a failover
BYSTANDER_S = 1.5  # over the control's wait: what another host's fault may cost
NOTICE_S = 1.0  # a VM may notice a closed connection after the next plugin was started

Span = tuple[float, float]


class Allowance(Enum):
    """Where detour may do worse than the control, in the words of docs/guarantees.md."""

    # The adversary does not try these.
    ONE_PATH = "One dm-multipath path fails with writes in flight."
    OWN_WRITES = "A dead host's writes on its local paths"
    NO_RESERVATION = "The reservation is cleared by hand, or lost in an array restart."
    KILLED_VM = "A killed VM starts elsewhere too early."
    # It does not try these on kernel hosts; over iscsi:// the flush must fail.
    CACHE = "The array loses its write cache."
    # Errors
    SHARED_FLUSH = "One failed flush is reported"
    UNCLEAR_FLUSH = "A flush that gets LOGICAL UNIT COMMUNICATION FAILURE"
    # Waits
    RESTART = "A crash or upgrade of the plugin pauses its VMs"
    PROCESS = "It passes through a user-space process."
    FENCED = "A fence pauses all VMs of the fenced host"
    RESET = "A fence can pause every host."
    SLOW_ARRAY = "On a slow array, a failover"
    MUST_REGISTER = "A host that must register has no local I/O"
    PEER = "Redirected VMs depend on the peer and the network"
    BREAKING = "A host whose peer connections keep breaking"
    NO_ROUTE = "requests wait until a route returns"


def pattern(offset: int, version: int) -> bytes:
    """What a write puts into a block.  Version 0 is zeroes."""
    return struct.pack(">QQ", offset if version else 0, version) * (BLOCK // 16)


class History:
    """The writes to one block.  Only one is in flight at a time."""

    def __init__(self, offset: int) -> None:
        self.offset = offset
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
        self.versions.append(struct.unpack(">QQ", data[:16])[1])
        self.acknowledge()
        return True

    def objection(self, data: bytes, since: int | None = None) -> str:
        """Empty if data is the acknowledged write (or write `since`), or a later one."""
        since = self.acknowledged if since is None else since
        version = struct.unpack(">QQ", data[:16])[1]
        if version not in self.versions or not pattern(self.offset, version).startswith(data):
            return f"foreign data {data[:16].hex()} at {self.offset}"
        if version in self.versions[since:]:
            return ""
        return f"version {version} at {self.offset} after version {self.versions[since]}"


@dataclass
class Request:
    vm: str
    host: str
    kind: str  # read, write, zero or flush; or disconnect, which is no request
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
    real: bool = False  # the same rule has failed a request of the control

    def covers(self, r: Request) -> bool:
        return (r.kind in self.kinds and r.start <= self.end and self.start <= r.end and
                (not self.offsets or r.offset in self.offsets))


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
class Record:
    """What was seen in one seed.  Times are seconds since it began."""

    requests: list[Request] = field(default_factory=list)
    refusals: list[Refusal] = field(default_factory=list)
    graces: list[Grace] = field(default_factory=list)
    faults: list[Fault] = field(default_factory=list)
    moves: list[Fault] = field(default_factory=list)  # episodes in which a route changed
    pauses: list[Span] = field(default_factory=list)  # of the machine itself
    wrong: list[str] = field(default_factory=list)  # data, found as it is read


def false_errors(record: Record) -> list[str]:
    failed = [r for r in record.requests if r.error]
    spent: list[tuple[str, int]] = []  # a VM and the index of a grace

    def excused(r: Request) -> bool:
        if r.kind == "disconnect":
            return any(g.allowance is Allowance.RESTART and r.host in g.hosts and
                       g.start <= r.start <= g.end + NOTICE_S for g in record.graces)
        if any(f.real and f.covers(r) for f in record.refusals):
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
    """The wait that comes closest to its limit or exceeds it most, and that limit."""
    def span(r: Request) -> Span:
        return r.start, min(r.end, now)

    slow = [r for r in record.requests if span(r)[1] - r.start > 0.1]
    worst = (0.0, BYSTANDER_S, "")
    for r in slow:
        if r.host == CONTROL:
            continue
        graces = [g for g in record.graces if g.covers(r) and not g.flush_errors]
        waited = outside(span(r), record.pauses + [(g.start, g.end) for g in graces if g.whole])
        control = max((outside(span(c), record.pauses) for c in slow
                       if c.host == CONTROL and c.start <= r.end and r.start <= c.end), default=0)
        limit = 2 * control + MARGIN_S + sum(g.seconds for g in graces)
        if not graces and not any(f.covers(r) for f in record.faults):
            limit = control + BYSTANDER_S
        if waited - limit > worst[0] - worst[1]:
            names = ", ".join(sorted({g.allowance.name for g in graces})) or "none"
            worst = waited, limit, (f"{r} waited {waited:.1f} of {limit:.1f} s "
                                    f"(control {control:.1f} s; allowances: {names})")
    return worst
