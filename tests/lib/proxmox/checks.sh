# SPDX-License-Identifier: BSD-3-Clause
# The checks that hold for Proxmox VE and for its stand-ins alike.  detourctl is a
# stand-in here; tests/fault/ha/proxmox-start.sh has the real one.
# shellcheck shell=bash

VOLUME=san:vm-100-disk-0

# gone exits with the status in /run/gone.  With --wait, it waits while that is 1.
# shellcheck disable=SC2016 # for the stand-in
pve_program detourctl '
    [[ $* != *status ]] || exec cat "/run/status-${NODE-n1}"
    [[ $1 != can-host ]] || { ! cat "/run/leaving-${NODE-n1}" 2>/dev/null; exit; }
    [[ $(</run/gone) != 1 ]] || echo "peer n3: a write of n2 is in flight"
    [[ $(</run/gone) != 2 ]] || echo "detour-health does not respond" >&2
    while [[ $* == *--wait* && $(</run/gone) == 1 ]]; do sleep 0.05; done
    exit "$(</run/gone)"'

# routed NODE PHASE [CAUSE [STATUS]] - what detourctl status says there.
routed() {
    printf '{"causes": [{"cause": "%s", "status": "%s", "about": ["vmstore"]}, {"cause": "no_route", "about": ["other"]}],
        "processes": [{"answer": null}, {"answer": {"lun": "vmstore", "route": {"phase": "%s"}}}]}' \
        "${3-probe}" "${4-fail}" "$2" >"/run/status-$1"
}
routed n1 local

gone_says() {
    echo "$1" >/run/gone.new && mv /run/gone.new /run/gone
}

calls() {
    grep -c -- "$1" /run/calls
}

# soon COMMAND... - it succeeds within 30 s.
soon() {
    local end=$((SECONDS + 30))
    until "$@"; do
        ((SECONDS < end)) || return 1
        sleep 0.05
    done
}

# refused NAME REGEX ARGUMENT... - detour-proxmox prints one line and changes nothing.
refused() {
    local before out status
    before=$(cat /etc/pve/storage.cfg && calls '^qm\|^pct')
    out=$(detour-proxmox "${@:3}" 2>&1)
    status=$?
    if [[ $status == 1 && $out == "detour-proxmox: "* && $out =~ $2 && $out != *$'\n'* &&
        $before == "$(cat /etc/pve/storage.cfg && calls '^qm\|^pct')" ]]; then
        pass "refused: $1"
    else
        fail "refused: $1" "exit status $status: $out"
    fi
    pve_reset
}

# edit SED-SCRIPT
edit() {
    local text
    text=$(sed "$1" /etc/pve/storage.cfg) && echo "$text" >/etc/pve/storage.cfg
}

check_bad_input() {
    pve_reset
    refused "an unknown storage" 'there is no storage nosuch' enable san nosuch
    refused "a storage that is not lvm" 'nas has the type iscsi, not lvm' enable nas
    refused "the way back without a conversion" 'san is not protected' disable san
    edit '/shared/d'
    refused "a local storage" 'san is not shared' enable san
    edit 's/$/\r/'
    refused "CRLF" 'line 1 ends in a carriage return' enable san
    edit '/vgname/i # our SAN'
    refused "a comment" 'line 11 is a comment' enable
    edit 's/^\tshared/shared/'
    refused "a setting without indentation" 'correct this first: .*line 14' enable san
    edit 's/^lvm/ lvm/; 11,14d'
    refused "an indented section" 'correct this first: .*line 10' enable san
    edit '1i other: x\n'
    refused "a section of a plugin that this node lacks" 'correct this first: .*line 1' enable san
    edit '1i dir: san\n\tpath /srv\n'
    refused "two storages with one name" 'line 13 repeats storage san' enable
    edit '1s/^/\xef\xbb\xbf/'
    refused "a byte order mark" 'correct this first: .*line 1' disable
    edit '1i dir: detour-san\n\tpath /srv\n'
    refused "a name that is taken" 'detour-san is taken' enable san
    echo '/dev/mapper/vmstore vg' >/run/pvs
    refused "LVM bypasses detour" 'n1 uses /dev/mapper/vmstore .* not a device of detour' enable san
    echo '/dev/sdd vg' >>/run/pvs
    refused "a part of the volume group bypasses detour" 'n1 uses /dev/sdd' enable
    : >/run/pvs
    refused "no volume group" 'n1 finds no volume group vg' enable san
}

check_conversion() {
    pve_reset
    edit 's/^\t\([a-z]*\) /   \1 \t /; /vgname/s/$/  /'
    is "enable, with spaces for tabs" "$(detour-proxmox enable 2>&1)" \
        "storage san: protected by detour (LUN vmstore)"
    is "the former base is kept" "$(pve_setting san base)" "detour-san:$PVE_BASE"
    check "a second run without names succeeds" detour-proxmox enable
    refused "a storage that is already converted" 'san is already protected' enable san

    detour-proxmox enable san >/dev/null
    edit '/^detour:/,/^$/d'
    check "enable restores a section that a node without the plugin deleted" \
        detour-proxmox enable
    touch /dev/ublkb1{,p2} && ln -sf ../ublkb1 /dev/detour/more
    echo '/dev/ublkb1p2 vg' >>/run/pvs
    mkdir -p /etc/systemd/system/multi-user.target.wants
    touch /etc/systemd/system/multi-user.target.wants/detour-device@{more,late}.service
    gone_says 0
    pve-call start $VOLUME
    is "a start also checks a LUN that only vgextend has added" "$(calls 'gone --any --lun more,vmstore ')" 1
    echo '[unknown] vg' >>/run/pvs
    check_fails "and needs its device" 'late does not exist' pve-call start $VOLUME
    sed -i '$d' /run/pvs
    rm /etc/systemd/system/multi-user.target.wants/detour-device@{more,late}.service
    : >/run/calls
    check "enable follows the volume group to a second LUN" detour-proxmox enable san
    is "both LUNs are listed" "$(pve_setting detour-san detour-luns)" more,vmstore
    pve-call start $VOLUME
    is "and checked in one call" "$(calls '^detourctl gone --any --lun more,vmstore ')" 1
    check "disable" detour-proxmox disable san
    is "the base is restored" "$(pve_setting san base; grep -c detour /etc/pve/storage.cfg)" \
        "$PVE_BASE"$'\n0'

    detour-proxmox enable san >/dev/null
    edit 's/^lvm: san/lvm: fast/'
    detour-proxmox enable >/dev/null
    is "a renamed storage keeps its former base" "$(pve_setting fast base)" "detour-fast:$PVE_BASE"
    check "and goes back" detour-proxmox disable
    is "to that base" "$(pve_setting fast base; grep -c detour /etc/pve/storage.cfg)" \
        "$PVE_BASE"$'\n0'

    pve_reset
    edit '/base/d'
    detour-proxmox enable san >/dev/null
    check "disable, without a former base" detour-proxmox disable
    is "leaves none" "$(grep -c 'base\|detour' /etc/pve/storage.cfg)" 0
}

# waits NAME TEXT CURE ARGUMENT... - a task prints TEXT, and reaches LVM only after CURE.
waits() {
    local task
    : >/run/calls
    timeout 60 pve-call task "${@:4}" >/run/task 2>&1 &
    task=$!
    check "$1 waits, and says why" soon grep -q "$2" /run/task
    is "it has not reached LVM" "$(calls '^lv')" 0
    $3
    if wait $task && (($(calls '^lv[cr]') > 0)); then
        pass "then it proceeds"
    else
        fail "then it proceeds" "$(cat /run/task /run/calls)"
    fi
}

check_waiting() {
    local call
    pve_reset
    detour-proxmox enable san >/dev/null
    for call in "start $VOLUME" "alloc san" "free $VOLUME"; do
        gone_says 1
        # shellcheck disable=SC2086 # words
        waits "${call%% *}" 'a write of n2' "gone_says 0" $call
    done
    is "for up to 30 minutes" \
        "$(grep -m1 ^detourctl /run/calls)" \
        "detourctl gone --any --lun vmstore --follow --wait 30m --off-if /usr/libexec/detour/node-is-off"

    gone_says 1
    : >/run/calls
    is "pvesm status shows the storage, without warnings" \
        "$(pvesm status 2>&1 | awk '/san|[Pp]lugin/ { print $1, $2, $3 }' | xargs)" \
        "detour-san detour active san lvm active"
    check "pvesm list does not wait" timeout 30 pvesm list san
    check "nor does a task that lists volumes" timeout 30 pve-call task scan san
    check "nor an incoming migration" env PVE_MIGRATED_FROM=n2 timeout 30 pve-call task start $VOLUME
    check "nor the backup of a running guest" timeout 30 pve-call task backup 100
    check "nor its snapshot" timeout 30 pve-call task snapshot 100
    check "nor a backup job that frees its fleecing image" timeout 30 pve-call task backup
    echo 'lock: backup' >/etc/pve/qemu-server/100.conf
    check "or has locked it" timeout 30 pve-call task backup
    is "none of them asks the peers" "$(calls '^detourctl [^-]')" 0

    : >/run/calls
    check_fails "pvesm alloc checks once" "storage 'detour-san': .*in flight; peer n3" \
        timeout 30 pvesm alloc san 100 vm-100-disk-1 4M
    check_fails "so does a task that holds a cluster lock" 'in flight; peer n3' \
        timeout 30 pve-call task locked start $VOLUME
    check_fails "a stopped guest's backup is checked" 'in flight; peer n3' \
        timeout 30 pve-call task locked backup 101
    mv /etc/pve/qemu-server/{100,101}.conf
    check_fails "also within a job" 'in flight; peer n3' timeout 30 pve-call task locked backup
    rm /etc/pve/qemu-server/101.conf
    check_fails "so is a volume that is added to a running guest" 'in flight; peer n3' \
        timeout 30 pve-call task locked attach 100
    gone_says 3
    check_fails "any other failure of detourctl refuses a start" 'may still be in flight' \
        timeout 30 pve-call task start $VOLUME
    is "none of them reaches LVM" "$(calls '^lv')" 0

    gone_says 0
    check "pvesm alloc succeeds when all is clear" pvesm alloc san 100 vm-100-disk-1 4M
    is "node-is-off is asked" "$(grep ^detourctl /run/calls | tail -n 1 | grep -c 'off-if .*/node-is-off$')" 1
    is "a redirected node does not need the iSCSI portal" "$(calls ^iscsiadm)" 0
}

check_routes() {
    local migrate=(env PVE_MIGRATED_FROM=n2 timeout 30 pve-call task start "$VOLUME")
    routed n1 redirected paths_down
    is "a redirected node shows its base as inactive" \
        "$(pvesm status | awk '/san/ { print $1, $3 }' | xargs)" "detour-san inactive san active"
    check "it still starts guests" pve-call start $VOLUME
    check "and receives them" "${migrate[@]}"
    echo 'n2 is shutting down' >/run/leaving-n1
    check_fails "unless its last route is leaving" 'n2 is shutting down' "${migrate[@]}"
    rm /run/leaving-n1
    routed n1 queueing no_route
    check_fails "or gone" 'has no route' "${migrate[@]}"
    routed n1 queueing array_down
    check "a pause of the array fails no migration" "${migrate[@]}"
    routed n1 local
}

check_boot() {
    pve_reset
    detour-proxmox enable san >/dev/null
    gone_says 2
    waits "before detour's services run, a start" 'detour-health does not' "gone_says 0" start $VOLUME

    rm /dev/detour/vmstore
    is "without the device, the storage is inactive" \
        "$(pvesm status 2>/dev/null | awk '$1 == "detour-san" { print $3 }')" inactive
    check_fails "its base volume says why" 'vmstore does not exist' pve-call base san
    check_fails "an incoming migration fails at once" 'vmstore does not exist' \
        env PVE_MIGRATED_FROM=n2 timeout 30 pve-call task start $VOLUME
    # The stand-in for iscsiadm creates the device if it logs in while this file exists.
    waits "before the login, a start" 'vmstore does not exist' "touch /run/target" start $VOLUME

    check "a success resets the time limit" test ! -e /run/detour-san.waiting
    rm /dev/detour/vmstore /run/target
    touch -d '5 minutes ago' /run/detour-san.waiting
    check_fails "after one task has waited in vain, the next fails at once" \
        "^storage 'detour-san': .*vmstore does not exist" timeout 30 pve-call task start $VOLUME
    rm /run/detour-san.waiting
}

# The command that runs before Proxmox VE starts the onboot guests.
check_cloud_init() {
    local boot task disk='ide2: san:vm-100-cloudinit,media=cdrom'
    boot=$(sed -n 's/^ExecStartPre=-//p' "$PVE_TOP/deploy/proxmox/pve-guests.service.d/detour.conf")
    pve_reset
    rm /dev/detour/vmstore
    printf '%s\n' "$disk" 'onboot: 1' >/etc/pve/qemu-server/100.conf
    is "an unprotected storage does not delay the boot" "$($boot 2>&1; echo $?)" 0

    echo '/dev/nbd7 vg' >/run/pvs
    ln -s ../nbd7 /dev/detour/vmstore && detour-proxmox enable >/dev/null
    rm /dev/detour/vmstore
    $boot >/run/task 2>&1 &
    task=$!
    check "an onboot guest with cloud-init does" soon grep -q 'san is waiting for /dev/' /run/task
    touch /run/target
    wait $task
    is "until the login has brought the device" "$? $(ls /dev/detour/vmstore)" "0 /dev/detour/vmstore"

    rm /dev/detour/vmstore /run/target
    printf '%s\n' "$disk" '' '[monday]' 'onboot: 1' >/etc/pve/qemu-server/100.conf
    printf '%s\n' "scsi0: $VOLUME" 'onboot: 1' >/etc/pve/qemu-server/101.conf
    is "other guests do not" "$($boot 2>&1; echo $?)" 0
    rm /etc/pve/qemu-server/*.conf
}

# guest TYPE/ID HOOKSCRIPT [MORE]
guest() {
    printf 'hookscript: local:snippets/%s\n%b' "$2" "${3-}" >"/etc/pve/$1.conf"
}

check_hookscripts() {
    local snippets=/var/lib/vz/snippets
    pve_reset
    pve_program qm
    pve_program pct
    cp "$PVE_TOP/deploy/ha/vm-hook" /usr/sbin/detour-vm-hook
    ln -sf /usr/sbin/detour-vm-hook $snippets/wait
    echo 'detour-vm-hook "$@" && detourctl status' >$snippets/detour-and-gpu
    echo 'detourctl gone --any && echo more' >$snippets/vm-hook
    guest qemu-server/100 wait '\n[monday]\nhookscript: local:snippets/wait\n'
    guest qemu-server/101 detour-and-gpu
    guest qemu-server/102 vm-hook
    guest lxc/200 detour-vm-hook
    detour-proxmox enable >/dev/null
    check "the whole way back" eval 'detour-proxmox disable 2>/run/said'
    is "it restores the base" "$(pve_setting san base)" "$PVE_BASE"
    is "it removes detour's hookscripts, also a missing one, and no others" \
        "$(grep '^qm\|^pct' /run/calls | xargs)" \
        "qm set 100 --delete hookscript pct set 200 --delete hookscript"
    check "it names a snapshot that keeps one" grep 'guest 100: snapshot monday' /run/said
    rm /etc/pve/{qemu-server,lxc}/*.conf
}

check_single_node() {
    check_bad_input
    check_conversion
    check_waiting
    check_routes
    check_boot
    check_cloud_init
    check_hookscripts
}
