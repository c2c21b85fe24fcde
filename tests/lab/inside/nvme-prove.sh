# SPDX-License-Identifier: BSD-3-Clause
# fence = pr and detourctl prove on a namespace with native multipath (Linux 6.13
# or later, for the target's reservations).
# shellcheck shell=bash disable=SC2034 # what the lab's words read
#
# Goal: a host registers and reserves through the multipath device, and releases
# it.  prove says "unknown" with one host ID, passes with two, and leaves no key.
# Timeline: none.

# shellcheck source=tests/lab/inside/guest.sh
. "$(dirname "$0")/guest.sh"
# shellcheck source=tests/lab/inside/nvme-target.sh
. "$(dirname "$0")/nvme-target.sh"
lab_enter "$@"
load_modules nvme

detourctl() {
    timeout 180 "$BUILD/detourctl" --config "$LAB_DIR/a/detour.conf" "$@" \
        >"$LAB_DIR/log/detourctl" 2>&1
}

all_have_it() {
    local paths=(/sys/class/nvme/nvme?/nvme0c?n1)
    ((${#paths[@]} == 3)) && [[ -b /dev/nvme0n1 ]]
}

# proved KINDS - the exit status, and the rules with such a result
proved() {
    detourctl prove /dev/nvme0n1
    echo "$? $(sed -nE "s/^($1): ([a-z-]+): .*/\1 \2/p" "$LAB_DIR/log/detourctl" |
        paste -sd ' ')"
}

{ truncate -s 64M /run/lab/ns1 && losetup /dev/loop1 /run/lab/ns1 &&
    nvme_target /dev/loop1 LABARRAY && nvme_connect 1 && nvme_connect 2 &&
    within 10000 live 2 && within 10000 test -b /dev/nvme0n1; } ||
    lab_failed "no namespace"
LAB_HOSTS=(a)
LAB_DEVICE[a]=/dev/nvme0n1
host_config a

start_plugin a
expect_route a local 20000
is "the namespace is reserved" \
    "$(value plugin-a-vm lun_status.reservation.state)" reserved
detourctl check
check_fails "check can read its reservations" '' \
    grep -E '^problem:.*reserv' "$LAB_DIR/log/detourctl"
stop_plugin a
check "it is released" detourctl release "$LAB_LUN"

is "with one host ID nothing fails, and the result is unknown" "$(proved fail)" "2 "
{ nvme_connect 2 b && within 10000 live 3 &&
    nvme_abort_works && within 10000 all_have_it; } || lab_failed "no second host ID"
is "with two the target passes" "$(proved 'fail|skip')" \
    "0 skip path-returns skip reset skip reset-keys skip reset-told"
sed 's/^/# /' "$LAB_DIR/log/detourctl"
check "the result is kept" grep -q '^NVMe' "$LAB_DIR/a/state/arrays"
check "no reservation is left" dd if=/dev/zero of=/dev/nvme0n1 bs=4k count=1 \
    oflag=direct status=none
lab_end
