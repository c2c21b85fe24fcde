#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts
# Port 1 answers pings and aborts, but completes no command, and multipath has failed its
# paths.  The array then loses its keys, so each host needs a new one.
#
# Goal: a path that multipath has given up does not delay that key.  If a path in use
# does, status names it.
# Timeline: a command on that port would time out after 30 s.

LAB_BACKEND=kernel LAB_FAST_IO_FAIL=5
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"
# shellcheck source=tests/lib/slow-aborts.sh
. "$LAB_LIB/slow-aborts.sh"

fail_port_1() {
    # shellcheck disable=SC2016 # for the host's shell
    in_host "$1" bash -c 'connection=$(grep -lxF "$0" /sys/class/iscsi_connection/*/address)
        multipathd fail path $(ls "${connection%/*}"/device/../target*/*:1/block)' \
        "$(address san san1)" >/dev/null
    await "$1 fails its path" paths_failed "$1" 1
}

lab_up
start_hosts

names_path() { [[ $(ctl a status 2>&1) == *"the registration waits on path sd"* ]]; }
array rule name=slow op=pr-out hold=before >/dev/null
array lose keys >/dev/null
check "status names the path on which a registration waits" within 20000 names_path
{ array forget slow && array release; } >/dev/null
recover

fail_port_1 a
fail_port_1 b
for op in 00 read write pr-in pr-out; do
    array rule port=1 "op=$op" hold=before optional=yes >/dev/null
done
is "the failed port stops no write" "$(vm "$(writes 1 7)")" ok

array lose keys >/dev/null
is_reserved() { array keys | grep holds; }
check "the LUN is reserved again" within 20000 is_reserved
for host in a b; do
    is "$host writes" "$(VM_HOST=$host vm "$(writes 2 7)")" ok
    expect_route "$host" local 10000
done
lab_end
