#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick; needs: root namespaces multipath lvm
# detourctl check reads the files that a release has stored: tests/stored/README.md.
set -u

# shellcheck source=tests/lib/sysroot.sh
. "$(dirname "$0")/../lib/sysroot.sh"
sysroot_enter "$@"
# shellcheck source=tests/stored/check-host.sh
. "$TOP/tests/stored/check-host.sh"

findings() {
    host_ctl --json check |
        jq -r '.findings[] | select(.name | IN("no-peer", "old-initramfs")) | "\(.name) \(.accepted // false)"' |
        sort | xargs
}

check_host
echo '# a comment' >>"$ROOT/etc/lvm/lvm.conf"
is "without the files, there are two findings" "$(findings)" "no-peer false old-initramfs false"
cp "$TOP"/tests/stored/e63a404c/check/* "$DIR"
is "with them, one is accepted, and the filter is known to be unchanged" "$(findings)" "no-peer true"

tap_end
