# SPDX-License-Identifier: BSD-3-Clause
"""The ingredients of a cluster's ordinary life.  They hit the control too.

Each is a generator.  At a yield the cluster is judged (day.py), and other ingredients
take their steps.  An ingredient has undone everything when it ends.
"""
import asyncio
import os
from random import Random
from typing import Callable

import bulk
import weather
from day import Day, Steps
from judge import CHANGES, FAILING_S, FROZEN_S, NOTICE_S, POOL_FULL, Allowance, Refusal
from lab import KERNEL, LUN, shell
from world import PATHS, World

Ingredient = Callable[[World, Day, Random], Steps]
INGREDIENTS: dict[str, Ingredient] = {}
USES: dict[str, set[str]] = {}
DECK: list[str] = []
HARMLESS: list[str] = []
NEWS = ("6/3f/0e", "6/2a/01", "6/2a/06")  # unit attentions of ingredients; no fence raises them


def ingredient(uses: str = "", cards: int = 1, harmless: bool = False
               ) -> Callable[[Ingredient], Ingredient]:
    """uses: what it shares with no other ingredient of the day.
    harmless: the cluster can be calm meanwhile, so it may last through any episode."""
    def register(f: Ingredient) -> Ingredient:
        INGREDIENTS[f.__name__], USES[f.__name__] = f, {f.__name__, *uses.split()}
        DECK.extend([f.__name__] * cards)
        HARMLESS.extend([f.__name__] * cards * harmless)
        return f
    return register


def draw(dice: Random) -> list[str]:
    """The ingredients of one day."""
    names: list[str] = []
    for name in dice.sample(DECK, len(DECK)):
        if not any(USES[name] & USES[other] for other in names):
            names.append(name)
    return names[:dice.randint(2, 3)] + ["restarts"] * (dice.random() < 0.5)


# ---- paths --------------------------------------------------------------------------


@ingredient("ports", cards=3)
def controllers_reboot(w: World, day: Day, dice: Random) -> Steps:
    return reboot_ports(w, day, dice, dice.sample([1, 2], dice.randint(1, 2)))


async def reboot_ports(w: World, day: Day, dice: Random, ports: list[int]) -> Steps:
    """In turn.  A booting port accepts logins long before it serves."""
    for port in ports:
        cable = PATHS[port - 1]
        paths = [(host, cable) for host in day.everybody]
        await day.expose_control(cable)
        async with w.between_checks(cable):
            w.tell(f"the controller of port {port} goes down")
            day.broken += paths
            w.array.say(f"rule name=boot first=yes op=login port={port} response=0301")
            if dice.random() < 0.5:
                await w.drop_sessions(None, (cable,))
            await shell("cut", "san", cable)
            w.array.say(f"reboot {port}")
        yield
        answer = dice.choice(["sense=2/04/01", "sense=2/04/01", "sense=2/04/0c"])
        spared = dice.choice(["", "", "inquiry"])
        w.tell(f"port {port} boots, and answers {answer} to all but: {spared or 'logins'}")
        await shell("drop_sessions", "all", cable)
        w.array.say("forget boot",
                    *(f"rule name=boot first=yes port={port} op={op} {answer}"
                      for op in weather.DATA + weather.OTHER if op != spared))
        await shell("mend", "san", cable)
        await asyncio.sleep(5)  # for the logins
        yield
        w.tell(f"port {port} serves again")
        w.array.say("forget boot")
        for path in paths:
            day.broken.remove(path)
        yield


@ingredient("ports")
async def standby_port(w: World, day: Day, dice: Random) -> Steps:
    port = dice.randint(1, 2)
    await day.expose_control(PATHS[port - 1])
    async with w.between_checks(PATHS[port - 1]):
        w.tell(f"port {port} is on standby")
        day.standby = [(host, PATHS[port - 1]) for host in day.everybody]
        w.array.say(f"port {port} 2")
    yield
    w.tell(f"port {port} is active")
    day.standby = []
    w.array.say(f"port {port} 0")


@ingredient("disks", cards=3)
async def cables_fail(w: World, day: Day, dice: Random) -> Steps:
    """Of one host or of all.  On Fibre Channel, Linux removes the disks after a while."""
    cables = tuple(dice.sample(PATHS, dice.randint(1, 2)))
    hosts = [day.victim] if dice.random() < 0.7 else list(w.hosts)
    if len(cables) == 1 or len(hosts) > 1:  # otherwise detour must do better
        hosts.append(w.control_host)
    working = [cable for cable in cables if (day.victim, cable) not in day.broken + day.standby]
    async with w.between_checks(*working):
        day.unplugged = [(host, cable) for host in hosts for cable in cables]
        day.broken += day.unplugged
        for host in hosts:
            await w.cut(host, cables)
    yield
    # With no_path_retry queue, the control keeps its disks.
    vanish = [h for h in hosts if h in w.hosts] if KERNEL and dice.random() < 0.7 else []
    if vanish:
        w.tell("Linux removes these disks")
        await asyncio.gather(*(host.disks("remove", *cables) for host in vanish))
        yield
    for host in hosts:
        await w.mend(host, cables)
    for host in vanish:
        for cable in cables:
            w.meanwhile(day.find_disk(host, cable))
    while day.unplugged:
        day.broken.remove(day.unplugged.pop())


# ---- LUNs ---------------------------------------------------------------------------


@ingredient(harmless=True)
async def lun_mapped(w: World, day: Day, dice: Random) -> Steps:
    changed = "attention 3f/0e 1", "attention 3f/0e 2"
    w.tell("another LUN is mapped")
    w.array.say("map 4 3", *changed)
    yield
    w.tell("the other LUN is unmapped")
    w.array.say("map 4 0", *changed)


@ingredient("ports disks speed")
async def lun_grown(w: World, day: Day, dice: Random) -> Steps:
    async def all_know() -> bool:
        answers = [await host.status() for host in w.hosts]
        return all(s and s["lun_status"]["size"] == size for s in answers)

    size = os.fstat(w.array.file).st_size + (dice.randint(1, 8) << 20)
    w.tell("the LUN grows")
    os.ftruncate(w.array.file, size)
    w.array.say("grow 1", "attention 2a/09 2")
    yield
    if KERNEL:
        w.tell("the hosts rescan it")
        await asyncio.gather(*(host.disks("resize") for host in w.hosts))
    await w.expect("all hosts know the new size", all_know, 0.5)


async def writes_fail(w: World, text: str, sense: str) -> Steps:
    """For long enough that the status has to say so."""
    rules = [f"op={op} sense={sense}" for op in ("write", "same", "unmap")]
    refusal = Refusal(CHANGES, w.now(), sense=sense)
    w.tell(text)
    weather.expect_errors(w, refusal, text, *rules)
    w.array.say(*(f"rule name=writes first=yes {rule}" for rule in rules))
    yield
    await asyncio.sleep(refusal.start + FAILING_S + 5 - w.now())
    w.tell("the array accepts writes again")
    w.array.say("forget writes")
    refusal.end = w.now() + NOTICE_S


@ingredient("writes")
def pool_full(w: World, day: Day, dice: Random) -> Steps:
    return writes_fail(w, "the thin pool is full", POOL_FULL)


@ingredient("writes disks")
async def write_protected(w: World, day: Day, dice: Random) -> Steps:
    changed = "attention 2a/01 1", "attention 2a/01 2"
    async for _ in writes_fail(w, "the LUN is write-protected", "7/27/00"):
        w.array.say("set readonly on", *changed)
        yield
    w.array.say("set readonly off", *changed)


# ---- the array's speed --------------------------------------------------------------


async def slow(w: World, ops: list[str], ms: int) -> Steps:
    grace = w.allow(Allowance.SLOW_ARRAY, w.hosts, weather.FENCE_COMMANDS * ms / 1000)
    w.tell(f"{ms} ms for each {', '.join(ops)}")
    w.array.say(*(f"rule name=slow-{ops[0]} op={op} hold=before for={ms}" for op in ops))
    yield
    w.tell(f"no more delay for {', '.join(ops)}")
    w.array.say(f"forget slow-{ops[0]}")
    grace.end = w.now()


@ingredient(cards=2, harmless=True)
def slow_management(w: World, day: Day, dice: Random) -> Steps:
    """Many arrays serve I/O in hardware, and the rest on a busy processor."""
    ops = dice.sample(weather.OTHER, dice.randint(3, len(weather.OTHER)))
    return slow(w, ops, dice.randint(100, 900))


@ingredient("speed")
def slow_array(w: World, day: Day, dice: Random) -> Steps:
    return slow(w, list(weather.DATA), dice.choice([20, 100, 400, 1200]))


@ingredient("speed", cards=2)
async def array_pauses(w: World, day: Day, dice: Random) -> Steps:
    """As in a takeover or with a full cache.  It fails nothing."""
    ops = dice.choice([("flush",), weather.DATA[1:], weather.DATA, weather.DATA + weather.OTHER])
    end = w.now() + dice.choice([8, 27, 27, FROZEN_S + 6])
    w.tell(f"the array completes no {', '.join(ops)}")
    day.paused = True
    w.commands += w.array.news()
    before = len(w.commands)
    w.array.say(*(f"rule name=pause first=yes op={op} hold=before" for op in ops))
    yield
    await asyncio.sleep(end - w.now())
    w.tell("the array goes on")
    day.paused = False
    # After a unit attention, Linux sends nothing to a disk until its held command has
    # completed.  That path is not usable, for the control either.
    w.commands += w.array.news()
    day.may_fence |= KERNEL and any(line.endswith(NEWS) for line in w.commands[before:])
    w.array.say("forget pause", "release pause")


# ---- the hosts ----------------------------------------------------------------------


@ingredient(harmless=True)
async def root_full(w: World, day: Day, dice: Random) -> Steps:
    w.tell(f"the root file system of {day.victim.name} is full")
    await shell("fill_root", day.victim.name)
    yield
    w.tell(f"{day.victim.name} has free space again")
    await shell("free_root", day.victim.name)


@ingredient()
async def maintenance(w: World, day: Day, dice: Random) -> Steps:
    day.moved = True
    await w.redirect(day.victim, dice.choice(w.others(day.victim)))
    yield
    await w.order(day.victim, "return", LUN)
    day.moved = False


@ingredient("writes speed", cards=3)
async def bulk_job(w: World, day: Day, dice: Random) -> Steps:
    """It is timed if nothing else happens meanwhile."""
    async def run() -> None:
        began = day.steps
        job = await bulk.beside_control(w, dice.choice(w.on(day.victim)), dice)
        if day.steps == began:
            w.record.jobs.append(job)

    alone = dice.random() < 0.6
    task = day.bulk_job = w.meanwhile(run())
    if alone and day.paths(w.control_host) and not day.stands_still():
        await w.expect("the bulk job ends", task.done)
    yield
