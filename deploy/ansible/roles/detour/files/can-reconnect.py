# SPDX-License-Identifier: BSD-3-Clause
"""Exits with 1 if a restart of a plugin would fail a VM's I/O.

    can-reconnect.py /run/detour/LUN-OR-DISK [LIBVIRT'S STATE DIRECTORY]

Each connection of a QEMU process to the plugin's sockets needs a disk with a
reconnect delay.  libvirt's state has the hot-plugged disks too.  A disk that
was hot-plugged without libvirt counts as having no delay.
"""

import os
import re
import subprocess
import sys
from pathlib import Path
from xml.etree import ElementTree


def clients(sockets: list[str]) -> set[str]:
    """Returns the client ends of the connections, as /proc/PID/fd shows them.

    The kernel keeps the name that a socket was bound to.  The vhost-user socket is
    renamed afterwards, so only its inode, of which ss shows 32 bits, identifies it.
    """
    inodes = {os.stat(path).st_ino & 0xFFFFFFFF for path in sockets if os.path.exists(path)}
    lines = subprocess.run(["ss", "--unix", "--numeric", "--no-header", "--extended"], check=True,
                           stdout=subprocess.PIPE, text=True, errors="replace").stdout
    return {f"socket:[{peer}]"
            for name, peer, inode in re.findall(r" (/\S+) +\d+ +\* +(\d+) .*\bino:(\d+)", lines)
            if name in sockets or (name.startswith("/proc/self/fd/") and int(inode) in inodes)}


def connections(process: Path, ends: set[str]) -> int:
    links = {os.path.basename(os.path.realpath(fd)) for fd in (process / "fd").iterdir()}
    return len(links & ends)


def delays_in_arguments(process: Path, sockets: list[str]) -> int:
    """libvirt's own disks are left out: they may have been unplugged since."""
    arguments = (process / "cmdline").read_text(errors="replace").split("\0")
    return sum(1 for argument in arguments
               if any(socket in argument for socket in sockets)
               and re.search(r'reconnect(-delay|-ms)?[=": ]+0*[1-9]', argument)
               and not re.search('"node-name":"libvirt-|,id=chr-vu-', argument))


def delays_in_libvirt(process: Path, sockets: list[str], state: Path) -> int:
    domains = [ElementTree.parse(file).getroot() for file in state.glob("*.xml")]
    return sum(1 for domain in domains if domain.get("pid") == process.name
               for source in domain.iterfind("domain/devices/disk//source")
               if (source.get("path") in sockets
                   or any(host.get("socket") in sockets for host in source.iterfind("host")))
               and any(int(r.get("delay", 0)) or r.get("enabled") == "yes"
                       for r in source.iterfind("reconnect")))


def main(lun: str, state: str = "/run/libvirt/qemu") -> int:
    sockets = [lun + ".nbd", lun + ".fast", lun + ".vhost"]
    ends, status = clients(sockets), 0
    for process in Path("/proc").glob("[0-9]*"):
        try:
            if not (process / "comm").read_bytes().startswith((b"qemu", b"kvm")):
                continue
            missing = connections(process, ends) - delays_in_arguments(process, sockets)
        except (FileNotFoundError, ProcessLookupError):
            continue
        if missing > 0 and missing > delays_in_libvirt(process, sockets, Path(state)):
            print(f"The VM with PID {process.name} has a disk on {lun} without a reconnect "
                  "delay: migrate it away, or set detour_restart_plugins=false", file=sys.stderr)
            status = 1
    return status


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
