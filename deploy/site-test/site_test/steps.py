# SPDX-License-Identifier: BSD-3-Clause
"""The faults, and what must happen in each.  They hit the first host, and the peer that serves it.

As in tests/tour, a step fails on an I/O error, on wrong data, or if a host does not fail over
or recover.  The same holds for the LUNs of the VMs, which watch.py judges at every poll.
"""
from __future__ import annotations

import os
import re
import select
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial

from .hosts import Host, call_all
from .system import Json, Problem
from .watch import Watch

REACTION_S = 90  # for a failover; a fence with a LUN RESET can take a minute
RECOVERY_S = 600  # longer than the longest hold-down by default
POLL_S = 1


class Failure(Exception):
    """detour or the array has failed the test."""

    def __init__(self, why: str, evidence: str = "") -> None:
        super().__init__(why)
        self.evidence = evidence


@dataclass
class Faults:
    """How paths are lost.  Without commands or by_hand, the spare LUN's disks go offline."""

    cut: str | None
    cut_one: str | None
    restore: str | None
    by_hand: bool
    outage_s: int

    @property
    def are_real(self) -> bool:
        return bool(self.cut or self.by_hand)


@dataclass
class Step:
    name: str
    title: str
    action: Callable[["Test"], None]
    left_out: str = ""  # why
    pauses_ms: list[int] = field(default_factory=list)  # by host, once it has passed
    outcome: str = "not run"  # unless it has passed


def not_ready(status: Json, peers: int) -> str:
    """Why a host is not ready for the next fault, or ""."""
    plugin, proxy = status["plugin"], status["proxy"]
    if not plugin or not proxy:
        return f"its {'proxy' if plugin else 'plugin'} does not answer"
    lun, route = plugin["lun_status"], plugin["route"]
    if route["phase"] != "local":
        return f"its route is {route['phase']}: {route['reason']}"
    if lun["verdict"]["state"] != "good":
        return f"its paths are {lun['verdict']['state']}: {lun['verdict']['reason']}"
    if proxy["luns"][0]["state"] != "serving":
        return f"its proxy is {proxy['luns'][0]['state']}: {proxy['luns'][0]['reason']}"
    waiting = [peer for peer in plugin["peers"] if peer["state"] != "ready"]
    if len(plugin["peers"]) - len(waiting) < peers:
        return "".join(f"peer {peer['host']} is not ready: {peer['reason']}" for peer in waiting[:1]) or "it has no peer"
    if lun["registration"]["state"] != "registered":
        return f"it is {lun['registration']['state']}"
    if (lun.get("reservation") or {}).get("state") == "pending":
        return "the LUN is not reserved"
    if (lun.get("map") or {}).get("queueing"):
        return "its multipath device still queues I/O"
    return ""


def read_line(prompt: str, meanwhile: Callable[[], object]) -> str | None:
    """None at the end of the input.  It reads no further, because select cannot see a buffer."""
    print(prompt, end="", flush=True)
    line = b""
    while not line.endswith(b"\n"):
        if not select.select([0], [], [], POLL_S)[0]:
            meanwhile()
        elif byte := os.read(0, 1):
            line += byte
        else:
            break
    return line.decode(errors="replace") or None


class Test:
    def __init__(self, hosts: list[Host], faults: Faults, standby_peers: int) -> None:
        self.hosts = hosts
        self.victim = hosts[0]
        self.faults = faults
        self.peers = min(max(standby_peers, 1), len(hosts) - 1)
        self.cut_hosts: list[Host] = []
        self.watch = Watch()
        self.spares_vms = not faults.are_real

    # ---- waiting ------------------------------------------------------------------

    def poll(self) -> list[Json]:
        """The hosts' status.  Ends the test if the VMs suffer."""
        statuses = call_all(self.hosts, "status")
        for host, status in zip(self.hosts, statuses):
            self.watch.update(host.name, status["vms"])
        if why := self.watch.failure():
            raise Failure(why)
        if self.spares_vms and (why := self.watch.disturbance()):
            raise Problem(f"a simulated fault may have reached the VMs: {why}")
        return statuses

    def wait(self, seconds: float, lacks: Callable[[list[Json]], str]) -> str:
        """Returns what the hosts' status still lacks after that time, or "" as soon as nothing."""
        end = time.monotonic() + seconds
        while (why := lacks(self.poll())) and time.monotonic() < end:
            time.sleep(POLL_S)
        return why

    def rest(self, seconds: float) -> None:
        self.wait(seconds, lambda _: "time")

    def ask_user(self, request: str) -> None:
        if read_line(f"  {request}, and press Enter: ", self.poll) is None:
            raise Problem("no answer on standard input")

    def all_ready(self, statuses: list[Json]) -> str:
        whys = ((host.name, not_ready(status, self.peers)) for host, status in zip(self.hosts, statuses))
        return next((f"{name}: {why}" for name, why in whys if why), "")

    def cluster_passes(self, _: list[Json]) -> str:
        troubles = zip(self.hosts, call_all(self.hosts, "trouble"))
        return next((f"{host.name}: {trouble}" for host, trouble in troubles if trouble), "")

    def await_cluster(self) -> None:
        """No fault is added to one that the VMs still have."""
        if why := self.wait(RECOVERY_S, self.cluster_passes):
            raise Problem(why)

    def await_peer(self, lost: Host | None = None) -> Host:
        """Until the victim's requests complete through a peer, other than the lost one."""
        first_count: dict[str, int] = {}  # of completed requests, by peer
        plugin: Json = {}

        def is_served(statuses: list[Json]) -> str:
            nonlocal plugin
            plugin = statuses[0]["plugin"] or {}
            if not plugin:
                return "its plugin does not answer"
            route, count = plugin["route"], plugin["queue"]["answered"]
            if route["phase"] != "redirected":
                return f"its route is {route['phase']}: {route['reason']}"
            if lost and route["peer"] == lost.name:
                return f"it still uses {lost.name}"
            return "" if count > first_count.setdefault(route["peer"], count) else "no request completes"

        if why := self.wait(REACTION_S, is_served):
            if plugin and plugin["route"]["phase"] == "local" and plugin["queue"]["oldest_ms"] < 5000:
                raise Problem(f"{self.victim.name} still reaches the LUN, so not all of its paths were cut")
            raise Failure(f"{self.victim.name} did not fail over within {REACTION_S} s: {why}")
        return next(host for host in self.hosts if host.name == plugin["route"]["peer"])

    def await_vms(self) -> None:
        """A fault lasts until every LUN that it has hit has a route."""
        names = [host.name for host in self.cut_hosts]
        if why := self.wait(REACTION_S, lambda _: self.watch.missed_failover(names)):
            raise Failure(why)

    # ---- faults -------------------------------------------------------------------

    def cut(self, host: Host, one_path: bool = False) -> None:
        faults = self.faults
        limit_s = faults.outage_s + 8 * REACTION_S  # then the host ends the test by itself
        host.call("count_paths")
        self.cut_hosts.append(host)
        if faults.by_hand:
            self.ask_user(f"Disconnect {'one SAN cable' if one_path else 'all SAN cables'} of {host.name}")
        elif not faults.are_real:
            host.call("take_offline", 1 if one_path else None, limit_s)
        elif one_path:
            host.call("cut", "--cut-one", faults.cut_one, faults.restore, limit_s)
        else:
            host.call("cut", "--cut", faults.cut, faults.restore, limit_s)

    def restore(self) -> None:
        self.await_vms()
        if self.faults.by_hand:
            self.ask_user(f"Connect the SAN cables of {' and '.join(host.name for host in self.cut_hosts)}")
        call_all(self.cut_hosts, "restore")
        self.cut_hosts = []

    def quiet(self) -> None:
        self.rest(5)

    def one_path(self) -> None:
        def has_noticed(statuses: list[Json]) -> str:
            plugin = statuses[0]["plugin"]
            return "" if plugin and plugin["lun_status"]["verdict"]["state"] != "good" else "no"

        self.cut(self.victim, one_path=True)
        self.rest(self.faults.outage_s)
        if self.wait(REACTION_S, has_noticed):
            raise Problem(f"all paths of {self.victim.name} are still good, so none was cut")
        self.restore()

    def all_paths(self) -> None:
        self.cut(self.victim)
        self.await_peer()
        self.rest(self.faults.outage_s)
        self.await_peer()
        self.restore()

    def peer_paths(self) -> None:
        self.cut(self.victim)
        peer = self.await_peer()
        self.await_vms()
        self.cut(peer)
        self.rest(self.faults.outage_s)
        self.await_peer(lost=peer)
        self.restore()

    def peer_crash(self) -> None:
        self.cut(self.victim)
        peer = self.await_peer()
        peer.call("crash", "proxy")
        self.rest(self.faults.outage_s if len(self.hosts) > 2 else 1)
        if len(self.hosts) > 2:
            self.await_peer(lost=peer)
        peer.call("start_proxy")
        self.await_peer()
        self.restore()

    def plugin_crash(self) -> None:
        self.victim.call("crash", "plugin")
        self.rest(2)

    def event(self, command: str) -> None:
        self.spares_vms = False  # the events come last
        status = subprocess.run(["sh", "-c", command]).returncode
        if status != 0:
            raise Problem(f"the command of --event failed with status {status}")

    # ---- a step -------------------------------------------------------------------

    def take(self, step: Step) -> None:
        self.await_cluster()
        step.outcome = "stopped"
        call_all(self.hosts, "start_load")
        self.rest(2)
        step.action(self)
        if why := self.wait(RECOVERY_S, self.all_ready):
            raise Failure(f"no recovery within {RECOVERY_S} s on {why}")
        self.rest(2)
        loads = call_all(self.hosts, "stop_load")
        pauses_ms = [judge(load, f"the load on {host.name}") for host, load in zip(self.hosts, loads)]
        readers = self.hosts[1:] + self.hosts[:1]
        for reader, load in zip(readers, loads):
            reader.send("verify", load["history"])
        readings = [reader.receive() for reader in readers]
        for writer, reader, reading in zip(self.hosts, readers, readings):
            judge(reading, f"reading on {reader.name} what {writer.name} wrote")
        step.pauses_ms = pauses_ms


def judge(run: Json, what: str) -> int:
    """The longest pause in ms of a run of blockcheck that has passed."""
    verdict = run["output"].rpartition("\n")[2]
    passed = re.fullmatch(r"blockcheck: ok, \d+ requests, 0 errors, longest stall (\d+) ms", verdict)
    if passed and run["status"] == 0:
        return int(passed[1])
    why = verdict.removeprefix("blockcheck: FAILED: ")
    if run["status"] != 1:
        raise Problem(f"{what}: no result: {why}")
    if "hold what they cannot" in why:
        why = f"WRONG DATA: {why}"
    raise Failure(f"{what}: {why}", run["output"])


def plan(victim: str, hosts: int, paths: int, faults: Faults, events: list[tuple[str, str]], pairs: list[str]) -> list[Step]:
    """pairs: the LUNs of the VMs that have only two hosts."""
    no_second_peer = ""
    if hosts < 3:
        no_second_peer = "it needs three hosts"
    elif pairs and faults.are_real:
        no_second_peer = f"LUN {pairs[0]} has only two hosts"
    no_single_path = ""
    if paths < 2:
        no_single_path = "the LUN has only one path"
    elif faults.cut and not faults.cut_one:
        no_single_path = "it needs --cut-one"
    return [
        Step("quiet", "no fault", Test.quiet),
        Step("one-path", f"{victim} loses one path", Test.one_path, no_single_path),
        Step("all-paths", f"{victim} loses all paths", Test.all_paths),
        Step("peer-paths", f"{victim} and then its peer lose all paths", Test.peer_paths, no_second_peer),
        Step("peer-crash", f"{victim} loses all paths, and its peer's proxy crashes", Test.peer_crash),
        Step("plugin-crash", f"the plugin of {victim} crashes", Test.plugin_crash),
        *(Step("event", title, partial(Test.event, command=command)) for title, command in events),
    ]
