#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts
# Host a is upgraded or rolled back while it owes a fence: Linux has failed a write that
# the array holds on a dead path.  No peer has a path.
#
# Goal: the fence stays owed, and a writes again only when its slow abort has ended.

LAB_BACKEND=kernel
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
# shellcheck source=tests/lib/release.sh
. "$LAB_LIB/release.sh"
release_needed
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"
# shellcheck source=tests/lib/slow-aborts.sh
. "$LAB_LIB/slow-aborts.sh"
OLD=$RELEASE_TREE/build NEW=$BUILD

owe_fence() {
    recover
    hold_write a a
    lose_san b a
}

path_returns() { heal_path a "$OTHER_PORT"; }

# in_outage SITUATION BUILD [SERVICE]
in_outage() {
    owe_fence
    runs a "${@:2}"
    slow_abort a path_returns
    overwrite a
    newer_data_stays "$1 in an outage"
}

# As after dev_loss_tmo.
remove_dead_disk() {
    # shellcheck disable=SC2016 # for the host's shell
    in_host a bash -c 'connection=$(grep -lxF "$0" /sys/class/iscsi_connection/*/persistent_address)
        echo 1 | tee "${connection%/*}"/device/../target*/*:1/delete' \
        "$(address san "san$HELD_PORT")" >/dev/null
    await "the disk leaves the multipath device" paths_failed a 0
}

lab_up
array set tas on >/dev/null
BUILD=$OLD start_hosts
in_outage "an upgrade" "$NEW"
in_outage "a rollback" "$OLD"
in_outage "an upgrade of the proxy alone" "$NEW" proxy
in_outage "an upgrade of the plugin" "$NEW" plugin
in_outage "a rollback of the proxy alone" "$OLD" proxy

recover
runs a "$OLD"
owe_fence
kill_plugin a
stop_proxy a
path_returns
await "a path returns" paths_failed a 1
remove_dead_disk
rm "$LAB_DIR"/a/state/*.ledger
upgrade_proxy_first() {
    runs a "$NEW" proxy
    within 5000 proxy_is a serving
    runs a "$NEW" plugin
}
slow_abort a upgrade_proxy_first
overwrite a
newer_data_stays "an upgrade without a ledger, after the dead path's disk is gone"
lab_end
