# SPDX-License-Identifier: BSD-3-Clause
"""The test's process on each host.

A request is a line of JSON on standard input: [METHOD, ARGUMENT...].  The reply is a line with
{"result": ...} or {"problem": TEXT}.  An empty line is a heartbeat.  After the agent, the
clean-up prints {"complaint": TEXT} for each failure, and at its end {"left": [TEXT...]}.
"""
from __future__ import annotations

import hashlib
import json
import os
import queue
import socket
import subprocess
import sys
import syslog
import threading
import time
from contextlib import suppress
from pathlib import Path

from . import changes, instance, plugins
from .spare import CHUNK, EDGE, LOADS, MIB, Spare, same_identity
from .system import HOME, NAME, RUN, Json, Problem, attempt, attribute, run, run_json

LEASE_S = 30  # without a heartbeat, until systemd kills the agent
CLEAN_UP_S = 900
HISTORY = RUN / "history"
LOAD_LOG = RUN / "load"
# Like a guest's file system, and light enough for an array in production.
LOAD_OPTIONS = "--time 0 --rate 100 --threads 1 --depth 16 --apart --max-errors 0 --reconnect 120".split()


def digest() -> str:
    """Of this program.  All hosts must have the same one."""
    return hashlib.sha256(b"".join(path.read_bytes() for path in sorted(HOME.glob("site_test/*.py")))).hexdigest()


def installed_status() -> list[Json]:
    """The answers of the installed plugins and proxy."""
    processes = run_json("detourctl", "--json", "status", key="processes")
    return [process["answer"] for process in processes if process.get("answer")]


def exposure(answers: list[Json]) -> str:
    """What status passes, although a loss of this host's paths would stall VMs; or ""."""
    for answer in answers:
        if answer.get("peers") and not any(peer["state"] == "ready" for peer in answer["peers"]):
            return f"no peer is ready for the LUN {answer['lun']}; see detourctl peers"
        for lun in answer.get("luns", []):
            for session in lun["sessions"]:
                return f"it carries the I/O of {session['host']}; see detourctl cluster"
    return ""


class Agent:
    """Its public methods are the requests."""

    spare: Spare
    load: subprocess.Popen[bytes]

    def __init__(self) -> None:
        self.began = time.time()
        self.changes = changes.Changes()
        self.cut_until: float | None = None  # the lease is not renewed after this

    # ---- before the test: these change nothing outside RUN -------------------------

    def hello(self) -> Json:
        self.installed = instance.installed_config()
        self.rundir = Path(self.installed["self"]["rundir"].strip('"'))
        return {
            "digest": digest(),
            "host": self.installed["self"]["host"],
            "cluster": self.installed["cluster"],
            "hosts": list(instance.sections(self.installed, "host")),
            "settings": instance.lun_settings(self.installed),
        }

    def trouble(self) -> str:
        """Why the VMs could suffer from a fault now, or ""."""
        status, output = attempt("detourctl", "status")
        if status != 0:
            return "detourctl status does not pass: " + output.partition("\n")[0]
        return exposure(installed_status())

    def survey(self, wwid: str, hosts: list[str], port: int, settings: dict[str, str]) -> Json:
        """Raises Problem unless this host may take part."""
        self.spare = Spare(wwid)
        self.changes = changes.Changes(host=self.installed["self"]["host"], hosts=hosts, rundir=str(self.rundir))
        self._require_unserved()
        if users := self.spare.users():
            raise Problem(f"{self.spare.device} is in use by {', '.join(users)}")
        if trouble := self.trouble():
            raise Problem(trouble)
        if self.spare.size < EDGE:
            raise Problem(f"{self.spare.device} is smaller than {EDGE // MIB} MiB")
        if attribute(self.spare.disk / "ro") != "0":
            raise Problem(f"{self.spare.device} is read-only")
        states = self.spare.scsi_states()
        if not self.spare.paths() or any(attribute(state) != "running" for state in states):
            raise Problem(f"{self.spare.device} has a path that is down")
        self._require_free(port)
        instance.configure(self.installed, hosts, port, self.spare, settings)
        self._require_no_keys(hosts)
        return {
            "device": str(self.spare.device),
            "size": self.spare.size,
            "block_size": self.spare.block_size,
            "paths": len(self.spare.paths()),
            "can_offline": bool(states),
            "drivers": self.spare.drivers(),
            "system": run("sh", "-c", '. /etc/os-release && echo "$PRETTY_NAME, Linux $(uname -r)"'),
            "version": run("detourctl", "--version").split()[1],
            "proofs": instance.proofs(self.installed),
            "aborts": instance.aborts(),
            "peers": {status["lun"]: len(status["peers"]) for status in plugins.statuses(self.rundir).values()},
        }

    def require_drill(self, lun: str) -> None:
        """A LUN has one drill at a time, so the hosts must take turns."""
        drill = run_json("detourctl", "--json", "drill", "--dry-run", lun)
        if drill["result"] != "possible":
            raise Problem(f"detourctl drill refuses the LUN {lun}: {drill['reason']}")

    def _require_unserved(self) -> None:
        identities = [
            (lun["lun"], (lun.get("lun_status") or {}).get("id") or "")
            for answer in installed_status()
            for lun in answer.get("luns", [answer])
        ]
        for name, keys in instance.sections(self.installed, "lun").items():
            is_device = Path(keys["device"].strip('"')).resolve() == self.spare.device.resolve()
            identities.append((name, self.spare.wwid if is_device else keys.get("wwid", "")))
        for name, identity in identities:
            if identity == self.spare.wwid or same_identity(identity, self.spare.wwid):
                raise Problem(f"{self.spare.device} is the LUN {name} of detour.conf; the test needs a spare LUN")

    def _require_free(self, port: int) -> None:
        if run("ss", "-Hltn", f"sport = :{port}"):
            raise Problem(f"TCP port {port} is in use; choose another with --port")

    def _require_no_keys(self, hosts: list[str]) -> None:
        found = instance.keys()
        keys = [key for key in found if key != "reserved"]
        foreign = [key for key in keys if not instance.is_own_key(key, self.installed, hosts)]
        if foreign or (found and not keys):
            what = f"the reservation key {foreign[0]}" if foreign else "a reservation"
            raise Problem(f"{self.spare.device} has {what}, so another machine may be using it")

    def require_empty(self) -> None:
        offset = self.spare.first_data()
        if offset is not None:
            kind = attempt("blkid", "--probe", "--output=value", "--match-tag=TYPE", "--match-tag=PTTYPE", self.spare.device)
            named = f" ({kind[1].split()[0]})" if kind[0] == 0 and kind[1] else ""
            raise Problem(
                f"{self.spare.device} holds data{named} at byte {offset}; the test needs a LUN that reads as zeroes. "
                f"If nobody needs that data, erase it with blkdiscard --force --zeroout {self.spare.device}"
            )

    # ---- the test -------------------------------------------------------------------

    def start(self) -> None:
        self.began = time.time()
        self.changes.wwid = self.spare.wwid
        self.changes.queued = self.spare.queues()
        self.changes.save()
        if self.changes.queued:  # as detourctl init does; LVM would also hang on the LUN
            self.spare.set_queueing(False)
        instance.start()

    def try_restore(self, command: str) -> None:
        self.changes.run_command("--restore", command)

    def status(self) -> Json:
        """Of the test's processes, and in "vms" the samples of the installed plugins."""
        samples = {name: plugins.sample(status, self.began) for name, status in plugins.statuses(self.rundir).items()}
        return {"plugin": instance.status("plugin"), "proxy": instance.status("proxy"), "vms": samples}

    def count_paths(self) -> None:
        """Before a fault.  It is over when these paths are back."""
        self.changes.count_paths()

    def take_offline(self, count: int | None, limit_s: float) -> None:
        """That many paths of the spare LUN, or all."""
        if self.spare.queues():
            raise Problem(f"{self.spare.device} queues I/O again, so LVM would hang on it")
        self.cut_until = time.monotonic() + limit_s
        self.changes.take_offline(Spare(self.spare.wwid).scsi_states()[:count])

    def cut(self, option: str, command: str, restore: str, limit_s: float) -> None:
        self.cut_until = time.monotonic() + limit_s
        self.changes.cut(option, command, restore)

    def restore(self) -> None:
        self.changes.restore_paths()
        self.cut_until = None
        self.changes.await_paths()
        self.changes.end_fault()

    def crash(self, process: str) -> None:
        instance.crash(process)

    def start_proxy(self) -> None:
        instance.start_proxy()

    def start_load(self) -> None:
        number = self.changes.hosts.index(self.changes.host)
        HISTORY.unlink(missing_ok=True)
        with LOAD_LOG.open("wb") as log:
            self.load = subprocess.Popen(
                [str(HOME / "blockcheck"), *LOAD_OPTIONS, f"--range={LOADS[number]}+{CHUNK}", f"--seed={number + 1}"]
                + [f"--history={HISTORY}", instance.URI],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )
        end = time.monotonic() + 120
        while "blockcheck: ready" not in attribute(LOAD_LOG):
            if self.load.poll() is not None or time.monotonic() > end:
                raise Problem(f"the load does not start: {attribute(LOAD_LOG).rpartition(chr(10))[2]}")
            time.sleep(0.2)

    def stop_load(self) -> Json:
        self.load.terminate()
        try:
            status = self.load.wait(200)
        except subprocess.TimeoutExpired:
            return {"status": 1, "output": "blockcheck: FAILED: its requests do not complete"}
        return {"status": status, "output": attribute(LOAD_LOG), "history": attribute(HISTORY)}

    def verify(self, history: str) -> Json:
        """Reads what another host's load has written."""
        file = RUN / "other-history"
        file.write_text(history + "\n")
        status, output = attempt(HOME / "blockcheck", "--verify-only", "--judge", file, instance.URI, timeout_s=200)
        return {"status": status, "output": output}

    def log(self) -> str:
        return instance.log(self.began)


def listen(agent: Agent, requests: queue.Queue[str], notify: str) -> None:
    """Runs beside the requests, so that none of them delays the clean-up."""
    try:
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
            systemd.connect(notify.replace("@", "\0", 1) if notify.startswith("@") else notify)
            for line in sys.stdin:
                cut_until = agent.cut_until
                if cut_until is not None and time.monotonic() > cut_until:
                    break  # the command hangs, for example on a stopped terminal
                systemd.send(b"WATCHDOG=1")
                if line.strip():
                    requests.put(line)
    finally:
        os._exit(0)


def serve() -> int:
    agent = Agent()
    requests: queue.Queue[str] = queue.Queue()
    threading.Thread(target=listen, args=(agent, requests, os.environ.pop("NOTIFY_SOCKET")), daemon=True).start()
    while True:
        method, *arguments = json.loads(requests.get())
        try:
            reply = {"result": getattr(agent, method)(*arguments)}
        except (Problem, OSError) as error:
            reply = {"problem": str(error)}
        print(json.dumps(reply), flush=True)


def clean_up() -> int:
    os.environ.pop("NOTIFY_SOCKET", None)
    syslog.openlog(NAME)
    left = []

    def send(**message: object) -> None:
        with suppress(OSError):  # the command may be gone
            os.write(1, f"\n{json.dumps(message)}\n".encode())

    def complain(text: str) -> None:
        syslog.syslog(syslog.LOG_ERR, text)
        left.append(text)
        send(complaint=text)

    changes.undo(complain)
    send(left=left)
    return 0


def launch() -> int:
    """The unit's name also keeps a second test off this host."""
    if RUN.exists():
        sys.exit("another site test is running there, or is still cleaning up")
    program = HOME / NAME
    properties = [
        f"ExecStopPost={program} --agent clean-up",
        f"RuntimeDirectory={NAME}",
        f"WatchdogSec={LEASE_S}",
        "WatchdogSignal=SIGKILL",
        "KillSignal=SIGKILL",
        f"TimeoutStopSec={CLEAN_UP_S}",
        "User=root",  # gives the user's commands a home directory
        "After=network-online.target multipathd.service iscsid.service open-iscsi.service iscsi.service",
    ]
    options = ["--quiet", "--pipe", "--wait", "--collect", f"--unit={NAME}", "--description=detour site test"]
    options += [f"--property={setting}" for setting in properties]
    os.execvp("systemd-run", ["systemd-run", *options, str(program), "--agent", "serve"])


def main(arguments: list[str]) -> int:
    return {"": launch, "serve": serve, "clean-up": clean_up}[" ".join(arguments)]()
