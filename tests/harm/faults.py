# SPDX-License-Identifier: BSD-3-Clause
"""The schedule of faults that a seed draws.  No I/O."""
import math
import random
from dataclasses import dataclass, field
from typing import Callable

HOSTS = [f"h{n}" for n in range(1, 7)]
CONTROL = "plain"
BLOCKS = 2048  # of each load's range: host N has the Nth, the control the first
DATA_OPS = ["read", "write", "flush", "same", "unmap"]
FLAPPING_S = 90  # how long a fault that never heals is seen to flap

# An action is a command of the lab's shell, or "array WORD..." for the array.
Step = tuple[float, str]


@dataclass
class Fault:
    """One fault.  Times are seconds since the loads began."""

    start: float
    end: float  # math.inf: it never heals
    text: str = ""
    # Rules of the array while it lasts; the lower the rank, the earlier a rule
    # is tried.
    rules: list[str] = field(default_factory=list)
    rank: int = 1
    steps: list[Step] = field(default_factory=list)
    heal: list[str] = field(default_factory=list)
    # What the judge must know of it:
    latency: float = 0  # of each read and write
    command_latency: float = 0  # of every other command
    login: float = 0
    reset: float = 0
    bad_blocks: range = range(0)  # within each load's range
    refuses: bool = False  # it may fail any request
    stops_array: bool = False  # no initiator completes anything
    host: str = ""  # the only host that has it
    cuts: str = ""  # "paths" or "networks"
    flaps: bool = False

    def last_change(self) -> float:
        times = [self.start, self.end] + [t for t, _ in self.steps]
        return max(t for t in times if t < math.inf)


def first_block(who: str) -> int:
    return 0 if who == CONTROL else HOSTS.index(who) * BLOCKS


def latency(f: Fault, dice: random.Random) -> None:
    ms = round(100 * 100 ** dice.random())
    every = dice.random() < 0.5
    f.latency = ms / 1000
    f.command_latency = f.latency if every else 0
    ops = DATA_OPS + (["inquiry", "ready", "capacity", "mode", "ports", "pr-in",
                       "pr-out"] if every else [])
    f.rules = [f"op={op} hold=before for={ms}" for op in ops]
    f.rank = 2
    f.text = f"{ms} ms for each {'command' if every else 'read and write'}"


def slow_logins(f: Fault, dice: random.Random) -> None:
    ms = dice.randint(1000, 10000)
    f.login = ms / 1000
    f.rules = [f"op=login hold=before for={ms}"]
    f.rank = 0
    f.steps = [(f.start + 0.1, "drop_sessions 1")]
    f.text = f"{ms} ms for each login, and port 1 drops its sessions"


def slow_resets(f: Fault, dice: random.Random) -> None:
    ms = dice.randint(1000, 8000)
    f.reset = ms / 1000
    f.rules = [f"op=reset hold=before for={ms}"]
    f.rank = 0
    f.text = f"{ms} ms for each LUN RESET"


def hung_port(f: Fault, _: random.Random) -> None:
    ops = DATA_OPS + ["inquiry", "ready", "capacity", "mode", "ports", "pr-in",
                      "pr-out"]
    f.rules = [f"op={op} port=1 hold=before name=hung" for op in ops]
    f.rank = 0
    f.heal = ["array release hung"]
    f.text = "port 1 answers pings and no command"


def lost_commands(f: Fault, dice: random.Random) -> None:
    op, count = dice.choice(["read", "write"]), dice.randint(1, 2)
    f.rules = [f"op={op} initiator=*:{who} count={count} hold=before name=lost "
               f"lba={first_block(who) + 8}-{first_block(who) + BLOCKS - 1}"
               for who in HOSTS + [CONTROL]]
    f.heal = ["array release lost"]
    f.text = f"{count} {op} commands of each initiator are lost"


def fail_blocks(f: Fault, dice: random.Random, answer: str) -> str:
    """The same blocks of each load's range; block 0 of the LUN at times."""
    first = dice.choice([0, dice.randrange(BLOCKS - 64)])
    f.bad_blocks = range(first, first + 64)
    op = dice.choice(["read", "write"])
    f.rules = [f"op={op} {answer} lba={first_block(h) + first}-"
               f"{first_block(h) + first + 63}" for h in HOSTS]
    return f"each {op} of blocks {first} to {first + 63}"


def bad_blocks(f: Fault, dice: random.Random) -> None:
    f.text = "MEDIUM ERROR for " + fail_blocks(f, dice, "sense=3/11/00")


def sense_codes(f: Fault, dice: random.Random) -> None:
    where = dice.choice(["blocks", "port", "array"])
    if where == "blocks":
        answer = dice.choice(["sense=b/44/00", "sense=4/44/00", "sense=6/29/00"])
        f.text = f"{answer} for {fail_blocks(f, dice, answer)}"
    elif where == "port":
        answer = dice.choice(["sense=b/47/00", "sense=4/44/00", "sense=2/04/03"])
        f.rules = [f"op={op} port=1 {answer}" for op in DATA_OPS]
        f.refuses = True
        f.text = f"{answer} for all I/O on port 1"
    else:
        answer = dice.choice(["sense=2/04/01", "status=busy", "status=full"])
        f.rules = [f"op={op} {answer}" for op in DATA_OPS]
        f.stops_array = True
        f.text = f"{answer} for all I/O"


def controller_failover(f: Fault, dice: random.Random) -> None:
    took, state = dice.uniform(0.5, 4), dice.choice([2, 3])
    f.steps = [(f.start, "array port 1 f"), (f.start, "array port 2 f"),
               (f.start + took, f"array port 1 {state}"),
               (f.start + took, "array port 2 0")]
    if dice.random() < 0.5:
        f.steps.append((f.start, "drop_sessions 1"))
    f.heal = ["array port 1 0"]
    f.text = f"ALUA transition of {took:.1f} s, then port 1 in state {state}"


def lost_keys(f: Fault, _: random.Random) -> None:
    f.end = f.start
    f.steps = [(f.start, "array lose keys")]
    f.text = "the array forgets its keys"


def cold_start(f: Fault, _: random.Random) -> None:
    f.end = f.start
    f.steps = [(f.start, "kill_everything"), (f.start, "array lose keys")]
    f.steps += [(f.start + 0.3 * n, f"launch {who}")
                for n, who in enumerate(HOSTS + [CONTROL], 1)]
    f.text = "cold start of all hosts, without keys"


def cut(f: Fault, what: str, down: float, up: float) -> None:
    """h1 loses them: once, or again and again if up is not 0."""
    f.host, f.cuts, f.flaps = HOSTS[0], what, up > 0
    f.heal = [f"heal_{what} {f.host}"]
    f.text = f"{f.host} loses its {what}"
    f.steps = [(f.start, f"cut_{what} {f.host}")]
    if not f.flaps:
        return
    f.text += f" for {down:.1f} s in each {down + up:.1f} s"
    at = f.start + down
    while at + up < min(f.end, f.start + FLAPPING_S):
        f.steps += [(at, f.heal[0]), (at + up, f"cut_{what} {f.host}")]
        at += down + up


def lost_paths(f: Fault, dice: random.Random) -> None:
    cut(f, "paths", dice.uniform(1.5, 4), dice.choice([0, 0, dice.uniform(1, 5)]))


def flapping_networks(f: Fault, dice: random.Random) -> None:
    cut(f, "networks", dice.uniform(1.5, 4), dice.uniform(1, 4))


# Each with its weight.  Every fault of a port is port 1's, so that the array
# keeps a port that works.
KINDS: dict[Callable[[Fault, random.Random], None], int] = {
    latency: 3, slow_logins: 1, slow_resets: 1, hung_port: 1, lost_commands: 1,
    bad_blocks: 1, sense_codes: 2, controller_failover: 1, lost_keys: 1,
    cold_start: 1, lost_paths: 4, flapping_networks: 2,
}


@dataclass
class Schedule:
    tas: bool
    faults: list[Fault]

    def steps(self) -> list[Step]:
        """What to do and when, until the faults that never heal are left."""
        steps: list[Step] = []
        for n, f in enumerate(self.faults):
            steps += [(f.start, f"rules {n}")] + f.steps
            steps += [(f.end, a) for a in [f"rules {n}"] + f.heal]
        return sorted((s for s in steps if s[0] < math.inf), key=lambda s: s[0])

    def rules(self, now: float) -> list[str]:
        """The array's rules at that time; the first that fits a command wins."""
        return [rule for f in sorted(self.faults, key=lambda f: f.rank)
                if f.start <= now < f.end for rule in f.rules]

    def most(self, name: str) -> float:
        return max(float(getattr(f, name)) for f in self.faults)

    def flapping(self) -> list[Fault]:
        return [f for f in self.faults if f.flaps and f.end == math.inf]

    def describe(self) -> list[str]:
        return [f"TAS = {self.tas:d}"] + [
            f"{f.start:.1f} s "
            + ("" if f.end == f.start else "for good " if f.end == math.inf
               else f"to {f.end:.1f} s ") + f.text for f in self.faults]


def draw(seed: int) -> Schedule:
    """Two or three overlapping faults.  With an odd seed they never heal."""
    dice = random.Random(seed)
    kinds = dict(KINDS)
    faults = []
    for _ in range(dice.randint(2, 3)):
        kind = dice.choices(list(kinds), list(kinds.values()))[0]
        del kinds[kind]
        fault = Fault(dice.uniform(1, 5),
                      math.inf if seed % 2 else dice.uniform(10, 16))
        kind(fault, dice)
        faults.append(fault)
    return Schedule(dice.random() < 0.5, sorted(faults, key=lambda f: f.start))
