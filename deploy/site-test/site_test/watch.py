# SPDX-License-Identifier: BSD-3-Clause
"""What the test does to the LUNs of the VMs, judged from samples of their plugins' counters."""
from dataclasses import dataclass, field

from .system import Json

VM_WAIT_MS = 60000  # a longer pause fails the test
STALL_MS = 5000  # from here on, monitoring reports a stall


@dataclass
class Plugin:
    """One plugin since its first sample."""

    host: str
    first: Json
    last: Json
    answers: bool = True
    measured_ms: int = 0  # the longest wait that a counter has shown
    peers: list[str] = field(default_factory=list)

    def __str__(self) -> str:
        return f"LUN {self.first['lun']} on {self.host}"

    def update(self, sample: Json) -> None:
        self.last = sample
        is_record = sample["longest_ever_ms"] > self.first["longest_ever_ms"]
        waits_ms = sample["waiting_ms"], sample["incident_ms"], sample["longest_ever_ms"] if is_record else 0
        self.measured_ms = max(self.measured_ms, *waits_ms)
        if sample["phase"] == "redirected" and sample["peer"] not in self.peers:
            self.peers.append(sample["peer"])

    @property
    def errors(self) -> int:
        return int(max(0, self.last["errors"] - self.first["errors"]))

    @property
    def has_moved(self) -> bool:
        return bool(self.last["changes"] != self.first["changes"])

    def pause(self) -> tuple[float, bool]:
        """The longest one in ms, and whether that is only an upper limit.  0: no request came.

        A short wait outside an incident shows only in the histogram.
        """
        before = dict(self.first["slower"])
        exceeded = [limit_us for limit_us, count in self.last["slower"] if count > before.get(limit_us, 0)]
        higher = [limit_us for limit_us, _ in self.last["slower"] if exceeded and limit_us > max(exceeded)]
        if not higher or self.measured_ms * 1000 > max(exceeded):
            return self.measured_ms, False
        return higher[0] / 1000, True

    def failure(self) -> str:
        """How it has failed its VMs, or ""."""
        if self.last["pid"] != self.first["pid"]:
            return f"the plugin of {self} has restarted"
        if self.errors:
            return f"a VM got an I/O error from {self} ({self.last['error']})"
        if self.measured_ms >= VM_WAIT_MS:
            return f"a VM has waited {self.measured_ms / 1000:.0f} s for {self}; {self.route()}"
        return ""

    def disturbance(self) -> str:
        """What a simulated fault must not cause, or ""."""
        if self.has_moved:
            return f"{self} has changed its route ({self.last['reason']})"
        if self.measured_ms >= STALL_MS:
            return f"a VM has waited {self.measured_ms / 1000:.0f} s for {self}"
        return ""

    def route(self) -> str:
        return f"its route is {self.last['phase']}: {self.last['reason']}"

    def unserved(self) -> str:
        """Why a VM's request would wait now, or ""."""
        if not self.answers:
            return "its plugin does not answer"
        has_route = self.last["phase"] == "redirected" or (self.last["phase"] == "local" and self.last["has_paths"])
        return "" if has_route and self.last["waiting_ms"] < STALL_MS else self.route()


class Watch:
    def __init__(self) -> None:
        self.plugins: dict[tuple[str, str], Plugin] = {}  # by host and socket

    def update(self, host: str, samples: dict[str, Json]) -> None:
        for name, sample in samples.items():
            self.plugins.setdefault((host, name), Plugin(host, sample, sample)).update(sample)
        for (its_host, name), plugin in self.plugins.items():
            if its_host == host:
                plugin.answers = name in samples

    def failure(self) -> str:
        return next(filter(None, map(Plugin.failure, self.plugins.values())), "")

    def disturbance(self) -> str:
        return next(filter(None, map(Plugin.disturbance, self.plugins.values())), "")

    def missed_failover(self, hosts: list[str]) -> str:
        """Names a LUN of these hosts that has no working route, or is ""."""
        whys = ((plugin, plugin.unserved()) for plugin in self.plugins.values() if plugin.host in hosts)
        return next((f"{plugin} did not fail over: {why}" for plugin, why in whys if why), "")

    def by_lun(self) -> dict[tuple[str, str], list[Plugin]]:
        """By host and LUN."""
        groups: dict[tuple[str, str], list[Plugin]] = {}
        for plugin in self.plugins.values():
            groups.setdefault((plugin.host, plugin.first["lun"]), []).append(plugin)
        return groups
