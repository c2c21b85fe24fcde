# SPDX-License-Identifier: BSD-3-Clause
# detourctl prove over the kernel's devices: Linux's own target passes.
# shellcheck shell=bash
#
# Goal: the two paths of a map play two hosts; what is known of LIO is told, and
# nothing else; no key is left.  A disk with one path plays one host.
# Timeline: none; nothing else of ours runs.

# shellcheck source=tests/lab/inside/guest.sh
. "$(dirname "$0")/guest.sh"
lab_enter "$@"
lab_up

# proved DEVICE - the exit status, and what was not passed
proved() {
    timeout 180 "$BUILD/detourctl" --overwrite prove "$1" >"$LAB_DIR/said" 2>&1
    echo "$? $(sed -nE 's/^(fail|note|skip): ([a-z-]+): .*/\1 \2/p' "$LAB_DIR/said" |
        grep -v fence-cost |
        paste -sd ' ')"
}

# A logical volume is a part of its LUN, and raw commands address the whole LUN.
dmsetup create vg-scratch --uuid LVM-scratch --table "0 65536 linear $(host_device a) 262144"
within 5000 test -b /dev/mapper/vg-scratch || lab_failed "no logical volume"
echo "other data" | dd of="$(host_device a)" bs=4k seek=1024 conv=sync oflag=direct status=none
is "a logical volume is refused" "$(proved /dev/mapper/vg-scratch)" "2 "
is "data outside the volume are unchanged" \
    "$(dd if="$(host_device a)" bs=4k skip=1024 count=1 iflag=direct status=none | tr -d '\0')" \
    "other data"
within 5000 dmsetup remove vg-scratch

is "LIO passes over a map" "$(proved "$(host_device a)")" \
    "0 skip path-returns note abort-holder note abort-other note lost-path"
is "no key is left" "$(keys)" ""
proved "$(host_device c)" >/dev/null
is "over one path nothing is shown" "$(tail -n 1 "$LAB_DIR/said" | cut -d: -f1,2)" \
    "prove: unknown"
lab_end
