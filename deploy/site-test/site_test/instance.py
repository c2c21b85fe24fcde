# SPDX-License-Identifier: BSD-3-Clause
"""A second detour that serves only the spare LUN.

It has the installed one's hosts, certificates and timers, but its own port, directories and
cluster number.  So no fault of the test reaches a process that serves VMs, and the test's
keys cannot be taken for the cluster's.
"""
from __future__ import annotations

import os
import re
import shutil
import signal
from pathlib import Path

from . import plugins
from .spare import Spare
from .system import NAME, RUN, Json, Problem, attempt, run, run_json

LUN = NAME
CONFIG = RUN / "detour.conf"
SOCKETS = RUN / "run"
STATE = RUN / "state"
URI = f"nbd+unix:///?socket={SOCKETS}/lun.fast"

# What the test takes over from one of the host's own LUNs.  A late failback would outlast steps.RECOVERY_S.
INHERITED = (
    "fence path_fence quiesce_time reconnect connections standby_peers requests_per_connection probe_interval probe_timeout "
    "io_timeout link_timeout open_timeout standby_interval redirect_when_slow slow_factor slow_least slow_window"
).split()

Config = dict[str, dict[str, str]]  # by section, such as "host h1", and key


def parse_config(text: str) -> Config:
    """The output of detourctl config, which ends each line with the source of its value."""
    config: Config = {}
    section: dict[str, str] = {}
    for line in text.splitlines():
        if header := re.match(r"\[(.*?)\]", line):
            section = config.setdefault(header[1], {})
        elif setting := re.fullmatch(r"(\w+) = (.*?)\s+# [^#]*", line):
            section[setting[1]] = setting[2]
    return config


def installed_config() -> Config:
    return parse_config(run("detourctl", "config"))


def sections(config: Config, kind: str) -> Config:
    """By name."""
    return {name.split()[1]: keys for name, keys in config.items() if name.startswith(f"{kind} ")}


def cluster_number(installed: Config) -> int:
    return (int(installed["cluster"]["number"]) + 2048) % 4096


def lun_settings(installed: Config) -> dict[str, str]:
    """Those of the first LUN.  A host without one has the defaults."""
    first: dict[str, str] = next(iter(sections(installed, "lun").values()), {})
    return {key: first[key] for key in INHERITED if key in first}


def config_text(installed: Config, hosts: list[str], port: int, lun: dict[str, str]) -> str:
    config = {"cluster": {"name": NAME, "number": str(cluster_number(installed))}}
    for name, keys in sections(installed, "host").items():
        if name in hosts:
            config[f"host {name}"] = keys | {"port": str(port)}
    config["self"] = installed["self"] | {"rundir": str(SOCKETS), "statedir": str(STATE)}
    config["health"] = installed["health"]
    config[f"lun {LUN}"] = lun | {"switch_limit": "0"}  # each fault counts as the first
    return "\n".join(
        f"[{name}]\n" + "".join(f"{key} = {value}\n" for key, value in keys.items()) for name, keys in config.items()
    )


def proofs(installed: Config) -> str:
    """The results of detourctl prove.  Their directory belongs to an unprivileged user."""
    try:
        fd = os.open(Path(installed["self"]["statedir"].strip('"'), "arrays"), os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK)
    except FileNotFoundError:
        return ""
    with open(fd, errors="replace") as file:
        return file.read(1 << 20)


def service_user() -> str:
    """The user that the installed services change to, or ""."""
    found = re.findall(r"\bDETOUR_USER=(\S*)", run("systemctl", "show", "--property=Environment", "detour-proxy"))
    return found[-1] if found else ""


def configure(installed: Config, hosts: list[str], port: int, spare: Spare, settings: dict[str, str]) -> None:
    """Writes only below RUN."""
    CONFIG.write_text(config_text(installed, hosts, port, settings | {"device": str(spare.device), "wwid": spare.wwid}))
    SOCKETS.mkdir(0o755, exist_ok=True)
    STATE.mkdir(0o700, exist_ok=True)
    (STATE / "arrays").write_text(proofs(installed))


def ctl(*arguments: str) -> tuple[int, str]:
    return attempt("detourctl", "--config", CONFIG, *arguments)


def aborts() -> str:
    """What the spare LUN's array does with aborted commands: answered, dropped or unknown."""
    return str(run_json("detourctl", "--config", CONFIG, "--json", "check", "--dry-run", key="luns")[0]["aborts"])


def keys() -> list[str]:
    """Those on the LUN, and "reserved" if it is."""
    status, output = ctl("release", "--dry-run", LUN)
    if status not in (0, 1):
        raise Problem(f"cannot read the LUN's keys: {output}")
    found = re.findall(r": key ([0-9a-f]{16})$", output, re.M)
    return found + (["reserved"] if f"{LUN}: reserved" in output else [])


def is_own_key(key: str, installed: Config, hosts: list[str]) -> bool:
    """Could a test on these hosts have left it?  lun/keys/key.h has the layout."""
    numbers = [int(installed[f"host {host}"]["number"]) for host in hosts]
    return any(key.startswith(f"de70{cluster_number(installed):03x}{number:03x}") for number in numbers)


# ---- processes ----------------------------------------------------------------


def unit(process: str) -> str:
    return f"{NAME}-{process}.service"


def start_unit(process: str, properties: list[str], *argv: object) -> None:
    properties = properties + [
        f"Environment=DETOUR_USER={service_user()}",
        "TimeoutStopSec=30s",
        "LimitMEMLOCK=infinity",
        "LimitNOFILE=65536",
        "NoNewPrivileges=yes",
        "ProtectSystem=full",
        "ProtectHome=yes",
    ]
    run("systemd-run", "--quiet", "--collect", f"--unit={unit(process)}", *(f"--property={p}" for p in properties), *argv)


def start_proxy() -> None:
    start_unit("proxy", [], "detour-proxy", "--config", CONFIG)


def start() -> None:
    if user := service_user():
        for path in STATE / "arrays", STATE, SOCKETS:
            shutil.chown(path, user)
    start_proxy()
    start_unit(
        "plugin",
        # as in detour-plugin@.service
        ["Restart=always", "RestartSec=500ms", f"ExecStartPre=/bin/rm -f {SOCKETS}/lun.nbd"],
        *("nbdkit", "--foreground", "--unix", SOCKETS / "lun.nbd", "detour"),
        *(f"lun={LUN}", f"config={CONFIG}", f"socket={SOCKETS}/lun.fast"),
    )


def crash(process: str) -> None:
    """systemd restarts the plugin, but not the proxy."""
    pid = int(run("systemctl", "show", "--value", "--property=MainPID", unit(process)))
    if pid <= 0:
        raise Problem(f"the test's {process} is not running")
    os.kill(pid, signal.SIGKILL)


def stop() -> None:
    units = [unit("plugin"), unit("proxy")]
    attempt("systemctl", "stop", *units)  # fails for a unit that has ended
    if attempt("systemctl", "is-active", *units)[0] == 0:
        raise Problem(f"{' or '.join(units)} is still running; stop it")
    for path in SOCKETS.glob("*.sock"):  # of killed processes, which release would take for users
        path.unlink()


def status(process: str) -> Json | None:
    """None: it does not answer."""
    return plugins.ask(SOCKETS / ("proxy.sock" if process == "proxy" else f"plugin-{LUN}-main.sock"))


def log(since: float) -> str:
    units = [f"--unit={unit(process)}" for process in ("plugin", "proxy")]
    return attempt("journalctl", "--quiet", "--output=short-iso-precise", "--lines=200", f"--since=@{int(since)}", *units)[1]
