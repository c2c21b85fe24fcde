#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: namespaces
# An array in trouble that plain multipath rides out: slow logins, slow commands
# after a login, write protection at start, and a port that only answers pings.
#
# Goal: the host uses its local paths throughout.
# Timeline: a login takes 1.5 s; I/O leaves the hung port after about 1 s.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"
LAB_HOSTS=(a b)

# starts_despite WHAT RULE - a's plugin starts while the rule applies.
starts_despite() {
    array rule name=slow "${@:2}" >/dev/null
    start_plugin a
    check "$1: the plugin uses its local paths" within 30000 route_is a local
    array forget slow >/dev/null
    stop_plugin a >/dev/null
}

is_writable() {
    [[ $(vm "h.set_strict_mode(0); $(writes 1 1)") == ok ]]
}

lab_up
array set readonly on >/dev/null
start_hosts
is "a LUN that is write-protected at start is read-only" \
    "$(vm "assert h.is_read_only()")" ok
array set readonly off >/dev/null
array attention 2a/01 >/dev/null
check "it is writable once the array lifts the protection" eventually is_writable

stop_plugin a >/dev/null
starts_despite "logins take 1.5 s" op=login hold=before for=1500
starts_despite "each INQUIRY takes 1.2 s" op=inquiry hold=before for=1200

start_plugin a
expect_route a local
check "both paths work" eventually paths_are a "good good"
for op in read write flush ready inquiry capacity mode ports pr-in pr-out; do
    array rule "op=$op" port=2 hold=before name=sick optional=yes >/dev/null
done
is "writes complete beside a port that completes no commands" \
    "$(vm "for i in range(8): $(writes 2 i)") $(on_lun 7)" "ok 2"
sick_port_was_used() { ! array_holds sick 0; }
check "commands have met that port" eventually sick_port_was_used
expect_route a local
lab_end
