#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts idle
# Faults that hit many of six hosts at once, on dm-multipath.  The array aborts silently,
# and its reservation commands take 100 ms.
#
# Goal: hosts fail over only if a peer is really better off, and nobody resets the LUN.
# Timeline: the array drops all connections; a switch is off for 15 s; the array is away
# for 15 s; half of the hosts lose the SAN; one host loses one cable.  The control reads
# from each host's multipath device directly, and repeats a read that fails.

LAB_BACKEND=kernel LAB_FAST_IO_FAIL=5 KERNEL_SELECTOR=${KERNEL_SELECTOR:-service-time}
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"
LAB_HOSTS=(a b c h4 h5 h6) LAB_SOCKET=loop LAB_LUN_CONFIG='' LAB_START_MS=60000
LAB_REGION=2

# patiently CONDITION... - like eventually, but it leaves the processors to the hosts.
patiently() {
    local end=$((SECONDS + 120))
    until "$@" >/dev/null 2>&1; do
        ((SECONDS < end)) || lab_failed "never true: $*"
        nap 1000
    done
}

is_well() {
    route_is "$1" local && [[ $(status "plugin-$1-vm" 'peers.*.state') == 'ready ready'* &&
        $(in_host "$1" dmsetup status) != *" F "* ]]
}

settle() {
    local h
    for h in "${LAB_HOSTS[@]}"; do patiently is_well "$h"; done
}

failovers() { grep -H 'opening -> redirected' "$LAB_DIR"/log/plugin-* | sort; }
foreign_fences() { array preempts | grep -E " de70.{3}00$(host_number "$1")" | grep -vc ":$1 "; }
commands() { array log "$mark" | grep -Ec -- "$1"; }

begin() {
    local h
    event=$1 before=$(failovers) mark=$(array log | awk 'END { print $1 + 1 }')
    : >"$LAB_DIR/control"
    for h in "${LAB_HOSTS[@]}"; do load_mark "$h" "$event"; done
}

# finish FAILOVERS - sets control to the control's longest wait.
finish() {
    local moves
    nap 5000
    settle
    control=$(awk '$1 > ms { ms = $1 } END { print ms + 0 }' "$LAB_DIR/control")
    diag "$event: the control waited $control ms; $(commands ' 5f0') reservation commands"
    moves=$(failovers | comm -13 <(echo "$before") - | sed 's,.*/plugin-,,')
    [[ ! $moves ]] || diag "$moves"
    is "$event: failovers" "$(grep -c . <<<"$moves")" "$1"
    is "$event: no LUN RESET" "$(commands 'task done')" 0
}

# waited MS HOST...
waited() {
    local h
    for h in "${@:2}"; do expect_stall "$h" "$event" "$1"; done
}

start_control() {
    lab_start "control-$1" "$1" python3 -S -c '
import mmap, os, sys, time
disk, block = os.open(sys.argv[1], os.O_RDONLY | os.O_DIRECT), mmap.mmap(-1, 4096)
last = time.monotonic()
while True:
    time.sleep(.1)
    try:
        os.preadv(disk, [block], 0)
    except OSError:
        continue
    before, last = last, time.monotonic()
    if last - before > .5:
        print(int(1000 * (last - before)), flush=True)' "$KERNEL_DEVICE"
    tail -F "$LAB_DIR/log/control-$1" >>"$LAB_DIR/control" 2>/dev/null &
    LAB_PID["tail-$1"]=$!
}

lab_up
for h in "${LAB_HOSTS[@]}"; do
    start_proxy "$h"
    start_plugin "$h"
    start_control "$h"
done
settle
patiently none_pending
array rule op=pr-out hold=before for=100 >&2
for h in "${LAB_HOSTS[@]}"; do load_start "$h" --depth 1 --rate 20 --writes 100; done

begin blip
in_host san ss -K state established >/dev/null 2>&1
finish 0
check "the connections were dropped" test "$control" -gt 0
is "no reservation command" "$(commands ' 5f0')" 0
waited $((control + 1000)) "${LAB_HOSTS[@]}"

begin switch
cut_path san 1
nap 15000
heal_path san 1
finish 0
# A host with a write on that path fences its own old key, and registers the path at its return.
at_most "reservation commands" "$(commands ' 5f0')" $((5 * ${#LAB_HOSTS[@]})) commands
for h in "${LAB_HOSTS[@]}"; do
    is "nobody else has fenced $h" "$(foreign_fences "$h")" 0
done
waited $((control + 1000)) "${LAB_HOSTS[@]}"

begin outage
for path in 1 2; do cut_path san $path; done
nap 15000
for path in 1 2; do heal_path san $path; done
finish 0
waited $((control + 2000 + 100 * $(commands ' 5f0'))) "${LAB_HOSTS[@]}"

begin half
for h in a b c; do black_hole $h; done
nap 15000
for h in a b c; do heal_path $h 1 && heal_path $h 2; done
finish 3
waited 3000 a b c
waited 500 h4 h5 h6

begin cable
# Under a light load, service-time uses only one path.
path=$(array log | awk '$2 ~ /:h4/ && $5 ~ /^[28]a/ { n[i++ % 20] = $3 }
    END { for (i in n) ones += n[i] == 1; print (ones > 10 ? 1 : 2) }')
cut_path h4 "$path"
nap 5000
check "one host's silent cable causes no fence on this array" route_is h4 local
heal_path h4 "$path"
finish 0

for h in "${LAB_HOSTS[@]}"; do expect_no_error "$h"; done
lab_end
