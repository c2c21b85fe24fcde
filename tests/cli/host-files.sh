#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick; needs: namespaces
# Wrong TLS files and a new host name do not take a host's failover or LUN away.

[[ ${OWN_NAME-} || $EUID != 0 ]] || OWN_NAME=1 exec unshare --uts bash "$0" "$@"
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../lib/lab.sh"
lab_enter "$@"
LAB_HOSTS=(a b)
lab_up
start_hosts

# The other CA has the same name as the cluster's.
other=$LAB_DIR/other
cp -a "$LAB_DIR/pki" "$LAB_DIR/good"
"$LAB_TOP/deploy/detour-pki" -d "$other" init lab >/dev/null || lab_failed "no second CA"
cp -p "$LAB_DIR/good/hosts/b-cert.pem" "$other/hosts/a-cert.pem"
cp -p "$LAB_DIR/good/hosts/b-key.pem" "$other/hosts/a-key.pem"

reload_proxy() { MAINPID=${LAB_PID[proxy-a]} "$BUILD/detour-proxy" --reload; }
connects() {
    stop_proxy b
    eventually peer_says a b "connect|closed|reset|refused" || return
    sed -i "s|$LAB_DIR/pki|$LAB_DIR/good|" "$LAB_DIR/b/detour.conf"
    start_proxy b
    eventually peer_serves a b
}

# kept WHAT REASON FILE... - with these files of $other in place.
kept() {
    local what=$1 reason=$2 file
    for file in "${@:3}"; do
        cp "$other/$file" "$LAB_DIR/pki/$file"
    done
    check_fails "$what: the proxy's reload fails" refused reload_proxy
    check "$what: the proxy logs why" logged proxy-a "remain in use: .*$reason"
    check "$what: so does the plugin" eventually logged plugin-a-vm "$reason"
    check "$what: the proxy still accepts b" in_host b timeout 8 nbdinfo --size \
        "nbds://$(address a net1):$(lab_port)/$LAB_LUN?tls-certificates=$b_files"
    if connects; then
        pass "$what: the plugin still connects to b"
    else
        fail "$what: the plugin still connects to b"
    fi
    cp -a "$LAB_DIR/good/." "$LAB_DIR/pki"
    check "$what: the right files are loaded" reload_proxy
}
b_files=$(tls_dir b "$LAB_DIR/good")
ln -sf "$LAB_DIR/good/ca-cert.pem" "$b_files"
kept "another CA's CRL" "has no CRL of the CA" ca-crl.pem
kept "another CA" "was not signed by the CA" ca-cert.pem
kept "another host's certificate" "belongs to b" hosts/a-{cert,key}.pem
pki revoke a
check "a CRL that revokes the host itself is loaded" reload_proxy

check_fails "detour-pki without its directory advises -d" "with -d" \
    "$LAB_TOP/deploy/detour-pki" -d "$LAB_DIR/none" crl
rm "$other/ca-key.pem"
check_fails "and creates no CA over one whose key is elsewhere" "ca-cert.pem exists" \
    "$LAB_TOP/deploy/detour-pki" -d "$other" init

if [[ ${OWN_NAME-} ]]; then
    hostname rack4-node1
    sed -i '/^host = /d' "$LAB_DIR/a/detour.conf"
    kill_plugin a
    launch_plugin a
    check "after a change of the host name the plugin serves" eventually route_is a local
    is "as the host of its certificate" "$(field plugin-a-vm .host)" a
    check "and advises the key" logged plugin-a-vm "add host = a"
fi
lab_end
