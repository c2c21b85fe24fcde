# SPDX-License-Identifier: BSD-3-Clause
# Reads a test script's line "# tier: TIER; needs: WORD...".  tests/README.md
# explains the words.
# shellcheck shell=bash

NEEDS_LIB=${BASH_SOURCE[0]%/*}
# shellcheck source=tests/lib/path.sh
. "$NEEDS_LIB/path.sh"

# needs_of TEST - its words.  A unit program has none.
needs_of() {
    [[ $1 != *.sh ]] || sed -n '1,3s/^# tier: .*; needs: //p' "$1"
}

# has_need TEST WORD
has_need() {
    [[ $1 == *.sh && " $(needs_of "$1") " == *" $2 "* ]]
}

# why_unmet WORD - prints nothing if this machine has it.
why_unmet() {
    case $1 in
    idle) ;; # tests/run provides it
    root) ((EUID == 0)) || echo "needs root" ;;
    fuse) [[ -w /dev/fuse ]] || echo "needs access to /dev/fuse" ;;
    guest) why_unmet qemu-system-x86_64 ;;
    namespaces | kernel-hosts) # lab_enter fetches and tries the hosts' kernel
        why_unmet ip | grep . || bash -c '. "$0" && lab_possible' "$NEEDS_LIB/lab.sh" ||
            echo "needs network and mount namespaces"
        ;;
    io_uring) # where io_uring_setup is allowed, it refuses a null pointer
        perl -e 'syscall 425, 0, 0; exit !$!{EFAULT}' || echo "needs io_uring"
        ;;
    *) command -v "$1" >/dev/null || echo "$1 is not installed" ;;
    esac
}

# unmet_need TEST - prints why it cannot run here, or nothing.
unmet_need() {
    local word
    for word in $(needs_of "$1"); do
        ! why_unmet "$word" | grep . || return 0
    done
}
