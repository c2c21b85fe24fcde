# SPDX-License-Identifier: BSD-3-Clause
"""The texts: the plan, the table of pauses, and the file that a user can send in."""
import time

from .spare import LOADS, MIB
from .steps import Faults, Step
from .system import Json
from .watch import Plugin, Watch


def kind_of_faults(faults: Faults) -> str:
    if faults.by_hand:
        return "real, with cables pulled by hand"
    if faults.cut:
        return "real, with the user's commands"
    return "simulated: the spare LUN's disks were set offline, which gives errors at once"


def plan(wwid: str, surveys: dict[str, Json], steps: list[Step], faults: Faults, port: int, drops: bool) -> str:
    first = next(iter(surveys.values()))
    lines = [f"Spare LUN {wwid}, {first['size'] // MIB} MiB: no data or user found"]
    lines += [f"  {host}: {survey['device']}, {survey['paths']} paths" for host, survey in surveys.items()]
    lines += [
        "",
        f"Each host runs a second plugin and proxy for this LUN, on TCP port {port}. The test reserves the",
        f"LUN, and writes within its first {LOADS.stop // MIB} MiB. Steps, with outages of {faults.outage_s} s:",
    ]
    lines += [f"  - {step.title}" + (f" (left out: {step.left_out})" if step.left_out else "") for step in steps]
    lines.append("")
    if faults.are_real:
        lines.append("THESE FAULTS ARE REAL, AND HIT EVERY LUN of the hosts that lose their paths. Leave only test VMs there.")
    else:
        lines.append("Paths are lost by setting the spare LUN's disks offline. Other LUNs keep theirs.")
    if faults.by_hand:
        lines.append("If the test is interrupted, you must connect the cables again.")
    if any(step.name == "event" for step in steps):
        lines.append("THE COMMANDS OF --event CAN HIT EVERY LUN, and the test cannot undo them.")
    if first["can_offline"]:  # NVMe has no LUN RESET
        lines.append("On some arrays, such as LIO and tgt, each fence resets the spare LUN.")
    if not faults.are_real:
        lines.append("The test stops if another LUN changes its route or stalls.")
    if drops:
        lines.append("This array drops aborted commands, so A FENCE CAN PAUSE THE OTHER LUNS TOO.")
    return "\n".join(lines)


def table(steps: list[Step], victim: str) -> str:
    heading = "longest pause on the spare LUN"
    width = max(len(title) for title in [heading, *(step.title for step in steps)])
    lines = [f"{heading:{width}}  {victim:>8}  other hosts"]
    for step in steps:
        if step.pauses_ms:
            cells = f"{step.pauses_ms[0] / 1000:6.1f} s  {max(step.pauses_ms[1:]) / 1000:9.1f} s"
        else:
            cells = f"{step.outcome:>8}" + (f": {step.left_out}" if step.left_out else "")
        lines.append(f"{step.title:{width}}  {cells}")
    return "\n".join(lines)


def lun_cells(plugins: list[Plugin]) -> list[str]:
    pause_ms, is_limit = max(plugin.pause() for plugin in plugins)
    pause = f"{'under ' if is_limit else ''}{max(pause_ms / 1000, 0.1):.1f} s" if pause_ms else "no I/O"
    peers = sorted({peer for plugin in plugins for peer in plugin.peers})
    route = "local"
    if peers:
        route = f"through {', '.join(peers)}"
    elif any(plugin.has_moved for plugin in plugins):
        route = "interrupted"
    if any(plugin.unserved() for plugin in plugins):
        route = "NONE at the end"
    return [pause, route, str(sum(plugin.errors for plugin in plugins))]


def luns_table(watch: Watch, unwatched: list[str]) -> str:
    """The LUNs of the VMs, over all steps.  unwatched: the cluster's other hosts."""
    rows = [["host", "LUN", "longest pause", "route", "errors"]]
    rows += [[host, lun, *lun_cells(plugins)] for (host, lun), plugins in sorted(watch.by_lun().items())]
    widths = [max(map(len, column)) for column in zip(*rows)]
    lines = ["  ".join(map(str.ljust, row, widths)).rstrip() for row in rows]
    if unwatched:
        lines.append(f"The verdict does not cover the VMs on {', '.join(unwatched)}, which a fence can pause too.")
    return "\n".join(lines)


def result_file(surveys: dict[str, Json], array: Json, settings: dict[str, str], summary: str, evidence: list[str]) -> str:
    """It has none of the user's commands, which may hold passwords."""
    first = next(iter(surveys.values()))
    name = " ".join(str(array.get(key) or "?") for key in ("vendor", "product", "revision"))
    proofs = [line for line in first["proofs"].splitlines() if not line.startswith("#")]
    lines = [
        f"detour site test, {time.strftime('%Y-%m-%d %H:%M %Z')}",
        "",
        f"array: {name}; {first['block_size']}-byte blocks",
        *(f"detourctl prove: {' '.join(line.split())}" for line in proofs or ["no result"]),
        "settings: " + (", ".join(f"{key} = {value}" for key, value in settings.items()) or "defaults"),
    ]
    for host, survey in surveys.items():
        paths = f"{survey['paths']} paths by {', '.join(survey['drivers'])}"
        lines.append(f"{host}: detour {survey['version']}; {survey['system']}; {paths}")
    return "\n\n".join(["\n".join(lines), summary, *evidence]) + "\n"
