# SPDX-License-Identifier: BSD-3-Clause
"""Whether detour did worse than the control in one run.  No I/O."""
import math
from dataclasses import dataclass

from faults import CONTROL, FLAPPING_S, HOSTS, Schedule, first_block

DEPTH = 4  # requests that each load keeps in flight
MARGIN_S = 2.0  # over twice the control's stall
HEALTHY_S = 1.5  # what another host's fault may cost
SETTLE_S = 15.0
# Reservation commands that a failover or a new registration sends one after
# the other.  The control needs none, so a slow array's time for them is allowed.
FENCE_COMMANDS = 6
# Linux needs this long to use paths again that were cut: login retry, login
# timeout.  It counts only when a host has neither paths nor networks.
RECOVERY_S = 15.0

Span = tuple[float, float]


@dataclass
class Request:
    kind: str
    start: float
    end: float  # math.inf: never completed
    answer: str  # "ok", "lost" with its connection, or an errno value
    offset: int
    count: int


@dataclass
class Event:
    time: float
    kind: str  # "fence", "reset" or "route"
    host: str


@dataclass
class Run:
    """What was seen.  Times are seconds since the loads began."""

    schedule: Schedule
    end: float  # when all faults were taken away
    requests: dict[str, list[Request]]
    events: list[Event]
    pauses: list[Span]  # of the machine itself

    def length(self, span: Span) -> float:
        """Of its part before the end, less the machine's pauses."""
        start, end = span[0], min(span[1], self.end)
        return end - start - sum(max(0, min(end, b) - max(start, a))
                                 for a, b in self.pauses)

    def stall(self, who: str) -> tuple[float, float]:
        """The longest time in which no request completed, and its start."""
        ends = sorted(r.end for r in self.requests[who]
                      if r.answer != "lost" and 0 < r.end < self.end)
        return max((self.length(span), span[0])
                   for span in zip([0.0] + ends, ends + [self.end]))

    def slowest(self, who: str) -> tuple[float, float]:
        """The longest time that one request took, and its start."""
        return max((self.length((r.start, r.end)), r.start)
                   for r in self.requests[who] if r.start < self.end)

    def errors(self, who: str) -> list[Request]:
        return [r for r in self.requests[who]
                if r.answer not in ("ok", "lost") and r.end < math.inf]


def array_time(s: Schedule) -> float:
    """What the array itself may spend on one recovery."""
    return (FENCE_COMMANDS * s.most("command_latency") + s.most("reset") +
            s.most("login"))


def without_route(s: Schedule, host: str) -> float:
    """How long the host may have had neither paths nor networks."""
    cuts = [f for f in s.faults if f.host == host]
    if len(cuts) < 2:
        return 0
    return min(f.end for f in cuts) - max(f.start for f in cuts) + RECOVERY_S


def allowed(run: Run, host: str, control: float) -> float:
    """How long a host may wait where the control waited so long."""
    s = run.schedule
    limit = 2 * control + MARGIN_S
    faulty = {f.host for f in s.faults if f.host}
    if any("array lose keys" in step for f in s.faults for step in f.steps):
        return limit + array_time(s) + without_route(s, host)
    if host in faulty:
        return limit + array_time(s) + without_route(s, host)
    resets = any(e.kind == "reset" for e in run.events)
    if not faulty:
        return limit
    # After a reset the array takes its latency once more for each command.
    return (min(limit, control + HEALTHY_S) +
            resets * (s.most("reset") + s.most("latency")))


def judge_waits(run: Run, host: str) -> list[str]:
    stall, since = run.stall(host)
    control = run.stall(CONTROL)[0]
    if stall > (limit := allowed(run, host, control)):
        return [f"{host} stalled for {stall:.1f} s from {since:.1f} s on; the "
                f"control for {control:.1f} s, so {limit:.1f} s are allowed"]
    slowest, since = run.slowest(host)
    control = run.slowest(CONTROL)[0]
    limit = max(limit, 2 * control + MARGIN_S + array_time(run.schedule))
    if slowest > limit:
        return [f"a request of {host} took {slowest:.1f} s from {since:.1f} s "
                f"on; the control's slowest {control:.1f} s, so {limit:.1f} s "
                "are allowed"]
    return []


def control_fails_too(run: Run, host: str, r: Request) -> bool:
    first = r.offset // 512 - first_block(host)
    for f in run.schedule.faults:
        if r.end < f.start or r.start > min(f.end, run.end) + 0.5:
            continue
        bad = f.bad_blocks
        if bad and first < bad.stop and bad.start < first + r.count // 512:
            return True
        if f.refuses and run.errors(CONTROL):
            return True
    return False


def judge_errors(run: Run, host: str) -> list[str]:
    false = [r for r in run.errors(host) if not control_fails_too(run, host, r)]
    return [f"{len(false)} requests of {host} failed that the control completes;"
            f" the first: {r.kind} of {r.count} bytes at {r.offset}, errno "
            f"{r.answer}, at {r.end:.1f} s" for r in false[:1]]


def settled(s: Schedule) -> float:
    """When fences, resets and route changes must have stopped."""
    return max(f.last_change() for f in s.faults) + SETTLE_S + array_time(s)


def tally(events: list[Event]) -> str:
    names = sorted({(e.kind, e.host) for e in events})
    return ", ".join(
        f"{sum((e.kind, e.host) == name for e in events)} x {' '.join(name)}"
        for name in names)


def is_failback(run: Run, events: list[Event]) -> bool:
    """Are these events of one host at most one failback?  It passes through two
    route states, and the host may preempt its own old keys on the way."""
    routes = [e for e in events if e.kind == "route"]
    return not events or (
        0 < len(routes) <= 2 and
        events[-1].time - events[0].time < MARGIN_S + array_time(run.schedule))


def avoidable(run: Run) -> list[Event]:
    """A host whose paths and networks both fail has to try every route that
    returns.  Its fences and resets still count, since they cost other hosts."""
    return [e for e in run.events
            if e.kind != "route" or not without_route(run.schedule, e.host)]


def judge_convergence(run: Run) -> list[str]:
    for f in run.schedule.flapping():
        third = FLAPPING_S / 3
        first, last = ([e for e in avoidable(run) if 0 <= e.time - start < third]
                       for start in (f.start, f.start + 2 * third))
        if last and len(last) >= len(first):
            return [f"the rate does not fall: {tally(first)} in the first "
                    f"{third:.0f} s, {tally(last)} in the last"]
        return []
    since = settled(run.schedule)
    late = [e for e in run.events if since < e.time < run.end]
    if not all(is_failback(run, [e for e in late if e.host == h]) for h in HOSTS):
        return [f"not quiet from {since:.1f} s to {run.end:.1f} s: {tally(late)}"]
    return []


def judge(run: Run) -> list[str]:
    """Every reason why the run fails, apart from blockcheck's."""
    return [why for host in HOSTS
            for why in judge_errors(run, host) + judge_waits(run, host)
            ] + judge_convergence(run)
