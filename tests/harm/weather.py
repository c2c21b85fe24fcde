# SPDX-License-Identifier: BSD-3-Clause
"""Faults of the array itself.  They hit the control too, and end by themselves."""
import asyncio
import collections
from random import Random
from typing import Any, Callable, Coroutine

from judge import CHANGES, CONTROL, Allowance, Grace, Refusal
from lab import KERNEL, until
from world import World

DATA = ("read", "write", "flush", "same", "unmap")
OTHER = ("inquiry", "ready", "capacity", "mode", "ports", "pr-in", "pr-out")
REQUESTS = ("read", "flush", *CHANGES)
# What a failover or a new registration sends in sequence.  The control needs none.
FENCE_COMMANDS = 10 if KERNEL else 6

Weather = Callable[[World, Random, float], Coroutine[Any, Any, None]]


async def lasts(w: World, text: str, seconds: float, *rules: str) -> None:
    w.tell(f"for {seconds:.1f} s: {text}")
    w.hit(w.hosts)
    w.array.say(*(f"rule name=weather {rule}" for rule in rules))
    await asyncio.sleep(seconds)
    w.array.say("forget weather")


def expect_errors(w: World, refusal: Refusal, text: str, *rules: str) -> None:
    """The rules that the caller sets may fail requests, as far as they fail the control's."""
    async def ask_control() -> None:
        """Other faults may have kept the control from meeting this one."""
        requests = w.record.requests
        errors = collections.Counter(r.vm for r in filter(refusal.covers, requests)
                                     if r.error and r.host != CONTROL)
        if max(errors.values(), default=0) > refusal.errors_allowed(requests):
            await w.park([w.control])
            w.resume([w.control])
            start = w.now()
            await lasts(w, f"{text}, for the control", min(20, refusal.end - refusal.start),
                        *(f"lun=2 {r}" for r in rules))
            refusal.replay = start, w.now()
        if "flush" in refusal.kinds and refusal.errors_allowed(requests):
            w.allow(Allowance.SHARED_FLUSH, w.hosts, flush_errors=1).start = refusal.start
            # A proxy repeats a report in the host's next session, however late that is.
            w.record.graces += [Grace([h.name], refusal.start, allowance=Allowance.SHARED_FLUSH,
                                      flush_errors=len(w.others(h)), needs_move=True)
                                for h in w.redirected]

    w.record.refusals.append(refusal)
    w.undo.insert(0, ask_control)


async def refuses(w: World, refusal: Refusal, text: str, seconds: float, *rules: str) -> None:
    expect_errors(w, refusal, text, *rules)
    await lasts(w, text, seconds, *rules)
    refusal.end = w.now()


async def blocks_recovery(w: World, allowance: Allowance, text: str, seconds: float,
                          *rules: str) -> None:
    grace = w.allow(allowance, w.hosts, 1, whole=True)
    await lasts(w, text, seconds, *rules)
    grace.end = w.now()


async def delays(w: World, allowance: Allowance, ms: int, text: str, seconds: float,
                 *rules: str) -> None:
    """ms: what it may cost a request."""
    grace = w.allow(allowance, w.hosts, ms / 1000)
    await lasts(w, text, seconds, *rules)
    grace.end = w.now() + ms / 1000


async def latency(w: World, dice: Random, seconds: float) -> None:
    ms = round(100 * (4 * seconds) ** dice.random())
    ops = DATA + dice.choice([(), OTHER])
    await delays(w, Allowance.SLOW_ARRAY, (FENCE_COMMANDS if "pr-out" in ops else 1) * ms,
                 f"{ms} ms for each {', '.join(ops)}", seconds,
                 *(f"op={op} hold=before for={ms}" for op in ops))


async def slow_reservations(w: World, dice: Random, seconds: float) -> None:
    ms, when = dice.randint(200, 1500), dice.choice(["before", "after"])
    await delays(w, Allowance.SLOW_ARRAY, FENCE_COMMANDS * ms,
                 f"reservation commands wait {ms} ms {when} they take effect", seconds,
                 *(f"op={op} hold={when} for={ms}" for op in ("pr-in", "pr-out")))


async def hung_fence(w: World, dice: Random, seconds: float) -> None:
    """It lasts from the first PREEMPT AND ABORT, whenever that comes."""
    w.tell(f"PREEMPT AND ABORT hangs for {2 * seconds:.1f} s")
    w.hit(w.hosts)
    w.array.say("rule name=weather op=pr-out sa=5 hold=before")
    if await until(lambda: w.array.held("weather"), 10):
        grace = w.allow(Allowance.SLOW_ARRAY, w.hosts, w.registers_in(), whole=True)
        await asyncio.sleep(2 * seconds)
        grace.end = w.now()
    w.array.say("forget weather", "release weather")


async def refused_reservations(w: World, dice: Random, seconds: float) -> None:
    op = dice.choice(["pr-in", "pr-out", "pr-out sa=5"])
    answer = dice.choice(["status=busy", "sense=2/04/01", "sense=b/44/00", "sense=b/44/00 do=yes"])
    await blocks_recovery(w, Allowance.MUST_REGISTER, f"{answer} for {op}", seconds,
                          f"op={op} {answer}")


async def no_preempt_and_abort(w: World, dice: Random, seconds: float) -> None:
    await lasts(w, "PREEMPT AND ABORT is not supported", seconds, "op=pr-out sa=5 sense=5/24/00")


async def slow_task_management(w: World, dice: Random, seconds: float) -> None:
    ms = dice.randint(1000, 5000)
    await delays(w, Allowance.RESET, ms, f"{ms} ms for each abort and LUN RESET", seconds,
                 *(f"op={op} hold=before for={ms}" for op in ("abort", "reset")))


async def refused_task_management(w: World, dice: Random, seconds: float) -> None:
    await blocks_recovery(w, Allowance.RESET, "aborts and LUN RESETs are rejected", seconds,
                          "op=abort response=ff", "op=reset response=ff")


async def slow_logins(w: World, dice: Random, seconds: float) -> None:
    ms = dice.randint(1000, 4000)
    await delays(w, Allowance.SLOW_ARRAY, ms, f"{ms} ms for each login", seconds,
                 f"op=login hold=before for={ms}")


async def busy(w: World, dice: Random, seconds: float) -> None:
    answer = dice.choice(["sense=2/04/01", "status=busy", "status=full", "sense=b/44/00",
                          "sense=2/08/00", "status=aborted"])
    await refuses(w, Refusal(REQUESTS, w.now()), f"{answer} for all I/O", seconds,
                  *(f"op={op} {answer}" for op in DATA))


async def bad_blocks(w: World, dice: Random, seconds: float) -> None:
    """A medium error, a hardware error, a full thin pool or write protection."""
    op, sense = dice.choice([("read", "3/11/00"), ("write", "3/11/00"), ("read", "4/44/00"),
                             ("write", "4/44/00"), ("write", "7/27/07"), ("write", "7/27/00")])
    blocks = [vm.blocks[0] for vm in dice.sample(w.vms, 3) + [w.control]]
    # A device without WRITE SAME gets its zeroes by a write.
    kinds = ("read",) if op == "read" else CHANGES
    ops = ("read",) if op == "read" else ("write", "same")
    ranges = [str(block.lba) for block in blocks] + dice.choice([[], ["0-63"]])  # and the probes'
    await refuses(w, Refusal(kinds, w.now(), offsets=tuple(b.offset for b in blocks), sense=sense),
                  f"sense {sense} for each {op} of sectors {', '.join(ranges)}", max(seconds, 2),
                  *(f"op={op} lba={lbas} sense={sense}" for op in ops for lbas in ranges))


async def lost_keys(w: World, dice: Random, seconds: float) -> None:
    w.lose_keys()


async def sick_port(w: World, dice: Random, seconds: float) -> None:
    answer = dice.choice(["sense=b/47/00", "sense=4/44/00", "sense=2/04/03"])
    await refuses(w, Refusal(REQUESTS, w.now()), f"{answer} for all I/O on port 1", seconds,
                  *(f"op={op} port=1 {answer}" for op in DATA))


async def hung_port(w: World, dice: Random, seconds: float) -> None:
    await lasts(w, "port 1 answers pings and no command", seconds,
                *(f"op={op} port=1 hold=before" for op in DATA + OTHER))
    w.array.say("release weather")


async def controller_failover(w: World, dice: Random, seconds: float) -> None:
    took, state = dice.uniform(0.5, 3), dice.choice([2, 3])
    w.tell(f"ALUA transition of {took:.1f} s, then port 1 in state {state} for {seconds:.1f} s")
    w.hit(w.hosts)
    w.array.say("port 1 f", "port 2 f")
    if dice.random() < 0.5:
        await w.drop_sessions(None, ("san1",))
    await asyncio.sleep(took)
    w.array.say(f"port 1 {state}", "port 2 0")
    await asyncio.sleep(seconds)
    w.array.say("port 1 0")


ANYTIME: list[Weather] = [latency, slow_reservations, refused_reservations, no_preempt_and_abort,
                          slow_task_management, refused_task_management, slow_logins, busy,
                          bad_blocks]
ONE_PORT: list[Weather] = [sick_port, hung_port, controller_failover]
