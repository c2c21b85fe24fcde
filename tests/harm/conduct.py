#!/usr/bin/env python3
# SPDX-License-Identifier: BSD-3-Clause
"""Applies one seed's faults, watches the hosts and the array, and judges.

Usage: conduct.py SEED RUN-DIRECTORY LAB-DIRECTORY

seed.sh runs it.  Each line of standard output is a command for that shell,
which answers with a line on standard input when it has run the command.  The
report goes to standard error.  Exit status 0: the seed passed.
"""
import json
import math
import socket
import sys
import threading
import time

import faults
import judge
from faults import CONTROL, HOSTS, Schedule
from judge import Event, Request, Run, Span

OBSERVE_S = 10  # after everything should have settled
LONGEST_S = 110  # a hung request is told from the control's 30 s timeout by then
SAMPLE_S = 0.5


class Lab:
    def __init__(self, run_dir: str) -> None:
        self.run_dir = run_dir
        self.zero = time.monotonic()
        self.control = socket.socket(socket.AF_UNIX)
        self.control.connect(f"{run_dir}/array")
        self.answers = self.control.makefile()
        self.logged = 0
        self.changes: dict[str, tuple[int, int]] = {}  # pid and route changes
        self.events: list[Event] = []
        self.pauses: list[Span] = []
        self.oldest_s = 0.0  # request of any host

    def now(self) -> float:
        return time.monotonic() - self.zero

    def array(self, *lines: str) -> list[str]:
        """The array takes them all at the same moment."""
        self.control.sendall("".join(f"{line}\n" for line in lines).encode())
        answer = []
        for line in lines:
            while (word := next(self.answers).rstrip("\n")) != "ok":
                if word.startswith("error"):
                    sys.exit(f"the array refuses '{line}': {word}")
                answer.append(word)
        return answer

    def do(self, action: str) -> None:
        if action.startswith("array "):
            self.array(action.removeprefix("array "))
        else:
            print(action, flush=True)
            sys.stdin.readline()

    def sample_host(self, host: str) -> float:
        """Notes its route changes; returns the age of its oldest request."""
        try:
            with socket.socket(socket.AF_UNIX) as s:
                s.settimeout(2)
                s.connect(f"{self.run_dir}/{host}/plugin-disk-vm.sock")
                s.sendall(b"GET /status HTTP/1.0\r\n\r\n")
                status = json.loads(s.makefile("rb").read().split(b"\r\n\r\n")[1])
        except (OSError, IndexError, ValueError):
            return 0  # it is being started
        now = status["pid"], status["route"]["changes"]
        pid, before = self.changes.get(host, now)
        self.changes[host] = now
        self.events += [Event(self.now(), "route", host)] * (
            now[1] - (before if pid == now[0] else 0))
        return float(status["queue"]["oldest_ms"]) / 1000

    def sample(self) -> None:
        self.oldest_s = max(self.sample_host(h) for h in HOSTS)
        for line in self.array(f"log {self.logged}"):
            number, initiator, _, _, cdb, result = line.split(" ", 5)
            self.logged = int(number) + 1
            host = initiator.rpartition(":")[2]
            # A plain PREEMPT only removes the key of a host's own idle session.
            if cdb.startswith("5f05"):  # PREEMPT AND ABORT
                self.events.append(Event(self.now(), "fence", host))
            elif cdb == "05".ljust(32, "0") and "refused" not in result:
                self.events.append(Event(self.now(), "reset", host))

    def watch_until(self, when: float) -> None:
        while (left := when - self.now()) > 0:
            time.sleep(min(left, SAMPLE_S))
            self.sample()

    def watch_machine(self) -> None:
        """A short sleep that ends late shows a pause of the machine."""
        while True:
            due = self.now() + 0.02
            time.sleep(0.02)
            if self.now() > due + 0.05:
                self.pauses.append((due, self.now()))


def change_rules(lab: Lab, before: list[str], after: list[str]) -> None:
    """Sets the array's rules.  One that has counted down stays spent."""
    kept = [r for r in after if "count=" not in r or r not in before]
    counting = [r for r in after if r not in kept]
    names = {w.removeprefix("name=") for r in before if r not in counting
             for w in r.split() if w.startswith("name=")}
    lab.array(*(f"forget {name}" for name in names), *(f"rule {r}" for r in kept))


def named(rules: list[str]) -> list[str]:
    return [r if "name=" in r else f"{r} name=fault" for r in rules]


def conduct(lab: Lab, s: Schedule) -> float:
    """Applies the faults, then takes all away; returns when that was."""
    rules: list[str] = []
    for when, action in s.steps():
        lab.watch_until(when)
        if action.startswith("rules"):
            change_rules(lab, rules, named(s.rules(when)))
            rules = named(s.rules(when))
        else:
            lab.do(action)
    lab.watch_until(max(f.start for f in s.flapping()) + faults.FLAPPING_S
                    if s.flapping() else judge.settled(s) + OBSERVE_S)
    stopped = any(f.stops_array and f.end == math.inf for f in s.faults)
    while (lab.oldest_s > 1 + judge.DEPTH * s.most("latency") and
           lab.now() < LONGEST_S and not stopped):
        lab.watch_until(lab.now() + SAMPLE_S)
    end = lab.now()
    lab.array("forget all", "release")
    for f in s.faults:
        for action in f.heal:
            lab.do(action)
    return end


def history(path: str, zero: float) -> list[Request]:
    """The format is in tests/blockcheck/trace.h."""
    def seconds(ns: str) -> float:
        return math.inf if ns == "-" else int(ns) / 1e9 - zero

    with open(path) as f:
        lines = [line.split() for line in f]
    return [Request(w[0], seconds(w[2]), seconds(w[3]), w[4],
                    *map(int, (w[5:] or ["0+0"])[0].split("+")))
            for w in lines if w and w[0] not in ("unit", "note", "#")]


def main() -> int:
    seed, run_dir, lab_dir = sys.argv[1:]
    schedule = faults.draw(int(seed))
    print(*schedule.describe(), sep="\n", file=sys.stderr, flush=True)
    lab = Lab(run_dir)
    lab.array(f"set tas {'on' if schedule.tas else 'off'}")
    lab.sample()
    lab.events.clear()
    lab.zero = time.monotonic()
    print(f"the loads began at {time.strftime('%T')}", file=sys.stderr)
    threading.Thread(target=lab.watch_machine, daemon=True).start()
    end = conduct(lab, schedule)
    lab.do("stop_loads")
    run = Run(schedule, end,
              {who: history(f"{lab_dir}/{who}.history", lab.zero)
               for who in HOSTS + [CONTROL]}, lab.events, lab.pauses)
    reasons = judge.judge(run)
    print(f"longest stalls in {end:.0f} s:",
          ", ".join(f"{who} {run.stall(who)[0]:.1f} s" for who in run.requests),
          file=sys.stderr)
    print("events:", judge.tally(run.events) or "none", file=sys.stderr)
    for why in reasons:
        print("FAILED:", why, file=sys.stderr)
    return 1 if reasons else 0


if __name__ == "__main__":
    sys.exit(main())
