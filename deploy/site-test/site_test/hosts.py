# SPDX-License-Identifier: BSD-3-Clause
"""The connections to the hosts' agents."""
from __future__ import annotations

import json
import os
import queue
import signal
import subprocess
import threading
import time
from collections import deque
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import IO, Any

from .agent import CLEAN_UP_S
from .system import HOME, NAME, Json, Problem, attribute, say

HEARTBEAT_S = 2
LOGIN_S = 60
REPLY_S = 300  # longer than any request waits
SSH_OPTIONS = ["BatchMode=yes", "ConnectTimeout=15", "ServerAliveInterval=5", "ServerAliveCountMax=4"]
PROXMOX = Path("/etc/pve")


def destination(name: str, proxmox: Path = PROXMOX) -> list[str]:
    """The arguments for ssh.

    On Proxmox VE a node's name need not resolve, and its host key is in a file of its own.
    Source: pve-cluster, SSHInfo.pm.
    """
    try:
        address = json.loads(attribute(proxmox / ".members"))["nodelist"][name]["ip"]
    except (ValueError, KeyError):
        return [f"root@{name}"]
    keys = proxmox / "nodes" / name / "ssh_known_hosts"
    options = [f"-oUserKnownHostsFile={keys}", "-oGlobalKnownHostsFile=none"] if keys.is_file() else []
    return [f"-oHostKeyAlias={name}", *options, f"root@{address}"]


class Host:
    def __init__(self, name: str, ssh: list[str] | None = None) -> None:
        """Without ssh, it is this host."""
        self.name = name
        argv = [str(HOME / NAME)]
        if ssh:
            argv = [*ssh, *(f"-o{option}" for option in SSH_OPTIONS), "-T", *destination(name), NAME]
        try:
            # In its own session, so that Ctrl-C leaves the connection for the clean-up's answer.
            self.process = subprocess.Popen(
                [*argv, "--agent"],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                text=True,
                errors="replace",
                start_new_session=True,
            )
        except OSError as error:
            raise Problem(f"{argv[0]}: {error.strerror}") from error
        self.requests: queue.Queue[str | None] = queue.Queue()
        self.replies: queue.Queue[Json | None] = queue.Queue()
        self.noise: deque[str] = deque(maxlen=3)  # of ssh, the login shell or systemd-run
        self.has_answered = False
        self.left: list[str] | None = None  # what the clean-up could not undo, once it has ended
        self.reader = threading.Thread(target=self._read, args=(self.process.stdout,), daemon=True)
        self.reader.start()
        threading.Thread(target=self._write, args=(self.process.stdin,), daemon=True).start()

    def _write(self, pipe: IO[str]) -> None:
        with suppress(OSError), pipe:
            while True:
                try:
                    line = self.requests.get(timeout=HEARTBEAT_S)
                except queue.Empty:
                    line = ""
                if line is None:
                    return
                pipe.write(line + "\n")
                pipe.flush()

    def _read(self, pipe: IO[str]) -> None:
        for line in pipe:
            try:
                reply = json.loads(line) if line.startswith("{") else {}
            except ValueError:
                reply = {}
            if "left" in reply:
                self.left = reply["left"]
            elif "complaint" in reply:
                say(f"{self.name}: {reply['complaint']}")
            elif "result" in reply or "problem" in reply:
                self.has_answered = True
                self.replies.put(reply)
            elif line.strip():
                self.noise.append(line.strip())
        self.replies.put(None)

    def send(self, *request: object) -> None:
        self.requests.put(json.dumps(request))

    def receive(self) -> Any:
        limit_s, late = (REPLY_S, "no answer") if self.has_answered else (LOGIN_S, "the login did not complete")
        try:
            reply = self.replies.get(timeout=limit_s)
        except queue.Empty:
            raise Problem("; ".join([f"{self.name}: {late} within {limit_s} s", *self.noise])) from None
        if reply is None:
            self.replies.put(None)
            raise Problem(f"{self.name}: {'; '.join(self.noise) or 'the connection to its agent has ended'}")
        if "problem" in reply:
            raise Problem(f"{self.name}: {reply['problem']}")
        return reply["result"]

    def close(self) -> None:
        """The agent exits, and the host cleans up."""
        self.requests.put(None)
        if not self.has_answered and self.process.poll() is None:  # its login may hang, and it has changed nothing
            os.killpg(self.process.pid, signal.SIGKILL)

    def call(self, *request: object) -> Any:
        return call_all([self], *request)[0]


def call_all(hosts: Sequence[Host], *request: object) -> list[Any]:
    """Side by side.  After a Problem, replies are outstanding: only finish() may follow."""
    for host in hosts:
        host.send(*request)
    return [host.receive() for host in hosts]


def finish(hosts: Sequence[Host]) -> None:
    """Ends the agents, and waits for each host's clean-up.  Host.left then has its result."""
    for host in hosts:
        host.close()
    end = time.monotonic() + CLEAN_UP_S
    for host in hosts:
        if host.has_answered:
            host.reader.join(max(0, end - time.monotonic()))
