#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts qemu-nbd tgtd
# The tour needs an address, and writes nothing if one of its LUNs holds data.
TARGET=tgt
# shellcheck source=tests/tour/targets.sh
. "$(dirname "$0")/../../tour/targets.sh"
target_up "$@"

check_fails "it has no default address" "give two paths" "$LAB_TOP/tests/tour/tour"
check_fails "the plain host needs another LUN" "another LUN" tour --plain-lun 1
check_fails "no LUN may be named twice" "another LUN" tour --plain-lun 2 --lun 2
check_fails "an unknown step is refused" "no step" tour --steps walk
check_fails "so is an empty list of steps" "cannot use '--steps" tour --steps ' '
check_fails "and the same path twice" "different paths" "$LAB_TOP/tests/tour/tour" "${PATHS[0]}" "${PATHS[0]}"
check_fails "and a file in place of the logs' directory" "cannot write logs" tour --logs "$TARGET_DIR/lun1"

# data_at LUN MIB
data_at() {
    local before file=$TARGET_DIR/lun$1
    echo precious | dd "of=$file" bs=1M "seek=$2" conv=notrunc status=none
    before=$(stat -c %y "$TARGET_DIR"/lun?)
    check_fails "data at $2 MiB of LUN $1 is noticed" "holds data" tour --plain-lun 2 --lun 3 --steps quiet
    is "no LUN was written" "$(stat -c %y "$TARGET_DIR"/lun?)" "$before"
    truncate -s 0 "$file" && truncate -s 64M "$file"
}
data_at 1 21
data_at 2 63
data_at 3 0

target_off
check_fails "a target that is down is named" "cannot connect to 10.78.0.1:3260" tour
check "the caller's LAB_DIR is left alone" test -e "$LAB_DIR/lun1"
tap_end
