# SPDX-License-Identifier: BSD-3-Clause
"""Plays runs, and keeps their reports so that no program plays one twice."""
import hashlib
import json
import os
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from plan import Run

FORMAT = 2
Report = dict[str, str]  # the simulator's fields


class Failure(Exception):
    """There is no score."""


def key_of(run: Run) -> str:
    return " ".join(run.arguments())


def load(file: Path) -> dict[str, Report]:
    try:
        saved = json.loads(file.read_text())
        if saved["format"] == FORMAT:
            return dict(saved["reports"])
    except (ValueError, KeyError, TypeError):
        pass
    raise Failure(f"{file} is not a file of results")


def save(file: Path, reports: dict[str, Report]) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    draft = file.with_suffix(f".{os.getpid()}")
    draft.write_text(json.dumps({"format": FORMAT, "reports": reports}))
    draft.replace(file)


def results_file(simulator: Path, directory: Path) -> Path:
    return directory / f"{hashlib.sha256(simulator.read_bytes()).hexdigest()[:12]}.json"


def play_one(simulator: Path, run: Run, faults: str) -> Report:
    done = subprocess.run([simulator.absolute(), *run.arguments(faults), "shrink=0", "failures=2"],
                          capture_output=True, text=True, errors="replace", check=False)
    if done.returncode not in (0, 1) or not done.stdout.startswith("seed="):
        raise Failure(f"{simulator} cannot play {key_of(run)}: {done.stderr.strip()}")
    return {"faults": faults} | dict(field.split("=", 1) for field in done.stdout.splitlines()[0].split())


def play(simulator: Path, runs: dict[Run, str], file: Path, jobs: int) -> dict[Run, Report]:
    """runs: each with the faults to play, or "" for those that it draws or names."""
    reports = load(file) if file.exists() else {}
    missing = [run for run, faults in runs.items()
               if key_of(run) not in reports or faults not in ("", reports[key_of(run)].get("faults"))]
    pool = ThreadPoolExecutor(jobs)
    try:
        for run, report in zip(missing, pool.map(lambda run: play_one(simulator, run, runs[run]), missing)):
            reports[key_of(run)] = report
    finally:
        pool.shutdown(cancel_futures=True)
        save(file, reports)
    return {run: reports[key_of(run)] for run in runs}
