#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick
# The judge of make harm objects where it must.
# shellcheck source=tests/lib/tap.sh
. "$(dirname "$0")/../lib/tap.sh"
cd "$(dirname "$0")/../harm" || exit 1

# judge NAME STATEMENTS
judge() {
    check "$1" python3 -B -c '
from judge import *
h = History(8192, 4096)
def write(acknowledged=True):
    version = h.send(False)
    if acknowledged:
        h.acknowledge()
    return pattern(8192, 4096, version)
def request(host, start, end, error=0, kind="write"):
    return Request("vm", host, kind, 0, start, end, error)
def stalls(*requests, **more):
    waited, limit, _ = worst_wait(Record(list(requests), **more), 100)
    return waited > limit
def false(*requests, **more):
    return len(false_errors(Record(list(requests), **more)))
'"$2"
}

judge "an overwritten version is wrong" '
old, new = write(), write()
assert h.objection(old) and not h.objection(new)'
judge "a write without acknowledgement may be there or not" '
old, new = write(), write(False)
assert not h.objection(old) and not h.objection(new)'
judge "torn, misplaced and unwritten data is wrong" '
old, new = write(), write()
assert h.objection(new[:512] + old[512:]) and h.objection(new[512:] + new[:512])
assert h.objection(pattern(0, 4096, 2))
assert h.objection(pattern(8192, 4096, 3)) and h.objection(pattern(8192, 4096, 0))'
judge "a write without acknowledgement may be torn, but only between sectors" '
old, new = write(), write(False)
assert not h.objection(old[:512] + new[512:]) and h.objection(old[:256] + new[256:])'
judge "a refusal excuses an error only if the control has one too" '
ours, plain = request("a", 1, 2, 5), request(CONTROL, 1, 2, 5)
refusals = [Refusal(("write",), 0, 3)]
assert false(ours, plain) == 1 and false(ours, refusals=refusals) == 1
assert false(ours, ours, plain, refusals=refusals) == 0
assert false(request("a", 4, 5, 5), request("a", 1, 2, 5, "read"), plain, refusals=refusals) == 2'
judge "an error of the control excuses no other errno, no late error and no series" '
ours, plain = request("a", 1, 2, 28), request(CONTROL, 1, 2, 28)
refusals = [Refusal(("write",), 0, 9, sense="7/27/07")]
assert false(ours, request("a", 1, 2, 22), request("a", 1, 490, 28), plain, refusals=refusals) == 2
assert false(ours, ours, ours, plain, request(CONTROL, 3, 4), refusals=refusals) == 2'
judge "one lost cache excuses one failed flush of a VM" '
flush = request("a", 1, 2, 5, "flush")
assert false(flush, flush, graces=[Grace(["a"], 0, allowance=Allowance.CACHE, flush_errors=1)]) == 1'
judge "a repeated report is excused only when the route has changed" '
flush = request("a", 1, 2, 5, "flush")
graces = [Grace(["a"], 0, allowance=Allowance.SHARED_FLUSH, flush_errors=1, needs_move=True)]
assert false(flush, graces=graces, moves=[Fault(["b"], 0), Fault(["a"], 3)]) == 1
assert false(flush, graces=graces, moves=[Fault(["a"], 0, 3)]) == 0'
judge "a wait is compared with that of the control at the same time" '
assert stalls(request("a", 1, 5), request(CONTROL, 10, 20))
assert not stalls(request("a", 1, 5), request(CONTROL, 1, 3), faults=[Fault(["a"], 0)])'
judge "the fault of another host may cost less than an own fault" '
assert stalls(request("a", 1, 2.8), faults=[Fault(["b"], 0)])
assert not stalls(request("a", 1, 2.8), faults=[Fault(["a"], 0)])'
judge "a pause of the machine excuses a wait, and no error" '
assert not stalls(request("a", 1, 5), pauses=[(1, 4)])
assert false(request("a", 1, 5, 5), pauses=[(0, 9)]) == 1'
judge "an allowance holds only for its host" '
graces = [Grace(["b"], 0, 9, allowance=Allowance.FENCED, seconds=5)]
assert stalls(request("a", 1, 5), graces=graces) and not stalls(request("b", 1, 5), graces=graces)'
judge "a request that never completes fails the seed, even beside a longer pause" '
pause = request("b", 0, 90)
assert unanswered(Record([pause, request("a", 80, math.inf)]), 100)
assert stalls(pause) and not unanswered(Record([pause, request("a", 99.5, math.inf)]), 100)'
judge "touching a long wait of the control excuses nothing" '
assert stalls(request("a", 29.9, 35), request(CONTROL, 0, 30), faults=[Fault(["a"], 0)])'
judge "allowances do not add up" '
graces = [Grace(["a"], 0, allowance=a, seconds=4) for a in (Allowance.PEER, Allowance.FENCED)]
assert stalls(request("a", 1, 8), graces=graces) and not stalls(request("a", 1, 6), graces=graces)'
judge "a discard may not take many times as long as that of the control" '
assert slow_jobs(Record(jobs=[Job("trim", "vm", 12, 1)]))
assert not slow_jobs(Record(jobs=[Job("trim", "vm", 12, 4)]))'
judge "a host suffers while a VM is frozen or keeps getting errors" '
frozen = Record([request("a", 1, math.inf)])
assert suffering(frozen, "a", 40) and not suffering(frozen, "a", 5) + suffering(frozen, "b", 40)
errors = [request("a", t, t, 5) for t in range(15)]
assert suffering(Record(errors), "a", 15) and not suffering(Record(errors), "a", 30)
assert not suffering(Record(errors + [request("a", 15, 15)]), "a", 15)'
judge "only a VM on vhost-user-blk may wait for a full pool" '
full = [Refusal(CHANGES, 0, 20, sense=POOL_FULL)]
assert not stalls(Request("vm/vhost", "a", "write", 0, 1, 21), refusals=full)
assert stalls(Request("vm/vhost", "a", "write", 0, 1, 30), refusals=full)
assert stalls(request("a", 1, 21), refusals=full)'
tap_end
