#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: root namespaces multipath
# detourctl check: nothing on a good host, and each planted mistake is found.
#
# The good host is real: two proxies on loopback that share a LUN, a
# detour-health beside each.  /etc, /proc and /sys are made up.
set -u

# /dev/mapper and loopback of our own
if [[ -z ${CHECK_INSIDE-} ]]; then
    CHECK_INSIDE=1 exec unshare --mount --net bash "$0" "$@"
fi
ip link set lo up || exit 1

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../lib/lab.sh"
lab_enter_loopback
LAB_HOSTS=(a b)
LAB_LUN=vmstore
LAB_LUN_SIZE=16M
HEALTH_PORT=$(($(lab_port) + 1))
LAB_LUN_CONFIG="
[health]
port = $HEALTH_PORT"
for h in a b; do
    LAB_DEVICE[$h]=/dev/mapper/vmstore
done

# dev_up - a /dev of our own with the map in it: a link, as udev makes it.
#
# Not below LAB_DIR, whose end is rm -rf: only single nodes are mounted, in a
# file system that ends with our namespace.
dev_up() {
    local new=/run/dev node
    mount -t tmpfs run /run && mkdir -p "$new/mapper" || return 1
    for node in full null random tty urandom zero; do
        touch "$new/$node" && mount --bind "/dev/$node" "$new/$node" || return 1
    done
    ln -s /proc/self/fd "$new/fd"
    ln -s "$LAB_DIR/lun1" "$new/mapper/vmstore"
    mount --rbind "$new" /dev
}
dev_up 2>"$LAB_DIR/log/dev" || skip_all "no /dev of our own"

# ---- a good host -------------------------------------------------------------

ROOT=$LAB_DIR/root GOOD=$LAB_DIR/a/detour.conf TRY=$LAB_DIR/try.conf
PATH=$LAB_DIR/bin:$PATH

# good_root - what stands in /etc, /proc and /sys of a good host.
good_root() {
    rm -rf "$ROOT"
    mkdir -p "$ROOT"/{etc/multipath/conf.d,proc/sys/kernel}
    cp "$LAB_TOP/deploy/examples/multipath.conf" "$ROOT/etc/"
    echo 0 >"$ROOT/proc/sys/kernel/hung_task_panic"
    echo 0 >"$ROOT/proc/sys/kernel/io_uring_disabled"
}

# nbdkit_says TEXT - the nbdkit in PATH
nbdkit_says() {
    mkdir -p "$LAB_DIR/bin"
    printf '#!/bin/sh\necho "%s"\n' "$1" >"$LAB_DIR/bin/nbdkit"
    chmod 755 "$LAB_DIR/bin/nbdkit"
}

# look [OPTION...] - checks; what it says is in $said, its end in $rc.
look() {
    said=$("$BUILD/detourctl" --config "$TRY" --sysroot "$ROOT" "$@" check 2>&1)
    rc=$?
}

good() {
    good_root
    nbdkit_says 'nbdkit 1.42.1'
    cp "$GOOD" "$TRY"
}

# finds NAME REGEX - a problem or a warning, and what to do is told.
finds() {
    look
    local after
    after=$(grep -EA1 -- "^(problem|warning): $2" <<<"$said" | sed -n 2p)
    if ((rc == 1)) && [[ $after == '    '* ]]; then
        pass "found: $1"
    else
        fail "found: $1" "exit status $rc
$said"
    fi
    good
}

# health HOST
health() {
    lab_start "health-$1" "$1" "$BUILD/detour-health" \
        --config "$LAB_DIR/$1/detour.conf"
    eventually curl -s -o "$LAB_DIR/out" \
        "http://$(address "$1" net1):$HEALTH_PORT/status" ||
        lab_failed "detour-health of $1 does not start"
}

# serves HOST
serves() {
    curl -s --unix-socket "$LAB_RUN/$1/proxy.sock" http://localhost/status |
        jq -e '.luns[0] | .state == "serving" and
            .lun_status.verdict.state == "good"'
}

lab_up
for h in a b; do
    start_proxy $h
    eventually serves $h || lab_failed "proxy of $h does not serve"
done
health a
health b
good

look
is "nothing is found on a good host" "$rc: $said" \
    "0: check: 0 problems, 0 warnings"
look --json
is "as JSON" "$rc $(jq -c . <<<"$said")" \
    '0 {"findings":[],"problems":0,"warnings":0}'

for n in 1 2 3; do
    printf '[lun gone%s]\ndevice = /dev/mapper/360014050%s\n' $n $n >>"$TRY"
done
look
is "devices that are named by WWID and share a fault are one entry" \
    "$(grep -c '^problem: gone1 to gone3: DEVICE: ' <<<"$said") \
$(grep -c '^problem.*/dev/mapper/36' <<<"$said")" "1 0"
good

# ---- /dev/detour/NAME --------------------------------------------------------

# a_disk SECTORS [SCHEDULERS] - by ublk
a_disk() {
    mkdir -p "$ROOT"/{run/detour,sys/block/ublkb2/queue}
    echo "${2-[none] mq-deadline}" >"$ROOT/sys/block/ublkb2/queue/scheduler"
    echo "DETOUR_DEVICE=detour/$LAB_LUN" >"$ROOT/run/detour/ublkb2"
    echo "$1" >"$ROOT/sys/block/ublkb2/size"
}
sectors=$(($(stat -c %s "$LAB_DIR/lun1") / 512))
a_disk $((sectors - 8))
finds "a device that has not grown with its LUN" \
    "$LAB_LUN: The LUN has grown to $((sectors * 512)) bytes, but /dev/detour/"
a_disk $sectors 'none mq-deadline [bfq]'
finds "one with another scheduler" "$LAB_LUN: /dev/detour/.* has an I/O scheduler"
a_disk $sectors
look
is "not one as it should be" "$(tail -1 <<<"$said")" "check: 0 problems, 0 warnings"
good

# ---- the host ----------------------------------------------------------------

echo 1 >"$ROOT/proc/sys/kernel/hung_task_panic"
finds "hung_task_panic" 'sysctl: kernel/hung_task_panic is 1'
mkdir -p "$ROOT/proc/sys/vm" && echo 40 >"$ROOT/proc/sys/vm/dirty_ratio"
finds "a high dirty ratio" 'sysctl: vm/dirty_ratio is 40'
echo 2 >"$ROOT/proc/sys/kernel/io_uring_disabled"
finds "no io_uring" 'sysctl: kernel/io_uring_disabled is 2'
check_fails "a lack of descriptors is not blamed on the device" 'Cannot start a process' \
    prlimit --nofile=4 "$BUILD/detourctl" --config "$TRY" --sysroot "$ROOT" check

# two cards in one network
ip link add card1 type veth peer name card2
ip addr add 198.51.100.1/24 dev card1
ip addr add 198.51.100.2/24 dev card2
sed -i 's/^address = 127.77.11.12, .*/address = 198.51.100.11, 198.51.100.12/' \
    "$TRY"
finds "a peer's addresses of which one cable is enough" \
    'b: card[12] and card[12] are in the same network as its addresses'
ip link del card1

nbdkit_says nonsense
finds "no nbdkit" 'nbdkit: nbdkit is not in PATH'
nbdkit_says 'nbdkit 1.32.5'
look
is "an old nbdkit is a note" "$rc $(grep -c '^note: nbdkit: version 1.32' \
    <<<"$said") $(tail -1 <<<"$said")" "0 1 check: 0 problems, 0 warnings"
good

# ---- the configuration -------------------------------------------------------

# lun_line LINE - one more line of the LUN's section
lun_line() {
    sed -i "/^\[lun vmstore\]/a $1" "$TRY"
}

echo "detour-health:x:65534:65534::/:/bin/false" >"$ROOT/etc/passwd"
chmod 600 "$TRY"
finds "a configuration that detour-health cannot read" \
    'detour-health: .*its user cannot read'
rm "$TRY"
finds "no configuration" 'configuration: .*No such file'
lun_line 'nonsense = 1'
finds "a mistake in it" "configuration: $TRY:[0-9]+: no such key"
lun_line 'open_timeout = 20s'
finds "a switch longer than a guest's timeout" 'vmstore: .* may take 41 s'
lun_line 'queue_limit = 10s'
finds "errors before the guest gives up" 'vmstore: Guests get I/O errors'
lun_line 'hosts = a'
finds "nobody shares the LUN" 'vmstore: No other host shares'
sed -i "s,^statedir = .*,statedir = $LAB_DIR/none," "$TRY"
finds "no statedir" 'statedir: .*/none: No such file'
sed -i 's/^address = 127.77.11.11/address = 192.0.2.1/' "$TRY"
finds "an address that is not ours" 'a: The address 192.0.2.1 is not'
sed -i 's/^address = 127.77.11.12, [0-9.]*/address = 127.77.11.12, 127.77.11.99/' \
    "$TRY"
finds "a peer that one network does not reach" \
    'b: Cannot connect to 127.77.11.99 port'
sed -i 's,/dev/mapper/vmstore,/dev/sdzz,' "$TRY"
finds "a name that changes" 'vmstore: /dev/sdzz may be another disk'
sed -i 's,/dev/mapper/vmstore,/dev/mapper/gone,' "$TRY"
finds "no device" 'vmstore: /dev/mapper/gone: No such file'
lun_line 'wwid = naa.600'
finds "a wwid that is not the device's" \
    'vmstore: .* is file\..*, but wwid is set to naa.600'
sed -i 's/^fence = drain/fence = pr/' "$TRY"
finds "fence = pr on a file" 'vmstore: fence = pr, but .* is a file'
printf '[lun extra]\ndevice = %s\nfence = drain\n' "$LAB_DIR/extra" >>"$TRY"
truncate -s 1M "$LAB_DIR/extra"
finds "a LUN that the peer does not have" \
    'extra: Peer b cannot serve this LUN: '
printf '[lun twin]\ndevice = %s\nfence = drain\n' "$LAB_DIR/lun1" >>"$TRY"
finds "one LUN under two names" 'twin: This is the same LUN as vmstore'
truncate -s 16M "$LAB_DIR/other"
sed -i "s,^device = .*,device = $LAB_DIR/other," "$TRY"
finds "another LUN under that name" \
    'vmstore: Peer b has file\..* under this name'

# ---- certificates ------------------------------------------------------------

# own_pki NAME - certificates of their own, to be spoilt
own_pki() {
    sed -i "s,^cert = .*,cert = $LAB_DIR/$1/hosts/a-cert.pem,
        s,^key = .*,key = $LAB_DIR/$1/hosts/a-key.pem,
        s,^crl = .*,crl = $LAB_DIR/$1/ca-crl.pem," "$TRY"
}
# spoil ARGUMENT... - of detour-pki, on a copy of the lab's
spoil() {
    rm -rf "$LAB_DIR/spoilt"
    cp -a "$LAB_DIR/pki" "$LAB_DIR/spoilt"
    "$LAB_TOP/deploy/detour-pki" -d "$LAB_DIR/spoilt" "$@" \
        >>"$LAB_DIR/log/pki" 2>&1 || fail "detour-pki $1" "see its log"
    own_pki spoilt
}
addresses=("$(address a net1)" "$(address a net2)")

spoil issue --renew --not-before '-30 days' --days 5 a "${addresses[@]}"
finds "a certificate that expires" 'cert: .* ends in [45] days'
spoil issue --renew --not-before '-9 days' --not-after '-2 days' \
    a "${addresses[@]}"
finds "one that has" 'cert: .* expired 2 days ago'
spoil issue --renew --not-before '+2 days' a "${addresses[@]}"
finds "one that is not valid yet" 'cert: .* is not valid yet'
spoil issue --renew a "${addresses[0]}"
check "one of two addresses is enough for a proxy" \
    "$BUILD/detour-proxy" --config "$TRY" --check
finds "one without an address" \
    "cert: .* lacks the address ${addresses[1]}"
spoil crl
(cd "$LAB_DIR/spoilt" && openssl ca -config ca.cnf -gencrl -crldays 3 \
    -crl_lastupdate "$(date -u -d '-27 days' +%Y%m%d%H%M%SZ)" -out ca-crl.pem) \
    >>"$LAB_DIR/log/pki" 2>&1
finds "a revocation list that runs out" 'crl: .* ends in [23] days'
spoil revoke a
finds "a revoked certificate" 'cert: .* is revoked by the CRL'
cp -a "$LAB_DIR/pki" "$LAB_DIR/open"
chmod 644 "$LAB_DIR/open/hosts/a-key.pem"
own_pki open
finds "a key that others can read" 'configuration: .* is accessible to other users'
sed -i "s,^key = .*,key = $LAB_DIR/pki/hosts/b-key.pem," "$TRY"
finds "another certificate's key" 'key: .*b-key.pem is not the key of'
sed -i "s,^\(cert\|key\) = \(.*\)a-,\1 = \2b-," "$TRY"
finds "another host's certificate" 'cert: .* belongs to b, but this host is a'
LAB_FOREIGN=$LAB_DIR/foreign
"$LAB_TOP/deploy/detour-pki" -d "$LAB_FOREIGN" init other >/dev/null 2>&1
"$LAB_TOP/deploy/detour-pki" -d "$LAB_FOREIGN" issue a "${addresses[@]}" \
    >/dev/null 2>&1
own_pki foreign
sed -i '/^crl/d' "$TRY"
finds "a certificate of another authority" 'cert: .* was not signed by the CA'

# ---- processes ---------------------------------------------------------------

# made_up JSON - a proxy that says so, in a run directory of its own
made_up() {
    mkdir -p "$LAB_RUN/fake" "$LAB_DIR/fake"
    sed -i "s,^rundir = .*,rundir = $LAB_RUN/fake," "$TRY"
    jq -nc --arg version "$("$BUILD/detourctl" --version | cut -d' ' -f2)" \
        --arg id "$(proxy_id)" '{process: "proxy", host: "a", luns: [
            {lun: "vmstore", state: "serving", reason: "",
             lun_status: {id: $id, size: 16777216, orphans: 0,
                          verdict: {state: "good", reason: ""},
                          registration: {state: "unregistered"}}}]} +
            {version: $version} | '"$1" >"$LAB_DIR/fake/status.json"
    lab_start fake-proxy a "$BUILD/tests/tools/fake-control" \
        "$LAB_RUN/fake/proxy.sock" "$LAB_DIR/fake"
    eventually test -S "$LAB_RUN/fake/proxy.sock"
}
proxy_id() {
    curl -s --unix-socket "$LAB_RUN/a/proxy.sock" http://localhost/status |
        jq -r '.luns[0].lun_status.id'
}
unmake() {
    lab_kill fake-proxy TERM
    rm -rf "$LAB_RUN/fake"
}

made_up .
look
is "a proxy that says what it should" "$(tail -1 <<<"$said")" \
    "check: 0 problems, 0 warnings"
unmake
good
made_up .
sed -i 's/^address = 127.77.11.11.*/address = 192.0.2.1/' "$TRY"
is "status tells that the configuration is another host's" \
    "$("$BUILD/detourctl" --config "$TRY" status | head -1)" \
    "This host has no address of a: check host in [self]."
unmake
good
made_up '.luns[0].lun_status.registration.state = "unregistered"'
sed -i 's/^fence = drain/fence = pr/' "$TRY"
finds "reservations that the target refuses" \
    'vmstore: No registration on vmstore: fence = pr'
unmake
made_up '.luns[0].lun_status.verdict = {state: "degraded", reason: "one"}'
finds "a path that is missing" "vmstore: Path fault on vmstore: one"
unmake
made_up '.luns[0].lun_status.id = "naa.6"'
finds "a process that uses another LUN" 'vmstore: proxy uses naa.6'
unmake
made_up '.luns[0].lun_status.orphans = 2'
finds "writes that were given up" 'vmstore: Abandoned writes on vmstore'
unmake
made_up '.version = "0.0"'
finds "a process of another version" 'proxy: Old code in proxy: it runs version 0.0'
unmake
made_up '.configuration = {digest: "0123456789abcdef"}'
finds "a process that began with another file" 'proxy: .*started with an older '
unmake
made_up .
kill -STOP "${LAB_PID[fake-proxy]}"
finds "a process that hangs" 'proxy: .*no answer within 2 s'
kill -CONT "${LAB_PID[fake-proxy]}"
unmake
mkdir -p "$LAB_RUN/fake"
sed -i "s,^rundir = .*,rundir = $LAB_RUN/fake," "$TRY"
finds "no proxy" 'proxy: not running'
wants=$ROOT/etc/systemd/system/multi-user.target.wants
mkdir -p "$wants" && touch "$wants/detour-plugin@vmstore.service"
finds "a plugin that systemd should run" \
    'detour-plugin@vmstore: enabled but not running'
enabled() { mkdir -p "$wants" && touch "$wants/detour-$1@vmstore.service"; }
enabled plugin
finds "a missing socket" 'vmstore: .*/vmstore.nbd is missing'
enabled vhost
finds "a missing vhost-user socket" 'vmstore: .*/vmstore.vhost is missing'
enabled device
finds "a missing block device" 'vmstore: .*/dev/detour/vmstore is missing'
enabled plugin
echo '[ "$1" = --version ]' >>"$LAB_DIR/bin/nbdkit"
finds "a plugin that nbdkit cannot load" 'nbdkit: The plugin could not start again'
mkdir -p "$ROOT/etc/libvirt/hooks/qemu.d"
ln -s /usr/sbin/detour-vm-hook "$ROOT/etc/libvirt/hooks/qemu.d/detour"
look
is "one problem is counted in the singular" "$(tail -1 <<<"$said")" "check: 1 problem, 0 warnings"
finds "a dangling link to the hook" '/etc/libvirt/hooks/qemu.d/detour: The link.s target'

# peer_has WORD - a plugin beside the proxy, and what it knows of b's LUN
peer_has() {
    made_up .
    mkdir -p "$LAB_DIR/fake-plugin"
    jq -c --arg same "$1" '{process: "plugin", host, version, lun: "vmstore",
        lun_status: .luns[0].lun_status, route: {phase: "local"},
        peers: [{host: "b", state: "ready", same_lun: $same}]}' \
        "$LAB_DIR/fake/status.json" >"$LAB_DIR/fake-plugin/status.json"
    lab_start fake-plugin a "$BUILD/tests/tools/fake-control" \
        "$LAB_RUN/fake/plugin-vmstore-vm.sock" "$LAB_DIR/fake-plugin"
    eventually test -S "$LAB_RUN/fake/plugin-vmstore-vm.sock"
}
peer_has another
finds "a peer whose keys are not on our LUN" \
    'vmstore: Peer fault on vmstore: b has another LUN'
lab_kill fake-plugin TERM
unmake
good
peer_has unproven
look
is "an identity that nothing proves is a note" "$rc $(grep -c \
    '^note: vmstore: Only the WWID file.* shows that' <<<"$said")" "0 1"
lab_kill fake-plugin TERM
unmake

# ---- peers -------------------------------------------------------------------

lab_kill health-a TERM
finds "no detour-health" 'detour-health: No response at'
health a

lab_kill health-b TERM
# clock VERSION - stands in for b's detour-health.
clock() {
    lab_start clock b python3 -c '
import http.server, sys
class Clock(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        body = (b"{\"cluster\": \"lab\", \"host\": \"b\", \"version\": \"%s\","
                b"\"time\": \"2020-01-01T00:00:00Z\"}" % sys.argv[3].encode())
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)
http.server.HTTPServer((sys.argv[1], int(sys.argv[2])), Clock).serve_forever()
' "$(address b net1)" "$HEALTH_PORT" "$1"
    eventually curl -s -o "$LAB_DIR/out" "http://$(address b net1):$HEALTH_PORT/"
}
for row in 0.0.9:problem 0.0.9+g1234abc:problem 0.7.0:warning 0.10.0:warning; do
    clock "${row%:*}"
    look
    is "a peer with ${row%:*}" "$(sed -n "s/: b: The peer runs version.*//p" <<<"$said")" "${row#*:}"
    lab_kill clock KILL
done
clock "$("$BUILD/detourctl" --version | cut -d' ' -f2)"
finds "a peer's clock" 'b: The peer.s clock and ours differ by -[0-9]{8}'
lab_kill clock KILL
stop_proxy b
finds "a peer that is down" "b: Cannot connect to $(address b net1) port"

lab_end
