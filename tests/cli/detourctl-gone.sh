#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick
# detourctl gone against real detour-health processes with made-up proxies:
# wrong use, what is told, and that no old answer counts.
#
# Needs $BUILD with detour-health, detourctl and tests/tools/fake-control.
set -u

TOP=$(realpath "$(dirname "$0")/../..")
# shellcheck source=tests/lib/health.sh
. "$TOP/tests/lib/health.sh"

LUN_KEYS='fence = drain' # these proxies cannot fence
cp "$BUILD/detour-health" "$dir"
pki_up >"$dir/pki.log" 2>&1 || bail_out "detour-pki: $(tail -1 "$dir/pki.log")"
for h in h1 h2; do
    host $h ''
done

# gone ARGUMENTS... - on h1; its exit status is in $status.
gone() {
    "$BUILD/detourctl" --config "$dir/h1/detour.conf" gone "$@" \
        >"$dir/out" 2>"$dir/err"
    status=$?
}

# ends NAME STATUS OUT ERR ARGUMENTS... - a check: it ends so, and its output
# and errors match.
ends() {
    gone "${@:5}"
    if ((status == $2)) && [[ $(cat "$dir/out") =~ $3 ]] &&
        [[ $(cat "$dir/err") =~ $4 ]]; then
        pass "$1"
    else
        fail "$1" "exit status $status"$'\n'"$(cat "$dir/out" "$dir/err")"
    fi
}

# has SESSION... - what h1's proxy has from now on.
has() {
    local IFS=,
    says h1 proxy "{\"process\": \"proxy\", \"host\": \"h1\", \"luns\": [
        {\"lun\": \"vm1\", \"state\": \"serving\", \"reason\": \"registered\",
         \"settled\": true, \"sessions\": [$*], \"inherited\": false, \"unfenced\": false,
         \"register_failed\": false, \"idle_s\": 1,
         \"lun_status\": {\"orphans\": 0}}]}"
}

of_h2='{"host": "h2", "client": "a", "unfinished_writes": 2, "connections": [],
    "silent_s": 100}'

# ---- wrong use ---------------------------------------------------------------

ends "it wants a host" 2 '^$' 'a host must be named for gone'
ends "an unknown host" 2 '^$' 'gone: h9: no such host in the configuration' h9
ends "one of several" 2 '^$' 'gone: h9: no such host' h2 h9
ends "this host" 2 '^$' 'gone: h1: it is this very host' h1
ends "which fence_detour reads from the JSON" 2 '"error": "self"' '' h1 --json
ends "an unknown LUN" 2 '^$' 'gone: vm9: no such LUN' h2 --lun vm9
ends "no time" 2 '^$' '--wait needs a time such as .* not soon' h2 --wait soon
ends "a wait of nothing" 2 '^$' '--wait needs a time' h2 --wait 0
ends "a client" 2 '^$' '--client does not apply to gone' h2 --client a
ends "a run directory" 2 '^$' '--rundir does not apply to gone' h2 --rundir /
ends "a time that is redirect's" 2 '^$' '--for does not apply to gone' \
    h2 --for 3s
sed -i 's/^hosts = h2$/hosts = h1/' "$dir/h1/detour.conf"
ends "a LUN that the host is no member of" 2 '^$' \
    'gone: vm2: not a LUN of that host' h2 --lun vm2
sed -i 's/^device.*vm1$/&\nhosts = h1/' "$dir/h1/detour.conf"
ends "a host without a LUN" 2 '^$' 'gone: h2: that host has no LUN' h2
host h1 ''
for option in --wait=3s --lun=vm1 --off-if=true; do
    check_fails "status knows no ${option%=*}" "${option%=*} does not apply" \
        "$BUILD/detourctl" status "$option"
done

# ---- nobody answers ----------------------------------------------------------

ends "no proxy" 1 'peer h1, lun vm1: not clear: its proxy does
* not answer: .*; start its proxy; if that host is off' '^$' h2
ends "only its LUNs" 0 \
    '^all clear: no other host holds writes of h2 on lun vm2$' \
    '^$' h2 --lun vm2
before=$(date +%s%N)
gone h2 --wait 3s
took=$((($(date +%s%N) - before) / 1000000))
is "it waits" "$status" 1
check "for so long ($took ms)" test "$took" -ge 3000 -a "$took" -lt 9000
start_health h1
eventually get h1 /status || fail "detour-health answers"
ends "detour-health does not replace it" 1 'its proxy does not answer' '^$' h2

# ---- what the proxy has ------------------------------------------------------

has
start h1 proxy
in_time "the proxy is seen" "$PATIENCE_MS" h1 /status '.processes[0].answers'
ends "nothing" 0 '^peer h1, lun vm1: clear
all clear: no other host holds writes of h2$' '^$' h2
LUN_KEYS='fence = pr' host h1 ''
echo '{"unable": "it is drained"}' >"$dir/h1/proxy/reply.json"
ends "a fence that no proxy accepts is no evidence" 1 \
    'not clear: h1 cannot fence it.*gone --any --force' '^$' h2 --lun vm1
ends "--strict names that default" 1 'not clear: h1 cannot fence it' '^$' h2 --lun vm1 --strict
has_quiesce() { sed -i "s/\"idle_s\": 1,/& \"quiesce_ms\": $1,/" "$dir/h1/proxy/status.json"; }
has_quiesce 3000
began=$SECONDS
ends "on NVMe, the quiesce time replaces it" 0 'peer h2, lun vm1: clear: it is powered off' '^$' h2 --lun vm1
check "once that has passed" test $((SECONDS - began)) -ge 3
ends "but not for a host that is only silent" 1 'peer h2, lun vm1: not clear' '' --any --wait 6s
has
host h1 ''
gone h2 --json
check "as JSON" jq -e '. == {hosts: ["h2"], alive: [], clear: true, lines: [
    {peer: "h1", lun: "vm1", clear: true, off: false, stale: false,
     reason: null, advice: null}]}' "$dir/out"

# Each time its detour-health knows what was true until a moment ago.
known() {
    in_time "that is known" "$PATIENCE_MS" h1 /status \
        ".processes[0].answer.luns[0].sessions | length == $1"
}
for round in 1 2 3; do
    has "$of_h2"
    ends "writes of a moment ago ($round)" 1 '^peer h1, lun vm1: not clear: 2 '\
'writes of h2 have not completed; wait, or run detourctl status on that host
not clear: do not restart the VMs of h2$' '^$' h2
    known 1
    has
    ends "they came back a moment ago ($round)" 0 'all clear' '^$' h2
    known 0
done

has "$of_h2"
gone h2 --json
check "not clear, as JSON" jq -e '.clear == false and (.lines[0] |
    .clear == false and .stale == false and (.reason | test("2 writes")) and
    (.advice | test("wait")))' "$dir/out"
is "with its exit status" "$status" 1
# start_wait - in the background, $waiter.
start_wait() {
    "$BUILD/detourctl" --config "$dir/h1/detour.conf" gone h2 --wait 60s \
        >"$dir/waited" &
    waiter=$!
}
start_wait
known 1
has
wait $waiter
is "lasts until it is clear" $? 0
check "which is told" grep -q '^all clear' "$dir/waited"
has "$of_h2"
known 1
start_wait
# A shell starts its jobs with SIGINT ignored: one that comes too early is lost.
# Even earlier, it would make the forked shell run this script's EXIT trap.
broken_off() {
    [[ ! /proc/$waiter/exe -ef $BUILD/detourctl ]] || kill -INT $waiter
    grep -q '^not clear' "$dir/waited"
}
check "a wait that is broken off tells what it knows" eventually broken_off
wait $waiter
is "with its exit status" $? 1

has "$of_h2"
known 1
"$BUILD/detourctl" --config "$dir/h1/detour.conf" gone h2 --wait 60s --follow \
    --json >"$dir/followed" &
waiter=$!
told() {
    jq -se '.[0] | .clear == false and .lines[0].clear == false and
        (.lines[0].reason | test("2 writes"))' "$dir/followed"
}
check "what is waited for is told at once, for programs" eventually told
has
wait $waiter
is "until it is clear" $? 0
check "the last line has the verdict" jq -se 'length == 2 and .[-1].clear' \
    "$dir/followed"

has "$of_h2"
start_wait
ends "--force overrides a peer, and says so" 0 \
    'clear, but only by --force: 2 writes of h2.*
forced: ' '^$' h2 --force
wait $waiter
is "also for a command that waits" $? 0
touch -c -d '11 minutes ago' "$dir"/h1/run/*.forced
ends "for ten minutes" 1 'not clear' '^$' h2
gone h2 --force
has
gone h2
has "$of_h2"
ends "or until that peer has been clear" 1 'not clear' '^$' h2
gone h2 --force
has "${of_h2/100/0}"
ends "it excuses no fault that began later" 1 'not clear' '^$' h2
has "$of_h2"
ends "for a peer that answers, it releases the next start" 0 'only by --force' '^$' h2 --wait 1s
touch -c -r "$dir"/h1/run/vm1@h1.forced -d '-11 seconds' "$dir"/h1/run/*.forced
ends "and none that comes later" 1 'not clear' '^$' h2 --wait 1s
stop h1 proxy
gone h2 --force
gone h2 --wait 1s
touch -c -r "$dir"/h1/run/vm1@h1.forced -d '-11 seconds' "$dir"/h1/run/*.forced
ends "for a silent one, it releases each" 0 'only by --force' '^$' h2 --wait 1s
: >"$dir/h1/run/vm1@h1.forced"
ends "so does the empty record of 0.7.0" 0 'only by --force' '^$' h2 --wait 1s
start h1 proxy
in_time "the proxy is back" "$PATIENCE_MS" h1 /status '.processes[0].answers'
eventually test -S "$dir/h1/run/proxy.sock"
ends "but only while it is silent" 1 'not clear: 2 writes' '^$' h2
ends "several LUNs in one question" 1 'lun vm1: not clear' '^$' h2 --lun vm2,vm1
ends "each must exist" 2 '^$' 'vm9: no such LUN' h2 --lun vm1,vm9

has "{\"host\": \"h2\", \"connections\": [],
      \"unfinished_writes\": 1e300, \"silent_s\": 100}"
gone h2
is "an absurd number is no yes" "$status" 1
says h1 proxy "{\"process\": \"proxy\", \"host\": \"h1\", \"luns\": [
    {\"lun\": \"vm1\", \"state\": \"waiting\", \"reason\": \"\\u001b[2J\",
     \"settled\": false, \"inherited\": true, \"unfenced\": false,
     \"register_failed\": false, \"idle_s\": 1,
     \"sessions\": [], \"lun_status\": {\"orphans\": 0}}]}"
known 0
ends "a text from elsewhere is shown without control characters" 1 \
    'its proxy is waiting \(\?\[2J\) and has not served' '^$' h2
has
sed -i 's/"unfenced": false,//' "$dir/h1/proxy/status.json"
ends "an answer without a field is not clear" 1 \
    'no valid "unfenced"; upgrade that host' '^$' h2
ends "nor for the start of a VM" 1 'no valid "unfenced"' '' --any

# ---- a configuration with an error -------------------------------------------

has
conf=$dir/h1/detour.conf
cp "$conf" "$dir/h1/run/last-good-config"
echo 'fense = pr' >>"$conf"
ends "the last good one is used" 0 'all clear' 'last good configuration' h2
printf '[host h3]\nnumber = 3\naddress = %s\n' "$net.3" >>"$conf"
ends "but not if it lacks a host" 2 '^$' 'lacks a host or LUN' h2
mv "$dir/h1/run/last-good-config" "$conf"

# ---- a third host that says nothing ------------------------------------------

# three ARGUMENTS... - the same with h3 in the configuration, which is not there.
sed "s/^\[self\]/[host h3]\nnumber = 3\naddress = $net.3\n&/" \
    "$dir/h1/detour.conf" >"$dir/three.conf"
three() {
    "$BUILD/detourctl" --config "$dir/three.conf" gone h2 "$@"
}
has
known 0
check_fails "it may hold anything" 'peer h3, lun vm1: not clear: its proxy' \
    three
sed -e 's/^hosts = .*//' -e "s/^\[self\]/[host h4]\nnumber = 4\naddress = $net.4\n&/" "$dir/three.conf" >"$dir/four.conf"
"$BUILD/detourctl" --config "$dir/four.conf" gone --any >"$dir/out" 2>&1
is "a start that waits for three hosts and two LUNs says so in three lines" "$(wc -l <"$dir/out")" 3
check "the last names them all" grep -q 'a start on this host waits for .*h2, h3, h4' "$dir/out"
check_fails "none advises powering a host off" '' grep power "$dir/out"
check_fails "also when nobody can say whether it is off" \
    'peer h3, lun vm1: not clear' three --off-if false
check_fails "or when there is no such command" 'none: not found' \
    three --off-if "$dir/none"
# a switch that knows its arguments
cat >"$dir/switch" <<'END'
#!/bin/sh
echo "asked: $*"
[ "$*" = "--is-off h3" ]
END
chmod 755 "$dir/switch"
check "its power switch can" three --off-if "$dir/switch --is-off"
check "also if the caller ignores SIGCHLD" env --ignore-signal=CHLD \
    "$BUILD/detourctl" --config "$dir/three.conf" gone h2 \
    --off-if "$dir/switch --is-off"
three --off-if "$dir/switch --is-off" --json >"$dir/out" 2>"$dir/err"
check "and what it prints is no part of the answer" \
    jq -e '[.lines[] | select(.off) | .peer, .clear] == ["h3", true]' "$dir/out"
began=$SECONDS
check_fails "a switch that hangs is no proof" 'peer h3, lun vm1: not clear' \
    three --off-if 'sleep 100; :'
check "nor waited for for ever" test $((SECONDS - began)) -lt 30
began=$SECONDS
check_fails "a wait ends in time" 'peer h3, lun vm1: not clear' three --wait 3s
check "with what it says" test $((SECONDS - began)) -lt 13

# ---- a host that is not off, and TLS -----------------------------------------

has
start_health h2
eventually get h2 /status || fail "detour-health of h2 answers"
ends "a host that is not off is warned of" 0 'all clear' \
    'warning: the detour-health of h2 answers' h2
check_fails "by confirm-dead too" 'warning: h2 accepts connections' \
    "$BUILD/detourctl" --config "$dir/h1/detour.conf" confirm-dead h2
gone h2 --json
check "in JSON as well" jq -e '.alive == ["h2"]' "$dir/out"
check_fails "and may hold what another dead one wrote" \
    'peer h2, lun vm1: not clear: its proxy does not answer' three h3
proxy h2
start h2 proxy
in_time "h2 reports a proxy that holds nothing of h3" "$PATIENCE_MS" h2 /status \
    '.processes[0].answers'
h2_about_h3() {
    "$BUILD/detourctl" --config "$dir/three.conf" gone h3 --json |
        jq -e ".lines[] | select(.peer == \"h2\" and .lun == \"vm1\") | $1"
}
check "plain HTTP alone is not believed" h2_about_h3 '.clear == false'
stop h1 health
stop h2 health
tls="cert = $dir/pki/hosts/HOST-cert.pem
key = $dir/pki/hosts/HOST-key.pem
client_certificates = yes"
host h1 "${tls//HOST/h1}"
start_health h1
tls_answers() {
    curl --silent --output /dev/null --cacert "$dir/pki/ca-cert.pem" \
        --cert "$dir/pki/hosts/h1-cert.pem" \
        --key "$dir/pki/hosts/h1-key.pem" "https://$net.1:$port/status"
}
check "TLS" eventually tls_answers
ends "over TLS, with a certificate" 0 'peer h1, lun vm1: clear' '^$' h2
host h2 "${tls//HOST/h2}"
start_health h2
sed "s/^\[self\]/[host h3]\nnumber = 3\naddress = $net.3\n&/" \
    "$dir/h1/detour.conf" >"$dir/three.conf"
check "over TLS, a peer's detour-health explains the wait, and does not end it" \
    eventually h2_about_h3 '.clear == false and (.reason | test("its proxy runs"))'
stop h2 health
stop h2 proxy
stop h1 health
stop h1 proxy

tap_end
