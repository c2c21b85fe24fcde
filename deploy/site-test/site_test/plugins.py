# SPDX-License-Identifier: BSD-3-Clause
"""Reads the counters of the plugins on this host."""
import http.client
import json
import socket
from contextlib import suppress
from pathlib import Path

from .system import Json


def ask(path: Path) -> Json | None:
    """The status behind that control socket.  None: it does not answer."""
    connection = http.client.HTTPConnection("localhost")
    with socket.socket(socket.AF_UNIX) as connection.sock, suppress(OSError, ValueError, http.client.HTTPException):
        connection.sock.settimeout(5)
        connection.sock.connect(str(path))
        connection.request("GET", "/status")
        response = connection.getresponse()
        if response.status == 200:
            return dict(json.load(response))
    return None


def ask_all(*directories: Path) -> dict[str, Json | None]:
    """By the name of the socket.  A plugin that has stopped has none."""
    return {path.stem: ask(path) for directory in directories for path in sorted(directory.glob("plugin-*.sock"))}


def statuses(*directories: Path) -> dict[str, Json]:
    """Of the plugins that answer."""
    return {name: status for name, status in ask_all(*directories).items() if status}


def good_paths(status: Json) -> int:
    lun = status["lun_status"]
    return 0 if lun["verdict"]["state"] == "lost" else sum(path["state"] == "good" for path in lun["paths"])


def slower_requests(status: Json) -> list[list[int]]:
    """For each limit of the latency histogram, in µs: how many requests have taken longer."""
    slower = {0: sum(histogram["count"] for histogram in status["latency"])}
    for histogram in status["latency"]:
        for limit_us, count in histogram["buckets"]:
            slower[limit_us] = slower.get(limit_us, 0) + histogram["count"] - count
    return [[limit_us, count] for limit_us, count in sorted(slower.items())]


def sample(status: Json, since: float) -> Json:
    """What watch.py needs.  Incidents count from that time of day."""
    route, errors = status["route"], status["errors"]
    incidents = [incident["longest_wait_ms"] for incident in status["incidents"] if incident["time"] >= since]
    return {
        "lun": status["lun"],
        "pid": status["pid"],
        **{key: route[key] for key in ("phase", "reason", "peer", "changes")},
        "has_paths": status["lun_status"]["verdict"]["state"] != "lost" and not status["lun_status"]["probe"]["stuck"],
        "waiting_ms": status["queue"]["stall_ms"],
        "longest_ever_ms": status["queue"]["longest_stall_ms"],
        "incident_ms": max(incidents, default=0),
        "slower": slower_requests(status),
        "errors": errors["count"],
        "error": f"{errors.get('operation')}: {errors.get('error')}",
    }
