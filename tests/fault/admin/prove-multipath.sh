#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts
# detourctl prove on dm-multipath, with an array that refuses APTPL and does not
# answer aborted commands.
#
# Goal: the verdict is fit, with both facts on record, and a VM can then write.
# With only one active path, the command that prove advises gives a verdict.
# Timeline: a port is in standby for the first two tests.  In the third, writes take
# 200 ms.

LAB_BACKEND=kernel
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"
LAB_HOSTS=(a)
SAID=$LAB_DIR/log/prove

ctl() { in_host a "$BUILD/detourctl" --config "$LAB_DIR/a/detour.conf" "$@" >"$SAID" 2>&1; }

lab_up
array set no-aptpl on
array port 1 2
ctl prove "$KERNEL_DEVICE"
is "one active path gives no verdict" $? 2
diag "$(tail -n 3 "$SAID")"
check "the advised command gives one" ctl prove "$(sed -n 's/^prove: next: .* detourctl prove //p' "$SAID")"

array port 1 0
array rule op=write lba=0-16383 hold=before for=200 >&2
check "the multipath device is fit" ctl prove "$KERNEL_DEVICE"
diag "$(<"$SAID")"
check "detour's own code has fenced on it" grep -q '^pass: detour:' "$SAID"
check "the result has both facts" grep -q $'\tfit\t.*aborts-silent\tno-aptpl' "$LAB_DIR/a/state/arrays"
is "no key is left" "$(array keys)" ""

start_plugin a
expect_route a local 60000
lab_end
