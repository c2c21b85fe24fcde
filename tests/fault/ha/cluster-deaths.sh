#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: root namespaces corosync pacemakerd cibadmin
# Deaths that a plausible fencing agent gets wrong, in a real Pacemaker cluster of
# five hosts with fence_detour.
#
# Goal: never two copies of a VM, and never a recovery that blocks without a word of
# what to do.
# Timeline: a minute for each death, with all hosts back and the VMs at home before.
# DEATHS="together long_off" runs these two alone.

# shellcheck source=tests/lib/ghost.sh
. "$(dirname "$0")/../../lib/ghost.sh"
# shellcheck source=tests/lib/pacemaker.sh
. "$(dirname "$0")/../../lib/pacemaker.sh"
cluster_possible
lab_enter "$@"

DEATHS=${DEATHS:-together long_off shut_down agent_dies switched_on second_level
    second_line no_level}
LAB_HOSTS=(h1 h2 h3 h4 h5)
# Nothing that is held is to move.
LAB_LUN_CONFIG="standby_peers = 4
io_timeout = 5s
failback_after = 30m
failback_max = 30m
switch_limit = 0"
HEARD=0 # lines of the nodes' syslog that were there before

host_boots() {
    boot_detour "$1"
}

# vm_on VM HOST... - a condition: it runs on one of these.
vm_on() {
    local host
    for host in "${@:2}"; do
        (($(vms "$host" "$1") == 0)) || return 0
    done
    return 1
}

both_run() {
    vm_on vm4 h1 h2 h3 && vm_on vm5 h1 h2 h3
}

# at_home - all hosts are there, and the VMs where they want to be.
at_home() {
    online h1 "${LAB_HOSTS[@]}" && vm_on vm4 h4 && vm_on vm5 h5
}

back() {
    local host
    for host; do
        power on "$host"
    done
    within 90000 at_home || lab_failed "$* do not come back"
}

# ---- what the nodes are told, and tell -------------------------------------------

# cluster_is NAME VALUE - a property of the cluster.
cluster_is() {
    configure crm_config "<cluster_property_set id='options'>
        <nvpair id='options-$1' name='$1' value='$2'/></cluster_property_set>"
}

# levels XML - all fencing levels; fence_detour's monitor begins anew.
levels() {
    on_node h1 cibadmin --replace --scope fencing-topology \
        --xml-text "<fencing-topology>$1</fencing-topology>" &&
        on_node h1 crm_resource --cleanup --resource gone >/dev/null 2>&1
}

# level N DEVICES - of all hosts.
level() {
    echo "<fencing-level id='level$1' index='$1' target-pattern='^h[0-9]\$'
        devices='$2'/>"
}

# logged_there REGEX - a condition: Pacemaker's log has it, on any node.
logged_there() {
    grep -Eqs -- "$1" "$LAB_DIR"/log/pacemaker-*
}

# listen - from now on; heard REGEX - a condition: the nodes' syslog has it since.
listen() {
    HEARD=$(wc -l <"$LAB_DIR/log/syslog") || HEARD=0
}

heard() {
    tail -n "+$((HEARD + 1))" "$LAB_DIR/log/syslog" | grep -E -- "$1"
}

# asks_about HOST [WHERE] - a condition: fence_detour waits for what it has left.
asks_about() {
    heard "^${2-h[0-9]}: .* $1 is off, its resources wait for"
}

# agent HOST - its fence_detour: the oldest one there, for monitors are short.
agent() {
    grep -Fx "$(pgrep -f '/usr/sbin/fence_detour')" <(ip netns pids "$1") |
        sort -n | head -n 1
}

# dies_with_a_write - h5 writes through h1, which is held, and loses its power.
dies_with_a_write() {
    GHOST_NO=$((GHOST_NO + 1))
    GHOST_AT=$((GHOST_NO * GHOST_STEP))
    listen
    { eventually peer_serves h5 h1 && vm_open h5 && redirect h5 h1 &&
        hold_write old medium '' max=1 && vm h5 write old 0 O && caught old &&
        power off h5; } || lab_failed "no write is held: $GHOST_WHY"
    vm_close h5
}

# ---- deaths ----------------------------------------------------------------------

# Two hosts at once: each waits for the other one.
together() {
    power off h4
    power off h5
    check "two hosts die together: both VMs run elsewhere" within 60000 both_run
}

# One is off for long when another one dies.
long_off() {
    power off h5
    check "h5 dies: its VM runs elsewhere" within 60000 vm_on vm5 h1 h2 h3 h4
    power off h4
    check "then h4, with h5 off: the same" within 60000 both_run
}

# One was shut down, and nobody has told.
shut_down() {
    local orders
    on_node h5 crm_attribute --node h5 --name standby --update on
    check "h5 is emptied" within 30000 vm_on vm5 h1 h2 h3 h4
    on_node h5 pkill -TERM pacemakerd
    check "and leaves the cluster" within 30000 online h1 h1 h2 h3 h4
    orders=$(grep -c ' off h5' "$LAB_DIR/log/switch")
    power off h5
    power off h4
    check "h4 dies with h5 silent: its VM runs elsewhere" within 60000 vm_on vm4 h1 h2 h3
    is "nobody but us has switched h5 off" \
        "$(grep -c ' off h5' "$LAB_DIR/log/switch")" $((orders + 1))
    power on h5
    within 60000 online h1 h1 h2 h3 h5 || lab_failed "h5 does not come back"
    on_node h1 crm_attribute --node h5 --name standby --delete >/dev/null
}

# fence_detour is killed, and then the host that runs it.
agent_dies() {
    local host
    dies_with_a_write
    check "h5 dies with a write in h1: fence_detour asks" \
        within 30000 asks_about h5 h2
    listen
    check "it is killed" kill -KILL "$(agent h2)"
    check "another one asks" within 60000 asks_about h5
    host=$(asks_about h5 | sed 's/:.*//;q')
    diag "the leader is $(on_node h1 crmadmin --dc_lookup --quiet), $host asks"
    listen
    power off "$host"
    check "its host dies: another one's asks" \
        within 60000 asks_about h5 "h[^${host#h}]"
    nap 3000
    check_fails "the VM waits still" '' vm_on vm5 h1 h2 h3 h4
    release old
    check "until the write has ended" within 90000 vm_on vm5 h1 h2 h3 h4
}

# marked HOST - a condition: it counts as off.
marked() {
    on_node h1 crm_attribute --node "$1" --name detour-off --query --quiet |
        grep -qx "$1"
}

# Pacemaker's default: what it has switched off is switched on again.
switched_on() {
    cluster_is stonith-action reboot
    power off h4
    check "h4 dies, and is switched on again" within 90000 at_home
    check_fails "it counts again" '' marked h4
    cluster_is stonith-action off
}

# A second level without fence_detour is what Pacemaker goes on to.  Nothing there
# can ask, so the VM starts too early, which is what the monitor is for.
second_level() {
    levels "$(level 1 power,gone)$(level 2 power)"
    check "a second level passes it by: its monitor says so" within 60000 \
        logged_there 'level 2 of h1 does not end with fence_detour'
    dies_with_a_write
    check "h5 dies with a write in h1: fence_detour asks" within 60000 asks_about h5
    check_fails "the VM waits" '' vm_on vm5 h1 h2 h3 h4
    check "as long as one attempt: it starts too early" \
        within 120000 vm_on vm5 h1 h2 h3 h4
    check_fails "since the write is still held" '' event "released old.$GHOST_NO"
    check "the log says why" logged_there \
        'starts them anyway: level 2 of h5 does not end with fence_detour'
    release old
    levels "$(level 1 power,gone)"
}

# The same, with the hook for VMs, which asks once more: here with another host that
# is off, which the marks tell.
second_line() {
    levels "$(level 1 power,gone)$(level 2 power)"
    on_node h1 crm_resource --resource vm5 --set-parameter hook \
        --parameter-value /usr/share/detour/vm-hook >/dev/null
    power off h4
    check "h4 dies: its VM runs elsewhere" within 60000 vm_on vm4 h1 h2 h3
    dies_with_a_write
    check "h5 dies with a write in h1: the second level lets its VM start" \
        within 120000 pgrep -f 'vm-hook vm5 prepare'
    nap 5000
    check_fails "the hook does not" '' vm_on vm5 h1 h2 h3
    release old
    check "until the write has ended" within 60000 vm_on vm5 h1 h2 h3
    on_node h1 crm_resource --resource vm5 --delete-parameter hook >/dev/null
    levels "$(level 1 power,gone)"
}

# No level at all: any device is good enough as the switch.
no_level() {
    levels ''
    check "no level: its monitor says so" within 60000 \
        logged_there 'h1 has no fencing level with fence_detour'
    isolate h4
    check "h4 is cut off, and lives: its VM runs elsewhere" \
        within 60000 vm_on vm4 h1 h2 h3 h5
    check "since its power is off" power_is off h4
    # Pacemaker may have taken the power switch first: so ask for ourselves.
    check_fails "fence_detour refuses to do that" \
        'does not power h4 off, and h4 has no fencing level' \
        on_node h1 fence_detour -o off -n h4
    levels "$(level 1 power,gone)"
}

# ---- a cluster -------------------------------------------------------------------

san_that_holds
lab_up
start_hosts
for h in "${LAB_HOSTS[@]}"; do
    start_health "$h"
    install -D -m 755 /dev/stdin "$LAB_DIR/node/$h/etc/detour/is-off" <<'EOF'
#!/bin/sh
crm_attribute --node "$1" --name detour-off --query --quiet | grep -q .
EOF
done
cluster_up
: >>"$LAB_DIR/log/syslog"
cluster_is stonith-enabled true
cluster_is stonith-action off
cluster_is stonith-max-attempts 100
cluster_is concurrent-fencing true
cluster_is load-threshold 0%
configure fencing-topology "<fencing-topology>$(level 1 power,gone)</fencing-topology>"
configure resources '<primitive id="power" class="stonith" type="fence_lab"/>'
configure resources '<primitive id="gone" class="stonith" type="fence_detour">
  <instance_attributes id="gone-attributes">
    <nvpair id="gone-timeout" name="pcmk_off_timeout" value="20s"/>
    <nvpair id="gone-retries" name="pcmk_off_retries" value="1"/>
    <nvpair id="gone-limit" name="pcmk_action_limit" value="-1"/>
  </instance_attributes>
  <operations><op id="gone-monitor" name="monitor" interval="10s"/></operations>
</primitive>'
for n in 4 5; do
    configure resources "<primitive id='vm$n' class='ocf' provider='lab' type='vm'>
        <operations><op id='vm$n-start' name='start' interval='0' timeout='120s'/>
        </operations></primitive>"
    configure constraints "<constraints><rsc_location id='vm$n-home' rsc='vm$n'
        node='h$n' score='100'/></constraints>"
done
configure constraints '<constraints>
  <rsc_location id="gone-home" rsc="gone" node="h2" score="100"/>
</constraints>'
within 30000 at_home || lab_failed "the VMs do not start"
vms_watch
for death in $DEATHS; do
    eventually at_home || back "${LAB_HOSTS[@]}"
    "$death"
done
check "no VM ever ran twice" vms_watched
cluster_end
