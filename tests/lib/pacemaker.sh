# SPDX-License-Identifier: BSD-3-Clause
# The lab's hosts as nodes of a real Pacemaker cluster, with a power switch.
# shellcheck shell=bash
#
# A node is a host of tests/lib/lab.sh with corosync and Pacemaker, in process,
# mount, UTS and IPC namespaces of its own (tests/lib/node).  The host's detour
# runs beside them, started by the words of hosts.sh.  The nodes see it
# installed: /usr/sbin, /usr/lib/ocf, /etc/detour/detour.conf and all.
#
#   cluster_possible          # before lab_enter: skips the script if not
#   lab_enter "$@"
#   lab_up; start_hosts       # and detour-health, which the agents ask
#   cluster_up
#   configure resources '<primitive .../>'
#   on_node a crm_mon -1
#   power off b               # nobody is told
#   cluster_end               # in place of lab_end
#
# A test may say what its hosts start when the switch turns them on again:
# host_boots HOST.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "${BASH_SOURCE[0]}")/lab.sh"

# cluster_possible - the cluster wants real root: its daemons
# run as a user of their own.
cluster_possible() {
    # A user namespace has no other users: its root cannot give files away.
    unshare --mount sh -c 'mount -t tmpfs x /mnt && touch /mnt/x &&
        chown hacluster:haclient /mnt/x' 2>/dev/null ||
        skip_all "a Pacemaker cluster needs root"
}

# cluster_up - install detour for the nodes, start them, wait for all.
cluster_up() {
    local host
    mkdir -p "$LAB_DIR/switch" && mkfifo "$LAB_DIR/switch/orders"
    install_detour >"$LAB_DIR/log/install" 2>&1 || lab_failed "make install"
    sed "s|@SWITCH@|$LAB_DIR/switch|" "$LAB_LIB/fence_lab" \
        >"$LAB_DIR/root/usr/sbin/fence_lab"
    chmod 755 "$LAB_DIR/root/usr/sbin/fence_lab"
    install -D -m 755 "$LAB_LIB/ocf_vm" \
        "$LAB_DIR/root/usr/lib/ocf/resource.d/lab/vm"
    # No node has a syslog.
    install -D -m 755 /dev/stdin "$LAB_DIR/root/usr/bin/logger" <<EOF
#!/bin/sh
echo "\$(hostname): \$*" >>"$LAB_DIR/log/syslog"
EOF
    for host in "${LAB_HOSTS[@]}"; do
        node_disk "$host" || lab_failed "no disk for node $host"
        node_start "$host"
    done
    switch_serve >>"$LAB_DIR/log/switch" 2>&1 &
    LAB_PID[switch]=$!
    for host in "${LAB_HOSTS[@]}"; do
        within 60000 online "$host" "${LAB_HOSTS[@]}" ||
            lab_failed "the cluster of $host does not come up"
    done
}

# What make gave to the caller is not for this one.
install_detour() {
    env -u MAKEFLAGS -u MAKEOVERRIDES make -C "$LAB_TOP" install \
        BUILD="$BUILD" SANITIZE="${SANITIZE-}" DESTDIR="$LAB_DIR/root" \
        PREFIX=/usr
}

# cluster_end - lab_end, for those who have not been switched off.
cluster_end() {
    local name
    for name in "${!LAB_PID[@]}"; do
        running "$name" || unset "LAB_PID[$name]"
    done
    lab_end
}

# ---- nodes -------------------------------------------------------------------

# node_disk HOST - what survives its power: /etc, and Pacemaker's state.
node_disk() {
    local own=$LAB_DIR/node/$1 state=$LAB_DIR/node/$1/pacemaker
    mkdir -p "$own/run" "$own/etc/corosync" "$own/etc/detour" &&
        ln -s "$LAB_DIR/$1/detour.conf" "$own/etc/detour/detour.conf" &&
        corosync_conf >"$own/etc/corosync/corosync.conf" &&
        install -d -o hacluster -g haclient -m 750 "$state" \
            "$state"/{blackbox,cib,cores,pengine} &&
        # Without it, 20 s pass before anybody dares to lead.
        first_cib >"$state/cib/cib.xml" &&
        chown hacluster:haclient "$state/cib/cib.xml" &&
        chmod 600 "$state/cib/cib.xml" &&
        ln -s "$state/log" "$LAB_DIR/log/pacemaker-$1"
}

corosync_conf() {
    local host n
    cat <<'EOT'
totem {
    version: 2
    cluster_name: lab
    transport: knet
    token: 1000
    crypto_cipher: none
    crypto_hash: none
}
quorum {
    provider: corosync_votequorum
}
logging {
    to_stderr: yes
    to_syslog: no
}
nodelist {
EOT
    for host in "${LAB_HOSTS[@]}"; do
        printf 'node {\nname: %s\nnodeid: %s\n' "$host" "$(host_number "$host")"
        for n in 1 2; do
            echo "ring$((n - 1))_addr: $(address "$host" "net$n")"
        done
        echo '}'
    done
    echo '}'
}

# Of an old feature set, which every release takes.
first_cib() {
    cat <<'EOT'
<cib crm_feature_set="3.0.0" validate-with="pacemaker-3.0" epoch="1"
     num_updates="0" admin_epoch="0">
  <configuration>
    <crm_config>
      <cluster_property_set id="options">
        <nvpair id="options-dc-deadtime" name="dc-deadtime" value="2s"/>
      </cluster_property_set>
    </crm_config>
    <nodes/> <resources/> <constraints/>
  </configuration>
  <status/>
</cib>
EOT
}

node_start() {
    rm -f "$LAB_DIR/node/$1/pid"
    LAB_DIR=$LAB_DIR LAB_RUN=$LAB_RUN nsenter "--net=/run/netns/$1" -- \
        unshare --mount --pid --uts --ipc --fork --kill-child=KILL \
        bash "$LAB_LIB/node" "$1" >>"$LAB_DIR/log/node-$1" 2>&1 </dev/null &
    echo on >"$LAB_DIR/switch/$1.power"
}

# on_node HOST COMMAND... - as root who is logged in there.
on_node() {
    nsenter --target "$(<"$LAB_DIR/node/$1/pid")" --net --mount --pid --uts \
        --ipc -- env -u LAB_DIR -u LAB_RUN -u TMPDIR "${@:2}"
}

# online HOST OTHER... - a condition: that node's cluster has these members, all
# of them ready, and no others.
online() {
    local want
    want=$(printf '%s\n' "${@:2}" | sort)
    [[ $(on_node "$1" crm_mon --one-shot --output-as=xml |
        sed -n 's/.*<node name="\([^"]*\)".* online="true".* pending="false".*/\1/p' |
        sort -u) == "$want" ]]
}

# configure SCOPE XML - adds to that section of the cluster's configuration:
# crm_config, resources, constraints, fencing-topology.
configure() {
    on_node "${CLUSTER_NODE:-${LAB_HOSTS[0]}}" \
        cibadmin --modify --allow-create --scope "$1" --xml-text "$2"
}

# ---- the switch --------------------------------------------------------------

# power on|off HOST - as somebody at the switch does it.
power() {
    echo "$1 $2" >"$LAB_DIR/switch/orders"
    eventually power_is "$1" "$2"
}

# power_is on|off HOST - a condition.
power_is() {
    [[ $(<"$LAB_DIR/switch/$2.power") == "$1" ]]
}

# The switch itself, outside of all nodes: it alone turns them on and off.
switch_serve() {
    local want host
    while read -r want host; do
        echo "$(now_ms) $want $host"
        power_is "$want" "$host" || "switch_$want" "$host"
    done <>"$LAB_DIR/switch/orders"
}

# Cables first: nobody gets a FIN, or a reset.
switch_off() {
    local n pids
    for n in san1 san2 net1 net2; do
        ip link del "$1-$n"
    done
    while pids=$(ip netns pids "$1") && [[ $pids ]]; do
        # shellcheck disable=SC2086 # words
        kill -KILL $pids 2>/dev/null
    done
    ip netns del "$1"
    rm -rf "${LAB_RUN:?}/$1"
    echo off >"$LAB_DIR/switch/$1.power"
}

switch_on() {
    machine_up "$1" san1 san2 net1 net2
    mkdir -p "$LAB_RUN/$1"
    node_start "$1"
    host_boots "$1"
}

host_boots() {
    :
}

start_health() {
    lab_start "health-$1" "$1" "$BUILD/detour-health" \
        --config "$LAB_DIR/$1/detour.conf"
}

# boot_detour HOST - all of it, for a host_boots.
boot_detour() {
    start_proxy "$1"
    start_plugin "$1"
    start_health "$1"
}

# ---- VMs -----------------------------------------------------------------------

# vms [HOST [VM]] - how many run, there or at all: the processes of
# tests/lib/ocf_vm.
vms() {
    local pids
    pids=$(pgrep -fx "lab-${2-.*} infinity")
    [[ ! ${1-} ]] || pids=$(grep -Fx "$pids" <(ip netns pids "$1" 2>/dev/null))
    [[ $pids ]] && wc -l <<<"$pids" || echo 0
}

# vm_runs HOST... - a condition: a VM runs on one of these.
vm_runs() {
    local host
    for host; do
        (($(vms "$host") == 0)) || return 0
    done
    return 1
}

# vm_host - where one runs.
vm_host() {
    local host
    for host in "${LAB_HOSTS[@]}"; do
        ! vm_runs "$host" || echo "$host"
    done
}

# vms_watch - from now on no VM ever runs twice; vms_watched - a check that it was so.
vms_watch() {
    : >"$LAB_DIR/twice"
    while sleep 0.1; do
        pgrep -afx 'lab-.* infinity' | sed 's/^[0-9]* //' | sort | uniq -d
    done >"$LAB_DIR/twice" &
    LAB_PID[vms]=$!
}

vms_watched() {
    running vms && [[ ! -s $LAB_DIR/twice ]]
}
