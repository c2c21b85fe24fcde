# SPDX-License-Identifier: BSD-3-Clause
# A host of the lab: its configuration, certificates, plugin, proxy, status.
# shellcheck shell=bash

LAB_LUN=disk
LAB_START_MS=30000 # a program starts slowly on a host with its own kernel
LAB_ASK=$BUILD/tests/tools/ask # scripts change BUILD
# What a script may set before lab_up or before host_config:
declare -A LAB_DEVICE # by host, when it is not LUN 1 of the SAN
LAB_FENCE=            # pr, or drain; default by LAB_MODE
# Timers and limits of the LUN; short, for tests do not wait for the default,
# and break things more often than a route would put up with.
LAB_LUN_CONFIG=${LAB_LUN_CONFIG-"failback_after = 1s
failback_jitter = 100ms
switch_limit = 0"}

# ---- certificates --------------------------------------------------------------

# pki ARGUMENTS... - deploy/detour-pki on the lab's own certificates.
pki() {
    "$LAB_TOP/deploy/detour-pki" -d "$LAB_DIR/pki" "$@" \
        >>"$LAB_DIR/log/pki" 2>&1
}

pki_up() {
    local h
    pki init lab || return 1
    for h in "${LAB_HOSTS[@]}"; do
        pki issue "$h" "$(address "$h" net1)" "$(address "$h" net2)" || return 1
    done
}

# ---- configuration ---------------------------------------------------------------

# host_config HOST - write its detour.conf anew.
host_config() {
    local host=$1 dir=$LAB_DIR/$1 h fence=${LAB_FENCE:-pr}
    [[ $LAB_MODE != loopback ]] || fence=${LAB_FENCE:-drain}
    # shellcheck disable=SC2153 # two names that look alike
    mkdir -p "$dir/state" "$LAB_RUN/$host"
    {
        printf '[cluster]\nname = lab\nnumber = 77\n'
        for h in "${LAB_HOSTS[@]}"; do
            printf '\n[host %s]\nnumber = %s\naddress = %s, %s\nport = %s\n' \
                "$h" "$(host_number "$h")" "$(address "$h" net1)" \
                "$(address "$h" net2)" "$(lab_port)"
        done
        cat <<EOF

[self]
host = $host
rundir = $LAB_RUN/$host
statedir = $dir/state
ca = ${LAB_CA:-$LAB_DIR/pki/ca-cert.pem}
cert = ${LAB_CERT:-$LAB_DIR/pki/hosts/$host-cert.pem}
key = ${LAB_KEY:-$LAB_DIR/pki/hosts/$host-key.pem}
crl = ${LAB_CRL:-$LAB_DIR/pki/ca-crl.pem}

[lun $LAB_LUN]
device = ${LAB_DEVICE[$host]-$(lun_device 1)}
fence = $fence
$LAB_LUN_CONFIG${LAB_UBLK_DEEP:+
ublk_deep = yes}${LAB_UBLK_THREADS:+
ublk_threads = $LAB_UBLK_THREADS}
EOF
    } >"$dir/detour.conf"
}

# lab_port - where proxies listen: in the namespaces all ports are ours; on the
# machine's own loopback one that depends on the process.
lab_port() {
    if [[ $LAB_MODE == namespaces ]]; then
        echo 10810
    else
        echo $((20000 + $$ % 10000))
    fi
}

# ---- programs ----------------------------------------------------------------------

# launch_proxy HOST - in the background, nobody waits for it.
launch_proxy() {
    kernel_forward "$1" "$(control_socket "proxy-$1")"
    lab_start "proxy-$1" "$1" "$BUILD/detour-proxy" \
        --config "$LAB_DIR/$1/detour.conf"
}

# start_proxy HOST - and wait until it answers on its control socket.
start_proxy() {
    launch_proxy "$1"
    within "$LAB_START_MS" status "proxy-$1" || lab_failed "proxy of $1 does not start"
}

# Fault scripts use the .fast socket, as VMs should; LAB_SOCKET=nbdkit: nbdkit's.
[[ $(realpath -- "$0") != "$LAB_TOP"/tests/fault/* ]] || : "${LAB_SOCKET=loop}"

# start_keeper HOST [CLIENT] - unless it runs.
start_keeper() {
    local name=keeper-$1-${2-vm} path=$LAB_RUN/$1/${2-vm}.vhost
    ! running "$name" || return 0
    rm -f "$path-keeper"
    lab_start "$name" "$1" "$BUILD/detour-keeper" "$path"
    eventually in_host "$1" test -S "$path-keeper" || lab_failed "keeper of $1 does not start"
}

# launch_plugin HOST [CLIENT [NBDKIT-OPTION...]] - nobody waits for it.
# LAB_PARAMETERS: one more KEY=VALUE for the plugin.  LAB_VHOST=1: it also serves
# CLIENT.vhost.
launch_plugin() {
    local host=$1 client=${2-vm} sock own_socket=()
    sock=$(socket "$host" "$client")
    shift $(($# < 2 ? $# : 2))
    # LAB_SOCKET=vhost: clients get a VM with a vhost-user disk, which outlives
    # the plugin: tests/vhost/bridge.c
    if [[ ${LAB_SOCKET-} == vhost ]]; then
        own_socket=("vhost=${sock%.nbd}.vhost")
        if ! running "vhost-$host-$client"; then
            rm -f "$sock"
            lab_start "vhost-$host-$client" "$host" nbdkit -f -U "$sock" \
                "$BUILD/tests/vhost/nbdkit-vhost-plugin.so" "${own_socket[@]}"
        fi
        sock+=.nbdkit
    fi
    rm -f "$sock"
    kernel_forward "$host" "$sock" "$sock.nbdkit" "${sock%.nbd}.fast" \
        "$(control_socket "plugin-$host-$client")"
    # LAB_SOCKET=loop: clients get the plugin's own socket instead of nbdkit's
    if [[ ${LAB_SOCKET-} == loop && $* != *--filter* ]]; then
        own_socket=("socket=$sock")
        sock+=.nbdkit
        has_kernel "$host" || rm -f "$sock"
    elif [[ ${LAB_SOCKET-} == both && $* != *--filter* ]]; then # as the unit does
        own_socket=("socket=${sock%.nbd}.fast")
    fi
    [[ ! ${LAB_VHOST-} ]] || own_socket+=("vhost=$LAB_RUN/$host/$client.vhost")
    [[ ${own_socket[*]} != *vhost=* ]] || start_keeper "$host" "$client"
    lab_start "plugin-$host-$client" "$host" "${LAB_WRAP[@]}" \
        nbdkit -f -U "$sock" "$@" "$BUILD/nbdkit-detour-plugin.so" \
        lun="$LAB_LUN" config="$LAB_DIR/$host/detour.conf" client="$client" \
        "${own_socket[@]}" ${LAB_PARAMETERS:+"$LAB_PARAMETERS"}
}

# start_plugin HOST [CLIENT [NBDKIT-OPTION...]] - and wait until it listens.
start_plugin() {
    launch_plugin "$@"
    { eventually test -S "$(socket "$@")" &&
        within "$LAB_START_MS" status "plugin-$1-${2-vm}"; } ||
        lab_failed "plugin of $1 does not start"
}

# shellcheck source=tests/lib/sanitizer.sh
. "$(dirname "${BASH_SOURCE[0]}")/sanitizer.sh"

# socket HOST [CLIENT], uri HOST [CLIENT] - where the host's VMs find the LUN.
socket() {
    echo "$LAB_RUN/$1/${2-vm}.nbd"
}

uri() {
    echo "nbd+unix:///?socket=$(socket "$@")"
}

# proxy_uri FROM TO [NETWORK] - TO's proxy as a plain NBD client on FROM sees it.
proxy_uri() {
    printf 'nbds://%s:%s/%s?tls-certificates=%s\n' \
        "$(address "$2" "${3-net1}")" "$(lab_port)" "$LAB_LUN" \
        "$(tls_dir "$1")"
}

# tls_dir NAME [PKI] - a folder with the file names that GnuTLS clients want:
# the certificate of NAME from that folder of detour-pki, our own authority.
tls_dir() {
    local dir=$LAB_DIR/tls-$1 from=${2-$LAB_DIR/pki}
    mkdir -p "$dir"
    ln -sf "$LAB_DIR/pki/ca-cert.pem" "$dir/ca-cert.pem"
    ln -sf "$from/hosts/$1-cert.pem" "$dir/client-cert.pem"
    ln -sf "$from/hosts/$1-key.pem" "$dir/client-key.pem"
    echo "$dir"
}

# nbd_python SCRIPT [ARGUMENTS...] - Python with libnbd's module, as nbdsh has.
nbd_python() {
    local p
    for p in /usr/bin/python3 python3; do
        if "$p" -c 'import nbd' 2>/dev/null; then
            "$p" -c "$@"
            return
        fi
    done
    echo "no Python with the nbd module" >&2
    return 1
}

# stop NAME - SIGTERM, and SIGKILL when it does not end (a failure).
stop() {
    local pid=${LAB_PID[$1]-} rc
    [[ -n $pid ]] || return 0
    kill -TERM "$pid" 2>/dev/null
    if ! eventually gone "$1"; then
        fail "$1 ends on SIGTERM" "still there after $PATIENCE_MS ms"
        lab_kill "$1" KILL
        return 1
    fi
    wait "$pid" 2>/dev/null
    rc=$?
    unset "LAB_PID[$1]"
    ((rc == 0)) || fail "$1 ends well" "exit status $rc"
}

stop_proxy() {
    stop "proxy-$1"
}

stop_plugin() {
    stop "plugin-$1-${2-vm}"
}

kill_proxy() {
    lab_kill "proxy-$1" KILL
}

kill_plugin() {
    lab_kill "plugin-$1-${2-vm}" KILL
}

# ---- status ------------------------------------------------------------------------

# control_socket NAME - of proxy-HOST or plugin-HOST-CLIENT.
control_socket() {
    local rest=${1#*-}
    case $1 in
    proxy-*) echo "$LAB_RUN/$rest/proxy.sock" ;;
    plugin-*) echo "$LAB_RUN/${rest%%-*}/plugin-$LAB_LUN-${rest#*-}.sock" ;;
    esac
}

# status NAME [FIELD...] - the program's /status as JSON, or these fields, each on a
# line (tests/tools/ask.c).  Conditions use fields, because jq is slow to start.
status() {
    "$LAB_ASK" "$(control_socket "$1")" GET /status "${@:2}" 2>/dev/null
}

# field NAME JQ - one value of it.
field() {
    status "$1" | jq -r "$2"
}

# post NAME PATH [JSON] - an order to it.
post() {
    curl -sf --max-time 5 --unix-socket "$(control_socket "$1")" -X POST \
        -H 'Content-Type: application/json' -d "${3-{\}}" "http://localhost$2"
}

# ctl HOST ARGUMENTS... - detourctl on that host.
ctl() {
    local host=$1 enter=()
    shift
    ! has_kernel "$host" || enter=(in_host "$host")
    "${enter[@]}" "$BUILD/detourctl" --rundir "$LAB_RUN/$host" "$@"
}

# ask_gone HOST ARGUMENTS... - detourctl gone on that host.
ask_gone() {
    in_host "$1" "$BUILD/detourctl" --config "$LAB_DIR/$1/detour.conf" gone "${@:2}"
}

# route_of HOST [CLIENT] - local, opening, redirected, returning or queueing,
# and the peer behind a redirected one.
route_of() {
    local route
    route=$(status "plugin-$1-${2-vm}" route.phase route.peer) || return 0
    [[ $route == redirected* ]] || route=${route%%$'\n'*}
    echo "${route/$'\n'/ }"
}

# route_is HOST PATTERN [CLIENT] - a condition for within.
route_is() {
    # shellcheck disable=SC2053 # it is a pattern
    [[ $(route_of "$1" "${3-vm}") == $2 ]]
}

# expect_route HOST PATTERN [MS] - a check that tells how long it took.
expect_route() {
    local begin
    set -- "$1" "$2" "${3-$PATIENCE_MS}"
    begin=$(now_ms)
    if within "$3" route_is "$1" "$2"; then
        pass "$1 is $2 (after $(($(now_ms) - begin)) of $3 ms)"
    else
        fail "$1 is $2 within $3 ms" "it is $(route_of "$1")"$'\n'"$(
            status "plugin-$1-vm" route.reason peers
        )"
    fi
}

# paths_are HOST STATES - a condition: of both paths in order, "good failed".
paths_are() {
    [[ $(status "plugin-$1-vm" 'lun_status.paths.*.state') == "$2" ]]
}

# peer_says HOST PEER REGEX - a condition: why the peer would not serve.
peer_says() {
    field "plugin-$1-vm" ".peers[] | select(.host == \"$2\") |
        .reason, .links[].error" | grep -Eqi -- "$3"
}

# peer_serves HOST PEER - a condition: HOST could be redirected there.
peer_serves() {
    local both hosts states i
    both=$(status "plugin-$1-vm" 'peers.*.host' 'peers.*.state') || return 1
    { read -ra hosts && read -ra states; } <<<"${both//not ready/no}"
    for i in "${!hosts[@]}"; do
        [[ ${hosts[i]} != "$2" || ${states[i]} != ready ]] || return 0
    done
    return 1
}

# peers_stand_by HOST PEER... - checks: HOST could be redirected to each.
peers_stand_by() {
    local host=$1 peer
    shift
    for peer; do
        check "$peer stands by for $host" eventually peer_serves "$host" "$peer"
    done
}

# peers_serve HOST - a condition: HOST could be redirected to any other one.
peers_serve() {
    [[ $(status "plugin-$1-vm" 'peers.*.state') =~ ^ready(\ ready)*$ ]]
}

# proxy_is HOST STATE - a condition for within: the LUN's state at its proxy.
proxy_is() {
    # shellcheck disable=SC2053 # it is a pattern
    [[ $(status "proxy-$1" luns.0.state) == $2 ]]
}

# logged NAME REGEX - did it say that?
logged() {
    grep -Eq -- "$2" "$LAB_DIR/log/$1"
}

# reserve_lun HOST - for a test that needs fences and starts only some hosts.
reserve_lun() {
    in_host "$1" "$BUILD/detourctl" --config "$LAB_DIR/$1/detour.conf" \
        reserve "$LAB_LUN" --force >>"$LAB_DIR/log/reserve" 2>&1 ||
        lab_failed "$1 cannot reserve the LUN"
}

# none_pending - a condition: no process waits for the LUN's first reservation.
none_pending() {
    local name
    for name in "${!LAB_PID[@]}"; do
        [[ $name == plugin-* || $name == proxy-* ]] || continue
        [[ ! $(status "$name") =~ \"state\":\ ?\"pending\" ]] || return 1
    done
}

# start_hosts - a proxy and a plugin on every host, all of them local, serving,
# and known as such to all others: whoever loses its paths now, or is ordered to
# redirect, has somebody to go to.
start_hosts() {
    local h
    for h in "${LAB_HOSTS[@]}"; do
        start_proxy "$h"
        start_plugin "$h"
    done
    for h in "${LAB_HOSTS[@]}"; do
        { eventually route_is "$h" local &&
            eventually proxy_is "$h" serving; } ||
            lab_failed "host $h does not become ready"
    done
    for h in "${LAB_HOSTS[@]}"; do
        eventually peers_serve "$h" ||
            lab_failed "not all peers of $h stand by"
    done
    # The last host to register reserves the LUN, unless the script prevents it.
    within 3000 none_pending || true
}
