# SPDX-License-Identifier: BSD-3-Clause
"""What the test has changed on this host, and undoing it.

Each change is recorded before it is made.  Each part of undo() may find its work done, and
none depends on another host.
"""
import json
import os
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import asdict, dataclass, field
from pathlib import Path

from . import instance, plugins
from .spare import Spare
from .system import RUN, Json, Problem, attempt, attribute, run

RECORD = RUN / "changes.json"
RESTORE_TRIES = 3
PATHS_S = 90  # for the logins and multipath's checker, after a restore
NOTICE_S = 15  # a path that was cut can look good for this long
TURN_S = 8  # for one host to release the LUN, before the next one tries
RELEASE_S = 120  # for the paths to return, and for the other hosts to stop


def lacking_paths(former: dict[str, int], statuses: dict[str, Json | None]) -> list[str]:
    """A text for each LUN that has fewer paths than before, or whose plugin cannot say."""
    texts = set()
    for name in former.keys() & statuses.keys():
        status = statuses[name]
        if not status:
            texts.add(f"{name} does not answer")
        elif (now := plugins.good_paths(status)) < former[name]:
            texts.add(f"LUN {status['lun']} has {now} of its {former[name]} paths")
    return sorted(texts)


@dataclass
class Changes:
    host: str = ""
    hosts: list[str] = field(default_factory=list)
    rundir: str = ""  # of the installed detour
    wwid: str = ""  # set once the test may have written to that LUN
    queued: bool = False  # its multipath device queued I/O without paths
    offline: list[str] = field(default_factory=list)  # the state files of SCSI disks
    restore: str = ""  # the user's command, while it is due
    paths: dict[str, int] = field(default_factory=dict)  # during a fault: the good ones before it, by plugin
    noticed_at: float = 0  # on the monotonic clock: when the plugins will have noticed a cut

    def save(self) -> None:
        new = RECORD.with_suffix(".new")
        with open(os.open(new, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "w") as file:
            json.dump(asdict(self), file)
        new.rename(RECORD)

    # ---- paths ----------------------------------------------------------------

    def statuses(self) -> dict[str, Json | None]:
        return plugins.ask_all(Path(self.rundir), instance.SOCKETS)

    def count_paths(self) -> None:
        self.paths = {name: plugins.good_paths(status) for name, status in self.statuses().items() if status}
        self.save()

    def take_offline(self, states: list[Path]) -> None:
        """A disk that is not running is left alone, and so stays as it is afterwards."""
        running = [state for state in states if attribute(state) == "running"]
        self.offline += map(str, running)
        self.save()
        for state in running:
            state.write_text("offline\n")

    def run_command(self, option: str, command: str) -> None:
        status, output = attempt("env", f"DETOUR_HOST={self.host}", "sh", "-c", command)
        if status != 0:
            raise Problem(f"the command of {option} failed with status {status}{output and ': '}{output[-500:]}")

    def cut(self, option: str, command: str, restore: str) -> None:
        self.restore = restore
        self.noticed_at = time.monotonic() + NOTICE_S
        self.save()
        self.run_command(option, command)

    def restore_paths(self) -> None:
        failed = []
        for state in map(Path, self.offline):
            try:
                if attribute(state) == "offline":
                    state.write_text("running\n")
            except OSError as error:
                failed.append(f"{state}: {error.strerror}")
        if failed:
            raise Problem("; ".join(failed))
        if self.restore:
            self.run_command("--restore", self.restore)

    def await_paths(self) -> None:
        """A command can succeed and restore nothing: ip link does not bring static routes back."""
        time.sleep(max(0, self.noticed_at - time.monotonic()))
        end = time.monotonic() + PATHS_S
        while lacking := lacking_paths(self.paths, self.statuses()):
            if time.monotonic() > end:
                raise Problem(f"{PATHS_S} s after the fault, {', '.join(lacking)}")
            time.sleep(1)

    def end_fault(self) -> None:
        self.offline, self.restore, self.paths = [], "", {}
        self.save()

    # ---- undoing ----------------------------------------------------------------

    def insist_on_paths(self) -> None:
        try:
            for _ in range(RESTORE_TRIES - 1):
                with suppress(Problem):
                    self.restore_paths()
                    break
                time.sleep(5)
            else:
                self.restore_paths()
            self.await_paths()
        except Problem as error:
            raise Problem(f"THE PATHS ARE STILL CUT; restore them by hand: {error}") from error

    def clear_lun(self) -> None:
        """release refuses while another host's proxy serves, so the last host to stop succeeds."""
        others = [host for host in self.hosts if host != self.host]
        turn = time.monotonic() + TURN_S * min(self.hosts.index(self.host), 4)
        end = turn + RELEASE_S
        why = "it still has keys"
        while time.monotonic() < end:
            try:
                if not instance.keys():
                    foreign = Spare(self.wwid).erase_loads()
                    break
                if time.monotonic() >= turn:
                    why = instance.ctl("release", instance.LUN, *others)[1]
            except (Problem, OSError) as error:
                why = str(error)
            time.sleep(2)
        else:
            raise Problem(f"cannot clear the spare LUN; another test on it will do that: {why}")
        if foreign is not None:
            raise Problem(f"the spare LUN has unknown data at byte {foreign}, which was left there")

    def restore_queueing(self) -> None:
        Spare(self.wwid).set_queueing(True)


def undo(complain: Callable[[str], None]) -> None:
    """The paths come first: VMs may wait for them, and a process may be unable to exit without them."""
    if not RECORD.exists():
        return
    changes = Changes(**json.loads(RECORD.read_text()))
    parts = [changes.insist_on_paths, instance.stop, changes.clear_lun]
    for part in parts + ([changes.restore_queueing] if changes.queued else []):
        try:
            part()
        except Exception as error:  # whatever it is, the other parts must run
            complain(str(error))
