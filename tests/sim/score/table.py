# SPDX-License-Identifier: BSD-3-Clause
"""Turns reports into the table, and into lists of the worst stories and runs."""
import shlex
from typing import Callable

from plan import ALL_HOSTS, LOADS, ROWS, SETS, SIZES, Run
from play import Report

Results = dict[Run, Report]

NOTICEABLE_S = 5
GUEST_TIMEOUT_S = 30

LEGEND = """\
Each host's longest wait is compared with its own control, plain multipath.  Numbers of runs in which:
  failed       a hard rule is broken: wrong data, a false error or status, a crash, no recovery
  5 s          some host waits over 5 s longer, or shorter, than its control
  over 30 s    some host waits that long on this side only, and over 1 s longer
  bystander    a host that no fault names waits that long, or is fenced
  stale        an old write could land, in a listed gap or not
  spared       a LUN that the faults of single LUNs leave out waits that long
  moved        there is a failover or a closed connection
A host is frozen while a request is over 2 s old.  That time is summed for the worst host that a fault names, and the worst other.
The mean is that of each run's longest wait, in seconds.  Failovers, fences, closed connections and resets are sums.
Linux's error handler resets the LUN on detour's side (Linux) and on the control's (plain)."""


def pairs(report: Report) -> list[tuple[float, float]]:
    """Each host's longest wait with detour, and with plain multipath."""
    return [(float(ours), float(plain))
            for ours, plain in zip(report["waits"].split(","), report["controls"].split(","))]


def worst_pair(report: Report) -> tuple[float, float]:
    return max(pairs(report), key=lambda pair: pair[0] - pair[1])


def excess(report: Report) -> float:
    ours, plain = worst_pair(report)
    return ours - plain


def times_out_alone(wait: float, other: float) -> bool:
    return wait > GUEST_TIMEOUT_S >= other and wait > other + 1


COLUMNS: list[tuple[str, str, Callable[[Report], float]]] = [
    ("", "runs", lambda r: 1),
    ("", "failed", lambda r: r["result"] != "ok"),
    ("5 s", "worse", lambda r: excess(r) > NOTICEABLE_S),
    ("5 s", "better", lambda r: any(plain > ours + NOTICEABLE_S for ours, plain in pairs(r))),
    ("over 30 s", "detour", lambda r: any(times_out_alone(ours, plain) for ours, plain in pairs(r))),
    ("over 30 s", "plain", lambda r: any(times_out_alone(plain, ours) for ours, plain in pairs(r))),
    ("bystander", ">5s", lambda r: float(r["others"]) > NOTICEABLE_S),
    ("bystander", ">30s", lambda r: float(r["others"]) > GUEST_TIMEOUT_S),
    ("bystander", "fenced", lambda r: int(r.get("others_fenced", 0)) > 0),
    ("mean", "detour", lambda r: max(ours for ours, _ in pairs(r))),
    ("mean", "plain", lambda r: max(plain for _, plain in pairs(r))),
    ("", "failovers", lambda r: int(r["failovers"])),
    ("", "fences", lambda r: int(r["fences"])),
    ("", "closed", lambda r: int(r["reconnects"])),
    ("resets by", "detour", lambda r: int(r["resets"]) - int(r["linux_resets"])),
    ("resets by", "Linux", lambda r: int(r["linux_resets"])),
    ("resets by", "plain", lambda r: int(r["control_resets"])),
    ("stale", "detour", lambda r: int(r["stale"])),
    ("stale", "plain", lambda r: int(r["control_stale"])),
    ("spared", ">5s", lambda r: float(r.get("spared_wait", 0)) > NOTICEABLE_S),
    ("", "moved", lambda r: int(r["failovers"]) + int(r["reconnects"]) > 0),
    ("frozen", "detour", lambda r: round(float(r.get("frozen", 0)))),
    ("frozen", "plain", lambda r: round(float(r.get("control_frozen", 0)))),
    ("frozen", "others", lambda r: round(float(r.get("others_frozen", 0)))),
]


def heading() -> str:
    groups, names = "", " " * 20
    for i, (group, name, _) in enumerate(COLUMNS):
        if group != COLUMNS[i - 1][0]:
            groups = groups.ljust(len(names) + 2) + group
        names += f"  {name:>4}"
    return f"{groups}\n{names}"


def line(label: str, reports: list[Report]) -> str:
    text = label.ljust(20)
    for group, name, measure in COLUMNS:
        total = sum(map(measure, reports))
        cell = f"{total / len(reports):.1f}" if group == "mean" else str(total)
        text += cell.rjust(2 + max(len(name), 4))
    return text


def print_table(results: Results, base: Results) -> None:
    def print_row(label: str, runs: list[Run]) -> None:
        if runs:
            print(line("  " + label, [results[run] for run in runs]))
        if runs and base:
            print(line("      base", [base[run] for run in runs]))

    print(f"{LEGEND}\n\n{heading()}")
    for name, meaning in SETS.items():
        runs = [run for run in results if run.set == name]
        if runs:
            print(f"{name}: {meaning}")
        for row in ROWS:
            print_row(row, [run for run in runs if run.row == row])
        print_row("load alone", [run for run in runs if run.story in LOADS])
        if name == "links":
            shared = [run for run in runs if run.story.endswith(tuple(ALL_HOSTS))]
            print_row("one host", [run for run in runs if run not in shared])
            print_row("all hosts", shared)
        print_row("all", runs)
    print("all sets")
    for hosts in SIZES:
        print_row(f"{hosts} hosts", [run for run in results if run.hosts == hosts])
    print_row("total", list(results))


def print_stories(results: Results) -> None:
    worst: dict[str, dict[str, str]] = {}
    for run, report in sorted(results.items(), key=lambda item: -excess(item[1])):
        if run.set != "drawn" and excess(report) > NOTICEABLE_S:
            ours, plain = worst_pair(report)
            worst.setdefault(run.story, {}).setdefault(run.row, f"{run.row} {ours:.0f}/{plain:.0f}")
    if worst:
        print("\nWritten stories that were 5 s worse, with the worst host's wait and its control:")
    for story, rows in worst.items():
        print(f"  {story:37} " + ", ".join(rows[row] for row in ROWS if row in rows))


def print_runs(results: Results, base: Results, simulator: str, most: int) -> None:
    def print_list(title: str, runs: list[Run]) -> None:
        if runs:
            print(f"\n{title} ({min(most, len(runs))} of {len(runs)}):")
        for run in runs[:most]:
            ours, plain = worst_pair(results[run])
            print(f"  {shlex.join([simulator, *run.arguments(results[run].get('faults', ''))])}"
                  f"  # {results[run]['result']}, {ours:.0f}/{plain:.0f} s")

    def ranked(loss: Callable[[Run], float]) -> list[Run]:
        return sorted((run for run in results if loss(run) > NOTICEABLE_S), key=loss, reverse=True)

    print_list("Failed runs", sorted((run for run in results if results[run]["result"] != "ok"),
                                     key=lambda run: results[run]["result"]))
    print_list("Worst runs", ranked(lambda run: excess(results[run])))
    if base:
        print_list("Runs that are 5 s worse than the base", ranked(lambda run: max(
            new - old for (new, _), (old, _) in zip(pairs(results[run]), pairs(base[run])))))
