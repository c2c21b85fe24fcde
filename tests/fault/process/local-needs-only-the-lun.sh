#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: namespaces
# Damaged TLS files and typos in detour.conf on host a.
#
# Goal: a running plugin keeps its last good TLS files and can still fail over.
# A plugin that starts without them serves its local paths and trusts no peer.
# With a typo, programs use the last good configuration, unless the file now
# says something else about the LUN.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
LAB_HOSTS=(a b)
lab_up
tls=$LAB_DIR/a/tls conf=$LAB_DIR/a/detour.conf
restore() {
    mkdir -p "$tls"
    cp -p "$LAB_DIR"/pki/ca-{cert,crl}.pem "$LAB_DIR"/pki/hosts/a-{cert,key}.pem "$tls"
}
restore
LAB_CA=$tls/ca-cert.pem LAB_CRL=$tls/ca-crl.pem LAB_CERT=$tls/a-cert.pem \
    LAB_KEY=$tls/a-key.pem host_config a
cp "$conf" "$LAB_DIR/good.conf"
start_hosts

writes_work() { timeout 10 qemu-io -f raw -c 'write 0 4k' "$(uri a)"; }
serves_locally() { eventually route_is a local && writes_work; }
restart() {
    stop_plugin a
    launch_plugin a
}
misses_files() { (($(field plugin-a-vm '.peers[0].failed.files') > 0)); }
has_exited() { ! running plugin-a-vm; }
edit() { sed "$1" "$LAB_DIR/good.conf" >"$conf"; }

mkdir "$LAB_DIR/bin"
ln -s /bin/true "$LAB_DIR/bin/attrd_updater"
printf '#!/bin/sh\nexec "%s" --config "%s" "$@"\n' "$BUILD/detourctl" "$conf" \
    >"$LAB_DIR/bin/detourctl"
chmod +x "$LAB_DIR/bin/detourctl"

# agent ACTION - ocf:detour:lun on host a, as Pacemaker calls it.
agent() {
    PATH=$LAB_DIR/bin:$PATH OCF_ROOT=/usr/lib/ocf HA_RSCTMP=$LAB_DIR \
        HA_LOGFACILITY=none OCF_RESOURCE_INSTANCE=disk OCF_RESKEY_lun=$LAB_LUN \
        OCF_RESKEY_client=vm OCF_RESKEY_CRM_meta_timeout=9000 \
        "$LAB_TOP/deploy/ha/lun" "$1"
}

# ---- TLS files ---------------------------------------------------------------

cp -p "$LAB_DIR/pki/hosts/b-key.pem" "$tls/b-key.pem"
edit 's/a-key.pem/b-key.pem/'
check_fails "a reload with the wrong key is refused" "b-key.pem" ctl a reload
edit ''

: >"$tls/ca-crl.pem"
rm "$tls/ca-cert.pem"
cp "$tls/b-key.pem" "$tls/a-key.pem"
stop_proxy b
start_proxy b
check "an empty CRL, no CA, a wrong key: a connects to b again" \
    eventually peer_serves a b
black_hole a
expect_route a "redirected b"
check "and writes through it" writes_work
heal_paths a
expect_route a local 30000

for file in ca-crl ca-cert a-cert a-key; do
    restore
    rm "$tls/$file.pem"
    restart
    check "started without $file.pem, a serves its local paths" serves_locally
    check "and reports that it can use no peer" eventually misses_files
done
restore
check "failover is back with the file" eventually peer_serves a b

# ---- typos -------------------------------------------------------------------

[[ ! -e /usr/lib/ocf/lib/heartbeat/ocf-rarun ]] || agent start
edit "\$a standby_peer = 1"
check "a typo: detourctl status works" ctl a status
check "and settled" ctl a --wait 5s settled "$LAB_LUN"
if [[ -e /usr/lib/ocf/lib/heartbeat/ocf-rarun ]]; then
    check "and the monitor of ocf:detour:lun" agent monitor
    check "and its stop" agent stop
fi
check_fails "--check does not" "detour.conf:[0-9]*: no such key" \
    "$BUILD/detour-proxy" --check --config "$conf"
stop_proxy a
rm "$LAB_RUN/a/last-good-config" # as after a reboot
start_proxy a
restart
check "the plugin starts with the last good file" serves_locally
check "and so does the proxy" eventually peer_serves b a
lab_start health-a a "$BUILD/detour-health" --config "$conf"
check "and detour-health" eventually in_host a \
    curl -fs "http://$(address a net1):10811/status"
edit "\$a standby_peers = 1"
check "the corrected file is reloaded" ctl a reload

# refuses NAME SED-COMMAND - the plugin does not start with this and a typo.
refuses() {
    edit "$2
        \$a standby_peer = 1"
    launch_plugin a
    check "a typo and $1: no start" eventually has_exited
    lab_kill plugin-a-vm KILL
}
stop_plugin a
refuses "another device" 's|^device = .*|device = /dev/null|'
refuses "readonly" '/^device/a readonly = yes'
refuses "a line that names another state directory" \
    "/^statedir/a statdir = $tls"
lab_end
