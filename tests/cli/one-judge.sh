#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults
# One judge: for each state of a host /health, the page and `detourctl check` say
# the same, `detourctl status` tells whether all works now, and
# `detour-proxy --check` what the files are like.
set -u

TOP=$(realpath "$(dirname "$0")/../..")
# shellcheck source=tests/lib/health.sh
. "$TOP/tests/lib/health.sh"

cp "$BUILD/detour-health" "$dir"
pki_up >"$dir/pki.log" 2>&1 || bail_out "detour-pki: $(tail -1 "$dir/pki.log")"
host h1 'redirect_alarm = 1m'
conf=$dir/h1/detour.conf
version=$("$BUILD/detourctl" --version | cut -d' ' -f2)

# change NAME JQ-FILTER - what that process says from now on
change() {
    says h1 "$1" "$(jq "$2" "$dir/h1/$1/status.json")"
}

well() {
    plugin h1 vm1 a local
    proxy h1
    change plugin-vm1-a ".version = \"$version\""
    change proxy ".version = \"$version\""
}

# findings - of check, one a line: its level, what it is about
findings() {
    "$BUILD/detourctl" --config "$conf" --json check |
        jq -r '.findings[] | select(.level != "note") | "\(.level) \(.about) \(.text)"'
}

# worst - of what check finds beyond what it finds on this machine anyway
worst() {
    findings | grep -vxFf "$dir/known" | cut -d' ' -f1 | sort | head -1 |
        sed 's/problem/fail/; s/warning/warn/'
}

# page - the level on top of it
page() {
    get h1 / && grep -o 'class="mark [a-z]*' "$dir/body" | head -1 | cut -d' ' -f2
}

exit_of() {
    "$@" >"$dir/out" 2>&1
    echo $?
}

causes() { "$BUILD/detourctl" --config "$conf" --json status | jq .causes; }
health_is() { get h1 /health && holds ".status == \"$1\""; }

# state NAME LEVEL STATUS CHECK - what /health, the page, check and status say, how
# status ends, how detour-proxy --check does
state() {
    local said
    eventually health_is "$2"
    said=$(worst)
    is "$1" "$(jq -r .status "$dir/body") $(page) ${said:-pass} $(causes | jq -r '.[0].status // "pass"') $(
        exit_of "$BUILD/detourctl" --config "$conf" status) $(
        exit_of "$BUILD/detour-proxy" --config "$conf" --check)" "$2 $2 $2 $2 $3 $4"
}

well
start h1 plugin-vm1-a
start h1 proxy
start_health h1
echo none >"$dir/known"
eventually get h1 /health
findings >"$dir/known.new"
mv "$dir/known.new" "$dir/known"

# ---- processes ---------------------------------------------------------------

#                                       others, status, --check
state "all is well" pass 0 0
plugin h1 vm1 a redirected 5 0 cut '"h2"'
state "a detour" warn 1 0
plugin h1 vm1 a redirected 61 0 cut '"h2"'
state "a detour that takes too long" fail 1 0
plugin h1 vm1 a queueing 1 900
state "nobody serves the LUN" fail 1 0
plugin h1 vm1 a local 100 6000
state "VMs wait although there is a route" warn 1 0
plugin h1 vm1 a local 100 30000
state "for 30 s" fail 1 0
VERDICT=degraded plugin h1 vm1 a local
state "a path is missing" warn 1 0
well
change plugin-vm1-a '.lun_status.registration.state = "unregistered"'
state "the host may not write" warn 1 0
well
change proxy '.draining = true'
state "the proxy drains" warn 1 0
well
kill -STOP "${PIDS[h1/plugin-vm1-a]}"
state "a process hangs" fail 1 0
kill -CONT "${PIDS[h1/plugin-vm1-a]}"

# ---- advice ------------------------------------------------------------------

brief() { "$BUILD/detourctl" --config "$conf" --brief status; }
VERDICT=degraded plugin h1 vm1 a local
check "without a failed path, none is to be restored" grep -q 'peers are prompt' <(brief)
change plugin-vm1-a '.lun_status.paths[0].state = "failed"'
check "with one, it is" grep -q 'Restore path sdb of vm1' <(brief)
VERDICT=lost plugin h1 vm1 a redirected 5 0 cut '"h2"'
change plugin-vm1-a '.lun_status.registration.state = "unregistered"'
check "a failover shows no second fault" grep -q '^vm1 .* reserved ' <(brief)
check "nor does the long form" grep -q 'unregistered.*expected' <("$BUILD/detourctl" --config "$conf" --long status)
check "a duplicate initiator name is among the causes" grep -q 'initiator name' <(brief)
plugin h1 vm1 a redirected 5 0 order '"h2"'
change plugin-vm1-a '.route += {manual: true, manual_left_s: 30}'
check "a timed redirect says when it ends" grep -q 'by itself in 30 s' <(brief)

# ---- what is felt later ------------------------------------------------------

PEER_STATE='not ready' plugin h1 vm1 a local
state "no peer could serve" warn 0 0
well
change plugin-vm1-a '.lun_status.map.queueing = true'
state "the map queues" warn 0 0
well
change proxy '.configuration = {digest: "0123456789abcdef"}'
state "a process began with another file" warn 0 0
well
stop h1 proxy
state "no proxy runs" warn 0 0
start h1 proxy

# ---- the periodic check: this host lacks the LUN's device ---------------------

save() { "$BUILD/detourctl" --config "$conf" check --save || fail "check --save"; }
saved() { causes | jq -r '.[] | select(.cause == "setup").text'; }
reservation() {
    change plugin-vm1-a ".lun_status.reservation.state = \"$1\""
    change proxy ".luns[0].lun_status.reservation.state = \"$1\""
}
reservation pending && save
is "an adoption raises no alarm" "$(saved)" ""
# A guest that has the LUN's own device open.
mkdir -p "$dir/root/proc/12/fd"
ln -s /lun "$dir/root/proc/12/fd/9"
printf 'guest\0' >"$dir/root/proc/12/cmdline"
sed 's|/dev/mapper/vm1|/lun|' "$conf" >"$conf.used"
advice() {
    "$BUILD/detourctl" --config "$conf.used" --sysroot "$dir/root" check |
        grep -oE 'In use without|before you reserve' | xargs
}
is "a guest is to move before the reservation" "$(advice)" "In use without before you reserve"
well
is "unless the LUN is reserved" "$(advice)" "In use without"
well && VERDICT=lost plugin h1 vm1 a local && save
is "an outage adds no finding" "$(saved)" ""
well && save
check "status reports the device" grep -q "vm1: the LUN's own device: No such file" <(saved)
check "and a standby peer that refuses new connections" grep -q 'new connection' <(saved)
change proxy '.luns[0].sessions = []'
check_fails "a drill is refused" 'refused.*setup fault' "$BUILD/detourctl" --config "$conf" drill vm1
state_of() { get h1 /status && [[ $(jq .causes "$dir/body") == "$(causes)" ]]; }
check "detour-health has the same causes" eventually state_of
before=$(saved)
VERDICT=lost plugin h1 vm1 a local && save
is "an outage removes no finding" "$(saved)" "$before"
well

admin() { "$BUILD/detourctl" --config "$conf" "$@"; }
check_fails "an unknown finding cannot be accepted" 'no finding typo' admin accept no-new-connection typo
is "and nothing changes" "$(saved)" "$before"
check "a finding is accepted by its name" admin accept no-new-connection
is "only its alarm ends" "$(saved)" "$(grep -v 'new connection' <<<"$before")"
save
check "status still shows it" grep -q '^Accepted findings: no-new-connection' <(admin status)
check "so does check" grep -q '^accepted: .*\[no-new-connection\]$' <(admin check)
admin accept --undo no-new-connection
is "--undo raises the alarm again" "$(saved)" "$before"
echo '{"format": 1, "accepted": [' >"$dir/h1/accepted.json"
check_fails "a damaged list is reported" 'accepted.json: damaged' admin accept no-new-connection
rm "$dir/h1/accepted.json"

rules=$dir/pve/etc/pve/firewall/cluster.fw
printf '[OPTIONS]\nenable: 1\n' | install -D /dev/stdin "$rules"
firewall() { admin --sysroot "$dir/pve" check --save && saved | grep -oE 'firewall drops|incomplete' | sort -u | xargs; }
is "a firewall is found" "$(firewall)" "firewall drops"
rm "$rules" && mkdir "$rules"
is "a failed look-up is reported, and clears no finding" "$(firewall)" "firewall drops incomplete"
rmdir "$rules"
is "one that succeeds does" "$(firewall)" ""

for content in '{"monotonic_ms": -600000, "findings": []}' '[{'; do
    echo "$content" >"$dir/h1/run/check.json"
    change proxy '.uptime_s = 5'
    is "an old or damaged result is no fault after a start" "$(saved)" ""
    change proxy '.uptime_s = 700'
    check "but later" grep -q 'no recent result' <(saved)
done
ln -sf nowhere "$dir/h1/run/check.json"
check "as is one that cannot be opened" grep -q 'no recent result' <(saved)
rm "$dir/h1/run/check.json"

# files DETOUR-PKI-ARGUMENT... - others, which detour-health reads as it begins
files() {
    "$TOP/deploy/detour-pki" -d "$dir/pki" "$@" >>"$dir/pki.log" 2>&1
    stop h1 health
    start_health h1
    eventually get h1 /health
}
files issue --renew --not-before '-30 days' --days 5 h1 "$net.1"
state "a certificate ends soon" warn 0 0
files issue --renew --not-before '-9 days' --not-after '-2 days' h1 "$net.1"
state "it has ended" fail 0 1
files issue --renew h1 127.0.0.9
state "it is of another address" fail 0 1

stop h1 health

tap_end
