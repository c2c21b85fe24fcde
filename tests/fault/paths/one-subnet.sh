#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: namespaces
# Both portals of the array and both of a host's network cards are in one subnet.
#
# Goal: a cable takes one path along, not both, once the host is set up for it;
# before, detourctl check says what to set.
# Timeline: 0 a cable is pulled; <= 9 s its path has failed, the other one serves.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
address() { # as in lab.sh, but that san2 is in san1's network
    local last=1
    [[ $1 == san ]] || last=$((10 + $(host_number "$1")))
    case $2 in
    san?) echo "10.77.1.$((last + 100 * (${2#san} - 1)))" ;;
    net?) echo "10.77.1${2#net}.$last" ;;
    esac
}
lab_enter "$@"
LAB_HOSTS=(a b)
lab_up
ip link add joint type veth peer name tniop # between the two switches
ip link set joint master san1 up
ip link set tniop master san2 up

# warned - what check says of it
warned() {
    in_host a "$BUILD/detourctl" --config "$LAB_DIR/a/detour.conf" check 2>&1 |
        grep -A1 'san1 and san2 are in the same network'
}
# settings OF... - those of a's cards
settings() {
    in_host a sysctl -qw "$@"
}

# A namespace inherits the defaults of the machine, and the higher value counts.
settings net.ipv4.conf.{all,san1,san2}.{arp_ignore=0,arp_announce=0,rp_filter=1}
advice=$(warned | sed -n 's/.*sysctl -w \([^,]*\),.*/\1/p')
is "check names the settings" "$advice" \
    "net.ipv4.conf.all.arp_ignore=1 net.ipv4.conf.all.arp_announce=2 net.ipv4.conf.all.rp_filter=2"
start_plugin a
check "without them the host's routes serve, as ever" \
    eventually paths_are "good good"
stop_plugin a

# shellcheck disable=SC2086 # several
settings $advice
is "with them check is content" "$(warned)" ""
start_plugin a
check "both paths are there" eventually paths_are "good good"
is "each over a card of its own" \
    "$(in_host a ss -Htn dst "$(address san san1)" or dst "$(address san san2)" |
        grep -o '%san[12]' | sort -u | xargs)" "%san1 %san2"
cut_path a 1
check "a cable is pulled: the other card carries on" \
    eventually paths_are "failed good"
is "without a detour" "$(route_of a)" "local"
heal_path a 1
check "the path is back with its cable" eventually paths_are "good good"
cut_path a 2
check "the same with the other cable" eventually paths_are "good failed"
stop_plugin a
start_plugin a
check "who starts without it has both paths on one card" \
    eventually paths_are "good good"
lab_end
