#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: root kernel-hosts
# A healthy host drifts, with the real units, dm-multipath, LVM and ublk.
#
# Goal: after each change, either failover still works after a restart of the
# services, or status, /health, the metrics and the mail name the cause.  After the
# repair all of them pass.  cli/alerts.sh shows that each such metric raises an alert.
# Timeline: a and b adopt a volume group.  Then the cases run on a, one by one.
# CASES="firewall address" chooses some.
# shellcheck disable=SC2317 # the cases are called by name

LAB_BACKEND=kernel KERNEL_UBLK=1 LAB_LUN_SIZE=64M PATIENCE_MS=240000
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
# shellcheck source=tests/lib/servers.sh
. "$LAB_LIB/servers.sh"
servers_enter "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"
LAB_HOSTS=(a b) LAB_REGION=2
# A host has one slow processor, which systemd and LVM keep busy for seconds.
LAB_LUN_CONFIG+=$(printf '\n%s' {probe,standby}_interval=2s {probe,io,link}_timeout=8s open_timeout=20s slow_factor=0)
UNITS='detour-proxy detour-health detour-plugin@disk detour-device@disk'
INIT="detourctl init --yes >/run/init; sed -n '/^The changes\|^Nothing/,\$s/^    //p' /run/init | sh -e"

server_prepare() {
    install -t "$2/usr/local/bin" "$LAB_TOP/deploy/proxmox/notify" &&
        printf '#!/bin/sh\nexec cat\n' | install /dev/stdin "$2/usr/local/bin/sendmail" &&
        cp -a "$2/etc/lvm" "$2/root/packaged"
}

# typed HOST LINE - a step that the rest depends on.
typed() {
    local said
    said=$(server "$@" 2>&1) || lab_failed "$1# $2"$'\n'"$said"
}

# ---- the views of a ----------------------------------------------------------

get() {
    server a "exec 3<>/dev/tcp/$(address a net1)/10811; printf 'GET $1 HTTP/1.0\r\n\r\n' >&3; cat <&3" | sed '1,/^\r$/d'
}
view_status() { in_host a detourctl --json status | jq -er '.causes | if . == [] then "pass" else .[].text end'; }
view_health() { get /health | jq -r '.status, (.checks[][].output // empty)'; }
view_metrics() { get /metrics | awk '/^detour_fault/ { print; n++ } END { if (NR && !n) print "pass" }'; }
# What the notifier would send now.  Its damping would hold back so many mails.
view_mail() {
    # shellcheck disable=SC2016 # for perl
    in_host a perl -e 'require "/usr/local/bin/notify"; my @c = causes_now(); @c ? send_mail(@c) : print "pass\n"'
}

shows() {
    SHOWN=$("view_$1")
    grep -qE "$2" <<<"$SHOWN" || ! nap 3000
}

# all_show NAME REGEX METRIC-REGEX
all_show() {
    local view regex began=$SECONDS
    for view in health status metrics mail; do
        [[ $view == metrics ]] && regex=$3 || regex=$2
        eventually shows $view "$regex" || lab_failed "$CASE: $view lacks /$regex/: $SHOWN"
    done
    pass "$CASE: $1 ($((SECONDS - began)) s)"
}

# Only one case waits for the timer.
tick() { typed a "systemctl start detour-check"; }
named() { all_show "every view names the cause" "$2" "aspect=\"$1\"" && diag "$(grep -A1 -E '^(warn|fail)' <<<"$SHOWN")"; }
passes() { all_show "every view passes" '^pass$' '^pass$'; }

# drifts CHANGE REGEX REPAIR - a setup fault.
drifts() {
    typed a "$1" && tick
    named setup "$2"
    typed a "$3" && tick
    passes
}

# fails_over [COMMAND] - after a restart, under a guest.  COMMAND runs without paths.
fails_over() {
    typed a "vgchange -an san; systemctl restart multipathd $UNITS; udevadm settle; vgchange -ay san
        systemd-run --unit guest -p Type=forking qemu-nbd --fork -t -e 8 --cache=none -f raw -k /run/guest.nbd /dev/san/vm"
    tick
    passes
    rm -f "$LAB_DIR/load-a.state"
    load_start a --depth 2 --rate 20
    black_hole a
    "$@"
    check "$CASE: a fails over" eventually route_is a 'redirected *'
    expect_io a
    heal_paths a
    check "and back" eventually route_is a local
    expect_no_error a
    typed a "systemctl stop guest"
    passes
}

# ---- the cases ---------------------------------------------------------------

case_distribution_upgrade() {
    typed a "cp /root/packaged/lvm.conf /etc/lvm
        printf 'overrides {\n no_path_retry queue\n}\n' >>/etc/multipath.conf"
    fails_over true
}

case_lvm_files() {
    typed a "cp /root/packaged/lvm{,local}.conf /etc/lvm"
    named setup 'LVM finds the physical volume'
    typed a "vgchange -an san; vgchange -ay --devices $DEVICE san"
    named bypass 'I/O errors.*san-vm'
    is "check does not take that for an adoption" \
        "$(in_host a detourctl check | grep -oE 'In use without|before you reserve')" 'In use without'
    typed a "$INIT" && tick
    passes
}

case_multipath_files() {
    drifts "rm /etc/multipath/conf.d/*; printf 'overrides {\n no_path_retry queue\n}\n' >/etc/multipath/conf.d/site.conf" \
        'no_path_retry queue' "$INIT"
}

case_reservation_key() {
    drifts "printf 'defaults {\n reservation_key 0x1\n}\n' >/etc/multipath/conf.d/key.conf" \
        reservation_key "rm /etc/multipath/conf.d/key.conf"
}

case_multipathd() {
    drifts "systemctl stop multipathd.socket multipathd" multipathd "systemctl start multipathd"
}

case_firewall() {
    nft 'add table bridge site; add chain bridge site f { type filter hook forward priority 0; }
        add rule bridge site f tcp dport 10810 tcp flags & (syn | ack) == syn drop' || lab_failed "no firewall"
    tick
    named setup 'No peer serves a new connection'
    check "although b still stands by" peers_serve a
    nft delete table bridge site && tick
    passes
}

case_address() {
    local old link
    old=$(address a net2)
    link=$(in_host a ip -o address show to "$old" | awk '{ print $2 }')
    drifts "ip address del $old/24 dev $link; ip address add ${old%.*}.99/24 dev $link" "$old is not on any" \
        "ip -4 address flush dev $link; ip address add $old/24 dev $link"
}

case_disabled_unit() {
    drifts "systemctl disable detour-device@disk" 'unit is disabled' "systemctl enable detour-device@disk"
}

case_removed_plugin() {
    drifts "cd /usr/lib/*/nbdkit/plugins; mv nbdkit-detour-plugin.so away" 'could not start again' \
        "cd /usr/lib/*/nbdkit/plugins; mv away nbdkit-detour-plugin.so"
}

case_typo() {
    drifts "echo 'fense = pr' >>/etc/detour/detour.conf" 'detour.conf:[0-9]' "sed -i /^fense/d /etc/detour/detour.conf"
}

case_new_key() {
    drifts "cd /etc/detour; cp -p key.pem good; openssl genpkey -algorithm ed25519 -out key.pem" key.pem \
        "mv /etc/detour/{good,key.pem}"
}

# renew HOST [OPTION...] - a new certificate and key.
renew() {
    local file
    pki issue --renew "${@:2}" "$1" "$(address "$1" net1)" "$(address "$1" net2)" || lab_failed "no certificate"
    for file in key cert; do
        typed "$1" "echo '$(<"$LAB_DIR/pki/hosts/$1-$file.pem")' >/etc/detour/$file.pem"
    done
}

case_expired_certificate() {
    renew a --not-before '-9 days' --not-after '-2 days'
    named certificate 'cert.pem.*expired'
    renew a && tick
    passes
}

# It has lost its state, and has made a CA of its own.
case_reinstalled_peer() {
    typed b "vgchange -an san; systemctl stop $UNITS; rm -r /var/lib/detour /run/detour; cd /etc/detour
        cp ca-*.pem /root; detour-pki -d /run/ca init lab; detour-pki -d /run/ca issue b $(address b net1) $(address b net2)
        cp /run/ca/ca-{cert,crl}.pem .; for f in cert key; do cp /run/ca/hosts/b-\$f.pem \$f.pem; done
        systemctl start $UNITS"
    named peers 'no peer is ready'
    check "status gives the reason" eventually shows status 'b: .*(certificate|TLS)'
    renew b
    typed b "cp /root/ca-*.pem /etc/detour; systemctl restart detour-proxy"
    passes
}

reports() {
    local began=$SECONDS
    check "a report completes while all paths hang" in_host a timeout 200 detourctl report /run/hung
    diag "in $((SECONDS - began)) s"
    check "with the logs" in_host a grep -q 'detour-proxy\[' /run/hung
}

case_all_repaired() {
    typed a "detourctl report /run/report"
    check "a report has the peer's key" grep -qx "$(status plugin-b-vm lun_status.registration.key)" \
        <(in_host a grep . /run/report)
    fails_over reports
}

# ---- the cluster -------------------------------------------------------------

set_up_host() {
    typed "$1" "detourctl init --yes $(for h in a b; do echo -n "$h=$(address $h net1),$(address $h net2) "; done) disk=$DEVICE
        sed -i 's/^driver = auto/driver = ublk\n${LAB_LUN_CONFIG//$'\n'/\\n}/' /etc/detour/detour.conf
        multipathd reconfigure; systemctl enable --now $UNITS"
}

lab_up
for h in a b; do
    server_booted $h || lab_failed "$h does not boot"
    machine_config $h && rm "$(server_root $h)/etc/detour/detour.conf"
    mkdir -p "$LAB_RUN/$h"
    server_forward $h
done
"$AGENT" forward "$(socket a)" "$(kernel_agent a)" /run/guest.nbd &
# mpatha may be another LUN on each host.
DEVICE=/dev/disk/by-id/dm-uuid-$(server a 'cat /sys/bus/scsi/devices/*:1/block/*/holders/*/dm/uuid' | head -n 1)
typed a "vgcreate san $DEVICE; lvcreate -n vm -L 8M san"
set_up_host b &
set_up_host a
wait $! || exit 1

CASE=adoption
eventually shows metrics '"reservation"' && tick
is "an adoption in progress raises no alarm" "$(view_status | grep -oE '^(No reservation|Setup|Volumes)' | uniq)" 'No reservation'
typed a "$INIT; detourctl reserve disk"
passes

for CASE in ${CASES:-distribution_upgrade lvm_files multipath_files reservation_key multipathd firewall address \
    disabled_unit removed_plugin typo new_key expired_certificate reinstalled_peer all_repaired}; do
    "case_$CASE"
done
typed b "systemctl stop $UNITS"
check "the timer stops with the services" eventually server b '! systemctl is-active detour-check.timer'
lab_end
