#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick
# The simulator's command line, its judges and its score.

# shellcheck source=tests/lib/sim.sh
. "$(dirname "$0")/../../lib/sim.sh"

dir=$(mktemp -d) || exit 1
trap 'rm -rf "$dir"' EXIT

check_fails "a story with an unknown host is refused" "cannot use fault 1" "$SIM" story=cut:4+1
for bad in seeds=0 failures=0 story= story=cut:1+ ignore=stuc ignore=nodata idle=500 connections=0 \
    luns=6 story=stall%2 story=cut%1 'match=('; do
    check_fails "$bad is refused" "cannot use" "$SIM" "$bad"
done
check_fails "a misspelt rule is no mutant" "no rule 'fense'" tests/sim/mutants "$SIM" fense
check_fails "a misspelt field is no limit" "no field fenses" holds 'fenses == 0' story=calm

# The retrial.  These stories count their seeds.
any_seeds=${SIM_SEEDS-} SIM_SEEDS='' small=(hosts=2 idle=100)
check_fails "a story whose limit is too low fails" "^21 of 21 seeds miss" \
    holds 'wait < 0.5' hosts=2 bulk=no story=stall+1
check_fails "so does one that every fourth seed misses, and it says how to repeat that" \
    " story=calm seed=$((SIM_SEED + 4)) seeds=1\$" holds "(seed - $SIM_SEED) % 4" "${small[@]}" story=calm
is "a rare miss passes, with a note" \
    "$(SIM_NOTES=1 holds "seed != $SIM_SEED" "${small[@]}" story=calm | sed -n 1p; echo "${PIPESTATUS[0]}")" \
    "# note: 1 of 21 seeds miss 'seed != $SIM_SEED':"$'\n0'
check_fails "a stale write gets no retrial, however the condition forbids it" "no retrial" \
    holds 'allowed != "ONE_PATH"' "${HASTY[@]}" path_fence=no hosts=6 think_ms=20 story=cut/0+8
for demand in 'fences == 1' 'fences + own_fences >= 1' 'resets >= 1' 'start > 10'; do
    check_fails "nor does a miss of $demand" "no retrial" holds "!stale && $demand" story=calm
done
check_fails "nor does a broken hard rule" "^FAILED data" holds 1 seeds=200 without=fence story=cut:1+5
check_fails "not even where the trace is searched" "^FAILED data" says FAULT said seeds=200 without=fence story=cut:1+5
check "says counts the lines of each seed" says ' FAULT ' 'said == 2' seeds=2 "${small[@]}" 'story=calm calm@0.1'
SIM_SEEDS=$any_seeds

is "seeds repeat exactly" "$("$SIM" seeds=5 report=1)" "$("$SIM" seeds=5 report=1)"

check "a failover without its fence is found" finds data without=fence story=cut:1+5
check "also after the array has lost its keys" \
    finds data without=fence bulk=no think_ms=20 story='forget cut:1@0.01+5'
check "and on another LUN" finds data without=fence luns=2 story=stall:1%2+5
check "a stall of one LUN leaves the others alone" \
    holds 'failovers == 1 && spared_failovers == 0 && spared_wait < 0.1' luns=3 story=stall:1%2+3
check "200 writes pass two disks of depth 32 in four rounds" \
    holds 'wait >= 0.4 && wait < 0.5 && control >= 0.4 && control < 0.5' slow_ms=100 story=burst:1
check "five LUNs share a controller's tags" \
    holds 'wait >= 0.4 && wait < 0.5 && excess < 0.1' transport=nvme luns=5 slow_ms=50 story=burst:1%1
check "many hosts that zero large ranges are not stuck" \
    holds 'failovers == 0' hosts=16 plugins=2 load=zeroes io_us=8000 story=calm+1
check "status may warn of requests that wait behind zeroes" \
    holds 'wait > 1' hosts=2 plugins=3 depth=32 think_ms=20 load=zeroes story=calm+10
check "ordinary load raises no alarm" holds 'alarms == 0' load=pages depth=32 think_ms=20 story=calm+15
check "nor do long zeroes that make progress" holds 'alarms == 0' load=zeroes story=calm+30
check "a request that never completes counts as a wait" \
    holds 'h[1] > 9 && h[1] < 10.1' story='stall+12 reboot:1@10+5'
check "since_ms= leaves out earlier waiting" \
    holds 'wait > 3.9 && wait < 4.5 && control < 4.5' since_ms=6000 story=stall+10
check "the connections that detour closes are no wait of plain multipath" \
    holds 'reconnects > 0 && control < 1' think_ms=20 aborts=silent story='lag+15 death:1@2+12' preempt=partial
check "without path_fence, Linux's retry is a possible stale write on both sides" \
    holds 'stale && control_stale && allowed == "ONE_PATH"' "${HASTY[@]}" path_fence=no hosts=6 think_ms=20 story=cut/0+8
check "also on Fibre Channel, where only a write in flight is at risk" \
    holds 'control_stale' initiator=fc hosts=2 paths=2 alua=optimized story=unplug/0+8
check "but not if the array has ended the first copy" \
    holds '!stale && !control_stale' "${HASTY[@]}" story=drop/0+8

# score OPTION... - prints each total: runs, failed, 5 s worse and better, over 30 s.
score() {
    tests/sim/score/score "$SIM" "$dir" --rows answered --hosts 3 --story unplug:1+35 "$@" >"$dir/table" &&
        sed -n '/^  total/,/^$/p' "$dir/table" | awk 'NF { print $1, $2, $3, $4, $5, $6, $7 }'
}
is "the score counts a failover as better than plain multipath" "$(score)" "total 2 0 0 2 0 2"
sed -E 's/("waits": "[0-9.]*),[0-9.]*/\1,31/g' "$dir"/*.json >"$dir/base"
is "it compares each host with its own control, also in a saved base" \
    "$(score --base "$dir/base")" $'total 2 0 0 2 0 2\nbase 2 0 2 2 2 2'
check_fails "a base with other runs is refused" "none of these runs" score --base "$dir/base" --seed 2
check_fails "so is another file" "not a file of results" score --base Makefile
check_fails "and an unknown commit" "not a commit" score --base no-such-commit
tap_end
