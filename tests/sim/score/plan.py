# SPDX-License-Identifier: BSD-3-Clause
"""The runs of the score: kinds of array, sets of stories and sizes of cluster."""
import random
import re
from typing import Iterator, NamedTuple

ROWS = {
    "answered": "",
    "answered-fc": "initiator=fc",
    "silent": "aborts=silent",
    "silent-fc": "aborts=silent initiator=fc",
    "scst": "aborts=silent pr_order=exclusive abort_waits=disk",
    "lio": "preempt=partial abort_waits=disk",
    "nvme": "transport=nvme",
    "slow-keys": "pr_ms=300 pr_in_ms=20 pr_order=serial",
    "unproven": "proven=no",
    "resets-silent-fc": "aborts=silent preempt=partial initiator=fc",
    "unproven-resets": "aborts=silent preempt=refused proven=no",
    "unproven-blocks": "pr_order=exclusive abort_waits=disk proven=no",
}
SETS = {
    "single": "one event in a healthy cluster",
    "degraded": "an event during an unrepaired fault",
    "drawn": "drawn disasters",
    "busy": "load alone, and one event under load",
    "links": "lasting faults of a link that stays up",
    "slow": "a slow block, or a QoS limit that all hosts share",
    "brisk": "one event, with two plugins and 400 requests a second on each host",
}
SIZES = (3, 8, 32)

SINGLE = [
    # all paths of one host
    "unplug:1+35", "cut:1+35", "drop:1+35", "unplug:1+3", "cut:1+3", "stall:1+3", "hang:1+5",
    # one cable
    "unplug:1/0+20", "cut:1/0+20", "stall:1/0+5",
    # one switch or controller
    "unplug/0+20", "cut/0+20", "drop/0+20", "lose/0+20",
    # the whole array
    "drop+1", "unplug+20", "restart+20", "transition+8", "stall+10", "hang+10", "slow+10",
    # one host
    "kill-plugin:1", "kill-proxy:1", "reboot:1+20", "death:1+20", "vanish:1+20", "isolate:1+20",
    # its administrator
    "drill:1", "redirect:1+10", "migrate:1",
]
SINGLE_ON_32 = ["unplug:1-16+5", "restart+20"]

# The fault, when the event strikes, and the events.  Waits count from the event.
# PEER is the host that host 1 prefers.
DEGRADED = [
    ("unplug:1+65", 25, [
        "kill-plugin:1", "stop-plugin:1", "kill-proxy:PEER", "stop-proxy:PEER", "death:PEER+20",
        "death:1+20", "isolate:1+5", "isolate:PEER+40", "isolate+5", "unplug:PEER/0+20",
        "unplug/0+20", "drop/0+20", "transition+8", "migrate:1"]),
    ("drop:1/0+60", 25, ["kill-plugin:1", "reboot:1+10", "unplug:1+20", "restart+15"]),
    ("drop/0+60", 25, ["kill-plugin:1", "unplug:1+20", "death:1+20", "restart+15"]),
    ("drop/0+15 lose/0@10+80", 30, ["drop/1+8"]),
    ("cut:2+20", 0.6, ["kill-plugin:3"]),
    ("forget", 25, ["unplug:1+10"]),
    ("busy:2,3+50", 1, ["cut:1/1+50"]),
    ("bad-disk:1+50", 2, ["drop+8"]),
    ("isolate:2,3+50", 5, ["start-vm:1"]),
]

# Load without a fault.  Words with "=" are settings.
LOADS = [
    "burst:1+1", "luns=4 burst:1%1+1", "luns=2 window=32 burst:1%2+1", "luns=2 heavy+20",
    "overload+20", "luns=3 overload+20", "depth=16 tail+30", "luns=3 tail+30",
    "slow_ms=1 depth=1 throttle:1+15 burst:1+5",
]
# Each event strikes 5 s into one of these.
BACKGROUNDS = ["luns=2 tail+20", "luns=2 overload+20", "luns=2 burst:1%1@4+1"]
UNDER_LOAD = [*SINGLE, "stall:1%1+3", "reject:1+15", "lossy:1+15"]

ONE_HOST = [
    # one link
    "lossy:1/0+300", "think_ms=1000 loss=20 lossy:1/0+120", "lose:1/0+120",
    "tail+90 loss=30 lossy:1/0+90",
    # all its links
    "loss=10 lossy:1+90", "hang:1+90",
    # a link of the serving peer
    "unplug:1+90 loss=30 lossy:PEER/0@2+85",
]
ALL_HOSTS = ["lossy/0+120", "think_ms=1000 loss=20 lossy/0+120", "hang+60", "hang/0+60"]
LINKS = ["think_ms=100 loss=100 " + story for story in ONE_HOST + ALL_HOSTS]

SLOW = [
    "block_ms=9000 slow-block:1+9", "slow-block:1+20", "block_ms=25000 slow-block:1+25",
    # while a peer serves, and when the failback is due
    "redirect:1+40 slow-block:1@5+20", "since_ms=10000 unplug:1+5 slow-block:1@10+20",
    "lun_qos=yes iops=40 slow_ms=1 since_ms=30000 throttle+40 burst:1@2+3",
]

# Each second is expensive here, so the faults are short and the failback is early.
BRISK = ["think_ms=5 plugins=2 failback_s=2 " + story for story in [
    "cut:1+3", "drop/0+6", "kill-plugin:1",
    # Both plugins must fence their peer themselves.
    "since_ms=1000 redirect:1+4 isolate:1@1+3",
    # The queues are full when the paths stop responding.
    "slow_ms=200 since_ms=2500 burst:1+3 stall:1@2.5+6",
]]

DRAWN = ["disaster"] * 4 + ["day"] * 3 + ["hard", "lasting", "recurring"]

# How many runs a row has.  A host costs more CPU time in a large cluster.
RUNS = {
    ("single", 3): 60, ("single", 8): 10, ("single", 32): 2,
    ("degraded", 3): 56, ("degraded", 8): 4,
    ("drawn", 3): 50, ("drawn", 8): 4,
    ("busy", 3): len(LOADS) + len(UNDER_LOAD),
    ("links", 3): len(LINKS),
    ("slow", 3): len(SLOW),
    ("brisk", 3): len(BRISK),
}


class Run(NamedTuple):
    row: str
    set: str
    hosts: int
    seed: int
    story: str  # or the kind that the seed draws
    since: float
    settings: tuple[str, ...] = ()

    def arguments(self, faults: str = "") -> list[str]:
        """faults: what an earlier report says that this run has drawn."""
        story = faults.replace(";", " ") or self.story.replace("PEER", str(1 + self.hosts // 2))
        settings = [word for word in story.split() if "=" in word] + list(self.settings)
        story = " ".join(word for word in story.split() if "=" not in word)
        draws = self.set == "drawn" and not faults
        return [f"seed={self.seed}", f"hosts={self.hosts}", "think_ms=500", *ROWS[self.row].split(), *settings,
                *([f"since_ms={self.since * 1000:.0f}"] if self.since else []), "keep_going=1",
                *([f"stories={story}", "defaults=1", "report=1"] if draws else [f"story={story}"])]


def delayed(event: str, at: float) -> str:
    return re.sub(r"(?=\+)|$", f"@{at}", event, count=1)


def stories_of(name: str, hosts: int) -> list[tuple[str, float]]:
    if name == "single":
        return [(story, 0) for story in (SINGLE_ON_32 if hosts == 32 else SINGLE)]
    if name == "degraded":
        return [(fault + " " + delayed(event, at), at)
                for fault, at, events in DEGRADED for event in events]
    if name == "links":
        return [(story, 0) for story in LINKS]
    if name == "slow":
        return [(story, 0) for story in SLOW]
    if name == "brisk":
        return [(story, 0) for story in BRISK]
    if name == "busy":
        events = [BACKGROUNDS[i % len(BACKGROUNDS)] + " " + delayed(event, 5) for i, event in enumerate(UNDER_LOAD)]
        return [(story, 0) for story in LOADS + events]
    return [(kind, 0) for kind in DRAWN]


def all_runs(seed: int, scale: int) -> Iterator[Run]:
    """Each row plays the same stories.  A larger scale only adds runs."""
    for (name, hosts), count in RUNS.items():
        dice = random.Random(f"{seed} {name} {hosts}")
        stories = stories_of(name, hosts)
        dice.shuffle(stories)
        for i in range(count * scale):
            run_seed = dice.randrange(10**7)
            for row in ROWS:
                yield Run(row, name, hosts, run_seed, *stories[i % len(stories)])
