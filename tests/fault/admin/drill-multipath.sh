#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts
# Drills on dm-multipath, with an array that does not report aborted commands.
#
# Goal: no error and no LUN RESET.  Linux would answer one aborted write with a reset.
# Timeline: all hosts write, and each write takes 20 ms.  a runs DRILLS drills through
# both peers.  Then the array turns into one whose fences reset.

LAB_BACKEND=kernel
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"

# shellcheck disable=SC2120 # check passes them
drill() { in_host a "$BUILD/detourctl" --config "$LAB_DIR/a/detour.conf" drill "$LAB_LUN" "$@" </dev/null; }

# total fences|resets - the array forgets old commands, so each call collects them.
total() {
    case $1 in
    fences) array preempts | grep ':[bc]\b' ;;
    resets) array log | grep 'task done' ;;
    esac >>"$LAB_DIR/$1"
    sort -u "$LAB_DIR/$1" | wc -l
}

lab_up
start_hosts
array rule op=write hold=before for=20 >&2
for h in a b c; do
    load_start $h --depth 4 --rate 100
done
for ((i = 1; i <= ${DRILLS-20}; i++)); do
    result=$(drill)
    is "drill $i passes, with two fences and no reset" "$? $(total fences) $(total resets)" "0 $((2 * i)) 0"
    diag "$result"
done
quiet=$((SECONDS + 65)) # by then Linux would have given up an aborted probe
for h in a b c; do
    expect_no_error $h
    diag "longest wait on $h: $(load_stall $h total) ms"
done
((SECONDS >= quiet)) || nap $(((quiet - SECONDS) * 1000))
is "no reset follows" "$(total resets)" 0

array set vendor LIO-ORG
check_fails "a drill that would reset needs consent" 'add --yes' drill
check "which --yes gives" drill --yes b
check "and that one does reset" test "$(total resets)" -gt 0
lab_end
