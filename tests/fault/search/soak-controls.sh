#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts
# make soak fails on an array that loses writes, and on one that lets a stale write land.
# shellcheck source=tests/lib/tap.sh
. "$(dirname "$0")/../../lib/tap.sh"
logs=$(mktemp -d) || exit 1
trap 'rm -rf "$logs"' EXIT

# control DEFECT EVENT FINDING
control() {
    local output status
    output=$(SOAK_LOGS=$logs/$1 "$(dirname "$0")/../../soak/soak" --minutes=1 --seed=1 \
        "--defect=$1" "--events=$2" 2>&1)
    status=$?
    ((status != 77)) || skip_all "$output"
    diag "$output"
    is "$1: the soak fails" $status 1
    check "$1: $3" grep "^FAILED.*$3" <(echo "$output")
    check "$1: the logs are kept" test -s "$logs/$1"/seed-1.*/plugin-a-vm
}

control loses-writes host_dies "acknowledged commits are lost"
control ignores-aborts paths_fail "the write-ahead log is damaged"
tap_end
