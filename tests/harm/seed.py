# SPDX-License-Identifier: BSD-3-Clause
"""Runs seeds in one lab: seed.py FD [WRAPPER OF NBDKIT...]

Each line on the socket FD is a job of tests/harm/harm in JSON, and is answered with
the result.  After a seed that did not finish, the lab ends, because its state is unknown.
"""
import asyncio
import concurrent.futures
import glob
import json
import os
import re
import shutil
import socket
import sys
from random import Random
from typing import Any

import faults
import judge
import life
from day import Day
from lab import DIR, Array, Host, LabError
from world import Stuck, World

AREA = 16 << 20  # each seed has its own, out of reach of the previous seed's writes
AREAS = 60
CRASH = re.compile(rb"Sanitizer|runtime error:|[Aa]ssertion|Kernel panic|invariant broken")
LOGS = ["plugin", "proxy", "device", "vm", "detourctl", "hook", "disks"]


def draw(seed: int, with_day: bool = True) -> list[str]:
    """Some disasters and one ordinary day, each as EPISODE+INGREDIENT+..."""
    dice = Random(f"{seed} life")
    episodes = [f"{name}+{dice.choice(life.HARMLESS)}" if dice.random() < 0.2 else name
                for name in faults.draw(seed)]
    repeated = dice.randrange(len(episodes)) if dice.random() < 0.5 else None
    episodes = [episode + "+twice" * (n == repeated or episode in faults.RECURRING)
                for n, episode in enumerate(episodes)]
    # A replaced LUN shows what the day has made the hosts believe about theirs.
    day = ["+".join(["day", *life.draw(dice)])] + ["lun_replaced"] * (dice.random() < 0.5)
    at = dice.randint(0, len(episodes))
    return episodes[:at] + day * with_day + episodes[at:]


async def play_episode(w: World, episode: str, seed: str) -> None:
    name, *names = episode.split("+")
    dice = Random(seed)
    candidates = [h for h in w.hosts if len(w.on(h)) > 1]
    victim = dice.choice(candidates)
    # What the hosts remember of an earlier fault must not weaken the next recovery.
    if w.victim in candidates and Random(f"{seed} victim").random() < 0.6:
        victim = w.victim
    w.victim = victim
    w.tell(f"== {episode}, victim {victim.name}")
    w.hit([victim])
    day = Day(w, victim, dice)
    if name == "day" and not names:
        names = life.draw(dice)
    ingredients = [life.INGREDIENTS[each](w, day, Random(f"{seed} {each}"))
                   for each in names if each != "restarts"]
    if name == "day":
        await day.live(list(ingredients), "restarts" in names)
    else:
        for steps in ingredients:
            await anext(steps)
        if faults.WEATHER[name] and dice.random() < 0.4:
            kind, seconds = dice.choice(faults.WEATHER[name]), dice.uniform(1, 4)
            w.weather = lambda: kind(w, Random(f"{seed} array"), seconds)
        await faults.EPISODES[name](w, victim, dice)
    await w.heal()
    await w.calm()
    for steps in ingredients:  # a disaster's last until the cluster has recovered
        async for _ in steps:
            pass
    await day.control_has_its_paths()  # or the next fault would spare it


async def play(w: World, seed: int, episodes: list[str]) -> None:
    await w.start()
    for n, episode in enumerate(episodes):
        for _ in range(1 + episode.endswith("+twice")):
            await play_episode(w, episode.removesuffix("+twice"), f"{seed} {n}")
    await asyncio.gather(*(w.expect_status(host, passes=True) for host in w.hosts))
    await w.stays_quiet(1)
    await w.stop()


async def supervise(w: World, game: asyncio.Task[None]) -> None:
    """Notes the machine's own pauses, and ends the seed at a crash or at wrong data."""
    watcher = asyncio.create_task(w.watch_status())
    while not game.done() and not w.crashes and not w.record.wrong:
        due = w.now() + 0.05
        await asyncio.sleep(0.05)
        late = max([w.now() - due] + [h.lateness() for h in w.hosts if h.has_kernel])
        if late > 0.02:
            w.record.pauses.append((w.now() - late, w.now()))
        for host in w.hosts:
            w.crashes += [f"{name} of {host.name} exited with {process.popen.returncode}"
                          for name, process in host.services.items()
                          if process.popen.poll() is not None]
        for vm in w.vms + [w.control]:
            for task in vm.tasks:
                if task.done():
                    task.result()  # raises
    if not watcher.cancel():
        watcher.result()


def keep_logs(w: World, to: str) -> None:
    shutil.rmtree(to, ignore_errors=True)
    shutil.copytree(f"{DIR}/log", to)
    for name, lines in (("story", w.story), ("commands", w.commands + w.array.news()),
                        ("requests", [repr(r) for r in w.record.requests])):
        with open(f"{to}/{name}", "w") as f:
            f.writelines(f"{line}\n" for line in lines)


async def run(job: dict[str, Any], w: World) -> dict[str, Any]:
    for log in LOGS:
        for path in glob.glob(f"{DIR}/log/{log}-*"):
            os.unlink(path)
    for host in w.hosts:
        host.environment = [f"DETOUR_LEAVE_OUT={job['without']}"] if job["without"] else []
        # With helpers and without capabilities.  A user namespace has no other user, and the
        # files of a kernel host cannot belong to one.
        host.environment.append("DETOUR_USER=root")
    # Only a disaster holds the writes that show a missing rule.
    episodes = job["episodes"] or draw(job["seed"], with_day=not job["without"])
    game = asyncio.create_task(play(w, job["seed"], episodes))
    await supervise(w, game)
    stuck, broken = [], []
    try:
        if not game.cancel():
            game.result()
    except Stuck as e:
        stuck = [str(e)]
    except LabError as e:
        broken = [str(e)]
    for path in glob.glob(f"{DIR}/log/*"):
        with open(path, "rb") as f:
            w.crashes += [f"{os.path.basename(path)}: {line.decode(errors='replace').strip()}"
                          for line in f if CRASH.search(line)]
    waited, limit, wait = judge.worst_wait(w.record, w.now())
    failures = {"wrong data": w.record.wrong, "false error": judge.false_errors(w.record),
                "crash": w.crashes, "stuck": stuck or judge.unanswered(w.record, w.now()),
                "lab": broken, **w.complaints}
    pauses = [wait] * (waited > limit) + judge.slow_jobs(w.record) + failures.pop("long pause", [])
    result = {"failures": {kind: texts for kind, texts in failures.items() if texts},
              "episodes": episodes, "counts": w.counts, "story": w.story,
              "pauses": pauses, "seconds": round(w.now()),
              "reusable": game.done() and not stuck and not broken}
    if (result["failures"] or pauses) and job["keep"]:
        keep_logs(w, job["keep"])
    return result


async def main() -> None:
    asyncio.get_running_loop().set_default_executor(concurrent.futures.ThreadPoolExecutor(1))
    channel = socket.socket(fileno=int(sys.argv[1])).makefile("rw")
    hosts, control, array = [Host(name) for name in "abc"], Host(judge.CONTROL), Array()
    for n, line in enumerate(iter(channel.readline, "")):
        job = json.loads(line)
        result = await run(job, World(hosts, control, array, AREA * (1 + n % AREAS),
                                      Random(job["seed"])))
        print(json.dumps(result), file=channel, flush=True)
        if not result["reusable"]:
            break
    os._exit(0)  # tasks may hang; the lab's end takes all processes along


if __name__ == "__main__":
    asyncio.run(main())
