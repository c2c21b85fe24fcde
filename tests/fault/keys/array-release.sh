#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: namespaces
# An array that refuses to have its keys removed.
#
# Goal: detourctl release says that a LUN was given back only when it was.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"
LAB_HOSTS=(a b)
lab_up

release() { # STATUS REGEX
    local status=$1 regex=$2 said
    said=$(in_host a "$BUILD/detourctl" --config "$LAB_DIR/a/detour.conf" \
        release disk b 2>&1)
    if (($? != status)) || ! grep -Eq -- "$regex" <<<"$said"; then
        echo "$said"
        return 1
    fi
}

start_proxy b
check "b has registered" eventually proxy_is b serving
reserve_lun b
stop_proxy b
array rule name=no op=pr-out sa=3 sense=5/24/00 >/dev/null
check "CLEAR is refused, and that is told" release 2 "disk: Operation not supported"
array forget no >/dev/null
check "it is given back" release 0 "no keys and no reservation"
lab_end
