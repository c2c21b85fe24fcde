#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: deploy; needs: root namespaces corosync pacemakerd cibadmin
# What a Pacemaker cluster does with a VM when its host loses paths, peers, its
# plugin, or all of the LUN.  The VM is a stand-in, ocf:pacemaker:Dummy, that may
# migrate.
#
# Goal: it stays while detour bridges; it moves live, never by stop and start,
# from a host that would not survive the next failure; and one that stands still
# starts elsewhere only when its host is off.
# Timeline: a's paths swallow all: a is redirected, its node attribute falls from
# 3 to 2, the VM stays.  They heal, and no peer answers a any more: 1, and the VM
# migrates <= 30 s; peers answer: it comes back.
# With FAULT_ALL=1 (make fault) also: the array stands still and comes back: nobody
# is switched off; a's plugin is gone for good: a is, and the VM starts elsewhere,
# <= 60 s; a has neither paths nor peers for 10 s, while others have: the same.

# shellcheck source=tests/lib/pacemaker.sh
. "$(dirname "$0")/../../lib/pacemaker.sh"
cluster_possible
lab_enter "$@"

# ways HOST N - a condition: Pacemaker knows that it reaches the LUN in so many.
ways() {
    [[ $(on_node c attrd_updater --name detour-disk --query --node "$1") == \
        *"value=\"$2\""* ]]
}

# vm_on HOST... - a condition: the VM runs on one of these, and nowhere else.
vm_on() {
    local one='^[^:]*running on: ([a-z]+) *$'
    [[ $(on_node c crm_resource --resource vm1 --locate 2>/dev/null) =~ $one &&
        " $* " == *" ${BASH_REMATCH[1]} "* ]]
}

# vm_host - where it is.
vm_host() {
    local h
    for h in "${LAB_HOSTS[@]}"; do
        ! vm_on "$h" || echo "$h"
    done
}

# came_live HOST - a condition: HOST took the VM over, and did not start it.
came_live() {
    local did
    did=$(on_node c cibadmin --query --xpath \
        "//node_state[@uname='$1']//lrm_resource[@id='vm1']")
    [[ $did == *'operation="migrate_from"'* && $did != *'operation="start"'* ]]
}

# cut_peers HOST - nobody answers it at the proxies' port; the cluster's own
# network is whole.  heal_peers HOST
cut_peers() {
    in_host "$1" nft -f - <<'NFT'
table ip lab {
    chain out {
        type filter hook output priority 0;
        tcp dport 10810 drop;
    }
}
NFT
}

heal_peers() {
    in_host "$1" nft delete table ip lab
}

# switched_off - how often the switch was used for that.
switched_off() {
    grep -c ' off ' "$LAB_DIR/log/switch"
}

lab_up
start_hosts
cluster_up
configure crm_config '<cluster_property_set id="options">
  <nvpair id="options-fencing" name="stonith-enabled" value="true"/>
</cluster_property_set>'
configure resources '<primitive id="power" class="stonith" type="fence_lab">
  <instance_attributes id="power-attributes">
    <nvpair id="power-off" name="pcmk_reboot_action" value="off"/>
  </instance_attributes>
</primitive>'
configure resources '<clone id="disk-clone">
  <meta_attributes id="disk-clone-meta">
    <nvpair id="disk-interleave" name="interleave" value="true"/>
  </meta_attributes>
  <primitive id="disk" class="ocf" provider="detour" type="lun">
    <instance_attributes id="disk-attributes">
      <nvpair id="disk-lun" name="lun" value="disk"/>
      <nvpair id="disk-client" name="client" value="vm"/>
      <nvpair id="disk-dampen" name="dampen" value="2s"/>
      <nvpair id="disk-standstill" name="standstill" value="10"/>
    </instance_attributes>
    <operations>
      <op id="disk-monitor" name="monitor" interval="1s" timeout="15s"/>
      <op id="disk-deep" name="monitor" interval="2s" timeout="15s"
          on-fail="fence">
        <instance_attributes id="disk-deep-attributes">
          <nvpair id="disk-deep-level" name="OCF_CHECK_LEVEL" value="10"/>
        </instance_attributes>
      </op>
      <op id="disk-stop" name="stop" interval="0" timeout="15s"/>
    </operations>
  </primitive>
</clone>'
configure resources '<primitive id="vm1" class="ocf" provider="pacemaker"
    type="Dummy">
  <meta_attributes id="vm1-meta">
    <nvpair id="vm1-migrates" name="allow-migrate" value="true"/>
  </meta_attributes>
</primitive>'
configure constraints '<constraints>
  <rsc_order id="vm1-after" first="disk-clone" then="vm1"/>
  <rsc_colocation id="vm1-with" rsc="vm1" with-rsc="disk-clone"
                  score="INFINITY"/>
  <rsc_location id="vm1-at-home" rsc="vm1" node="a" score="100"/>
  <rsc_location id="vm1-leaves" rsc="vm1">
    <rule id="vm1-leaves-rule" score="-1000">
      <expression id="vm1-leaves-if" attribute="detour-disk" type="number"
                  operation="eq" value="1"/>
    </rule>
  </rsc_location>
</constraints>'
check "the VM starts at home" within 30000 vm_on a
check "which reaches the LUN in three ways" eventually ways a 3

# ---- paths, and peers -----------------------------------------------------------

black_hole a
check "its paths are lost, a peer serves" eventually route_is a 'redirected *'
check "that makes two ways" eventually ways a 2
check "the VM stays" vm_on a
heal_paths a
check "three again" eventually ways a 3
cut_peers a
check "no peer answers: one" eventually ways a 1
check "the VM leaves" within 30000 vm_on b c
check "live" came_live "$(vm_host)"
heal_peers a
check "peers answer: it comes back" within 30000 vm_on a
check "live as well" came_live a
is "nobody was switched off" "$(switched_off)" 0
[[ ${FAULT_ALL-} ]] || {
    cluster_end
    exit
}

# ---- the array, a plugin, a host that is cut off ---------------------------------

all_stand_still() {
    ways a 0 && ways b 0 && ways c 0 &&
        [[ $(field plugin-a-vm '.route.since_s > 10') == true ]]
}

freeze_san
check "the array stands still: nobody has a way" within 60000 all_stand_still
thaw_san
check "it goes on" within 30000 ways a 3
check "with the VM where it was" within 30000 vm_on a
is "and nobody switched off" "$(switched_off)" 0

kill_plugin a
check "a's plugin is gone for good: a is switched off" \
    within 60000 power_is off a
check "and the VM starts elsewhere" within 60000 vm_on b c

power on a
start_proxy a
start_plugin a
check "a is back, with the VM" within 60000 vm_on a
cut_peers a
black_hole a
check "it has no way left, others have: it is switched off" \
    within 60000 power_is off a
check "and the VM starts elsewhere" within 60000 vm_on b c
cluster_end
