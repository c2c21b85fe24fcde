#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick
# The judge of make harm objects where it must, and allows only what the guarantees list.
# shellcheck source=tests/lib/tap.sh
. "$(dirname "$0")/../lib/tap.sh"
cd "$(dirname "$0")/../harm" || exit 1

# judge NAME STATEMENTS
judge() {
    check "$1" python3 -B -c '
from judge import *
h = History(8192)
def write(acknowledged=True):
    version = h.send(False)
    if acknowledged:
        h.acknowledge()
    return pattern(8192, version)
def request(host, start, end, error=0, kind="write"):
    return Request("vm", host, kind, 0, start, end, error)
def stalls(*requests, **more):
    waited, limit, _ = worst_wait(Record(list(requests), **more), 100)
    return waited > limit
def false(*requests, **more):
    return len(false_errors(Record(list(requests), **more)))
'"$2"
}

judge "each allowance is in docs/guarantees.md" '
text = " ".join(open("../../docs/guarantees.md").read().split())
missing = [a for a in Allowance if a.value not in text]
assert not missing, missing'
judge "an overwritten version is wrong" '
old, new = write(), write()
assert h.objection(old) and not h.objection(new)'
judge "a write without acknowledgement may be there or not" '
old, new = write(), write(False)
assert not h.objection(old) and not h.objection(new)'
judge "torn, misplaced and unwritten data is wrong" '
old, new = write(), write(False)
assert h.objection(old[:512] + new[512:]) and h.objection(pattern(0, 1))
assert h.objection(pattern(8192, 3)) and h.objection(pattern(8192, 0))'
judge "a refusal excuses an error only if the control has one too" '
ours, plain = request("a", 1, 2, 5), request(CONTROL, 1, 2, 5)
refusals = [Refusal(("write",), 0, 3, real=True)]
assert false(ours, plain) == 1 and false(ours, refusals=[Refusal(("write",), 0, 3)]) == 1
assert false(ours, refusals=refusals) == 0
assert false(request("a", 4, 5, 5), request("a", 1, 2, 5, "read"), plain, refusals=refusals) == 2'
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
judge "a request that never completes is a stall" 'assert stalls(request("a", 1, math.inf))'
tap_end
