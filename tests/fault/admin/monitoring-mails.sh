#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: namespaces prometheus prometheus-alertmanager
# The examples for Prometheus and Alertmanager, as they are installed.  The lab has
# their addresses and names, and the product has its default timers.
#
# Goal: each fault gives one mail in time, with the host's name and the next step.
# status shows the incidents afterwards, and they block no drill.
# Timeline: h1 fails over, h2's plugin crashes four times, and a path of h3 flaps.
# Then the array holds all writes, which freezes h2's VM.  A peer network fails for
# a moment, and h3 dies.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
LAB_HOSTS=(h1 h2 h3) LAB_LUN_CONFIG=''
address() {
    local last=254
    [[ $1 != h? ]] || last=${1#h}
    case $2 in
    san?) echo "10.77.${2#san}.$last" ;;
    net?) echo "10.0.${2#net}.$last" ;;
    esac
}
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"

examples=/usr/local/share/detour/prometheus
get() { in_host "$1" curl --silent --noproxy '*' --max-time 5 "${@:2}"; }
admin() { in_host "$1" "$BUILD/detourctl" --config "$LAB_DIR/$1/detour.conf" "${@:2}"; }
health_is() { [[ $(get "$1" localhost:10811/health | jq -r .status) == "$2" ]]; }
causes() { admin "$1" --json status | jq -r '[.causes[].cause] | join(" ")'; }
has_cause() { [[ " $(causes "$1") " == *" $2 "* ]]; }
scrapes_all() {
    [[ $(get gw 'localhost:9090/api/v1/query?query=sum(up)' | jq -r '.data.result[0].value[1]') == 3 ]]
}

start_monitoring() {
    "$LAB_TOP/deploy/install-units" "$LAB_DIR/root" /usr/local &&
        mount --bind "$LAB_DIR/root/usr/local/share" /usr/local/share &&
        echo '127.0.0.1 localhost mail.example.org' >"$LAB_DIR/hosts" &&
        mount --bind "$LAB_DIR/hosts" /etc/hosts &&
        openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=mail.example.org \
            -addext subjectAltName=DNS:mail.example.org -out "$LAB_DIR/mail.pem" \
            -keyout "$LAB_DIR/mail.key" 2>/dev/null &&
        machine_up gw net1 || return 1
    touch "$LAB_DIR/mail"
    lab_start smtp gw python3 "$LAB_TOP/tests/lib/smtp.py" 127.0.0.1 587 "$LAB_DIR"/mail{,.pem,.key}
    lab_start alertmanager gw env SSL_CERT_FILE="$LAB_DIR/mail.pem" prometheus-alertmanager \
        --config.file=$examples/alertmanager.yml --storage.path="$LAB_DIR/silences" --cluster.listen-address=
    lab_start prometheus gw prometheus --config.file=$examples/scrape.yml --storage.tsdb.path="$LAB_DIR/tsdb"
    within 90000 scrapes_all
}

# mailed NAME SINCE LIMIT-S SUBJECT NEXT-STEP - waits for that mail.
mailed() {
    local mail
    find_mail() { mail=$(jq -c --arg s "$1" 'select(.subject == $s)' "$LAB_DIR/mail") && [[ $mail ]]; }
    within 120000 find_mail "$4"
    is "$1: the mail names the host and the next step" "$(grep -oF "$5" <<<"$mail" | uniq)" "$5"
    at_most "$1: it comes in time" "$(jq -s ".[0].time // 1e10 | floor - $2" <<<"$mail")" "$3" s
}

path_is() { [[ $(status plugin-h3-vm lun_status.verdict.state) == "$1" ]]; }

lab_up
resets_up
start_hosts
for h in "${LAB_HOSTS[@]}"; do
    lab_start "health-$h" "$h" "$BUILD/detour-health" --config "$LAB_DIR/$h/detour.conf"
done
start_monitoring || lab_failed "Prometheus does not scrape the hosts"
check "a local agent reaches detour-health" eventually health_is h1 pass
load_start h1 --rate 20

for _ in 1 2 3; do
    stop_plugin h3 >&2
    start_plugin h3
    eventually route_is h3 local
done
is "planned restarts are no incidents" \
    "$(admin h3 --json status | jq -c '[.incidents, ([.processes[].answer.restarts.total] | add)]')" '[[],0]'

# ---- a failover, a crash loop and a flapping path ------------------------------------

failover=$EPOCHSECONDS
black_hole h1
for i in 1 2 3 4; do
    ((i != 3)) || crashes=$EPOCHSECONDS
    kill_plugin h2
    nap 500 # as its unit does
    start_plugin h2
    eventually route_is h2 local
    ((i != 3)) || flaps=$EPOCHSECONDS
    reset_path h3 1
    eventually path_is degraded || lab_failed "the path does not fail"
    heal_path h3 1
    eventually path_is good
done
mailed "a failover" "$failover" 65 "All paths down on h1 (1 affected)" "detourctl paths"
mailed "a crash loop" "$crashes" 60 "Repeated crashes on h2 (1 affected)" "detourctl status"
mailed "a flapping path" "$flaps" 60 "Unstable path on h3 (1 affected)" "detourctl paths"
heal_paths h1
within 120000 route_is h1 local || lab_failed "h1 does not fail back"
expect_no_error h1

# ---- a frozen VM, which no failover can help -----------------------------------------

load_start h2 --rate 20
frozen=$EPOCHSECONDS
array rule op=write hold=before >&2
check "a frozen VM warns after seconds" within 15000 has_cause h2 hung
check "and then fails" within 40000 health_is h2 fail
mailed "a frozen VM" "$frozen" 60 "VMs are frozen on h2 (1 affected)" "detourctl status"
array forget all >&2
array release >&2
check "status reports the stall after its end" within 120000 has_cause h2 stalls
has_freeze() { admin h2 --json status | jq -e 'any(.incidents[]; .longest_wait_ms > 30000 and (.ongoing | not))'; }
check "and lists it" within 120000 has_freeze
diag "$(admin h2 --brief status)"
check "past incidents do not fail detourctl cluster" within 60000 admin h1 cluster
check "nor block a drill" admin h2 drill --yes "$LAB_LUN"
expect_no_error h2

# ---- a peer network, and a dead host -------------------------------------------------

cut_network h1 2
check "one of two peer networks is missed" within 60000 has_cause h1 links
heal_network h1 2

death=$EPOCHSECONDS
power_off h3
mailed "a dead host" "$death" 70 "No response from detour-health on h3" "detourctl gone h3"
nap 40000 # longer than group_wait
is "there is no other mail" "$(jq -r .subject "$LAB_DIR/mail" | sed 's/ on h.*//' | sort)" "All paths down
No response from detour-health
Repeated crashes
Unstable path
VMs are frozen"
lab_end
