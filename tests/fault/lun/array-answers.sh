#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: namespaces
# What arrays answer that carried a command out only in part, or not at all.
#
# Goal: whatever the answer, a VM is told "written" or "flushed" only when that
# is so, and nothing of its is ever written to another volume.
# Timeline: none; an answer that is only the path's may cost a redirect.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"
LAB_HOSTS=(a b)

lab_up
start_hosts

# ---- once ------------------------------------------------------------------------

answers=("sense=1/17/01 format=71" "sense=3/0c/00 format=73" sense=none
    sense=0/00/00 residual=512)
statements=()
for i in "${!answers[@]}"; do
    statements+=("array('rule op=write lba=$((i * 8)) count=1 do=no ${answers[i]}')
$(writes $((i + 1)) "$i")")
done
mapfile -t told < <(vm "${statements[@]}")
for i in "${!answers[@]}"; do
    is "a write answered \"${answers[i]}\" is told as written, and is" \
        "${told[i]-} $(on_lun "$i")" "ok $((i + 1))"
done

array rule op=read lba=8 count=1 do=no sense=1/17/01 format=71 residual=0 >/dev/null
array rule 'initiator=*:a' op=flush count=1 do=no sense=3/0c/00 >/dev/null
mapfile -t told < <(vm "assert h.pread(4096, 4096) == bytes([2]) * 4096" \
    "$(writes 1 9); h.flush()")
is "a read with a deferred error has its own data" "${told[0]-}" ok
is "a flush that failed once is not asked again elsewhere" "${told[1]-}" EIO

# ---- always, on a's paths: an error, or through b ---------------------------------

for answer in sense=none residual=512; do
    array rule name=bad initiator="*:a" op=write do=no $answer >/dev/null
    result=$(vm "$(writes 10 10)")
    if [[ $result == ok ]]; then
        is "\"$answer\" on all of a's paths: told as written, and is" \
            "$(on_lun 10)" 10
    else
        pass "\"$answer\" on all of a's paths: the VM is told $result"
    fi
    array forget bad
done

# ---- another volume, for a alone ---------------------------------------------------

# That is told to one command, as unit attentions are: to the write.
expect_route a local
result=$(vm "array('rule initiator=*:a op=write count=1 sense=6/3f/0e',
      'rule initiator=*:a volume=2')
$(writes 11 11)")
is "a's LUN becomes another volume: a write is told as written, and is" \
    "$result $(on_lun 11)" "ok 11"
expect_route a "redirected b"
is "nothing was written to the other volume" "$(stat -c %b "$LAB_DIR/lun2")" 0
lab_end
