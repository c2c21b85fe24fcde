#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick; needs: namespaces
# A plugin works in whichever order its threads start.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../lib/lab.sh"
[[ ! ${SANITIZE-} ]] || skip_all "a sanitizer must be the first to wrap pthread_create"
lab_enter "$@"
# shellcheck source=tests/vhost/lab.sh
. "$LAB_TOP/tests/vhost/lab.sh"

plugin+=("socket=$LAB_RUN/a/vm.fast")
for late in 0 1; do
    LATE_THREADS=$late LD_PRELOAD=$BUILD/tests/tools/latethreads.so serve "vhost-offset = 1M"
    check "a VM writes and reads with LATE_THREADS=$late" guest '
vm = VM()
assert vm.write(0, b"\1" * 512) == OK and vm.read(0, 512) == b"\1" * 512'
    check "the library that delays threads was loaded" grep -q latethreads "/proc/${LAB_PID[plugin-a-vm]}/maps"
    stop_plugin a
done
lab_end
