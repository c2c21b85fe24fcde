# SPDX-License-Identifier: BSD-3-Clause
"""The episodes of which a seed consists.

Each begins in a calm cluster.  Most have the array hold writes of the victim `v`, and
then take a path, session, key or process away.  World.heal undoes what is left.
"""
import asyncio
import os
import re
from random import Random
from signal import SIGCONT, SIGHUP, SIGKILL, SIGSTOP, SIGTERM
from typing import Any, Callable, Coroutine

import bulk
import life
import weather
from day import Day
from judge import CONTROL, Allowance
from lab import DIR, KERNEL, LUN, RESTART_S, Host, shell, until
from world import BULK_S, KEY_CHECK_S, NETWORKS, PATHS, RECOVERY_S, Stuck, Trap, World

Episode = Callable[[World, Host, Random], Coroutine[Any, Any, None]]
EPISODES: dict[str, Episode] = {}
WEATHER: dict[str, list[weather.Weather]] = {}  # what may overlap each episode
DECK: list[str] = []
PER_SEED = 4
RECURRING = {"one_path_lost"}  # as with a bad cable: twice, unless it has an ingredient
HUNG_FENCE: list[weather.Weather] = [weather.hung_fence]
WAITS_S = 3  # how long the array holds writes for which detour may have to wait
# Real leases take 60 s or more.  But iscsi:// aborts and resends a held write at that very
# time, which would hide it.
LEASE_S = 45


def episode(cards: int = 1, kernel: bool = True, overlaps: list[weather.Weather] | None = None
            ) -> Callable[[Episode], Episode]:
    """cards: how often it is in the deck; kernel: also on that backend."""
    usual = weather.ANYTIME + weather.ONE_PORT + 3 * HUNG_FENCE

    def register(f: Episode) -> Episode:
        EPISODES[f.__name__] = f
        WEATHER[f.__name__] = usual if overlaps is None else overlaps
        DECK.extend([f.__name__] * cards * (kernel or not KERNEL))
        return f
    return register


def draw(seed: int) -> list[str]:
    """Consecutive seeds deal from one shuffled deck, so that a few of them have all episodes."""
    def card(n: int) -> str:
        return Random(n // len(DECK)).sample(DECK, len(DECK))[n % len(DECK)]
    return [card(seed * PER_SEED + i) for i in range(PER_SEED)]


async def served(w: World, v: Host, dice: Random, only_peer: bool = False,
                 by_order: bool | None = None) -> Host:
    """Has v redirected, and returns its peer."""
    peer, third = dice.sample(w.others(v), 2)
    if only_peer:
        await w.drain(third)
    if dice.random() < 0.5 if by_order is None else by_order:
        await w.redirect(v, peer)
    else:
        peer = await w.fail_over(v)
    return peer


def loses_peer(w: World, v: Host, peer: Host) -> None:
    """v has to notice, and may then give the peer 3 s before it has it fenced."""
    w.allow(Allowance.PEER, [v], 4)
    w.may_be_fenced(peer)


# ---- the victim's paths, sessions and keys ------------------------------------------


@episode(cards=2)
async def paths_lost(w: World, v: Host, dice: Random) -> None:
    trap = Trap(w, w.on(v))
    await trap.hold(v, dice.choice(["before", "before", "wire"]))
    await w.cut(v, PATHS)
    await trap.spring()


@episode(cards=2, overlaps=[])
async def array_lost(w: World, v: Host, dice: Random) -> None:
    """By all hosts, until the victim's kernel has failed its writes.  The victim is the
    first to get a path back, so nobody else fences it."""
    trap = Trap(w, w.on(v))
    w.hit(w.hosts)
    grace = w.allow(Allowance.NO_ROUTE, w.hosts, RECOVERY_S + w.registers_in(), whole=True)
    await trap.hold(v)
    for host in w.others(v) + [v]:
        await w.cut(host, PATHS)
    await asyncio.sleep(dice.uniform(8, 10))
    if dice.random() < 0.3:
        w.meanwhile(w.restart(v, "plugin", dice.choice([SIGKILL, SIGTERM])))
    await w.mend(v, (dice.choice(PATHS),))
    grace.end = w.now()
    await trap.spring(2 * RECOVERY_S)


@episode(cards=KERNEL, overlaps=[])
async def own_abort_waits(w: World, v: Host, dice: Random) -> None:
    """The victim fails over while it has only a temporary key, and the abort of its old key
    waits for the writes.  All proxies have just started, so they know nothing of it."""
    dead, returning = dice.sample(PATHS, 2)
    trap = Trap(w, w.on(v))
    w.hit(w.hosts)
    w.allow(Allowance.RESET, w.hosts, 4 + w.registers_in())
    w.allow(Allowance.NO_ROUTE, [v], whole=True)
    w.tell("all proxies stop")
    await asyncio.gather(*(host.stop("proxy", SIGTERM) for host in w.hosts))
    await trap.hold(v, port=PATHS.index(dead) + 1)
    await w.cut(v, PATHS)
    await asyncio.sleep(dice.uniform(8, 10))
    w.array.say(f"rule name=abort first=yes op=pr-out sa=5 {v.initiator} abort=none hold=after")
    await w.mend(v, (returning,))
    await until(lambda: w.array.held("abort"), 2 * RECOVERY_S)
    await w.cut(v, (returning,))
    w.tell("all proxies start")
    for host in w.hosts:
        host.start("proxy")
    await trap.spring(2 * RECOVERY_S)
    w.array.say("forget abort", "release abort")


@episode()
async def logins_refused(w: World, v: Host, dice: Random) -> None:
    trap = Trap(w, w.on(v))
    await trap.hold(v)
    w.array.say(f"rule name=login first=yes op=login {v.initiator} response=0301")
    w.undo.append(lambda: w.array.say("forget login"))
    await w.drop_sessions(v)
    await trap.spring()


@episode(cards=6 if KERNEL else 3, overlaps=weather.ANYTIME)
async def one_path_lost(w: World, v: Host, dice: Random) -> None:
    path = (dice.choice(PATHS),)
    trap = Trap(w, w.on(v))
    if KERNEL:  # dm-multipath repeats the writes when Linux has given the path up
        await w.cut(w.control_host, path)
        await trap.hold(v, port=PATHS.index(path[0]) + 1)
        await w.cut(v, path)
        await trap.spring()
        return
    await trap.hold(v, control_too=True)
    await w.cut(v, path)
    await trap.spring(WAITS_S)


@episode(cards=3 * KERNEL, overlaps=[])
async def repeat_conflicts(w: World, v: Host, dice: Random) -> None:
    """dm-multipath repeats the writes on a path that rejects them.  The victim can neither
    fence the failed path nor register, so a peer must fence it."""
    path = dice.choice(PATHS)
    trap = Trap(w, [dice.choice(w.on(v))])
    trap.kind = "write"
    await w.park(w.on(v))
    await w.cut(w.control_host, (path,))
    await trap.hold(v, port=PATHS.index(path) + 1)
    w.tell(f"the array rejects those writes of {v.name}, and its reservation commands")
    w.array.say(f"rule name=reject first=yes op=pr-out {v.initiator} sense=4/44/00",
                *(f"rule name=reject first=yes op=write {v.initiator} status=conflict "
                  f"lba={b.lba}-{b.last_lba}"
                  for b in trap.blocks if w.array.held(f"trap {b.lba}")))
    w.undo.append(lambda: w.array.say("forget reject"))
    w.allow(Allowance.MUST_REGISTER, [v], RECOVERY_S + w.registers_in())
    await w.cut(v, (path,))
    await trap.spring(30)


@episode(cards=2, kernel=False, overlaps=[])
async def paths_lost_in_turn(w: World, v: Host, dice: Random) -> None:
    """The victim's own abort for the first path has taken the key, and waits for the writes."""
    first, second = dice.sample(PATHS, 2)
    trap = Trap(w, w.on(v))
    await trap.hold(v, control_too=True)
    w.array.say(f"rule name=abort first=yes op=pr-out sa=5 {v.initiator} abort=none hold=after")
    await w.cut(v, (first,))
    await until(lambda: w.array.held("abort"), WAITS_S)
    await asyncio.sleep(dice.uniform(0, 2 * KEY_CHECK_S))
    await w.cut(v, (second,))
    await trap.spring()
    w.array.say("forget abort", "release abort")


@episode(cards=3, overlaps=[])
async def bulk_job_interrupted(w: World, v: Host, dice: Random) -> None:
    """The victim's route changes in the middle of it."""
    peer = await served(w, v, dice, by_order=True) if dice.random() < 0.4 else None
    job = w.meanwhile(bulk.untimed(w, dice.choice(w.on(v)), Random(dice.random())))
    await asyncio.sleep(dice.uniform(0.1, 0.6))
    w.allow(Allowance.BULK, [v], BULK_S)
    if peer:
        loses_peer(w, v, peer)
    await w.cut(peer or v, NETWORKS if peer else PATHS)
    await w.expect("the bulk job ends", job.done)


@episode()
async def sessions_reset(w: World, v: Host, dice: Random) -> None:
    trap = Trap(w, w.on(v))
    await trap.hold(v, control_too=True)
    everybody = dice.random() < 0.5
    for _ in range(dice.choice([1, 1, 4])):
        await w.drop_sessions(None if everybody else v)
        if not everybody:
            await w.drop_sessions(w.control_host)
        await asyncio.sleep(dice.uniform(0.2, 1))
    await trap.spring(WAITS_S)


@episode(cards=2)
async def key_lost(w: World, v: Host, dice: Random) -> None:
    """The host cannot register again at once.  Allowance.NO_RESERVATION: only writes that
    the array has accepted are held."""
    trap = Trap(w, w.on(v))
    await trap.hold(v, control_too=True)
    answer = dice.choice(["hold=before for=3000", "response=0301"])
    w.tell(f"logins of {v.name}: {answer}")
    w.array.say(f"rule name=login first=yes op=login {v.initiator} {answer}")
    w.lose_keys()
    w.undo.append(lambda: w.array.say("forget login"))
    if dice.random() < (0.7 if KERNEL else 0.2):
        await asyncio.sleep(dice.uniform(0, 2))
        await w.cut(v, PATHS)
    await trap.spring(8)


@episode(cards=2, kernel=False, overlaps=[])
async def late_register(w: World, v: Host, dice: Random) -> None:
    """A new session's REGISTER hangs in the SAN, and arrives after the host was fenced."""
    port, vms = dice.randint(1, 2), w.on(v)
    trap = Trap(w, vms)
    await w.park(vms)
    w.array.say(*(f"rule name=trap op=pr-out sa={action} port={port} {v.initiator} hold=wire"
                  for action in (0, 6)))
    await w.drop_sessions(v, (f"san{port}",))
    await until(lambda: w.array.held("trap") >= 2, 3, 0.005)  # the plugin's and the proxy's
    w.array.say("forget trap")
    await trap.watch()
    await w.cut(v, PATHS)
    await trap.wait(20)
    # The reset's unit attention would stop the REGISTER, unless a read before it gets that.
    w.array.say(f"lose attentions *:{v.name}", "release trap")


@episode(overlaps=[])
async def commands_lost(w: World, v: Host, dice: Random) -> None:
    """The initiator has to abort them after 30 s."""
    trap = Trap(w, w.on(v))
    await trap.hold(v, control_too=True)
    trouble = [weather.slow_task_management, weather.refused_task_management]
    await asyncio.sleep(28)
    w.meanwhile(dice.choice(trouble)(w, dice, 5))
    await trap.spring(15)


@episode(overlaps=weather.ANYTIME + weather.ONE_PORT + [weather.lost_keys])
async def flapping(w: World, v: Host, dice: Random) -> None:
    cables = dice.choice([PATHS, NETWORKS])
    if cables == NETWORKS:
        await w.redirect(v, dice.choice(w.others(v)))
    w.allow(Allowance.BREAKING, [v], 16 if w.switch_limit else 3)
    for host in w.others(v) if cables == NETWORKS else [v]:
        w.may_be_fenced(host)
    w.begin_weather()
    for _ in range(3):
        await w.cut(v, cables)
        await asyncio.sleep(dice.uniform(0.5, 2.5))
        await w.mend(v, cables)
        await asyncio.sleep(dice.uniform(0.5, 2))


# ---- the serving peer ---------------------------------------------------------------


async def lose_peer(w: World, v: Host, peer: Host, dice: Random, blow: str) -> None:
    trap = Trap(w, w.on(v))
    wire = blow == "pause" and dice.random() < 0.3
    await trap.hold(peer, "wire" if wire else "before", control_too=wire)
    loses_peer(w, v, peer)
    if blow == "pause":
        w.pause(peer, "proxy")
    else:
        await w.cut(peer, NETWORKS if blow == "networks" else PATHS)
    await trap.spring()


@episode(cards=2)
async def peer_lost(w: World, v: Host, dice: Random) -> None:
    """The third host takes over."""
    peer = await w.fail_over(v)
    await lose_peer(w, v, peer, dice, dice.choice(["pause", "pause", "networks", "paths"]))


@episode(cards=2)
async def peer_lost_failback(w: World, v: Host, dice: Random) -> None:
    peer = await served(w, v, dice, only_peer=True, by_order=True)
    await lose_peer(w, v, peer, dice, dice.choice(["pause", "pause", "networks", "paths"]))


@episode(cards=2)
async def same_peer(w: World, v: Host, dice: Random) -> None:
    """The connection breaks, and only the same peer can serve."""
    peer = await served(w, v, dice, only_peer=True, by_order=False)
    trap = Trap(w, w.on(v))
    await trap.hold(peer, control_too=True)
    loses_peer(w, v, peer)
    await w.cut(v, NETWORKS)
    await asyncio.sleep(2)
    await w.mend(v, NETWORKS)
    await trap.spring(WAITS_S + 1)


@episode(cards=2 if KERNEL else 1, overlaps=[])
async def same_peer_one_path(w: World, v: Host, dice: Random) -> None:
    """The only peer loses its paths until its kernel has failed the writes, and gets one
    back.  Its own VMs are idle, so nobody else has it fenced."""
    peer = await served(w, v, dice, only_peer=True, by_order=False)
    trap = Trap(w, w.on(v))
    w.hit([peer])
    await w.park(w.on(peer))
    await trap.hold(peer)
    grace = w.allow(Allowance.NO_ROUTE, [v], RECOVERY_S + w.registers_in(), whole=True)
    await w.cut(peer, PATHS)
    await asyncio.sleep(dice.uniform(8, 10))
    await w.mend(peer, (dice.choice(PATHS),))
    grace.end = w.now()
    await trap.spring(RECOVERY_S)


@episode()
async def proxy_restarts(w: World, v: Host, dice: Random) -> None:
    peer = await served(w, v, dice, only_peer=dice.random() < 0.7)
    trap = Trap(w, w.on(v))
    await trap.hold(peer, control_too=True)
    loses_peer(w, v, peer)
    w.meanwhile(w.restart(peer, "proxy", dice.choice([SIGKILL, SIGKILL, SIGTERM])))
    await trap.spring(WAITS_S + 1)


async def jam(w: World, v: Host, peer: Host, networks: tuple[str, ...], kill: bool,
              linger: float) -> None:
    """Writes hang in the network to the peer, and arrive after their connection is closed."""
    trap = Trap(w, w.on(v))
    await w.park(trap.vms)
    loses_peer(w, v, peer)
    w.tell(f"frames to {peer.name} queue up on {' and '.join(networks)}")
    await shell("jam", peer.name, *networks)
    w.undo.append(lambda: shell("unjam", peer.name, *networks))
    await trap.watch()
    w.begin_weather()
    if kill:
        await asyncio.sleep(0.2)
        await w.restart(v, "plugin", SIGKILL)
    await trap.wait(10)
    await asyncio.sleep(linger)
    w.tell("the frames arrive")
    await shell("deliver", peer.name, *networks)
    await asyncio.sleep(1.5)


@episode(cards=2, overlaps=[])
async def network_jams(w: World, v: Host, dice: Random) -> None:
    peer = await served(w, v, dice, only_peer=True, by_order=False)
    await jam(w, v, peer, (dice.choice(NETWORKS),), False, 0)


@episode(cards=2, overlaps=[])
async def network_jams_plugin_dies(w: World, v: Host, dice: Random) -> None:
    peer = await served(w, v, dice, only_peer=True, by_order=False)
    await jam(w, v, peer, (dice.choice(NETWORKS),), True, 0)


@episode(cards=2)
async def networks_jam(w: World, v: Host, dice: Random) -> None:
    """The peer is fenced, and has registered again when the writes arrive."""
    peer = await served(w, v, dice, by_order=True)
    await jam(w, v, peer, NETWORKS, dice.random() < 0.5, 3)


@episode(cards=2, overlaps=[])
async def numbers_differ(w: World, v: Host, dice: Random) -> None:
    """A peer's configuration gives it another number than the other hosts' do."""
    peer = dice.choice(w.others(v))
    with open(peer.config) as f:
        right = f.read()

    async def restart_with(text: str) -> None:
        w.tell(f"{peer.name} restarts with {'its' if text == right else 'another'} number")
        grace = w.allow(Allowance.RESTART, [peer], 4, whole=True)
        for service in ("plugin", "proxy"):
            await peer.stop(service, SIGTERM)
        with open(peer.config, "w") as f:
            f.write(text)
        for vm in w.on(peer):  # every block has a request waiting for the new plugin
            for block in vm.blocks:
                block.wake.set()
        await asyncio.sleep(RESTART_S)
        peer.start()
        grace.end = w.now()

    async def is_offered() -> bool:
        return any(p["host"] == peer.name and p["state"] == "ready"
                   for p in (await v.status() or {"peers": []})["peers"])

    await restart_with(re.sub(rf"(\[host {peer.name}\]\nnumber = )\d+", r"\g<1>9", right))
    w.undo.append(lambda: restart_with(right))
    await w.park(w.on(peer))
    w.resume(w.on(peer))
    await until(is_offered, 3, 0.3)
    await w.redirect(v, peer)
    if await v.route() == peer.name:
        trap = Trap(w, w.on(v))
        await trap.hold(peer, "wire", control_too=True)
        loses_peer(w, v, peer)
        w.pause(peer, "proxy")
        await trap.spring()


# ---- the victim's processes ---------------------------------------------------------


@episode(cards=2)
async def plugin_dies(w: World, v: Host, dice: Random) -> None:
    trap = Trap(w, w.on(v))
    await trap.hold(v, control_too=True)
    number = dice.choice([SIGKILL, SIGKILL, SIGKILL, SIGTERM])
    dead = dice.choice(["plugin", "plugin", "device", "plugin device"]) if KERNEL else "plugin"
    for service in dead.split():
        w.meanwhile(w.restart(v, service, number if service == "plugin" else SIGKILL))
    await trap.spring(WAITS_S + 1)


@episode(cards=2)
async def helper_dies(w: World, v: Host, dice: Random) -> None:
    """That of v's plugin, or of the proxy that serves v."""
    host, service = (v, "plugin") if dice.random() < 0.5 else (await served(w, v, dice), "proxy")
    helper = await host.helper_of(service)
    trap = Trap(w, w.on(v))
    await trap.hold(host, control_too=True)
    if host is not v:
        loses_peer(w, v, host)
    w.meanwhile(w.restart(host, service, SIGKILL, helper))
    await trap.spring(WAITS_S + 1)


async def strand_register(w: World, v: Host) -> str:
    """Kills v's plugin while its REGISTER for the second path waits for its paused helper.
    Returns that helper; v's plugin and proxy are stopped."""
    for service in "plugin", "proxy":
        await v.stop(service, SIGTERM)
    keys = {line.split()[0] for line in w.array.say("keys") if w.owner(line) == v.name}
    w.array.say(*(f"lose keys {key}" for key in keys),
                f"rule name=register first=yes op=pr-out sa=6 {v.initiator} hold=before")
    v.start("plugin")
    await w.expect(f"{v.name} registers", lambda: w.array.held("register"))
    await w.expect(f"the plugin of {v.name} answers", v.status)
    helper = await v.helper_of("plugin")
    v.services["plugin"].send(SIGSTOP)
    await asyncio.sleep(0.5)
    w.array.say("forget register", "release register")
    await asyncio.sleep(0.5)
    await v.kill(helper, SIGSTOP)
    v.services["plugin"].send(SIGCONT)
    await asyncio.sleep(1)
    await v.stop("plugin", SIGKILL)
    w.tell(f"the plugin of {v.name} is killed, and its paused helper has a REGISTER to send")
    return helper


@episode(cards=2 * KERNEL, overlaps=[])
async def helper_is_late(w: World, v: Host, dice: Random) -> None:
    """Its REGISTER would undo a fence of v, whose paused proxy has a client's writes.  So v must
    not serve until that helper has exited."""
    async def is_served() -> bool:
        await w.redirect(client, v)
        return await client.route() == v.name

    client = max(dice.sample(w.others(v), 2), key=lambda host: len(w.on(host)))
    w.hit(w.hosts)
    w.allow(Allowance.MUST_REGISTER, w.hosts, w.registers_in())
    w.allow(Allowance.RESTART, [v], whole=True)
    helper = await strand_register(w, v)
    v.start("proxy")
    if await until(is_served, 20, 3):
        trap = Trap(w, w.on(client))
        await w.park(trap.vms)
        loses_peer(w, client, v)
        w.pause(v, "proxy")
        await asyncio.sleep(0.1)
        await trap.watch()
        await asyncio.sleep(0.1)
        await w.cut(v, NETWORKS)
        await trap.wait(20)
    await v.kill(helper, SIGCONT)
    await asyncio.sleep(1)
    v.services["proxy"].send(SIGCONT)
    await asyncio.sleep(1)
    v.start("plugin")


@episode(cards=2)
async def plugin_dies_redirected(w: World, v: Host, dice: Random) -> None:
    peer = await served(w, v, dice)
    trap = Trap(w, w.on(v))
    await trap.hold(peer)
    loses_peer(w, v, peer)
    w.pause(peer, "proxy")
    w.meanwhile(w.restart(v, "plugin", SIGKILL))
    await trap.spring()


@episode(cards=5, overlaps=[])
async def fence_interrupted(w: World, v: Host, dice: Random) -> None:
    """A second fault hits the fence of the host that holds the victim's writes.  The fence
    is a peer's, or the victim's own at its failback."""
    sender, fails_back = v, dice.random() < 0.35
    if fails_back or dice.random() < 0.4:
        sender = await served(w, v, dice, only_peer=fails_back, by_order=fails_back)
    blow = dice.choice(["error", "delay", "plugin", "delay" if fails_back else "proxy"])
    trap = Trap(w, w.on(v))
    await trap.hold(sender)
    w.hit(w.hosts)
    w.allow(Allowance.RESET, w.hosts, 4 + w.registers_in())
    answer = "count=4 do=yes abort=none sense=4/44/00" if blow == "error" else "hold=before"
    w.tell(f"PREEMPT AND ABORT: {answer}")
    w.array.say(f"rule name=fence first=yes op=pr-out sa=5 {answer}")
    grace = w.allow(Allowance.SLOW_ARRAY, [v], whole=blow != "error")
    await w.cut(sender, PATHS if sender is v else NETWORKS)
    if blow == "error":
        w.undo.append(lambda: w.array.say("forget fence"))
    else:
        await until(lambda: w.array.held("fence"), 10)
        await asyncio.sleep(2 * WAITS_S if blow == "delay" else 0)
        w.array.say("forget fence")
        for host in {"plugin": [v], "proxy": w.others(v, sender)}.get(blow, []):
            w.meanwhile(w.restart(host, blow, SIGKILL))
        await asyncio.sleep(WAITS_S)
        w.array.say("release fence")
    grace.end = w.now()
    await trap.spring()


@episode()
async def starved(w: World, v: Host, dice: Random) -> None:
    """A process runs a tenth of the time or not at all, while the victim loses its paths."""
    host, service = dice.choice([(v, "plugin")] + [(h, "proxy") for h in w.others(v)])
    process, trap = host.services[service], Trap(w, w.on(v))
    gap, rounds = dice.choice([(0.3, 12), (1.2, 3), (4, 1)])
    await trap.hold(v)
    await w.cut(v, PATHS)
    w.tell(f"the {service} of {host.name} is paused {rounds} times for {gap} s")
    loses_peer(w, v, host)
    grace = w.allow(Allowance.PROCESS, [v], whole=True)
    for _ in range(rounds):
        process.send(SIGSTOP)
        await asyncio.sleep(gap)
        process.send(SIGCONT)
        await asyncio.sleep(0.03)
    grace.end = w.now()
    await trap.spring()


async def operate(w: World, v: Host, peer: Host | None, dice: Random) -> None:
    """An orderly end of the victim's route or of a process on it."""
    target = dice.choice(w.others(v, *[peer] if peer else []))
    deed = dice.choice(["redirect", "redirect", "reload", "restart"] +
                       (["return", "return", "return", "drain", "reload proxy"] if peer else []))
    if deed == "redirect":
        await w.redirect(v, target)
    elif deed == "restart":
        await w.restart(v, "plugin", SIGTERM)
    elif peer and deed == "drain":
        await w.drain(peer)
    elif peer and deed == "reload proxy":
        w.tell(f"the proxy of {peer.name} gets SIGHUP")
        peer.services["proxy"].send(SIGHUP)
    else:
        await w.order(v, deed, LUN)


@episode(cards=3)
async def operator(w: World, v: Host, dice: Random) -> None:
    peer = await served(w, v, dice, by_order=True) if dice.random() < 0.6 else None
    trap = Trap(w, w.on(v))
    await trap.hold(peer or v, control_too=True)
    w.may_be_fenced(peer or v)
    w.meanwhile(operate(w, v, peer, dice))
    await trap.spring(WAITS_S)


@episode(cards=7, overlaps=HUNG_FENCE)
async def planned_move(w: World, v: Host, dice: Random) -> None:
    """Away from a healthy route, whose writes hang for longer than the move waits."""
    async def is_moving() -> bool:
        return await v.route() in ("opening", "returning")

    reason = dice.choice(["paths", "paths", "return", "return", "drain", "other peer", "redirect"])
    sender = v if reason == "redirect" else await served(w, v, dice, by_order=reason != "paths")
    trap = Trap(w, w.on(v))
    await trap.hold(sender, control_too=True)
    w.may_be_fenced(sender)
    if reason == "paths":
        await w.mend(v, PATHS)
    elif reason == "drain":
        w.meanwhile(w.drain(sender))
    elif reason == "return":
        w.meanwhile(w.order(v, "return", LUN))
    else:
        w.meanwhile(w.redirect(v, dice.choice(w.others(v, sender))))
    if dice.random() < 0.4:  # the next plugin must know of both routes
        await until(is_moving, 3 * WAITS_S, 0.1)
        await asyncio.sleep(dice.uniform(0.1, 0.6))
        w.meanwhile(w.restart(v, "plugin", SIGKILL))
    await trap.spring(3 * WAITS_S)


@episode(cards=12, overlaps=[])
async def blows(w: World, v: Host, dice: Random) -> None:
    """Two or three in any order, on the victim or on the host that holds its writes."""
    async def restart(host: Host, service: str) -> None:
        w.meanwhile(w.restart(host, service, dice.choice([SIGKILL, SIGKILL, SIGTERM])))

    async def order(*words: str) -> None:
        await w.order(v, *words)

    async def move() -> None:
        w.meanwhile(order("redirect", LUN, third.name) if sender is v or dice.random() < 0.5
                    else order("return", LUN))
        w.undo.append(lambda: order("return", LUN))

    async def lock_out() -> None:
        w.array.say(f"rule name=login first=yes op=login {sender.initiator} response=0301")
        w.undo.append(lambda: w.array.say("forget login"))
        await w.drop_sessions(sender)

    sender = await served(w, v, dice) if dice.random() < 0.5 else v
    third = dice.choice(w.others(v, sender))
    choices: list[Callable[[], Coroutine[Any, Any, None]]] = [
        lambda: w.cut(sender, PATHS),
        lambda: w.cut(sender, (dice.choice(PATHS),)),
        lambda: w.drop_sessions(sender), lock_out, move,
        lambda: restart(third if sender is v else sender, "proxy"),
        lambda: w.cut(sender, tuple(dice.sample(NETWORKS, dice.randint(1, 2))))]
    drawn = dice.sample(choices, dice.randint(1, 2))
    if len(drawn) == 1 or dice.random() < 0.3:
        drawn.insert(dice.randint(0, len(drawn)), lambda: restart(v, "plugin"))
    trap = Trap(w, w.on(v))
    await trap.hold(sender, control_too=True)
    w.hit(w.hosts)
    w.allow(Allowance.NO_ROUTE, [v, sender], whole=True)
    w.may_be_fenced(third)
    for blow in drawn:
        await blow()
        await asyncio.sleep(dice.choice([0, 0.3, 1.2]))
    await trap.spring(RECOVERY_S)


# ---- VMs that start again -----------------------------------------------------------


@episode(cards=2, overlaps=[])
async def queued_vm_killed(w: World, v: Host, dice: Random) -> None:
    """Allowance.KILLED_VM: its writes are only queued, and it does not use the device."""
    trap = Trap(w, [vm for vm in w.on(v) if vm.front != "device"][:2])
    await w.park(trap.vms)
    grace = w.allow(Allowance.NO_ROUTE, [v], RECOVERY_S, whole=True)
    await w.cut(v, PATHS + NETWORKS)

    async def is_queueing() -> bool:
        return await v.route() == "queueing"

    await w.expect(f"{v.name} queues", is_queueing, 0.2)
    await trap.watch()
    await asyncio.sleep(0.3)
    await asyncio.gather(*(vm.kill() for vm in trap.vms))
    w.move(trap.vms, dice.choice(w.others(v)))
    await trap.wait(10)
    await w.mend(v, dice.choice([PATHS, NETWORKS]))
    grace.end = w.now()
    await asyncio.sleep(2)


@episode()
async def vm_killed(w: World, v: Host, dice: Random) -> None:
    """It starts elsewhere when detourctl settled allows it."""
    peer = await served(w, v, dice) if dice.random() < 0.5 else None
    trap = Trap(w, [vm for vm in w.on(v) if vm.front != "device"][:1])
    await trap.hold(peer or v, control_too=True)
    w.meanwhile(trap.spring(WAITS_S + 1))
    await asyncio.gather(*(vm.kill() for vm in trap.vms))
    if await w.order(v, "settled", "--wait", "90s") != 0:
        raise Stuck(f"{v.name} does not settle")
    w.move(trap.vms, dice.choice(w.others(v)))


@episode(cards=0)
async def vm_killed_unsettled(w: World, v: Host, dice: Random) -> None:
    """Its stop waits for nothing, so only the hook of its start can."""
    trap = Trap(w, [vm for vm in w.on(v) if vm.front != "device"][:1])
    await trap.hold(v, control_too=True)
    w.meanwhile(trap.spring(WAITS_S + 1))
    await asyncio.gather(*(vm.kill() for vm in trap.vms))
    await w.start_vms(trap.vms, dice.choice(w.others(v)))


@episode(cards=2)
async def vm_restarts(w: World, v: Host, dice: Random) -> None:
    """At once and on the same host, whose plugin must order the old and the new writes."""
    peer = await served(w, v, dice) if dice.random() < 0.3 else None
    trap = Trap(w, [vm for vm in w.on(v) if vm.front != "device"])
    await trap.hold(peer or v, control_too=True)
    await asyncio.gather(*(vm.kill() for vm in trap.vms))
    w.move(trap.vms, v)
    if dice.random() < 0.5:  # the new writes overlap only a part of the old ones
        for vm in trap.vms:
            vm.park()
            for block in vm.blocks:
                w.meanwhile(vm.write_sector(block))
    await trap.spring(WAITS_S)


@episode(cards=2, overlaps=[])
async def host_dies(w: World, v: Host, dice: Random) -> None:
    """The held writes are in its peer."""
    peer = await served(w, v, dice, by_order=True)
    trap = Trap(w, w.on(v))
    await trap.hold(peer, control_too=True)
    w.may_be_fenced(peer)
    vms = await w.power_off(v)
    booted = asyncio.create_task(v.boot())
    if dice.random() < 0.7:  # as after a watchdog's reset; the plugin is slower to start
        await booted
        w.tell(f"{v.name} is back")
        v.start("proxy")
        await asyncio.sleep(1)
    w.meanwhile(trap.spring(2 * WAITS_S))
    await w.start_vms(vms, dice.choice(w.others(v)))
    await booted
    w.undo.append(v.start)


@episode(cards=3, overlaps=HUNG_FENCE)
async def local_host_dies(w: World, v: Host, dice: Random) -> None:
    """The held writes are on its own paths, and it stays off."""
    trap = Trap(w, w.on(v))
    await trap.hold(v, dice.choice(["before", "before", "wire"]))
    vms, heir = await w.power_off(v), dice.choice(w.others(v))
    if not w.tas:  # Allowance.NOT_NAMED
        await w.order(heir, "gone", v.name, "--wait", "90s")
    await w.start_vms(vms, heir)
    await trap.spring()
    await v.boot()
    w.undo.append(v.start)


@episode(cards=3, overlaps=HUNG_FENCE)
async def local_host_reboots(w: World, v: Host, dice: Random) -> None:
    """The same, but it is back before its VMs start."""
    async def start_proxy(delay: float) -> None:
        await asyncio.sleep(delay)
        v.start("proxy")

    trap = Trap(w, w.on(v))
    await trap.hold(v)
    vms = await w.power_off(v)
    if KERNEL:  # open-iscsi's ISIDs depend on the order of its logins
        w.array.say(f"retire *:{v.name}")
    await v.boot()
    w.tell(f"{v.name} is back")
    if dice.random() < 0.3:
        v.start()
        w.move(vms, v)
    else:  # the plugin, whose own state would have it fence, is slower to start
        heir = dice.choice(w.others(v))
        w.undo.append(v.start)
        # The hook runs before the proxy listens.  A longer delay would have v fenced.
        await asyncio.gather(start_proxy(dice.uniform(0, 1)), w.start_vms(vms, heir))
    await trap.spring(2 * RECOVERY_S)


@episode(overlaps=[])
async def lease_expires(w: World, v: Host, dice: Random) -> None:
    """A lock manager restarts a dead host's VMs without the hook.  Their writes are in its
    peer, and the array holds every retry too."""
    peer = await served(w, v, dice, by_order=True)
    trap = Trap(w, w.on(v))
    await trap.hold(peer)
    trap.rules(trap.vms, f"{peer.initiator} hold=before")
    w.may_be_fenced(peer)
    vms = await w.power_off(v)
    await asyncio.gather(v.boot(), asyncio.sleep(LEASE_S))
    w.array.say("forget trap")
    w.move(vms, w.others(v, peer)[0])
    await trap.spring()
    w.undo.append(v.start)


@episode(overlaps=[])
async def host_dies_peer_isolated(w: World, v: Host, dice: Random) -> None:
    """The peer then loses its paths.  Its own VMs are idle, so nobody has it fenced."""
    async def mend_late() -> None:
        await trap.wait(4 * WAITS_S)
        await w.mend(peer, PATHS)
        await trap.spring(WAITS_S)

    peer = await served(w, v, dice, by_order=True)
    trap = Trap(w, w.on(v))
    w.hit([peer])
    await w.park(w.on(peer))
    await trap.hold(peer)
    vms = await w.power_off(v)
    await w.cut(peer, PATHS)
    w.meanwhile(mend_late())
    await w.start_vms(vms, w.others(v, peer)[0])
    await v.boot()
    w.undo.append(v.start)


@episode(overlaps=[])
async def peer_reboots(w: World, v: Host, dice: Random) -> None:
    peer = await served(w, v, dice)
    trap = Trap(w, w.on(v))
    await trap.hold(peer)
    loses_peer(w, v, peer)
    vms = await w.power_off(peer)
    w.meanwhile(trap.spring())
    await peer.boot()
    peer.start()
    await w.start_vms(vms, peer)


# ---- the array ----------------------------------------------------------------------


@episode(cards=3, overlaps=[])
async def commands_refused(w: World, v: Host, dice: Random) -> None:
    """Single ones of each kind, with answers after which Linux repeats a command."""
    answers = ["status=busy", "status=full", "status=aborted", "sense=b/47/00", "sense=6/2a/01",
               "sense=6/38/07", "sense=2/04/01"]
    sender = await served(w, v, dice, by_order=True) if dice.random() < 0.4 else v
    await w.park(w.on(v))
    for answer in dice.sample(answers, 4):
        vm, kind = dice.choice(w.on(v)), dice.choice(["write", "zero"])
        block = dice.choice(vm.blocks)
        w.tell(f"{answer} for one {kind}, flush and read of {vm.name}")
        w.array.say(f"rule name=once op=flush {sender.initiator} count=1 {answer}",
                    *(f"rule name=once op={op} lba={block.lba}-{block.last_lba} count=1 {answer}"
                      for op in ("write", "same", "read")))
        await vm.write(block, kind)
        await vm.flush()
        await vm.read(block)
        w.array.say("forget once")
    w.resume(w.on(v))


async def fill_cache(w: World, v: Host, dice: Random, redirected: float) -> Host | None:
    """Parks all VMs.  Only the victim's have unflushed writes, because the array reports a
    loss to one host.  With that chance the victim is redirected before the last ones."""
    await w.park(w.vms + [w.control])
    await asyncio.gather(*(vm.flush() for vm in w.vms))
    w.array.say("set cached 1 on")  # flushes
    kind, moves = dice.choice(["write", "zero"]), dice.random() < redirected
    if moves or dice.random() < 0.5:  # a proxy leaves nothing in the cache
        await asyncio.gather(*(vm.write(vm.blocks[0], kind) for vm in w.on(v)))
    peer = await served(w, v, dice, by_order=True) if moves else None
    flushes = []
    if not peer and dice.random() < 0.7:  # a flush is answered after writes that it does not cover
        w.array.say("rule name=early first=yes lun=1 op=flush count=1 hold=after for=500")
        flushes.append(asyncio.create_task(w.on(v)[0].flush()))
        await until(lambda: w.array.held("early"), 2, 0.005)
        w.array.say("forget early")
    await asyncio.gather(*flushes, *(vm.write(vm.blocks[1], kind) for vm in w.on(v)))
    return peer


def lose_cache(w: World, v: Host, *report: str) -> None:
    w.array.say("lose cache", *report)
    for vm in w.on(v):
        vm.lost = any([b.lose(os.pread(w.array.file, b.size, b.offset)) for b in vm.blocks])
        w.counts["VMs that lost cached writes"] += vm.lost


@episode(cards=3, overlaps=[])
async def flush_fails(w: World, v: Host, dice: Random) -> None:
    """The array reports the loss to the next flush only, which may be detour's own."""
    peer = await fill_cache(w, v, dice, redirected=0.75)
    delay, lost_at = dice.choice([1, 1500, 1500]), w.now()
    w.tell(f"the array loses its cache, and fails one flush after {delay} ms")
    # No other flush succeeds before the report.
    lose_cache(w, v, *(f"rule name=report lun={lun} op=flush count=1 again=yes sense=3/11/00 "
                       f"hold=before for={delay}" for lun in (1, 2)),
               f"rule name=report lun=1 op=flush hold=before for={delay}")

    async def flush_control() -> None:
        await w.control.write(w.control.blocks[0], "write")
        if not await w.control.flush():
            w.allow(Allowance.SHARED_FLUSH, [v], flush_errors=1).start = lost_at

    async def confirm_loss() -> None:
        """As an administrator does, once the block device's flushes wait."""
        while not over.is_set():
            if (await v.status() or {}).get("flushes_suspended"):
                await w.order(v, "confirm-loss", LUN)
            await asyncio.sleep(0.2)

    over = asyncio.Event()
    w.meanwhile(confirm_loss())
    await asyncio.gather(flush_control(), operate(w, v, peer, dice))
    w.allow(Allowance.SLOW_ARRAY, [v], 2 * delay / 1000)
    await asyncio.sleep(dice.choice([0, delay / 1000 + 0.5]))
    await dice.choice(w.on(v)).flush()
    w.array.say("forget report")
    await asyncio.gather(*(vm.flush() for vm in w.on(v)))
    over.set()
    await v.ctl("confirm-loss", LUN)
    w.resume(w.vms + [w.control])


@episode(cards=5, kernel=False, overlaps=[])
async def cache_lost(w: World, v: Host, dice: Random) -> None:
    """Reported by a deferred error or by POWER ON, which Linux does not pass on."""
    peer = await fill_cache(w, v, dice, redirected=0.5)
    if dice.random() < 0.6:  # what a process knows of unflushed writes must outlast it
        host, service = (peer, "proxy") if peer and dice.random() < 0.7 else (v, "plugin")
        loses_peer(w, v, host)
        await w.restart(host, service, dice.choice([SIGKILL, SIGKILL, SIGTERM]))
        await w.expect(f"{host.name} registers", lambda: w.is_registered(host))
        await asyncio.gather(asyncio.sleep(1), *(vm.request("read", vm.blocks[0]) for vm in w.on(v)))
    first = w.on(v)[0]
    if dice.random() < 0.3:
        w.tell("the array loses its cache, and reports a deferred error")
        w.allow(Allowance.CACHE, [v], flush_errors=1)
        lose_cache(w, v, f"rule name=report op=read lba={first.blocks[0].lba} count=1 "
                         "sense=3/0c/00 format=71")
        w.undo.append(lambda: w.array.say("forget report"))
    else:
        w.tell("the array loses power and its cache")
        w.allow(Allowance.CACHE, w.hosts, flush_errors=1)
        lose_cache(w, v, "attention 29/01", "set power-on on")
        # A later session may draw an old one's ISID, and would get its POWER ON.
        w.undo.append(lambda: w.array.say("set power-on off", "lose attentions"))
        await w.drop_sessions(None)
        # Allowance.CACHE: a peer's flush may succeed until the array has reported to v.
        await asyncio.sleep(0.5)
        await w.expect(f"{v.name} has its paths again", lambda: w.has_paths(v), 0.1)
    await first.request("read", first.blocks[0])
    if not peer and dice.random() < 0.4:
        await w.restart(v, "plugin", dice.choice([SIGKILL, SIGTERM]))
    await asyncio.gather(*(vm.flush() for vm in w.vms))
    w.resume(w.vms + [w.control])


@episode(cards=0, overlaps=[])
async def lun_replaced(w: World, v: Host, dice: Random) -> None:
    """By mistake, and the array reports it.  Allowance.REMAP: the VMs are idle until the
    hosts have had that report."""
    def all_are_told() -> bool:
        w.commands += w.array.news()
        told = {line.split()[1] for line in w.commands[before:] if line.endswith("6/3f/0e")}
        return len(told) >= len(w.hosts)

    await w.park(w.vms)
    w.commands += w.array.news()
    before = len(w.commands)
    grace = w.allow(Allowance.NO_ROUTE, w.hosts, RECOVERY_S, whole=True)
    w.tell("the LUN's number leads to another volume")
    w.array.say("map 1 3 3f/0e")
    await w.expect("the hosts get the unit attention", all_are_told, 0.2)
    await asyncio.sleep(8)
    w.resume(w.vms)
    await asyncio.sleep(4)
    with open(f"{DIR}/lun3", "rb") as other:
        for vm in w.vms:
            if any(any(os.pread(other.fileno(), b.size, b.offset)) for b in vm.blocks):
                vm.check("a write has reached", "another volume")
    w.array.say("map 1 1 3f/0e")
    grace.end = w.now()


@episode(overlaps=weather.ANYTIME)
async def cold_start(w: World, v: Host, dice: Random) -> None:
    """All processes restart, at times on an array without keys."""
    w.begin_weather()
    grace = w.allow(Allowance.RESTART, w.hosts, 4, whole=True)
    number = dice.choice([SIGKILL, SIGTERM])
    w.tell(f"all plugins and proxies get {number.name}")
    await asyncio.gather(*(h.stop(s, number) for h in w.hosts for s in ("plugin", "proxy")))
    if dice.random() < 0.5:
        w.lose_keys()
    for host in dice.sample(w.hosts, len(w.hosts)):
        await asyncio.sleep(0.3)
        host.start()
    grace.end = w.now()


@episode(cards=0, overlaps=[])
async def rolling_reboot(w: World, v: Host, dice: Random) -> None:
    """Of both controllers, with nothing else going on, so the limits are tighter."""
    def failovers() -> int:
        return sum(open(f"{DIR}/log/plugin-{h.name}").read().count("-> opening") for h in w.hosts)

    def longest_wait(control: bool) -> float:
        spans = [(r.start, min(r.end, w.now())) for r in w.record.requests
                 if r.start >= began and (r.host == CONTROL) == control]
        return max(end - start for start, end in spans)

    day, began = Day(w, v, dice), w.now()
    before = failovers(), w.resets()
    await day.live([life.reboot_ports(w, day, dice, dice.sample([1, 2], 2))], restarts=False)
    await asyncio.sleep(8 * KEY_CHECK_S)  # until every process has read the keys
    if (after := (failovers(), w.resets())) != before:
        w.complain("unrest", f"failovers and LUN RESETs went from {before} to {after}")
    ours, plain = longest_wait(False), longest_wait(True)
    w.tell(f"the longest pause was {ours:.1f} s, and the control's {plain:.1f} s")
    if ours > plain + 3:
        w.complain("long pause", f"{ours:.1f} s, and {plain:.1f} s on the control")


@episode(cards=2, overlaps=[])
async def lasting_weather(w: World, v: Host, dice: Random) -> None:
    """A fault of the array outlasts detour's recovery, which must then be over."""
    fault = dice.choice([weather.latency, weather.busy, weather.bad_blocks] + weather.ONE_PORT)
    if dice.random() < 0.5:
        await served(w, v, dice, by_order=False)
    w.meanwhile(fault(w, dice, 20))
    await asyncio.sleep(15)
    await w.stays_quiet(4.5)
