# SPDX-License-Identifier: BSD-3-Clause
"""The array and the hosts of a running lab (lab.sh), as Python objects."""
import asyncio
import glob
import json
import os
import signal
import socket
import struct
import subprocess
import sys
from typing import Any, Callable

from judge import CONTROL

BUILD, TOP = os.environ["BUILD"], os.environ["LAB_TOP"]
DIR, RUN = os.environ["LAB_DIR"], os.environ["LAB_RUN"]
KERNEL = os.environ["LAB_BACKEND"] == "kernel"
UBLK = bool(os.environ.get("KERNEL_UBLK"))
PRODUCT = f"{BUILD}/rules"  # it checks invariants, and can leave rules out
AGENT = f"{BUILD}/tests/tools/agent"
LUN = "disk"
NUMBERS = {"a": 1, "b": 2, "c": 3, CONTROL: 99}  # as in tests/lib/lab.sh
RESTART_S = 0.5  # as in the units

Streams = tuple[asyncio.StreamReader, asyncio.StreamWriter]


class LabError(Exception):
    """The lab itself does not work."""


def ask_shell(line: str) -> str:
    print(line, flush=True)
    return sys.stdin.readline().strip()


async def shell(*words: str) -> None:
    """Runs a function of lab.sh.  The loop has one worker thread, so they take turns."""
    line = " ".join(words)
    if await asyncio.to_thread(ask_shell, line) != "0":
        raise LabError(f"{line} failed")


async def connect(address: str) -> Streams:
    if address.startswith("/"):
        return await asyncio.open_unix_connection(address)
    host, port = address.split(":")
    return await asyncio.open_connection(host, int(port))


class Array:
    def __init__(self) -> None:
        self.socket = socket.socket(socket.AF_UNIX)
        self.socket.connect(f"{RUN}/array")
        self.answers = self.socket.makefile()
        self.file = os.open(f"{DIR}/lun1", os.O_RDWR)
        self.logged = 0

    def say(self, *lines: str) -> list[str]:
        """The array takes all lines at the same moment.  tests/tools/array.c has the words."""
        self.socket.sendall("".join(f"{line}\n" for line in lines).encode())
        answer = []
        for line in lines:
            while (word := next(self.answers).rstrip("\n")) != "ok":
                if word.startswith("error"):
                    raise LabError(f"the array refuses '{line}': {word}")
                answer.append(word)
        return answer

    def held(self, rule: str) -> int:
        return int(self.say(f"held {rule}")[0])

    def news(self) -> list[str]:
        """The log since the last call: NUMBER INITIATOR PORT LUN CDB ANSWER."""
        lines = self.say(f"log {self.logged}")
        if lines:
            self.logged = int(lines[-1].split()[0]) + 1
        return lines


class Process:
    """A program on a host.  On a kernel host, agent run stands in for it."""

    def __init__(self, host: "Host", words: list[str], log: str) -> None:
        self.host = host
        enter = ([AGENT, "run", host.address(7000)] if host.has_kernel else
                 ["nsenter", f"--net=/run/netns/{host.name}", "--"])
        with open(f"{DIR}/log/{log}", "ab") as out:
            self.popen = subprocess.Popen(enter + words, stdin=subprocess.DEVNULL,
                                          stdout=out, stderr=out)

    def send(self, number: signal.Signals) -> None:
        stand_in = {signal.SIGSTOP: signal.SIGTSTP, signal.SIGKILL: signal.SIGUSR1}
        self.popen.send_signal(stand_in.get(number, number) if self.host.has_kernel else number)

    async def wait(self) -> int:
        while self.popen.poll() is None:
            await asyncio.sleep(0.02)
        return self.popen.returncode

    async def end(self, number: signal.Signals) -> int:
        self.send(number)
        return await self.wait()


class Host:
    def __init__(self, name: str) -> None:
        self.name = name
        self.has_kernel = KERNEL or name == CONTROL
        self.has_keeper = name != "c"  # without it, a VM on vhost-user-blk reconnects
        self.run_dir = f"{RUN}/{name}"
        self.config = f"{DIR}/{name}/detour.conf"
        self.initiator = f"initiator=*:{name}"  # for a rule of the array
        self.environment: list[str] = []
        self.services: dict[str, Process] = {}  # those that should be running
        self.processes: list[Process] = []
        self.schedstat, self.waited_ns = "", 0

    def address(self, port: int) -> str:
        """Where a program of this host can listen for the test."""
        if self.has_kernel:
            return f"10.77.99.{10 + NUMBERS[self.name]}:{port}"
        return f"{RUN}/{self.name}-{port}"

    def spawn(self, log: str, *words: str) -> Process:
        prefix = self.environment if self.has_kernel else ["env", *self.environment]
        self.processes = [p for p in self.processes if p.popen.poll() is None]
        self.processes.append(Process(self, prefix + list(words), f"{log}-{self.name}"))
        return self.processes[-1]

    def start(self, *services: str) -> None:
        """With the command lines of the units."""
        socket_path = f"{self.run_dir}/{LUN}"
        commands = {
            "proxy": [f"{PRODUCT}/detour-proxy", "--config", self.config],
            "keeper": [f"{PRODUCT}/detour-keeper", f"{socket_path}.vhost"],
            "plugin": ["sh", "-c", 'rm -f "$0"; exec "$@"', f"{socket_path}.nbd", *sys.argv[2:],
                       "nbdkit", "-f", "-U", f"{socket_path}.nbd",
                       f"{PRODUCT}/nbdkit-detour-plugin.so", f"lun={LUN}",
                       f"config={self.config}", f"socket={socket_path}.fast",
                       f"vhost={socket_path}.vhost"],
            "device": [f"{PRODUCT}/detour-device", "--config", self.config,
                       "--driver", "ublk" if UBLK else "nbd",
                       "--socket", f"{socket_path}.nbd", LUN],
        }
        usual = ["keeper"] * self.has_keeper + ["proxy", "plugin"] + ["device"] * self.has_kernel
        for name in services or usual:
            if name not in self.services:
                self.services[name] = self.spawn(name, *commands[name])

    async def stop(self, service: str, number: signal.Signals) -> int:
        return await self.services.pop(service).end(number)

    async def helper_of(self, service: str) -> str:
        """The PID, on this host, of the privileged helper of "plugin" or "proxy"."""
        name = f"plugin-{LUN}-main" if service == "plugin" else service
        status = await self.get_status(f"{self.run_dir}/{name}.sock")
        if await self.spawn("helper", "pgrep", "--parent", str(status["pid"])).wait() != 0:
            raise LabError(f"the {service} of {self.name} has no helper")
        with open(f"{DIR}/log/helper-{self.name}") as f:
            return f.read().split()[-1]

    async def kill(self, pid: str, number: signal.Signals) -> None:
        await self.spawn("kill", "kill", f"-{number.value}", pid).wait()

    async def ctl(self, *words: str) -> int:
        return await self.spawn("detourctl", f"{PRODUCT}/detourctl",
                                "--config", self.config, *words).wait()

    async def disks(self, *words: str) -> bool:
        return await self.spawn("disks", f"{TOP}/tests/harm/disks", *words).wait() == 0

    async def hook(self) -> int:
        """What Proxmox VE runs before it starts a VM here."""
        wrapper = f"{DIR}/{self.name}/detourctl"
        with open(wrapper, "w") as f:
            f.write(f'#!/bin/sh\nexec {PRODUCT}/detourctl --config {self.config} "$@"\n')
        os.chmod(wrapper, 0o755)
        return await self.spawn("hook", f"PATH={DIR}/{self.name}:/usr/bin:/bin", "sh",
                                f"{TOP}/deploy/ha/vm-hook", "100", "pre-start").wait()

    async def get_status(self, path: str) -> Any:
        reader, writer = await connect(self.address(7000) if self.has_kernel else path)
        try:
            if self.has_kernel:  # KIND_CONNECT of tests/tools/agent.c
                writer.write(struct.pack("=II", 4, len(path)) + path.encode())
            writer.write(b"GET /status HTTP/1.0\r\n\r\n")
            return json.loads((await reader.read()).partition(b"\r\n\r\n")[2])
        finally:
            writer.close()

    async def status(self) -> Any:
        """The plugin's; None if it does not answer."""
        try:
            return await asyncio.wait_for(
                self.get_status(f"{self.run_dir}/plugin-{LUN}-main.sock"), 3)
        except (OSError, ValueError, asyncio.TimeoutError):
            return None

    async def route(self) -> str:
        """The serving peer's name, or the phase."""
        route = (await self.status() or {"route": {"phase": "silent"}})["route"]
        return str(route["peer"] if route["phase"] == "redirected" else route["phase"])

    def lateness(self) -> float:
        """How long its kernel has waited for a processor since the last call, in seconds.

        Twice that of the kernel's own thread, which takes turns with those of its programs."""
        try:
            if not self.schedstat:
                with open(max(glob.glob(f"{DIR}/kernel-{self.name}/*/pid"),
                              key=os.path.getmtime)) as f:
                    self.schedstat = f"/proc/{int(f.read())}/schedstat"
            with open(self.schedstat) as f:
                before, self.waited_ns = self.waited_ns, int(f.read().split()[1])
        except (OSError, ValueError):  # it is off
            self.schedstat, self.waited_ns = "", 0
            return 0
        return 2 * (self.waited_ns - before) / 1e9 if before else 0

    async def power_off(self) -> None:
        self.services.clear()
        for process in self.processes:  # or they write to the run directory while it goes
            if not self.has_kernel:
                process.popen.send_signal(signal.SIGSTOP)
        await shell("power_off", self.name)
        for process in self.processes:
            process.popen.kill()
            await process.wait()

    async def boot(self) -> None:
        await shell("boot", self.name)

        async def is_up() -> bool:
            return await self.spawn("boot", "true").wait() == 0

        if not await until(is_up, 300, 0.5):
            raise LabError(f"{self.name} does not boot")


async def until(condition: Callable[[], Any], seconds: float, step: float = 0.02) -> bool:
    """Polls a plain or an async condition; False if it has not come true in time."""
    loop = asyncio.get_running_loop()
    end = loop.time() + seconds
    while True:
        result = condition()
        if await result if asyncio.iscoroutine(result) else result:
            return True
        if loop.time() >= end:
            return False
        await asyncio.sleep(step)
