# SPDX-License-Identifier: BSD-3-Clause
"""An ordinary day: the ingredients of life.py take their steps in a random order.

After each step everything stays as it is until the cluster has been judged, so that
"never" cannot pass for "slow".
"""
import asyncio
from random import Random
from signal import SIGKILL, SIGTERM
from typing import AsyncIterator

from judge import Allowance, Grace
from lab import KERNEL, Host
from world import BULK_S, PATHS, RECOVERY_S, World

Steps = AsyncIterator[None]
Path = tuple[Host, str]
DWELL_S = 2  # for the hosts to notice a step


class Day:
    """What the ingredients have done.  It determines what the cluster owes its VMs."""

    def __init__(self, w: World, victim: Host, dice: Random) -> None:
        self.w, self.victim, self.dice = w, victim, dice
        self.everybody = w.hosts + [w.control_host]
        self.broken: list[Path] = []  # once for each cause
        self.unplugged: list[Path] = []  # those whose cause is a cable
        self.standby: list[Path] = []
        self.paused = False  # the array
        self.moved = False  # the victim, by the operator
        self.steps = 0
        # Since the last judgement:
        self.unusable: set[Path] = set()
        self.may_fence = False
        self.fences = w.fences()
        self.restarting: asyncio.Task[None] | None = None
        self.outage: Grace | None = None
        self.bulk_job: asyncio.Task[None] | None = None  # on the victim

    def paths(self, host: Host) -> int:
        return sum((host, path) not in self.broken + self.standby for path in PATHS)

    def stands_still(self) -> bool:
        return self.paused or not any(map(self.paths, self.w.hosts))

    def note_step(self) -> None:
        """A path that is back counts only once the hosts were seen to use it."""
        w = self.w
        self.unusable.update(self.broken, self.standby)
        if (self.bulk_job and not self.bulk_job.done() and not self.paths(self.victim) and
                self.paths(w.control_host)):
            self.bulk_job = None
            w.allow(Allowance.BULK, [self.victim], BULK_S).end = w.now() + BULK_S
        cut_off = [h for h in w.hosts if all((h, path) in self.unusable for path in PATHS)]
        self.may_fence |= bool(cut_off) or self.moved
        # One host's silent cable is a reason to fail over.
        self.may_fence |= KERNEL and any(
            len({(h, path) in self.unusable for h in w.hosts}) > 1 for path in PATHS)
        if not any(map(self.paths, w.hosts)):
            self.outage = self.outage or w.allow(Allowance.NO_ROUTE, w.hosts, RECOVERY_S, True)
        elif self.outage:
            self.outage.end, self.outage = w.now(), None

    async def expose_control(self, cable: str) -> None:
        """A port is about to fail.  The control must meet that if any host does."""
        w, control = self.w, self.w.control_host
        if (control, cable) not in self.unplugged or all(
                (host, cable) in self.unplugged for host in w.hosts):
            return
        self.unplugged.remove((control, cable))
        self.broken.remove((control, cable))
        await w.mend(control, (cable,))
        if not self.paused:
            await self.control_has_its_paths()

    async def control_has_its_paths(self) -> None:
        control = self.w.control_host
        await self.w.expect_of_control(
            "lacks a path", lambda: control.disks("active", str(self.paths(control))))

    def restart(self) -> None:
        """It may take until the array answers again, so the day goes on meanwhile."""
        w, dice = self.w, self.dice
        host = dice.choice([self.victim] * 4 + w.hosts)
        services = dice.choice(["plugin", "plugin", "proxy", "proxy plugin", "proxy plugin"] +
                               ["device"] * KERNEL).split()
        # On SIGTERM, detour-device waits until its device is unused.
        number = SIGKILL if dice.random() < 0.2 or "device" in services else SIGTERM

        async def in_turn() -> None:
            for service in services:
                await w.restart(host, service, number)

        if self.restarting:
            return
        if "proxy" in services and self.may_fence:  # it may be carrying another host
            w.allow(Allowance.PEER, w.others(host), 4)
            w.may_be_fenced(host)
        self.may_fence |= number == SIGKILL
        self.restarting = asyncio.create_task(in_turn())

    async def find_disk(self, host: Host, cable: str) -> None:
        """Scans while the port serves.  The next judgement notices if that fails."""
        while (self.paused or (host, cable) in self.broken + self.standby or
               not await host.disks("scan", cable)):
            await asyncio.sleep(1)

    async def uses_its_paths(self, host: Host) -> bool:
        s = await host.status()
        if not s:
            return False
        if s["route"]["phase"] == "redirected":
            self.w.saw_redirected(host)
        good = sum(p["state"] == "good" for p in s["lun_status"]["paths"])
        return good >= self.paths(host) and (s["route"]["phase"] == "local" or
                                             self.moved and host is self.victim)

    async def judge(self) -> None:
        w = self.w
        await asyncio.sleep(DWELL_S)
        if self.stands_still():
            return
        if self.restarting:
            await w.expect("the services restart", self.restarting.done)
            self.restarting.result()
            self.restarting = None
        since = w.now()
        if self.paths(w.control_host):
            await w.expect_of_control("does not work", lambda: w.control.has_worked(since))
        if any(path[0] is w.control_host for path in
               self.unusable.difference(self.broken, self.standby)):
            await self.control_has_its_paths()
        await w.vms_work(since)
        for host in w.hosts:
            if self.paths(host):
                await w.expect(f"{host.name} uses its own paths",
                               lambda: self.uses_its_paths(host), 0.3)
        for host in w.hosts:
            if any((host, path) in self.broken for path in PATHS):
                await w.expect_status(host, passes=False)
        fences = w.fences()
        if not self.may_fence:
            for fence in sorted({fences[n] for n in fences.keys() - self.fences}):
                w.complain("unrest", f"{fence}, while each host had a usable path")
        self.fences, self.may_fence, self.unusable = fences, False, set()
        w.end_graces(Allowance.PEER, Allowance.FENCED)
        self.note_step()

    async def live(self, ingredients: list[Steps], restarts: bool) -> None:
        """Those that have not begun are preferred, so that most of them overlap.
        restarts: services may restart after any step."""
        self.w.hit(self.w.hosts)
        waiting = list(ingredients)
        while ingredients:
            steps = self.dice.choice(ingredients + 3 * waiting)
            waiting = [other for other in waiting if other is not steps]
            self.steps += 1
            try:
                await anext(steps)
            except StopAsyncIteration:
                ingredients.remove(steps)
            self.note_step()
            if restarts and self.dice.random() < 0.6:
                await asyncio.sleep(self.dice.uniform(1, 3))
                self.steps += 1
                self.restart()
            await self.judge()
