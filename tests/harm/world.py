# SPDX-License-Identifier: BSD-3-Clause
"""The cluster during one seed, and the moves that all faults are made of."""
import asyncio
import collections
import contextlib
import os
import random
import signal
import sys
import time
from typing import Any, AsyncIterator, Callable, Coroutine

from judge import CONTROL, Allowance, Fault, Grace, Record, suffering
from lab import DIR, KERNEL, LUN, NUMBERS, RESTART_S, Array, Host, LabError, shell, until
from vm import BLOCKS, STRIDE, VM, Block

PATHS, NETWORKS = ("san1", "san2"), ("net1", "net2")
FRONTS = ["fast", "nbdkit", "vhost"] + ["device"] * KERNEL  # of each host's VMs
PATIENCE_S = 90  # then the cluster counts as stuck
# Linux uses a path again after a login timeout and a retry, and multipathd's check.
RECOVERY_S = 15 if KERNEL else 5
BULK_S = 5  # during a bulk job, silent paths are noticed so much later
# Without TAS, Linux learns of an aborted command only by its timeout.
TIMEOUT_S = 35
# WRITE SAME has 120 s, and open-iscsi may extend a timeout twice (iscsi_eh_cmd_timed_out).
ZERO_TIMEOUT_S = 300
# Linux repeats a command on a port that is becoming ready, for six times its timeout.
NOT_READY_S = 6 * 120
KEY_CHECK_S = 1
PATH_CHECK_S = 3  # multipathd collects the result of a check at its next tick
PROVEN = "DETOUR\ttest array\t1\tfit\t2026-12-30"  # as in tests/cli/prove.sh


class Stuck(Exception):
    """The cluster does not do in any time what it should."""


class World:
    def __init__(self, hosts: list[Host], control: Host, array: Array, area: int,
                 dice: random.Random) -> None:
        self.hosts, self.array = hosts, array
        self.zero = time.monotonic()
        self.record = Record()
        self.story: list[str] = []
        self.counts: collections.Counter[str] = collections.Counter()
        self.crashes: list[str] = []
        self.complaints: dict[str, list[str]] = {}  # by kind of failure
        self.tas = dice.random() < (0.8 if KERNEL else 0.5)
        self.switch_limit = dice.choice([0, 60])
        self.control_host = control
        self.control, *self.vms = (
            VM(n, area + n * BLOCKS * STRIDE, self.record, array, self.now,
               random.Random(dice.random())) for n in range(1 + len(hosts) * len(FRONTS)))
        self.dice = dice
        self.victim: Host | None = None  # of the last episode
        self.transfer = 0 if KERNEL else dice.choice([0, 512])  # Linux reads it only once
        self.undo: list[Callable[[], Any]] = []
        self.background: list[asyncio.Task[None]] = []
        self.open_faults: list[Fault] = []
        self.redirected: set[Host] = set()
        self.last_ready: dict[Host, tuple[float, object]] = {}  # when, and after which routes
        self.commands: list[str] = []  # the array's log
        self.weather: Callable[[], Coroutine[Any, Any, None]] | None = None

    def now(self) -> float:
        return time.monotonic() - self.zero

    def tell(self, text: str) -> None:
        self.story.append(f"{time.strftime('%T')} {self.now():5.1f} s  {text}")
        if os.environ.get("V") == "1":
            print(self.story[-1], file=sys.stderr, flush=True)

    def complain(self, kind: str, text: str) -> None:
        self.complaints.setdefault(kind, []).append(f"at {self.now():.1f} s: {text}")
        self.tell(f"! {text}")

    def on(self, host: Host) -> list[VM]:
        return [vm for vm in self.vms if vm.tasks and vm.host is host]

    def others(self, *hosts: Host) -> list[Host]:
        return [h for h in self.hosts if h not in hosts]

    def allow(self, allowance: Allowance, hosts: list[Host], seconds: float = 0,
              whole: bool = False, flush_errors: int = 0) -> Grace:
        """From now until the cluster is calm again, unless the caller sets an end."""
        grace = Grace([h.name for h in hosts], self.now(), allowance=allowance,
                      seconds=seconds, whole=whole, flush_errors=flush_errors)
        self.record.graces.append(grace)
        self.open_faults.append(grace)
        return grace

    def end_graces(self, *allowances: Allowance) -> None:
        for grace in self.record.graces:
            if grace.allowance in allowances:
                grace.end = min(grace.end, self.now())

    def hit(self, hosts: list[Host]) -> None:
        """These hosts are no bystanders until the cluster is calm again."""
        fault = Fault([h.name for h in hosts], self.now())
        self.record.faults.append(fault)
        self.open_faults.append(fault)

    async def expect(self, what: str, condition: Callable[[], Any], step: float = 0.02) -> None:
        seconds = PATIENCE_S + (ZERO_TIMEOUT_S if KERNEL and not self.tas else 0)
        if not await until(condition, seconds, step):
            raise Stuck(f"not within {seconds} s: {what}")

    async def expect_of_control(self, otherwise: str, condition: Callable[[], Any]) -> None:
        if not await until(condition, NOT_READY_S + PATIENCE_S, 1):
            raise LabError(f"the control {otherwise}")

    async def vms_work(self, since: float) -> None:
        for vm in self.vms:
            if any(f.pauses(vm.name) and f.end > since for f in self.record.refusals):
                continue
            await self.expect(f"{vm.name} on {vm.host.name} reads, writes and flushes",
                              lambda: vm.has_worked(since))

    async def expect_status(self, host: Host, passes: bool) -> None:
        async def is_right() -> bool:
            return await host.ctl("status") == (0 if passes else 1)

        if not await until(is_right, PATIENCE_S if passes else 30, 1):
            self.complain("false status", f"the status of {host.name} " +
                          ("does not pass when all is well" if passes else "hides a dead path"))

    async def watch_status(self) -> None:
        """Runs throughout, and asks only a host whose VMs fail or are frozen."""
        while "false status" not in self.complaints:
            await asyncio.sleep(2)
            for host in self.hosts:
                if why := suffering(self.record, host.name, self.now()):
                    self.counts["status checks in trouble"] += 1
                    if (await host.ctl("status") == 0 and
                            suffering(self.record, host.name, self.now())):
                        self.complain("false status",
                                      f"the status of {host.name} passes, but {why}")

    # ---- beginning and end ----------------------------------------------------------

    async def start(self) -> None:
        """A new cluster on an array without keys."""
        self.tell(f"TAS = {self.tas:d}, switch_limit = {self.switch_limit}, "
                  f"transfer limit = {self.transfer}, "
                  f"path_selector = {os.environ['KERNEL_SELECTOR']}")
        self.array.say(f"set transfer 1 {self.transfer}")
        # A new session may draw the ISID of an earlier seed, and would get its POWER ON.
        self.array.say("forget all", "release", "lose keys", "lose attentions", "set cached 1 on",
                       "set power-on off", f"set tas {'on' if self.tas else 'off'}")
        for vm in self.vms:
            vm.format()
        self.array.news()
        await shell("configure", str(self.switch_limit))
        await asyncio.gather(*(h.spawn("boot", "find", h.run_dir, f"{DIR}/{h.name}/state",
                                       "-mindepth", "1", "-delete").wait() for h in self.hosts))
        for host in self.hosts:
            with open(f"{DIR}/{host.name}/state/arrays", "w") as f:
                print(PROVEN + ("\taborts-answered" if self.tas else "\taborts-silent"), file=f)
            host.start()
        self.control.start(self.control_host, CONTROL)
        for n, vm in enumerate(self.vms):
            vm.start(self.hosts[n // len(FRONTS)], FRONTS[n % len(FRONTS)])
        await self.calm()
        # Until a process has seen another host's key, it takes a fence for lost keys.
        await asyncio.sleep(2 * KEY_CHECK_S)
        # Requests in flight stay on record, because the first fault can hit them.
        self.record.requests[:] = [r for r in self.record.requests if r.error or r.end > self.now()]

    async def stop(self) -> None:
        async def stop_host(host: Host) -> None:
            for service in reversed(list(host.services)):
                status = await host.stop(service, signal.SIGTERM)
                if status and service != "keeper":  # it has nothing to finish
                    self.crashes.append(f"{service} of {host.name} exits with {status} on SIGTERM")

        await self.park(self.vms + [self.control])
        await asyncio.gather(*(vm.kill() for vm in self.vms + [self.control]))
        for host in self.hosts:
            if "device" in host.services:  # before its plugin
                host.services["device"] = host.services.pop("device")
        stopped = asyncio.gather(*map(stop_host, self.hosts))
        await self.expect("all processes exit on SIGTERM", stopped.done)

    async def has_paths(self, host: Host) -> bool:
        s = await host.status()
        return bool(s and [p["state"] for p in s["lun_status"]["paths"]] == ["good"] * 2)

    def is_registered(self, host: Host) -> bool:
        """An idle process notices a fence only at its next key check.  Over iscsi://,
        plugin and proxy have a key on each path."""
        keys = sum(self.owner(key) == host.name for key in self.array.say("keys"))
        return keys >= (1 if KERNEL else 2 * len(PATHS))

    async def is_ready(self, host: Host) -> bool:
        registered = self.is_registered(host)
        s = await host.status()
        if s and s["route"]["phase"] == "redirected":
            self.saw_redirected(host)
        return bool(registered and s and s["route"]["phase"] == "local" and
                    [p["state"] for p in s["lun_status"]["paths"]] == ["good"] * 2 and
                    [p["state"] for p in s["peers"]] == ["ready"] * 2)

    async def calm(self) -> None:
        """Waits until every host is local, has its paths and peers, and serves its VMs."""
        await self.expect("the LUN is reserved",
                          lambda: any("holds" in key for key in self.array.say("keys")), 0.1)
        for host in self.hosts:
            await self.expect(f"{host.name} is local, with good paths and ready peers",
                              lambda: self.is_ready(host), 0.3)
            await self.note_moves(host)
        self.counts["failbacks"] += len(self.redirected)
        self.redirected.clear()
        await self.park(self.vms + [self.control])
        flushed = asyncio.gather(*(vm.flush() for vm in self.vms))
        await self.expect("the VMs' flushes complete", flushed.done)
        self.resume(self.vms + [self.control])
        for fault in self.open_faults:
            fault.end = min(fault.end, self.now())
        self.open_faults.clear()

    async def note_moves(self, host: Host) -> None:
        """Records whether its route has changed since it was last ready."""
        status = await host.status()
        routes = host.services["plugin"], status and status["route"]["changes"]
        since, before = self.last_ready.get(host, (0, routes))
        self.last_ready[host] = self.now(), routes
        if routes != before:
            self.record.moves.append(Fault([host.name], since))
            self.open_faults.append(self.record.moves[-1])

    def saw_redirected(self, host: Host) -> None:
        self.counts["failovers"] += host not in self.redirected
        self.redirected.add(host)

    async def heal(self) -> None:
        """Takes the faults away, the last one first."""
        self.begin_weather()
        for host in self.hosts:
            if host.services and await host.route() in [h.name for h in self.hosts]:
                self.saw_redirected(host)
        ended = asyncio.gather(*self.background)
        await self.expect("all restarts, commands and jobs end", ended.done)
        ended.result()
        self.background.clear()
        self.tell("all faults end")
        while self.undo:
            if asyncio.iscoroutine(result := self.undo.pop()()):
                await result

    def resets(self) -> int:
        self.commands += self.array.news()
        return sum(line.split()[3] == "1" for line in self.commands if line.endswith("task done"))

    def fences(self) -> dict[str, str]:
        """Preempts of another host's key, by their number in the array's log."""
        preempts = [(n, initiator.rpartition(":")[2], self.owner(key))
                    for n, initiator, key in map(str.split, self.array.say("preempts"))]
        return {n: f"{by} fenced {whom}" for n, by, whom in preempts if by != whom}

    def owner(self, key: str) -> str:
        return {n: name for name, n in NUMBERS.items()}.get(int(key[8:10], 16), key)

    async def upheaval(self) -> dict[str, int]:
        """Counts of fences, resets and route changes so far."""
        counts = {"resets": self.resets(), "fences": len(self.fences())}

        async def has_counted(host: Host) -> bool:
            if status := await host.status():
                counts[f"route changes of {host.name}"] = status["route"]["changes"]
            return bool(status)

        for host in self.hosts:
            await self.expect(f"the plugin of {host.name} answers", lambda: has_counted(host), 0.3)
        return counts

    async def stays_quiet(self, seconds: float) -> None:
        """A host may still fail back, which takes two route changes."""
        before = await self.upheaval()
        await asyncio.sleep(seconds)
        for what, count in (await self.upheaval()).items():
            if count - before[what] > (2 if what.startswith("route") else 0):
                self.complain("unrest", f"{count - before[what]} {what} in {seconds} s "
                                        "in which nothing had changed")

    # ---- moves ----------------------------------------------------------------------

    def meanwhile(self, work: Coroutine[Any, Any, Any]) -> asyncio.Task[None]:
        self.background.append(asyncio.create_task(work))
        return self.background[-1]

    def begin_weather(self) -> None:
        """The array's own fault begins with the first blow, so that it hits the recovery."""
        if self.weather:
            self.meanwhile(self.weather())
        self.weather = None

    async def park(self, vms: list[VM]) -> None:
        for vm in vms:
            vm.park()
        await self.expect("the VMs' requests complete", lambda: all(vm.is_parked() for vm in vms))

    def resume(self, vms: list[VM]) -> None:
        for vm in vms:
            vm.running.set()

    @contextlib.asynccontextmanager
    async def between_checks(self, *cables: str) -> AsyncIterator[None]:
        """For the failure of working ports.  multipathd would reinstate a path because of a
        check from before it, and chance would decide on which host."""
        self.array.say(*(f"rule name=check first=yes op=ready port={PATHS.index(cable) + 1} "
                         f"{host.initiator} hold=before" for cable in cables
                         for host in self.hosts + [self.control_host] if host.has_kernel))
        await asyncio.sleep(PATH_CHECK_S)
        yield
        if cables:
            self.array.say("forget check", "release check")

    async def cut(self, host: Host, cables: tuple[str, ...]) -> None:
        self.tell(f"{host.name} loses {' and '.join(cables)}")
        await shell("cut", host.name, *cables)
        self.undo.append(lambda: shell("mend", host.name, *cables))

    async def mend(self, host: Host, cables: tuple[str, ...]) -> None:
        self.tell(f"{host.name} has {' and '.join(cables)} again")
        await shell("mend", host.name, *cables)

    async def drop_sessions(self, host: Host | None, cables: tuple[str, ...] = PATHS) -> None:
        name = host.name if host else "all"
        self.tell(f"the array resets the connections of {name} on {' and '.join(cables)}")
        self.hit([host] if host else self.hosts)
        await shell("drop_sessions", name, *cables)

    async def order(self, host: Host, *words: str) -> int:
        self.tell(f"{host.name}# detourctl {' '.join(words)}")
        return await host.ctl(*words)

    async def drain(self, host: Host) -> None:
        await self.order(host, "drain")
        self.undo.append(lambda: self.order(host, "undrain"))

    async def redirect(self, host: Host, peer: Host) -> None:
        """An order may be refused, so the caller must not rely on the route."""
        await self.order(host, "redirect", LUN, peer.name)
        self.undo.append(lambda: self.order(host, "return", LUN))
        if await host.route() == peer.name:
            self.saw_redirected(host)

    async def fail_over(self, host: Host) -> Host:
        """It loses its paths; returns the peer that serves it."""
        peers = {h.name: h for h in self.others(host)}
        await self.cut(host, PATHS)
        route = ""

        async def is_served() -> bool:
            nonlocal route
            return (route := await host.route()) in peers

        await self.expect(f"{host.name} fails over", is_served, 0.2)
        self.saw_redirected(host)
        return peers[route]

    def pause(self, host: Host, service: str) -> None:
        self.tell(f"the {service} of {host.name} is paused")
        process = host.services[service]
        process.send(signal.SIGSTOP)
        self.undo.append(lambda: process.send(signal.SIGCONT))

    async def restart(self, host: Host, service: str, number: signal.Signals,
                      helper: str = "") -> None:
        """As systemd does.  The process may take long to exit if its I/O hangs.

        helper: the PID of its helper, which gets the signal instead."""
        self.tell(f"the {'helper of the ' * bool(helper)}{service} of {host.name} gets {number.name}")
        grace = self.allow(Allowance.RESTART, [host] if service == "plugin" else [], 4, True)
        self.counts[f"{service} restarts"] += 1
        if helper:
            await asyncio.gather(host.services.pop(service).wait(), host.kill(helper, number))
        else:
            await host.stop(service, number)
        await asyncio.sleep(RESTART_S)
        host.start(service)
        grace.end = self.now()

    async def power_off(self, host: Host) -> list[VM]:
        """Returns the VMs that died."""
        self.tell(f"{host.name} loses power")
        vms = self.on(host)
        for vm in vms:
            for task in vm.tasks:
                task.cancel()
            vm.tasks = []
        await host.power_off()
        return vms

    async def start_vms(self, vms: list[VM], host: Host) -> None:
        """Through the hook.  A VM that moves uses a socket: a host has one VM on the others."""
        self.tell(f"the hook runs on {host.name}")
        hook = asyncio.create_task(host.hook())
        await self.expect(f"the hook on {host.name} ends", hook.done)
        if hook.result() != 0:
            raise Stuck(f"the hook on {host.name} refuses the VMs")
        self.move(vms, host)

    def move(self, vms: list[VM], host: Host) -> None:
        self.tell(f"{len(vms)} VMs start on {host.name}")
        for vm in vms:
            taken = vm.front in FRONTS[2:] and vm.host is not host  # by that host's own VM
            vm.start(host, "fast" if taken else vm.front)

    def registers_in(self) -> float:
        """A host first waits for its commands, also for those that another host aborted."""
        return TIMEOUT_S if KERNEL and not self.tas else 2

    def may_be_fenced(self, host: Host) -> None:
        self.allow(Allowance.FENCED, [host], self.registers_in())

    def lose_keys(self) -> None:
        """The episode lasts until every process has read the keys, at worst after 5 s."""
        self.tell("the array forgets its keys")
        self.allow(Allowance.MUST_REGISTER, self.hosts, self.registers_in())
        self.array.say("lose keys")
        due = self.now() + 6
        self.undo.insert(0, lambda: asyncio.sleep(due - self.now()))


class Trap:
    """Holds a write, zero or trim of each block of some VMs, and releases it at the worst moment:
    when a newer write to that block has been acknowledged."""

    def __init__(self, w: World, vms: list[VM]) -> None:
        self.w, self.vms = w, vms
        self.blocks = [block for vm in vms for block in vm.blocks]
        self.kind = w.dice.choice(["write"] * 4 + ["zero", "trim"])
        self.longer_s = 0

    def rules(self, vms: list[VM], words: str) -> None:
        self.w.array.say(*(f"rule name=trap first=yes op={op} {words} "
                           f"lba={vm.blocks[0].lba}-{vm.blocks[-1].last_lba}"
                           for vm in vms for op in ("write", "same", "unmap")))

    async def watch(self) -> None:
        """The parked VMs write, and these writes are the old ones."""
        for block in self.blocks:
            block.next_kind = self.kind
        self.w.resume(self.vms)
        await until(lambda: not any(vm.parked for vm in self.vms), 1, 0)
        for block in self.blocks:
            block.held = len(block.versions) - 1

    async def hold(self, sender: Host, how: str = "before", control_too: bool = False,
                   port: int = 0) -> None:
        """control_too: detour may wait for these writes, so the control has to as well."""
        w = self.w
        await w.park(self.vms)
        self.rules(self.vms, f"{sender.initiator} hold={how}" + f" port={port}" * bool(port))
        if control_too:
            self.longer_s = w.dice.choice([0, 6])  # than detour's deadlines
            self.rules([w.control], f"{w.control_host.initiator} hold=before")
            for block in w.control.blocks:
                block.next_kind = self.kind
                block.wake.set()
            await until(lambda: any(w.array.held(f"trap {b.lba}") for b in w.control.blocks), 5)
        await self.watch()
        await until(lambda: any(w.array.held(f"trap {b.lba}") for b in self.blocks), 5, 0.005)
        await until(lambda: all(w.array.held(f"trap {b.lba}") for b in self.blocks), 0.2, 0.01)
        w.array.say("forget trap")
        held = [block for block in self.blocks if w.array.held(f"trap {block.lba}")]
        for block in self.blocks:
            if how == "before":
                block.overtaken = self.release
        w.counts["held writes"] += len(held)
        w.tell(f"{len(held)} {self.kind} commands of {sender.name} hang "
               f"in the {'array' if how == 'before' else 'SAN'}")
        w.begin_weather()

    def release(self, block: Block) -> None:
        self.w.array.say(f"release trap {block.lba}")

    async def wait(self, seconds: float) -> None:
        """Until all blocks have newer data, or for so long."""
        await until(lambda: all(block.held is None for block in self.blocks), seconds)
        overtaken = sum(block.held is None for block in self.blocks)
        self.w.counts["overwritten"] += overtaken
        self.w.tell(f"{overtaken} of {len(self.blocks)} blocks have newer data")
        for block in self.blocks:
            block.held, block.overtaken = None, lambda _: None

    async def spring(self, seconds: float = 20) -> None:
        await self.wait(seconds + self.longer_s)
        self.w.array.say("release trap")
