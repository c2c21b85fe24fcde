# SPDX-License-Identifier: BSD-3-Clause
"""The command: examine all hosts, ask, take the steps, and report."""
from __future__ import annotations

import argparse
import os
import shlex
import signal
import sys
import time
from typing import NoReturn, TextIO

from . import report, spare, steps
from .agent import LEASE_S, digest
from .hosts import Host, call_all, finish
from .steps import Failure, Faults, Step, Test
from .system import NAME, Json, Problem, say

PASSED, FAILED, NO_VERDICT = 0, 1, 2
SIGNALS = signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT
STEP_NAMES = [step.name for step in steps.plan("", 0, 0, Faults(None, None, None, False, 0), [], [])]


def read_options(version: str) -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog=NAME,
        allow_abbrev=False,
        description="Takes a spare LUN through faults, under a verifying load on every host of the cluster.",
        epilog="Exit status: 0 passed; 1 failed; 2 refused or incomplete. See detour-site-test(8).",
    )
    add = parser.add_argument
    add("device", metavar="SPARE-LUN", help="an empty multipath device or NVMe namespace that all hosts see")
    add("--cut", metavar="COMMAND", help="real faults: cuts all paths of the host on which it runs")
    add("--cut-one", metavar="COMMAND", help="cuts one path of that host")
    add("--restore", metavar="COMMAND", help="restores all paths of that host")
    add("--by-hand", action="store_true", help="real faults: ask me to pull the cables")
    add("--test-vms-only", action="store_true", help="simulated faults may pause the other LUNs")
    add("--event", metavar="TITLE=COMMAND", action="append", default=[], help="one more step; may be repeated")
    add("--outage", metavar="SECONDS", type=int, default=18, help="the length of each outage (18)")
    add("--steps", metavar="STEP,...", help=f"only these of: {', '.join(STEP_NAMES)}")
    add("--hosts", metavar="HOST,...", help="only this host and these")
    add("--port", metavar="PORT", type=int, default=10812, help="the TCP port of the test's proxies (10812)")
    add("--ssh", metavar="COMMAND", default="ssh", help="ssh with your options")
    add("--output", metavar="FILE", help="the new file for the result")
    add("--dry-run", action="store_true", help="stop after the plan")
    add("--yes", action="store_true", help="do not ask")
    add("--version", action="version", version=f"{NAME} {version}")
    options = parser.parse_args()

    for name in "cut", "cut_one", "restore", "steps", "hosts", "ssh", "output":
        if getattr(options, name) is not None and not getattr(options, name).strip(", \t"):
            parser.error(f"--{name.replace('_', '-')} is empty")
    if bool(options.cut) != bool(options.restore) or (options.cut_one and not options.cut):
        parser.error("real faults need both --cut and --restore")
    if options.cut and options.by_hand:
        parser.error("give either --cut or --by-hand")
    if not 1 <= options.outage <= 3600:
        parser.error("--outage takes 1 to 3600 seconds")
    if not 1 <= options.port <= 65535:
        parser.error("--port takes 1 to 65535")
    options.event = [tuple(event.split("=", 1)) for event in options.event]
    if not all(len(event) == 2 and all(part.strip() for part in event) for event in options.event):
        parser.error("--event takes TITLE=COMMAND")
    options.steps = options.steps.replace(",", " ").split() if options.steps else STEP_NAMES
    for name in set(options.steps) - set(STEP_NAMES):
        parser.error(f"there is no step {name}; the steps are {', '.join(STEP_NAMES)}")
    try:
        options.ssh = shlex.split(options.ssh)
    except ValueError as error:
        parser.error(f"--ssh: {error}")
    return options


def interrupt(*_: object) -> NoReturn:
    release_signals()
    raise Problem("interrupted")


def catch_signals() -> None:
    for number in SIGNALS:
        if signal.getsignal(number) != signal.SIG_IGN:  # as under nohup
            signal.signal(number, interrupt)


def release_signals() -> None:
    """The next one kills this process.  The hosts do not need it for their clean-up."""
    for number in SIGNALS:
        if signal.getsignal(number) == interrupt:
            signal.signal(number, signal.SIG_DFL)


class Run:
    def __init__(self, options: argparse.Namespace) -> None:
        self.options = options
        self.faults = Faults(options.cut, options.cut_one, options.restore, options.by_hand, options.outage)
        self.hosts: list[Host] = []  # this one first
        self.unwatched: list[str] = []  # the hosts that --hosts leaves out
        self.array: Json = {}
        self.evidence: list[str] = []

    def connect(self) -> None:
        self.hosts.append(Host("this host"))
        own = self.hosts[0].call("hello")
        self.hosts[0].name = own["host"]
        self.settings = own["settings"]
        wanted = self.options.hosts.replace(",", " ").split() if self.options.hosts else own["hosts"]
        for name in set(wanted) - set(own["hosts"]):
            raise Problem(f"{name} is not a host of detour.conf")
        others = [name for name in own["hosts"] if name in wanted and name != own["host"]]
        self.unwatched = [name for name in own["hosts"] if name not in (own["host"], *others)]
        if not 1 <= len(others) < spare.HOSTS_MAX:
            raise Problem(f"the test needs 2 to {spare.HOSTS_MAX} hosts")
        say(f"Logging in to {', '.join(others)}")
        for name in others:
            self.hosts.append(Host(name, self.options.ssh))
        for host, hello in zip(self.hosts, call_all(self.hosts, "hello")):
            if (hello["host"], hello["cluster"]) != (host.name, own["cluster"]):
                raise Problem(f"ssh to {host.name} reaches the host {hello['host']} of the cluster {hello['cluster']['name']}")
            if hello["digest"] != digest():
                raise Problem(f"{host.name} has another version of {NAME}")
            for name in {other.name for other in self.hosts} - set(hello["hosts"]):
                raise Problem(f"detour.conf on {host.name} lacks the host {name}")

    def survey(self) -> None:
        names = [host.name for host in self.hosts]
        surveys = call_all(self.hosts, "survey", self.wwid, names, self.options.port, self.settings)
        self.surveys = dict(zip(names, surveys))
        for name, survey in self.surveys.items():
            if survey["size"] != surveys[0]["size"]:
                raise Problem(f"{name} and {names[0]} see different sizes of the LUN; rescan it")
            if not survey["can_offline"] and not self.faults.are_real:
                raise Problem(f"{name}: only SCSI paths can go offline for one LUN; use --cut and --restore, or --by-hand")
        for host in self.hosts:
            for lun in self.surveys[host.name]["peers"]:
                host.call("require_drill", lun)
        # On each host, because two arrays can give the same WWID to different LUNs.
        call_all(self.hosts, "require_empty")

    def prepare(self) -> TextIO | None:
        """Changes nothing on the hosts or the LUN.  Returns the result file, or None after a dry run."""
        options = self.options
        self.wwid = spare.identify(options.device)
        if os.geteuid() != 0:
            raise Problem("run it as root")
        if options.output and os.path.lexists(options.output):
            raise Problem(f"{options.output} exists already")
        self.connect()
        self.survey()
        victim = self.hosts[0]
        pairs = [lun for survey in self.surveys.values() for lun, peers in survey["peers"].items() if peers < 2]
        every = steps.plan(victim.name, len(self.hosts), self.surveys[victim.name]["paths"], self.faults, options.event, pairs)
        self.steps = [step for step in every if step.name in options.steps or step.name == "event"]
        if all(step.left_out for step in self.steps):
            raise Problem(f"the step {self.steps[0].name} cannot run: {self.steps[0].left_out}")
        drops = any(survey["aborts"] == "dropped" for survey in self.surveys.values())
        needs_consent = drops and not self.faults.are_real and not options.test_vms_only
        say(report.plan(self.wwid, self.surveys, self.steps, self.faults, options.port, drops))
        if needs_consent:
            say("The test therefore begins only with --test-vms-only.")
        if options.dry_run:
            return None
        if needs_consent:
            raise Problem("this array can pause the VMs of other LUNs; if they are all test VMs, add --test-vms-only")
        if not options.yes:
            answer = steps.read_line(f"\nOverwrite {options.device}, and begin? [y/N] ", lambda: None) or ""
            if answer.strip().lower() not in ("y", "yes"):
                raise Problem("not confirmed")
            self.survey()  # the question may have been open for hours
        name = options.output or time.strftime(f"{NAME}-{victim.name}-%Y%m%d-%H%M%S.txt")
        try:
            return open(name, "x")
        except OSError as error:
            raise Problem(f"{name}: {error.strerror}") from error

    def start(self) -> None:
        if self.faults.restore:  # so that a wrong command is found while the paths are up
            call_all(self.hosts, "try_restore", self.faults.restore)
        call_all(self.hosts, "start")
        why = self.test.wait(steps.REACTION_S, self.test.all_ready)
        self.array = ((self.hosts[0].call("status")["plugin"] or {}).get("lun_status") or {}).get("array") or {}
        if why:
            self.collect_logs()
            advice = f"; does a firewall block TCP port {self.options.port}? See {NAME}(8)" if "peer" in why else ""
            raise Problem(f"the spare LUN does not become ready on {why}{advice}")

    def collect_logs(self) -> None:
        for host, log in zip(self.hosts, call_all(self.hosts, "log")):
            self.evidence.append(f"---- log of {host.name}\n{log}")

    def take(self, step: Step) -> None:
        say(f"[{self.steps.index(step) + 1}/{len(self.steps)}] {step.title}")
        try:
            self.test.take(step)
        except Failure as failure:
            # A host that has left the test erases the loads' data.  It then cannot
            # answer here, and the result is a Problem instead of a false Failure.
            step.outcome = "FAILED"
            self.collect_logs()
            self.evidence.insert(0, failure.evidence)
            raise

    def take_steps(self) -> tuple[int, str]:
        """Returns the exit status and the verdict."""
        self.test = Test(self.hosts, self.faults, int(self.settings.get("standby_peers", 2)))
        try:
            self.start()
            for step in self.steps:
                if not step.left_out:
                    self.take(step)
            self.test.await_cluster()
        except Failure as failure:
            return FAILED, f"FAILED: {failure}"
        except (Problem, OSError) as problem:
            return NO_VERDICT, f"incomplete: {problem}"
        return PASSED, "passed: no I/O error or missed failover on any LUN, and other hosts have read all data back"

    def clean_up(self) -> list[str]:
        """Returns what the user must see to."""
        release_signals()
        for host in self.hosts:  # before any output, which may block
            host.close()
        say("Cleaning up")
        if self.faults.by_hand and self.test.cut_hosts:
            say(f"CONNECT THE SAN CABLES of {' and '.join(host.name for host in self.test.cut_hosts)} now.")
        finish(self.hosts)
        unknown = f"its clean-up is not confirmed. It begins within {LEASE_S} s; see journalctl -t {NAME} there"
        return [f"{host.name}: {text}" for host in self.hosts for text in ([unknown] if host.left is None else host.left)]


def main(version: str) -> int:
    run = Run(read_options(version))
    catch_signals()
    try:
        file, status = run.prepare(), PASSED
    except (Problem, OSError) as problem:
        print(f"{NAME}: {problem}\nNothing was changed.", file=sys.stderr, flush=True)
        file, status = None, NO_VERDICT
    if not file:
        release_signals()
        finish(run.hosts)
        return status

    status, verdict = run.take_steps()
    left = run.clean_up()
    lines = [report.table(run.steps, run.hosts[0].name), "", report.luns_table(run.test.watch, run.unwatched), ""]
    lines += [f"faults: {report.kind_of_faults(run.faults)}"]
    lines += [f"left behind on {text}" for text in left]
    summary = "\n".join([*lines, f"verdict: {verdict}"])
    say(f"\n{summary}")
    try:
        with file:
            file.write(report.result_file(run.surveys, run.array, run.settings, summary, list(filter(None, run.evidence))))
    except OSError as error:
        say(f"{file.name}: {error.strerror}")
        return status or NO_VERDICT
    say(f"The result is in {file.name}.")
    return status or (NO_VERDICT if left else PASSED)
